//! The URI template of an HTTP backend: an origin, and a path and query with placeholders for request values.
//!
//! The origin is always valid and has no placeholders, and the path always starts with `/`. Stage variables are
//! substituted before the URI is parsed.

use std::sync::Arc;

use http::HeaderValue;
use sluice_model::diagnostic::redaction::redact_url;

use crate::expression::value_source::ValueSource;

/// The scheme, host and port of a backend. Connection pools use it as their key.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Origin {
    /// Plain or TLS.
    pub scheme: Scheme,
    /// The host name or IP address; an IPv6 address has no brackets.
    pub host: Box<str>,
    /// The port in the URI, or the scheme's default.
    pub port: u16,
    /// The value of the `Host` header. It omits the scheme's default port.
    pub authority: HeaderValue,
}

/// The URI scheme of a backend.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Scheme {
    /// `http`
    Http,
    /// `https`
    Https,
}

impl Scheme {
    /// Returns the port to use if a URI has none.
    pub fn default_port(self) -> u16 {
        match self {
            Self::Http => 80,
            Self::Https => 443,
        }
    }
}

/// A compiled URI.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompiledUri {
    /// The backend's scheme, host and port.
    pub origin: Arc<Origin>,
    /// The path; its first piece is a literal that begins with `/`.
    pub path: Box<[Piece]>,
    /// The query string in the configured URI, without `?`; may be empty.
    pub query: Box<[Piece]>,
}

/// A piece of a path, query or template.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Piece {
    /// Text to be sent as it is.
    Literal(Box<str>),
    /// A value of the request. Values other than `ValueSource::Path` are not percent-encoded yet.
    Value(ValueSource),
}

impl Piece {
    pub(crate) fn is_of_body(&self) -> bool {
        matches!(self, Self::Value(source) if source.is_of_body())
    }
}

/// The reason why a backend URI is invalid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct UriError {
    pub(crate) message: String,
    pub(crate) hint: &'static str,
}

impl CompiledUri {
    /// Reads a URI without stage variables; `value` gives the source of the variable `{name}`.
    pub(crate) fn parse(
        text: &str,
        mut value: impl FnMut(&str) -> Result<ValueSource, UriError>,
    ) -> Result<Self, UriError> {
        let (scheme, rest) = scheme_of(text)?;
        let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
        let origin = Arc::new(origin_of(scheme, &rest[..end])?);
        let rest = rest[end..].split_once('#').map_or(&rest[end..], |(before, _)| before);
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        let path = if path.is_empty() { "/" } else { path };
        Ok(Self { origin, path: pieces(path, &mut value)?, query: pieces(query, &mut value)? })
    }
}

/// Returns the names of the `{name}` placeholders in a URI, in order. Stage variables are skipped.
pub(crate) fn names(text: &str) -> Box<[Box<str>]> {
    let mut names = Vec::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('{') {
        let Some((name, after)) = after.split_once('}') else { break };
        if !before.ends_with('$') {
            names.push(name.trim_end_matches('+').into());
        }
        rest = after;
    }
    names.into()
}

fn scheme_of(text: &str) -> Result<(Scheme, &str), UriError> {
    let (scheme, rest) = text.split_once("://").ok_or_else(|| UriError {
        message: format!("the integration URI must begin with http:// or https://, found {:?}", redact_url(text)),
        hint: "use the backend's full URL",
    })?;
    match scheme.to_ascii_lowercase().as_str() {
        "http" => Ok((Scheme::Http, rest)),
        "https" => Ok((Scheme::Https, rest)),
        _ => Err(UriError {
            message: format!("expected the scheme http or https, found {scheme:?}"),
            hint: "HTTP_PROXY integrations call HTTP backends only",
        }),
    }
}

fn origin_of(scheme: Scheme, text: &str) -> Result<Origin, UriError> {
    let wrong = |message: String| UriError { message, hint: "write HOST or HOST:PORT after the scheme" };
    if text.contains('@') {
        return Err(wrong("a backend URI must not contain a user name".to_owned()));
    }
    if text.contains(['{', '}']) {
        return Err(UriError {
            message: format!("the backend host {text:?} must not contain a path parameter"),
            hint: "only stage variables are allowed in the scheme, host and port",
        });
    }
    let authority: http::uri::Authority = text
        .parse()
        .map_err(|_| wrong(format!("expected a host name or IP address in the backend URI, found {text:?}")))?;
    let host = authority.host();
    if host.is_empty() {
        return Err(wrong("the backend URI has no host".to_owned()));
    }
    let port = match text[text.rfind(host).map_or(0, |at| at + host.len())..].strip_prefix(':') {
        None => scheme.default_port(),
        Some(digits) => digits
            .parse()
            .ok()
            .filter(|port| *port > 0)
            .ok_or_else(|| wrong(format!("expected a port from 1 to 65535, found {digits:?}")))?,
    };
    let header = if port == scheme.default_port() { host.to_owned() } else { format!("{host}:{port}") };
    Ok(Origin {
        scheme,
        host: host.trim_start_matches('[').trim_end_matches(']').to_ascii_lowercase().into(),
        port,
        authority: HeaderValue::from_bytes(header.as_bytes()).expect("an authority has no control characters"),
    })
}

fn pieces(text: &str, value: &mut impl FnMut(&str) -> Result<ValueSource, UriError>) -> Result<Box<[Piece]>, UriError> {
    let mut found = Vec::new();
    let mut rest = text;
    while let Some(open) = rest.find('{') {
        let close = rest[open..].find('}').map(|at| open + at).ok_or_else(|| UriError {
            message: format!("the placeholder in the URI {:?} has no closing brace", &rest[open..]),
            hint: "write {name}",
        })?;
        push_literal(&mut found, &rest[..open])?;
        let name = rest[open + 1..close].trim_end_matches('+');
        found.push(Piece::Value(value(name)?));
        rest = &rest[close + 1..];
    }
    push_literal(&mut found, rest)?;
    Ok(found.into())
}

fn push_literal(found: &mut Vec<Piece>, text: &str) -> Result<(), UriError> {
    if let Some(wrong) =
        text.chars().find(|letter| !letter.is_ascii_graphic() || matches!(letter, '"' | '<' | '>' | '}'))
    {
        return Err(UriError {
            message: format!("the character {wrong:?} is not allowed in a URI"),
            hint: "percent-encode it",
        });
    }
    if !text.is_empty() {
        found.push(Piece::Literal(text.into()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<CompiledUri, UriError> {
        CompiledUri::parse(text, |name| Ok(ValueSource::Query(name.into())))
    }

    fn literal(text: &str) -> Piece {
        Piece::Literal(text.into())
    }

    #[test]
    fn a_uri_is_parsed_into_origin_path_and_query() {
        let uri = parse("https://API.example.com:8443/v1/{id}/x{rest+}?a=b&c={c}#gone").unwrap();
        assert_eq!((&*uri.origin.host, uri.origin.port, uri.origin.scheme), ("api.example.com", 8443, Scheme::Https));
        assert_eq!(uri.origin.authority, "API.example.com:8443");
        let value = |name: &str| Piece::Value(ValueSource::Query(name.into()));
        assert_eq!(*uri.path, [literal("/v1/"), value("id"), literal("/x"), value("rest")]);
        assert_eq!(*uri.query, [literal("a=b&c="), value("c")]);
    }

    #[test]
    fn omitted_uri_parts_get_defaults() {
        let uri = parse("http://localhost").unwrap();
        assert_eq!((uri.origin.port, &*uri.path, uri.query.len()), (80, &[literal("/")][..], 0));
        let uri = parse("https://[::1]?x=1").unwrap();
        assert_eq!((&*uri.origin.host, uri.origin.port, uri.origin.authority.to_str().unwrap()), ("::1", 443, "[::1]"));
        assert_eq!((&*uri.path, &*uri.query), (&[literal("/")][..], &[literal("x=1")][..]));
    }

    #[test]
    fn names_of_variables_are_read_before_stage_variables_are_known() {
        let found = names("http://${stageVariables.host}/{id}/{rest+}?a={b}&c={open");
        assert_eq!(*found, ["id".into(), "rest".into(), "b".into()]);
    }

    #[test]
    fn invalid_uris_are_rejected() {
        for wrong in [
            "example.com/x",
            "ftp://x/",
            "http://",
            "http:///x",
            "http://a:0/",
            "http://a:65536/",
            "http://a:/",
            "http://u@a/",
            "http://{host}/",
            "http://a b/",
            "http://a/ b",
            "http://a/{open",
            "http://a/\u{e4}",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
