//! Builds responses, and adds the security headers that all of them have.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header, request};

/// The portal's CSP. It restricts scripts, styles and requests to the portal's origin, and forbids inserting strings as HTML.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

pub(crate) type PortalResult = Result<Response<Bytes>, PortalError>;

/// An error whose message any visitor may read.
#[derive(Debug, Clone)]
pub(crate) struct PortalError {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
}

impl PortalError {
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, message: message.into() }
    }

    pub(crate) fn not_found() -> Self {
        Self::new(StatusCode::NOT_FOUND, "not found")
    }

    pub(crate) fn into_response(self) -> Response<Bytes> {
        let mut response = content("application/json", serde_json::json!({"message": self.message}).to_string());
        *response.status_mut() = self.status;
        if self.status == StatusCode::METHOD_NOT_ALLOWED {
            response.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
        }
        response
    }
}

pub(crate) fn content(content_type: &'static str, body: impl Into<Bytes>) -> Response<Bytes> {
    let mut response = Response::new(body.into());
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

pub(crate) fn message(message: &impl prost::Message) -> Response<Bytes> {
    content("application/protobuf", message.encode_to_vec())
}

pub(crate) fn redirect(location: &str) -> Response<Bytes> {
    let mut response = Response::new(Bytes::new());
    *response.status_mut() = StatusCode::SEE_OTHER;
    append(&mut response, header::LOCATION, location);
    response
}

/// Adds a header, unless `value` has characters that a header cannot have.
pub(crate) fn append(response: &mut Response<Bytes>, name: HeaderName, value: &str) {
    if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
        response.headers_mut().append(name, value);
    }
}

pub(crate) fn header_text(parts: &request::Parts, name: HeaderName) -> &str {
    parts.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Makes a response cacheable, and replaces it with a 304 if the client has it.
pub(crate) fn cacheable(
    mut response: Response<Bytes>,
    parts: &request::Parts,
    etag: &str,
    cache_control: &str,
) -> Response<Bytes> {
    if header_text(parts, header::IF_NONE_MATCH).split(',').any(|known| known.trim() == etag) {
        response = Response::new(Bytes::new());
        *response.status_mut() = StatusCode::NOT_MODIFIED;
    }
    append(&mut response, header::ETAG, etag);
    append(&mut response, header::CACHE_CONTROL, cache_control);
    append(&mut response, header::VARY, "accept-encoding");
    response
}

pub(crate) fn protect(headers: &mut HeaderMap) {
    for (name, value) in [
        ("content-security-policy", CONTENT_SECURITY_POLICY),
        ("cache-control", "no-store"),
        ("x-content-type-options", "nosniff"),
        ("referrer-policy", "no-referrer"),
        ("cross-origin-opener-policy", "same-origin"),
        ("cross-origin-resource-policy", "same-origin"),
    ] {
        headers.entry(name).or_insert(HeaderValue::from_static(value));
    }
}
