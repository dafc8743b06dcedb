//! The Model Context Protocol over Streamable HTTP, without sessions.
//!
//! Revision 2026-07-28 puts the version in every request. The revisions of 2025 start with `initialize`, which a server
//! without sessions can respond to without storing anything.
//!
//! The server uses no SDK, because it has only five methods and must run on a traffic thread with the caller's connection.

pub(crate) mod message;
pub(crate) mod oauth;
pub(crate) mod tool_call;
pub(crate) mod tool_result;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use sluice_integrate::Body;

use crate::flow::Reply;

/// The response headers that a web page may read.
const EXPOSED_HEADERS: &str = "www-authenticate, retry-after";

pub(crate) fn json_reply(status: StatusCode, json: impl Into<Bytes>) -> Reply {
    let mut reply = empty_reply(status).map(|_| Body::Full(json.into()));
    reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    reply
}

pub(crate) fn empty_reply(status: StatusCode) -> Reply {
    let mut reply = Response::new(Body::Empty);
    *reply.status_mut() = status;
    reply.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    reply
}

/// Replaces the CORS headers of a response. The API's own CORS settings do not apply to its MCP server.
pub(crate) fn set_cors_headers(response: &mut HeaderMap, request: &HeaderMap, allowed_origin: Option<&HeaderValue>) {
    let stale: Vec<_> = response.keys().filter(|name| name.as_str().starts_with("access-control-")).cloned().collect();
    for name in stale {
        response.remove(name);
    }
    let Some(origin) = allowed_origin else { return };
    response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
    response.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(EXPOSED_HEADERS));
    if let Some(names) = request.get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        response.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
    }
}
