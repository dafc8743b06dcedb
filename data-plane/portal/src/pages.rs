//! Serves the embedded front end.

use http::{StatusCode, header, request};
use sluice_proto::model::Portal;

use crate::{
    content,
    response::{self, PortalError, PortalResult},
};

static ASSETS: sluice_web::Assets = include!(concat!(env!("OUT_DIR"), "/assets.rs"));

/// Serves a static file under `/assets/`, or the single-page application's `index.html` for any other path.
pub(crate) fn serve(portal: &Portal, parts: &request::Parts) -> PortalResult {
    let path = parts.uri.path();
    let name = path.strip_prefix('/').filter(|name| name.starts_with("assets/"));
    let asset = ASSETS.get(name.unwrap_or("index.html")).ok_or_else(PortalError::not_found)?;
    let (body, encoding) = asset.encoded(response::header_text(parts, header::ACCEPT_ENCODING));
    let mut response = response::content(asset.content_type, body);
    if let Some(encoding) = encoding {
        response::append(&mut response, header::CONTENT_ENCODING, encoding);
    }
    let is_guide = path.strip_prefix("/guides/").is_some_and(|slug| content::guide(portal, slug).is_some());
    if name.is_some()
        || is_guide
        || matches!(path, "/" | "/plans" | "/account" | "/sign-in-failed")
        || path.starts_with("/apis/")
    {
        return Ok(response::cacheable(response, parts, asset.etag, asset.cache_control()));
    }
    *response.status_mut() = StatusCode::NOT_FOUND;
    Ok(response)
}
