//! Uploads function code.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use futures_util::stream;
use http::StatusCode;
use sluice_model::limits::{CODE_ARCHIVE_BYTES_MAX, CODE_CHUNK_BYTES, CODE_UNPACKED_BYTES_MAX, FUNCTION_ZIP_BYTES_MAX};
use sluice_proto::{admin::UploadCodeRequest, model::FunctionCode};
use sluice_rpc::admin::functions_client::FunctionsClient;

use super::AdminClient;
use crate::error::{AdminError, AwsError, OperationError, Result};

impl AdminClient {
    /// Stores a zip archive and returns the value for `Function.code`. Errors of the archive have Lambda's types and messages.
    ///
    /// While the cluster has a node of release 0.1.0, a small archive is returned inline and a larger one is rejected.
    pub(crate) async fn upload_code(&self, archive: Bytes) -> Result<FunctionCode> {
        if archive.len() as u64 > CODE_ARCHIVE_BYTES_MAX {
            let message = format!("Zipped size must be smaller than {CODE_ARCHIVE_BYTES_MAX} bytes");
            return Err(AwsError::new(StatusCode::PAYLOAD_TOO_LARGE, "RequestEntityTooLargeException", message).into());
        }
        let response = FunctionsClient::new(self.channel()).upload_code(stream::iter(Chunks(archive.clone()))).await;
        match response.map_err(OperationError::from) {
            Ok(response) => Ok(response.into_inner().code.unwrap_or_default()),
            Err(OperationError::Admin(error))
                if error.details.code == "level" && archive.len() <= FUNCTION_ZIP_BYTES_MAX =>
            {
                Ok(FunctionCode { zip_file: STANDARD.encode(archive), ..FunctionCode::default() })
            }
            Err(OperationError::Admin(error)) => {
                Err(archive_error(&error).map_or(OperationError::Admin(error), Into::into))
            }
            Err(error) => Err(error),
        }
    }
}

/// An iterator that splits the remaining bytes of a zip archive into upload messages.
struct Chunks(Bytes);

impl Iterator for Chunks {
    type Item = UploadCodeRequest;

    fn next(&mut self) -> Option<UploadCodeRequest> {
        let chunk = self.0.split_to(self.0.len().min(CODE_CHUNK_BYTES));
        (!chunk.is_empty()).then(|| UploadCodeRequest { chunk: chunk.into(), ..Default::default() })
    }
}

fn archive_error(error: &AdminError) -> Option<AwsError> {
    let problem = error.details.diagnostics.first()?;
    let message = match problem.code.as_str() {
        "invalid-archive" => {
            "Could not unzip uploaded file. Please check your file, then try to upload again.".to_owned()
        }
        "empty-archive" => "Uploaded file must be a non-empty zip".to_owned(),
        "unpacked-too-large" => format!("Unzipped size must be smaller than {CODE_UNPACKED_BYTES_MAX} bytes"),
        "invalid-entry" | "too-many-files" => {
            format!("Could not unzip uploaded file: {}; {}", problem.message, problem.hint)
        }
        _ => return None,
    };
    Some(AwsError::new(StatusCode::BAD_REQUEST, "InvalidParameterValueException", message))
}
