//! Decides which responses can be cached: those that are the same for all callers.

use http::{HeaderMap, HeaderName, Method, StatusCode, header};
use sluice_cache::UncacheableScope;
use sluice_compile::{CacheKeyParameter, CompiledAuthorizer, ValueSource};
use sluice_integrate::media_type;

use super::key::vary_names;
use crate::{function::FUNCTION_ERROR, mapping::aggregate::FAILED_CALLS};

/// The request headers that make a response specific to one client.
static CONDITIONS: [HeaderName; 6] = [
    header::IF_MATCH,
    header::IF_MODIFIED_SINCE,
    header::IF_NONE_MATCH,
    header::IF_RANGE,
    header::IF_UNMODIFIED_SINCE,
    header::RANGE,
];

/// The headers that can identify a caller.
static CREDENTIALS: [HeaderName; 3] = [header::AUTHORIZATION, header::COOKIE, HeaderName::from_static("x-api-key")];

/// Returns the reason if the status or the headers make a response uncacheable.
pub(super) fn check_head(status: StatusCode, headers: &HeaderMap) -> Result<(), (UncacheableScope, &'static str)> {
    if !is_cacheable_status(status) {
        Err((UncacheableScope::One, "the status code is not cacheable"))
    } else if headers.contains_key(&FUNCTION_ERROR) {
        Err((UncacheableScope::One, "the function failed"))
    } else if headers.contains_key(FAILED_CALLS) {
        Err((UncacheableScope::One, "an optional call failed"))
    } else if vary_names(headers).any(|name| name == "*") {
        Err((UncacheableScope::One, "the response has Vary: *"))
    } else if media_type(headers) == "text/event-stream" {
        Err((UncacheableScope::All, "the response is an event stream"))
    } else {
        Ok(())
    }
}

/// Returns whether `Cache-Control` forbids a shared cache to store the response (RFC 9111, sections 5.2.2.5 and 5.2.2.7).
pub(crate) fn is_private(headers: &HeaderMap) -> bool {
    let fields = headers.get_all(header::CACHE_CONTROL).iter();
    let mut words = fields.flat_map(|value| value.as_bytes().split(|byte| matches!(byte, b',' | b'=' | b';')));
    words.any(|word| {
        let word = word.trim_ascii();
        word.eq_ignore_ascii_case(b"private") || word.eq_ignore_ascii_case(b"no-store")
    })
}

/// Returns whether the backend can tell callers apart by something that the cache key omits.
pub(super) fn omits_caller(
    request_headers: &HeaderMap,
    authorizer: Option<&CompiledAuthorizer>,
    key: &[CacheKeyParameter],
) -> bool {
    let has = |source: ValueSource| key.iter().any(|parameter| parameter.source == source);
    let has_header = |name: &HeaderName| has(ValueSource::MultiHeader(name.clone().into()));
    let has_source = |source: &ValueSource| match source {
        ValueSource::Header(name) => has_header(name),
        ValueSource::Query(name) => has(ValueSource::MultiQuery(name.clone())),
        other => has(other.clone()),
    };
    // An authorizer without identity sources may read anything.
    let omits_source =
        |authorizer: &CompiledAuthorizer| authorizer.sources.is_empty() || !authorizer.sources.iter().all(has_source);
    CREDENTIALS.iter().any(|name| request_headers.contains_key(name) && !has_header(name))
        || authorizer.is_some_and(omits_source)
}

/// Returns whether a response with this status can be cached for all callers. Temporary redirects, for example, cannot: they often lead to
/// a login page.
pub(super) fn is_cacheable_status(status: StatusCode) -> bool {
    let is_found = status.is_success() && status != StatusCode::PARTIAL_CONTENT;
    let is_elsewhere =
        matches!(status, StatusCode::MULTIPLE_CHOICES | StatusCode::MOVED_PERMANENTLY | StatusCode::PERMANENT_REDIRECT);
    is_found || is_elsewhere || matches!(status, StatusCode::NOT_FOUND | StatusCode::GONE)
}

/// Returns whether [`without_conditions`] would change the meaning of a request, which must then bypass the cache.
///
/// A complete response satisfies a conditional read, unless the cache key distinguishes ranges. The conditions of a write prevent lost updates.
pub(super) fn needs_conditions(method: &Method, request_headers: &HeaderMap, key: &[CacheKeyParameter]) -> bool {
    if !matches!(*method, Method::GET | Method::HEAD) {
        return has_conditions(request_headers);
    }
    let is_range = |source: &ValueSource| matches!(source, ValueSource::MultiHeader(name) if **name == header::RANGE);
    key.iter().any(|parameter| is_range(&parameter.source)) && request_headers.contains_key(header::RANGE)
}

fn has_conditions(request_headers: &HeaderMap) -> bool {
    CONDITIONS.iter().any(|name| request_headers.contains_key(name))
}

/// Removes the conditional and range headers, which would make the response specific to this client.
pub(crate) fn without_conditions(request_headers: &HeaderMap) -> Option<HeaderMap> {
    has_conditions(request_headers).then(|| {
        let mut rest = request_headers.clone();
        for name in &CONDITIONS {
            rest.remove(name);
        }
        rest
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_writes_and_ranges_in_the_key_need_their_conditions() {
        let range =
            [CacheKeyParameter { name: "range".into(), source: ValueSource::MultiHeader(header::RANGE.into()) }];
        for (method, name, key, expected) in [
            (Method::PUT, header::IF_MATCH, &[][..], true),
            (Method::PUT, header::ACCEPT, &[], false),
            (Method::GET, header::RANGE, &[], false),
            (Method::GET, header::RANGE, &range, true),
            (Method::GET, header::IF_NONE_MATCH, &range, false),
        ] {
            let headers = HeaderMap::from_iter([(name, "x".parse().unwrap())]);
            assert_eq!(needs_conditions(&method, &headers, key), expected, "{method} {headers:?}");
        }
    }

    #[test]
    fn private_and_no_store_are_found_among_other_directives() {
        for (control, expected) in [
            ("private", true),
            ("max-age=60, No-Store", true),
            ("private=\"set-cookie\"", true),
            ("public, max-age=60", false),
            ("no-cache, x-private", false),
        ] {
            let headers = HeaderMap::from_iter([(header::CACHE_CONTROL, control.parse().unwrap())]);
            assert_eq!(is_private(&headers), expected, "{control}");
        }
    }

    #[test]
    fn only_shareable_responses_are_cached() {
        let cacheable = (200..600).filter(|status| is_cacheable_status(StatusCode::from_u16(*status).unwrap()));
        let expect = (200..300).filter(|status| *status != 206).chain([300, 301, 308, 404, 410]);
        assert_eq!(cacheable.collect::<Vec<_>>(), expect.collect::<Vec<_>>());
    }

    #[test]
    fn a_range_header_is_removed_and_other_headers_are_retained() {
        let request_headers = HeaderMap::from_iter([
            (header::RANGE, "bytes=0-0".parse().unwrap()),
            (header::ACCEPT, "a/b".parse().unwrap()),
        ]);
        let rest = without_conditions(&request_headers).unwrap();
        assert!(rest.len() == 1 && rest.contains_key(header::ACCEPT));
        assert!(without_conditions(&rest).is_none());
    }
}
