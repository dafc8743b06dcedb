//! Request headers that several layers read.

use http::{HeaderMap, HeaderName, Uri, header};

/// What a request is traced by.
pub(crate) const TRACE_ID: HeaderName = HeaderName::from_static("x-amzn-trace-id");

/// Where callers put their key (`apiKeySource: HEADER`).
pub(crate) const API_KEY: HeaderName = HeaderName::from_static("x-api-key");

/// The value of the key as the client sent it.
pub(crate) fn sent_key(headers: &HeaderMap) -> Option<&str> {
    headers.get(&API_KEY)?.to_str().ok()
}

/// RFC 9112, section 3.2.2: the authority of an absolute target goes before the field.
pub(crate) fn host<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> &'a str {
    match uri.authority() {
        Some(authority) => authority.as_str(),
        None => headers.get(header::HOST).and_then(|value| value.to_str().ok()).unwrap_or_default(),
    }
}
