//! The built-in CORS configuration of an HTTP API.
//!
//! AWS, "Configure CORS for HTTP APIs", and the Fetch standard, section "CORS protocol". A request that the configuration
//! does not allow is not rejected. Its response has no CORS headers, so the browser withholds it.

use http::{HeaderMap, HeaderName, HeaderValue, header};
use sluice_model::Diagnostics;
use sluice_proto::model::CorsConfiguration;

const ANY: &str = "*";

/// A compiled CORS configuration.
#[derive(Debug)]
pub struct Cors {
    /// The allowed origins, in lower case.
    origins: Box<[String]>,
    methods: AllowList,
    headers: AllowList,
    expose_headers: Option<HeaderValue>,
    max_age: Option<HeaderValue>,
    allows_credentials: bool,
}

/// The allowed methods or headers.
#[derive(Debug)]
struct AllowList {
    names: Box<[String]>,
    joined: Option<HeaderValue>,
}

impl Cors {
    /// Compiles an API's CORS settings. Returns `None` if they are empty, which disables CORS.
    pub(crate) fn compile(settings: &CorsConfiguration, problems: &mut Diagnostics) -> Option<Self> {
        if *settings == CorsConfiguration::default() {
            return None;
        }
        let mut list = |field: &str, names: &[String], spell: fn(&str) -> String| {
            let names: Box<[String]> = names.iter().map(|name| spell(name.trim())).collect();
            let joined = HeaderValue::from_bytes(names.join(",").as_bytes());
            if joined.is_err() {
                let message = format!("expected names without control characters, found {names:?}");
                problems.error("invalid-cors", format!("corsConfiguration.{field}"), message);
            }
            AllowList { joined: joined.ok().filter(|value| !value.is_empty()), names }
        };
        Some(Self {
            origins: list("allowOrigins", &settings.allow_origins, str::to_ascii_lowercase).names,
            methods: list("allowMethods", &settings.allow_methods, str::to_ascii_uppercase),
            headers: list("allowHeaders", &settings.allow_headers, str::to_ascii_lowercase),
            expose_headers: list("exposeHeaders", &settings.expose_headers, str::to_ascii_lowercase).joined,
            max_age: settings.max_age.map(HeaderValue::from),
            allows_credentials: settings.allow_credentials == Some(true),
        })
    }

    /// Returns the value of `Access-Control-Allow-Origin`, or `None` if the request has no allowed origin.
    pub fn allowed_origin(&self, request: &HeaderMap) -> Option<HeaderValue> {
        let sent = request.get(header::ORIGIN)?;
        if self.allows_any_origin() {
            return Some(HeaderValue::from_static(ANY));
        }
        let origin = sent.to_str().ok()?;
        self.origins.iter().any(|pattern| matches_origin(pattern, origin)).then(|| sent.clone())
    }

    /// Returns the preflight-specific response headers, or `None` if the requested method or a requested header is not allowed.
    /// [`Self::apply`] adds the other CORS headers.
    pub fn preflight(&self, request: &HeaderMap) -> Option<HeaderMap> {
        let mut response = HeaderMap::new();
        let method = request.get(header::ACCESS_CONTROL_REQUEST_METHOD)?.to_str().ok()?;
        let headers = request.get_all(header::ACCESS_CONTROL_REQUEST_HEADERS).iter();
        let headers = headers.map(|value| value.to_str().ok()).collect::<Option<Vec<_>>>()?.join(",");
        for (name, list, requested) in [
            (header::ACCESS_CONTROL_ALLOW_METHODS, &self.methods, method),
            (header::ACCESS_CONTROL_ALLOW_HEADERS, &self.headers, headers.as_str()),
        ] {
            let mut names = requested.split(',').map(str::trim).filter(|name| !name.is_empty());
            // For browsers, `*` covers neither `Authorization` nor a request with credentials.
            let value = match list.contains(ANY) && !requested.is_empty() {
                true => HeaderValue::from_bytes(requested.as_bytes()).ok(),
                false => names.all(|name| list.contains(name)).then(|| list.joined.clone())?,
            };
            response.extend(value.map(|value| (name, value)));
        }
        response.extend(self.max_age.clone().map(|seconds| (header::ACCESS_CONTROL_MAX_AGE, seconds)));
        Some(response)
    }

    /// Replaces the CORS headers of a response. `origin` is the result of [`Self::allowed_origin`].
    pub fn apply(&self, origin: Option<HeaderValue>, response: &mut HeaderMap) {
        let stale = response.keys().filter(|name| name.as_str().starts_with("access-control-"));
        for name in stale.cloned().collect::<Vec<HeaderName>>() {
            response.remove(name);
        }
        // Also without an allowed origin, or a shared cache would serve this response to every origin.
        response.append(header::VARY, HeaderValue::from_static("origin"));
        let Some(origin) = origin else { return };
        response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        if self.allows_credentials {
            response.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
        }
        if let Some(names) = &self.expose_headers {
            response.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, names.clone());
        }
    }

    fn allows_any_origin(&self) -> bool {
        self.origins.iter().any(|pattern| pattern == ANY)
    }
}

impl AllowList {
    fn contains(&self, name: &str) -> bool {
        self.names.iter().any(|known| known.eq_ignore_ascii_case(name))
    }
}

/// Matches an exact origin, `SCHEME://*` or `SCHEME://*.DOMAIN`.
fn matches_origin(pattern: &str, origin: &str) -> bool {
    match pattern.split_once("://*") {
        Some((scheme, suffix)) if suffix.is_empty() || suffix.starts_with('.') => {
            let host = origin.strip_prefix(scheme).and_then(|rest| rest.strip_prefix("://"));
            host.and_then(|host| host.strip_suffix(suffix)).is_some_and(|labels| !labels.is_empty())
        }
        _ => pattern.eq_ignore_ascii_case(origin),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_matches_whole_labels_of_one_scheme() {
        for (pattern, origin, expected) in [
            ("https://a.example", "https://a.example", true),
            ("https://a.example", "https://a.example.org", false),
            ("https://*", "https://a.example:8443", true),
            ("https://*", "http://a.example", false),
            ("http://*", "https://a.example", false),
            ("https://*", "null", false),
            ("https://*.a.example", "https://x.y.a.example", true),
            ("https://*.a.example", "https://a.example", false),
            ("https://*a.example", "https://nota.example", false),
        ] {
            assert_eq!(matches_origin(pattern, origin), expected, "{pattern} {origin}");
        }
    }
}
