//! Serves the manual from the directory that `sluice_build` writes, so that a changed page rebuilds no Rust. Only development builds do so.

use std::path::Path;

use axum::response::{IntoResponse as _, Response};
use http::{StatusCode, header};

use crate::pages::HttpError;

const DIRECTORY: &str = env!("CONSOLE_MANUAL_DIR");

/// Returns the file `name`, or the index if `name` is empty.
pub(crate) async fn file(name: &str) -> Result<Response, HttpError> {
    // The manual is one flat directory.
    if name.contains('/') || name.starts_with('.') {
        return Err(HttpError::not_found());
    }
    let name = if name.is_empty() { "index.html" } else { name };
    match tokio::fs::read(Path::new(DIRECTORY).join(name)).await {
        Ok(body) => Ok(([(header::CONTENT_TYPE, sluice_web::content_type(name))], body).into_response()),
        Err(_) if name == "index.html" => {
            // deploy/package.sh recognizes such a build by this text.
            let message = "This development build does not embed the manual; run `sluice_build` to write it";
            Err(HttpError(StatusCode::NOT_FOUND, message.to_owned()))
        }
        Err(_) => Err(HttpError::not_found()),
    }
}
