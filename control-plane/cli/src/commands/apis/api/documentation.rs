//! `api document`: stores the descriptions of an OpenAPI file as documentation parts.

use std::path::PathBuf;

use clap::Args;
use sluice_model::limits::DOCUMENTATION_BYTES_MAX;
use sluice_openapi::documentation::Documentation;
use sluice_proto::admin::{Patch, operation};

use crate::{
    args::patch::replace,
    client::{kinds::API, session::Session},
    commands::apis::route::note_deployment,
    error::CliError,
    input::files,
    output::{Changed, plural::counted},
};

#[derive(Debug, Args)]
pub(crate) struct Document {
    /// ID or name of the API
    api: String,
    /// Uncompressed OpenAPI or Swagger file, as JSON or YAML; - reads stdin
    file: PathBuf,
}

impl Document {
    pub(super) async fn run(self, session: &Session) -> Result<(), CliError> {
        let failed = |problem: &str| CliError::failed(format!("{}: {problem}", self.file.display()));
        let documentation = Documentation::from_file(&files::read(&self.file)?);
        let documentation = documentation.ok_or_else(|| failed("expected an uncompressed OpenAPI or Swagger file"))?;
        let text = documentation.to_text().filter(|_| !documentation.parts.is_empty());
        let text = text.ok_or_else(|| failed("the file has no summaries, descriptions or documentation parts"))?;
        if text.len() > DOCUMENTATION_BYTES_MAX {
            let (found, limit) = (text.len(), DOCUMENTATION_BYTES_MAX);
            return Err(failed(&format!("the documentation has {found} bytes, but the limit is {limit}")));
        }
        let api_id = session.id_of(&API, &self.api).await?;
        let operations = vec![replace("documentation", text)];
        let patch = Patch { target: Some(API.named(&[&api_id])), operations, expected_version: None };
        let reply = session.change(vec![operation::Kind::Patch(patch)]).await?;
        let parts = documentation.parts.len();
        let what = format!("{} of api {}", counted(parts, "documentation part"), self.api);
        let document = serde_json::json!({"id": api_id, "documentationParts": parts});
        session.output.changed(Changed { verb: "stored", what, document, revision: reply.revision });
        note_deployment(session, &self.api, &api_id).await;
        Ok(())
    }
}
