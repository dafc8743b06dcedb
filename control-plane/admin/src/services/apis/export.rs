//! `Apis.Export`: an API as OpenAPI or Swagger, as it is now or as a stage serves it.
//!
//! Promise: credentials of backends stand in the file as they are stored, sealed.

use sluice_model::{ids::documentation_version_id, protocol::Protocol};
use sluice_openapi::{Extensions, Format, documentation::Documentation, public, write, write_http};
use sluice_proto::{
    admin::{ExportApiReply, ExportApiRequest},
    model::{DocumentationVersion, Kind, Stage},
};
use sluice_state::{Tables, View};
use tonic::Response;

use crate::{
    access::call::Call,
    document::read,
    error::Refused,
    node::{blocking::run_blocking, replica::Replica},
    planning::{compiler::Compiler, contents::Contents},
    proposal::view::fresh_view,
    services::admin::Admin,
};

/// The format that describes an API for its consumers, without backend settings. SDKs are generated from it.
const PUBLIC: &str = "public";

/// Exports one API.
pub(super) async fn export<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    message: ExportApiRequest,
) -> Result<Response<ExportApiReply>, Refused> {
    let format = match message.format.as_deref() {
        None | Some("oas30" | PUBLIC) => Format::OpenApi3,
        Some("swagger") => Format::Swagger2,
        Some(other) => {
            return Err(Refused::invalid(
                "format",
                format!("the export format must be oas30 or swagger, found `{other}`"),
                "",
            ));
        }
    };
    let extensions = Extensions::parse(&message.extensions).map_err(|problem| Refused::faults(vec![problem.into()]))?;
    let view = fresh_view(&admin.replica, call, message.stale).await?;
    let (stale, number, tools) = (message.stale, view.number(), admin.tools.clone());
    let reply = run_blocking(move || {
        let contents = contents(&view, &tools.compiler, &message.api_id, message.stage_name.as_deref())?;
        let is_public = message.format.as_deref() == Some(PUBLIC);
        let written = match (Protocol::from_api(&contents.rest_api), format) {
            (protocol @ (Protocol::Rest | Protocol::Http), _) if is_public => {
                let documentation = documentation(&view, &contents, message.stage_name.as_deref());
                let description = if protocol == Protocol::Rest {
                    public::rest_api(contents.into(), &documentation)
                } else {
                    public::http_api(contents.into(), &documentation)
                };
                return Ok(ExportApiReply { description_json: description.to_string(), diagnostics: Vec::new() });
            }
            (Protocol::Rest, _) => write(contents.into(), format, &extensions),
            (Protocol::Http, Format::OpenApi3) => write_http(contents.into(), &extensions),
            (Protocol::Http, Format::Swagger2) => {
                return Err(Refused::invalid("format", "Swagger 2.0 cannot describe an HTTP API", "use oas30"));
            }
            (Protocol::WebSocket, _) => {
                let hint = "export it as a configuration file with `sluice get WebSocketApi NAME`";
                return Err(Refused::invalid("apiId", "OpenAPI cannot describe a WebSocket API", hint));
            }
        };
        let description_json = written.description.to_string();
        Ok::<_, Refused>(ExportApiReply { description_json, diagnostics: written.warnings.into_messages() })
    });
    Ok(admin.answer(stale, number, reply.await??))
}

/// Returns the stage's documentation version, or else the documentation parts in `contents`.
fn documentation<T: Tables>(view: &View<T>, contents: &Contents, stage: Option<&str>) -> Documentation {
    let key = |id: String| [contents.rest_api.id.clone(), id];
    let stage = stage.and_then(|name| read::find::<Stage, _>(view, &key(name.to_owned())));
    let id = stage.and_then(|stage| stage.document.documentation_version.as_deref().map(documentation_version_id));
    match id.and_then(|id| read::find::<DocumentationVersion, _>(view, &key(id))) {
        Some(version) => Documentation::parse(version.document.documentation.as_deref()),
        None => Documentation::parse(contents.rest_api.documentation.as_deref()),
    }
}

fn contents<T: Tables>(
    view: &View<T>,
    compiler: &Compiler,
    api_id: &str,
    stage: Option<&str>,
) -> Result<Contents, Refused> {
    let entries = match stage {
        None => compiler.entries_of_api(view, api_id),
        Some(name) => {
            let stage = read::find::<Stage, _>(view, &[api_id.to_owned(), name.to_owned()]);
            let missing = || {
                Refused::not_found(format!("stage {name} of api {api_id} does not exist"))
                    .about(Kind::Stage, &[api_id, name])
            };
            let stage = stage.ok_or_else(missing)?.document;
            super::matching::require_deployment(&stage)?;
            compiler.entries_of_deployment(view, api_id, &stage.deployment_id)
        }
    };
    Contents::of_entries(&entries)
        .ok_or_else(|| Refused::not_found(format!("api {api_id} does not exist")).about(Kind::RestApi, &[api_id]))
}
