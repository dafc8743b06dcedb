//! Validates a request head before any API is known.
//!
//! A `Received` has one valid host, a target with a path, a head within AWS's limits, and a body that fails when it
//! exceeds its limit.

use http::uri::Authority;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri, Version, header, request};
use sluice_integrate::RequestBody;

use crate::fault::{Fault, FaultKind};
use crate::request::connection::Connection;
use crate::request::headers::host;
use crate::request::view::RequestView;

/// The maximum total bytes of a request's header values, matching AWS's quota for REST APIs. The request line has a separate limit.
pub const HEADER_VALUE_BYTES_MAX: usize = 10_240;
/// The maximum length of the path and query, in bytes. AWS limits the URL of a regional API to 10,240 characters.
pub const TARGET_BYTES_MAX: usize = 10_240;
/// The default request body limit. AWS: 10 MB.
pub const BODY_BYTES_MAX: u64 = 10 * 1024 * 1024;

/// The header that overrides the HTTP method. AWS honours it on requests with any method.
pub(crate) const METHOD_OVERRIDE: HeaderName = HeaderName::from_static("x-http-method-override");

/// A request with a valid head.
#[derive(Debug)]
pub(crate) struct Received<'v> {
    /// The request head. It is borrowed to keep this struct cheap to move.
    pub(crate) parts: &'v request::Parts,
    pub(crate) body: RequestBody,
    /// Whether the client sent a body; `body` may have been replaced.
    pub(crate) has_body: bool,
    /// The original HTTP method, if the client overrode it.
    pub(crate) verb: Option<Method>,
    /// False if the head is known to lack `X-HTTP-Method-Override`, which saves a second lookup.
    pub(crate) may_have_override: bool,
    /// The head that the client sent and signed, if `parts` is another reading of it.
    pub(crate) sent_head: Option<&'v request::Parts>,
    /// Whether the gateway made the request up; see [`Self::sample`].
    pub(crate) is_sample: bool,
    pub(crate) connection: &'v Connection,
}

impl<'v> Received<'v> {
    /// Validates the request's size, target, host and framing. Applies `X-HTTP-Method-Override` if `is_rest_api` returns true.
    pub(crate) fn read(
        parts: &'v mut request::Parts,
        body: Result<RequestBody, sluice_integrate::Fault>,
        connection: &'v Connection,
        is_rest_api: impl Fn(&request::Parts) -> bool,
    ) -> Result<Self, Fault> {
        let malformed = |detail: &'static str| Fault::new(FaultKind::MalformedRequest, detail);
        if header_value_bytes(&parts.headers) > HEADER_VALUE_BYTES_MAX {
            return Err(Fault::new(FaultKind::HeadersTooLarge, "the header values exceed 10,240 bytes in total"));
        }
        if target_bytes(&parts.uri) > TARGET_BYTES_MAX {
            return Err(Fault::new(FaultKind::TargetTooLong, "the path and query string exceed 10,240 bytes"));
        }
        if parts.method == Method::CONNECT || !parts.uri.path().starts_with('/') {
            return Err(malformed("the request target has no path"));
        }
        check_host(parts).map_err(malformed)?;
        let may_have_override = parts.headers.contains_key(&METHOD_OVERRIDE);
        let effective_method =
            if may_have_override && is_rest_api(parts) { overriding_method(&parts.headers) } else { None };
        let body =
            body.map_err(|_| Fault::new(FaultKind::RequestTooLarge, "Content-Length exceeds the request body limit"))?;
        if body.exact_len().is_none() && !is_chunked_alone(&parts.headers) {
            return Err(malformed("unsupported Transfer-Encoding; only a single chunked coding is accepted"));
        }
        let has_body = body.exact_len() != Some(0);
        let verb = effective_method.map(|effective_method| std::mem::replace(&mut parts.method, effective_method));
        Ok(Self { parts, body, has_body, verb, may_have_override, sent_head: None, is_sample: false, connection })
    }

    /// Wraps a head without a body, to find out how the pipeline would treat it. Such a request is never sent to a backend.
    pub(crate) fn sample(parts: &'v request::Parts, connection: &'v Connection) -> Self {
        Self {
            parts,
            body: RequestBody::empty(),
            has_body: false,
            verb: None,
            may_have_override: true,
            sent_head: None,
            is_sample: true,
            connection,
        }
    }

    /// Returns the request's host, including any port; empty for an HTTP/1.0 request without `Host`.
    pub(crate) fn host(&self) -> &str {
        host(&self.parts.uri, &self.parts.headers)
    }

    pub(crate) fn as_view(&self, path_start: usize) -> RequestView<'_> {
        RequestView {
            method: &self.parts.method,
            uri: &self.parts.uri,
            headers: &self.parts.headers,
            extensions: Some(&self.parts.extensions),
            version: self.parts.version,
            path_start,
        }
    }
}

/// Checks that an HTTP/1.1 request has exactly one valid `Host` (RFC 9112, section 3.2), and that in HTTP/2 it matches `:authority` (RFC
/// 9113, section 8.3.1).
fn check_host(parts: &request::Parts) -> Result<(), &'static str> {
    // RFC 9110, section 4.2.4: another parser might take the user for the host.
    if parts.uri.authority().is_some_and(|authority| authority.as_str().contains('@')) {
        return Err("the request URL contains a user name or password");
    }
    let mut fields = parts.headers.get_all(header::HOST).iter();
    let Some(first) = fields.next() else {
        let named = parts.version != Version::HTTP_11 || parts.uri.authority().is_some();
        return if named { Ok(()) } else { Err("the Host header is missing") };
    };
    if fields.next().is_some() {
        return Err("more than one Host header");
    }
    let differs = |authority: &Authority| !first.as_bytes().eq_ignore_ascii_case(authority.as_str().as_bytes());
    if parts.version == Version::HTTP_2 && parts.uri.authority().is_some_and(differs) {
        return Err("the Host header differs from the HTTP/2 :authority header");
    }
    if is_host(first.as_bytes()) { Ok(()) } else { Err("the Host header is invalid") }
}

fn is_host(bytes: &[u8]) -> bool {
    /// A lookup table of the bytes that occur in ordinary host names, for fast validation.
    const IS_PLAIN: [bool; 256] = {
        let mut table = [false; 256];
        let mut byte = 0_u8;
        while byte < 128 {
            table[byte as usize] = byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-');
            byte += 1;
        }
        table
    };
    let name = bytes.iter().position(|byte| !IS_PLAIN[usize::from(*byte)]).unwrap_or(bytes.len());
    // Fast path: a plain host name needs no parser.
    match &bytes[name..] {
        [] => true,
        [b':', port @ ..] if name > 0 => port.iter().all(u8::is_ascii_digit),
        _ => Authority::try_from(bytes).is_ok_and(|authority| !authority.as_str().contains('@')),
    }
}

/// Returns whether `Transfer-Encoding` is absent or exactly `chunked`. Other values must be rejected, because hyper decodes only the
/// outermost coding (RFC 9112, section 6.1).
fn is_chunked_alone(headers: &HeaderMap) -> bool {
    let mut codings = headers.get_all(header::TRANSFER_ENCODING).iter();
    let chunked = |coding: &HeaderValue| coding.as_bytes().eq_ignore_ascii_case(b"chunked");
    codings.next().is_none_or(chunked) && codings.next().is_none()
}

fn header_value_bytes(headers: &HeaderMap) -> usize {
    headers.values().map(HeaderValue::len).sum()
}

fn target_bytes(uri: &Uri) -> usize {
    uri.path_and_query().map_or(0, |target| target.as_str().len())
}

/// The method in `X-HTTP-Method-Override`. An unknown or [ambiguous](has_ambiguous_override) one is ignored.
fn overriding_method(headers: &HeaderMap) -> Option<Method> {
    let value = headers.get(&METHOD_OVERRIDE)?;
    if has_ambiguous_override(headers) {
        return None;
    }
    let verb = sluice_compile::Verb::parse(&value.to_str().ok()?.trim().to_ascii_uppercase())?;
    Method::from_bytes(verb.as_str().as_bytes()).ok()
}

/// Returns whether `X-HTTP-Method-Override` has anything but one word. A backend might find a method in it that was not authorized.
pub(crate) fn has_ambiguous_override(headers: &HeaderMap) -> bool {
    let mut overrides = headers.get_all(&METHOD_OVERRIDE).iter();
    let Some(first) = overrides.next() else { return false };
    let word = first.as_bytes().trim_ascii();
    overrides.next().is_some() || (!word.is_empty() && Method::from_bytes(word).is_err())
}
