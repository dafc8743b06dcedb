//! HTTP responses: embedded files, errors and security headers.

use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use http::{HeaderValue, StatusCode, header, request::Parts};

static ASSETS: sluice_web::Assets = include!(concat!(env!("OUT_DIR"), "/assets.rs"));

/// The `Content-Security-Policy` header. It allows only the console's own files, and forbids framing and building markup from strings.
/// WebSocket connections may go to any host, because the live test calls stages at names that the control node does not know.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; \
    connect-src 'self' ws: wss:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'";
const SECURITY_HEADERS: [(&str, &str); 5] = [
    ("content-security-policy", CONTENT_SECURITY_POLICY),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
];

/// An error status with a message for the user.
#[derive(Debug)]
pub(crate) struct HttpError(pub(crate) StatusCode, pub(crate) String);

impl HttpError {
    pub(crate) fn not_found() -> Self {
        Self(StatusCode::NOT_FOUND, "The console has no such page".to_owned())
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        (self.0, format!("{}\n", self.1)).into_response()
    }
}

/// Returns the value of a header, or an empty string if it is missing or not text.
pub(crate) fn header_text<'a>(head: &'a Parts, name: &str) -> &'a str {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

pub(crate) fn with_security_headers(mut response: Response) -> Response {
    let headers = response.headers_mut();
    for (name, value) in SECURITY_HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

pub(crate) fn asset(path: &str, head: &Parts) -> Result<Response, HttpError> {
    let index = if path.is_empty() || path.ends_with('/') { "index.html" } else { "" };
    let asset = ASSETS.get(&format!("{path}{index}")).ok_or_else(HttpError::not_found)?;
    let caching =
        [(header::ETAG, asset.etag), (header::CACHE_CONTROL, asset.cache_control()), (header::VARY, "accept-encoding")];
    if header_text(head, "if-none-match") == asset.etag {
        return Ok((StatusCode::NOT_MODIFIED, caching).into_response());
    }
    let (body, encoding) = asset.encoded(header_text(head, "accept-encoding"));
    let encoding = encoding.map(|encoding| [(header::CONTENT_ENCODING, encoding)]);
    Ok((caching, encoding, [(header::CONTENT_TYPE, asset.content_type)], Body::from(body)).into_response())
}

/// Returns the console's page with a `<meta>` element, from which the front end reads the outcome of a sign-in.
pub(crate) fn index_with(status: StatusCode, name: &str, content: &str) -> Response {
    let page = String::from_utf8_lossy(ASSETS.get("index.html").map(|asset| asset.body).unwrap_or_default());
    let content = quick_xml::escape::escape(content);
    let page = page.replacen("<title>", &format!("<meta name=\"{name}\" content=\"{content}\"><title>"), 1);
    (status, [(header::CONTENT_TYPE, "text/html; charset=utf-8")], page).into_response()
}

pub(crate) fn json(value: &serde_json::Value) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], value.to_string()).into_response()
}

pub(crate) fn redirect(location: &str) -> Response {
    (StatusCode::FOUND, [(header::LOCATION, location.as_bytes())]).into_response()
}
