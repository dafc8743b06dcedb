//! Sends a request from a reference page to a published stage.
//!
//! The request gets the stage's own host and path and then passes the whole pipeline, on the visitor's connection and with the
//! visitor's address. It can therefore do nothing that a direct request cannot, and the API needs no CORS settings.

use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, Uri, header, request};
use sluice_compile::has_dot_segment;
use sluice_model::protocol::DEFAULT;
use sluice_pipeline::PortalVisit;

use crate::{
    MARKER,
    address::StageAddress,
    response::{self, PortalError},
};

pub(crate) const PREFIX: &str = "/try/";

/// The headers removed from a "Try it" request: those meant for the portal itself, and `Upgrade`.
const REMOVED: [&str; 5] = ["cookie", MARKER, "origin", "referer", "upgrade"];
/// The response headers that keep their names, because the browser needs them to read the body. All others get [`RENAMED_PREFIX`].
const FRAMING: [&str; 4] = ["content-length", "content-encoding", "transfer-encoding", "connection"];
const RENAMED_PREFIX: &str = "x-api-";

/// Rewrites a request for `/try/API/STAGE/PATH` into a request for the stage.
pub(crate) fn readdress(visit: &PortalVisit, parts: &mut request::Parts) -> Result<(), PortalError> {
    let found = StageAddress::from_path(visit, &parts.uri.path()[PREFIX.len()..]);
    let (stage, rest) = found.ok_or_else(PortalError::not_found)?;
    if let Some(reason) = stage.try_it_unavailable() {
        return Err(PortalError::new(StatusCode::FORBIDDEN, reason));
    }
    let (origin, base_path) = stage.endpoint();
    let path = format!("{base_path}{}", if rest.is_empty() && base_path.is_empty() { "/" } else { rest });
    let host = origin.split_once("://").map_or("", |(_, host)| host);
    let query = parts.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    // An HTTP/2 request has its host in the URI.
    let target =
        if parts.uri.authority().is_some() { format!("{origin}{path}{query}") } else { format!("{path}{query}") };
    let outside = || PortalError::new(StatusCode::BAD_REQUEST, "the path leads outside this API");
    let (uri, host_header) =
        target.parse::<Uri>().ok().zip(HeaderValue::from_bytes(host.as_bytes()).ok()).ok_or_else(outside)?;
    for name in REMOVED {
        parts.headers.remove(name);
    }
    parts.headers.insert(header::HOST, host_header);
    if has_dot_segment(path.as_bytes()) || !selects(visit, &stage, (host, &path), &parts.headers) {
        return Err(outside());
    }
    parts.uri = uri;
    Ok(())
}

/// Returns whether a request with this host, path and headers would be routed to `stage`.
fn selects(visit: &PortalVisit, stage: &StageAddress<'_>, (host, path): (&str, &str), headers: &HeaderMap) -> bool {
    let settings = &stage.published.settings;
    let first_segment = |path: &str| path.trim_start_matches('/').split('/').next().unwrap_or_default().to_owned();
    let named = |path: &str| {
        let name = first_segment(path);
        if visit.snapshot.stage(&settings.api_id, &name).is_some() { name } else { DEFAULT.to_owned() }
    };
    match visit.snapshot.domains.find(host) {
        Some(domain) => domain.routes.select(path, headers).is_some_and(|target| {
            let selected = target.stage.map_or_else(|| named(&path[target.path_start..]), str::to_owned);
            target.api_id == settings.api_id && selected == settings.stage
        }),
        None => host.starts_with(&format!("{}.execute-api.", settings.api_id)) && named(path) == settings.stage,
    }
}

/// Prefixes the API's response header names, so that the page can display them but the browser does not act on them, for example by setting
/// cookies.
pub(crate) fn isolate<B>(mut response: Response<B>) -> Response<B> {
    let original = std::mem::take(response.headers_mut());
    let headers = response.headers_mut();
    for (name, value) in &original {
        if FRAMING.contains(&name.as_str()) {
            headers.append(name.clone(), value.clone());
        }
        if let Ok(renamed) = HeaderName::try_from(format!("{RENAMED_PREFIX}{name}")) {
            headers.append(renamed, value.clone());
        }
    }
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    response::protect(headers);
    response
}
