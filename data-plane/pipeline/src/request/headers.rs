//! Request headers that several layers read.

use http::{HeaderMap, HeaderName, Uri, header};

/// The X-Ray trace header.
pub(crate) const TRACE_ID: HeaderName = HeaderName::from_static("x-amzn-trace-id");

/// The API key header (`apiKeySource: HEADER`).
pub(crate) const API_KEY: HeaderName = HeaderName::from_static("x-api-key");

/// The value of the key as the client sent it.
pub(crate) fn sent_key(headers: &HeaderMap) -> Option<&str> {
    headers.get(&API_KEY)?.to_str().ok()
}

/// The requested host. The authority of an absolute target takes precedence over `Host` (RFC 9112, section 3.2.2).
pub(crate) fn host<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> &'a str {
    match uri.authority() {
        Some(authority) => authority.as_str(),
        None => headers.get(header::HOST).and_then(|value| value.to_str().ok()).unwrap_or_default(),
    }
}
