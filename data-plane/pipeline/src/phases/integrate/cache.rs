//! The stage cache: looks up responses and stores them.
//!
//! AWS, "Cache settings for REST APIs in API Gateway", and behaviour recorded there: the cache holds the integration's
//! response before mapping. A hit skips only the integration call and its latency metric. The request is still
//! authorized, admitted and validated, and both mappings run, so `$context.requestId` is its own.
//!
//! Concurrent misses for one key share one integration call. Only responses that are the same for all callers are
//! cached ([`cacheability`]); AWS also caches one caller's 401 or 429. As on AWS, a REST API ignores the backend's
//! `Cache-Control`, unless that would give one caller's private response to another. The store is in `sluice-cache`.

pub(crate) mod cacheability;
mod key;
mod stale;
mod unique_keys;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use sluice_cache::{CacheQuery, Entry, Freshness, Lease, LookupResult, ResponseCache, UncacheableScope};
use sluice_compile::{Caching, InvalidationPolicy, Unauthorized};
use sluice_integrate::{BackendResponse, Body};
use sluice_model::{limits, strictness::Check};
use tokio::time::timeout;

use self::{
    cacheability::{is_cacheable_status, is_private, omits_caller},
    key::{key, request_variant},
    stale::StaleFallback,
};
use crate::{
    context::{exchange::Exchange, per_core::Core},
    fault::{Fault, FaultKind, integration::response_fault},
    flow::{Flow, Reply},
    function,
    phases::{
        authorize::may_invalidate,
        integrate::ReverseProxy,
        map_request::{Mapped, Target},
    },
    telemetry::{counters::CacheResult, step_recorder::Explanation},
};

/// The pipeline phase under which cache lookups are logged.
const LOOKUP_PHASE: &str = "integrate";
/// The pipeline phase under which the final decision to cache a response is logged.
const STORE_PHASE: &str = "map_response";

/// AWS's warning for an unauthorized invalidation.
const IGNORED: HeaderValue =
    HeaderValue::from_static("199 Cache-control headers were ignored because the caller was unauthorized.");

/// The name of an internal header on cached responses. It holds a hash of the request headers listed in `Vary`, and is never sent to
/// clients.
const VARIANT: HeaderName = HeaderName::from_static("x-sluice-variant");

const PRIVATE: &str = "the response is marked private or no-store";

/// The timeout for buffering a response body for the cache. A slower body is streamed to the client and not cached.
const BUFFERING_TIMEOUT: Duration = Duration::from_secs(3);

/// The cache's state for one request.
#[derive(Debug)]
pub(crate) struct CacheContext {
    fetch: Option<PendingFetch>,
    /// Whether to warn the client that its invalidation was ignored.
    is_ignored: bool,
    /// Set if the method retains expired entries to replace errors.
    fallback: Option<StaleFallback>,
    /// The age of the expired entry that is served, if any.
    stale_age: Option<Duration>,
}

/// A backend call in progress that will fill a cache entry. Concurrent requests with the same cache key wait for it.
#[derive(Debug)]
struct PendingFetch {
    lease: Lease,
    /// The stage's cache generation when the fetch began. Flushing the cache changes the generation.
    epoch: u64,
    ttl: Duration,
    /// How long the entry is retained after its expiry.
    stale_for: Duration,
    /// Whether a response is cached even if it is marked `private` or `no-store`.
    caches_private: bool,
    /// The response, once it is buffered.
    entry: Option<Entry>,
}

/// The result of a response cache lookup in this node's memory.
#[derive(Debug)]
pub(crate) enum Lookup {
    /// A usable cached response was found.
    Hit(Arc<Entry>),
    /// There was no immediate hit. Call [`Query::finish`] to complete the lookup.
    Undecided(Query),
}

/// A lookup that may have to wait for another request or node.
#[derive(Debug)]
pub(crate) struct Query {
    /// The cache query to run; `None` if the request bypasses the cache.
    query: Option<CacheQuery>,
    is_ignored: bool,
}

/// Looks for a cached response in this node's memory, without waiting. If there is no immediate hit, returns a query to finish
/// asynchronously.
pub(crate) fn look_up(
    core: &Core,
    mapped: &Mapped<'_>,
    reverse_proxy: Option<&ReverseProxy>,
    caching: &Caching,
    exchange: &mut Exchange,
) -> Result<Lookup, Fault> {
    let (freshness, is_ignored) = requested_freshness(mapped, caching, exchange)?;
    let undecided = |query| Ok(Lookup::Undecided(Query { query, is_ignored }));
    let Some(cache) = &core.response_cache else { return undecided(None) };
    let Some(key) = key(mapped, reverse_proxy, exchange) else {
        let reason = "miss: not cacheable, because the backend may read values that the cache key does not cover";
        record(exchange, CacheResult::Miss, || reason.to_owned());
        return undecided(None);
    };
    let query = CacheQuery { key, epoch: mapped.routed.stage.cache_epoch, freshness };
    let now = Instant::now();
    match cache.local_hit(query, now) {
        Some(entry) if !is_ignored && is_usable(&entry, mapped, exchange, caching, now) => {
            record(exchange, CacheResult::Hit, || describe_lookup(&LookupResult::Hit(Arc::clone(&entry)), freshness));
            Ok(Lookup::Hit(entry))
        }
        _ => undecided(Some(query)),
    }
}

impl Query {
    /// Looks up the response, and waits if another request is already fetching it. That wait can time out.
    pub(crate) async fn finish(
        self,
        core: &Core,
        mapped: &Mapped<'_>,
        (caching, stale_for): (&Caching, Option<Duration>),
        exchange: &mut Exchange,
    ) -> (Result<Option<Arc<Entry>>, Fault>, Box<CacheContext>) {
        let fallback = self.query.zip(stale_for);
        let fallback = fallback.map(|(query, stale_for)| StaleFallback { query, age_max: caching.ttl + stale_for });
        let mut cached = Box::new(CacheContext { fetch: None, is_ignored: self.is_ignored, fallback, stale_age: None });
        let lookup = async {
            let Some((cache, mut query)) = core.response_cache.as_deref().zip(self.query) else { return Ok(None) };
            let mut found = query_cache(cache, query, mapped).await?;
            // The cache checks neither `Vary` nor a TTL that was shortened after the entry was stored.
            if let LookupResult::Hit(entry) = &found
                && !is_usable(entry, mapped, exchange, caching, Instant::now())
            {
                query.freshness = Freshness::New;
                found = query_cache(cache, query, mapped).await?;
            }
            let result = if let LookupResult::Hit(_) = found { CacheResult::Hit } else { CacheResult::Miss };
            record(exchange, result, || describe_lookup(&found, query.freshness));
            match found {
                LookupResult::Hit(entry) => return Ok(Some(entry)),
                LookupResult::Fetch(lease) => {
                    let epoch = query.epoch;
                    let ttl = caching.ttl;
                    let stale_for = stale_for.unwrap_or_default();
                    let caches_private = caches_private(mapped, exchange);
                    cached.fetch = Some(PendingFetch { lease, epoch, ttl, stale_for, caches_private, entry: None });
                }
                LookupResult::Pass(_) => {}
            }
            Ok(None)
        };
        (lookup.await, cached)
    }
}

/// Returns whether the response to a request may be cached even if it is marked `private` or `no-store`.
pub(super) fn caches_private(mapped: &Mapped<'_>, exchange: &Exchange) -> bool {
    let routed = &mapped.routed;
    let method = routed.route.method;
    let key = method.cache_key().map(|key| &*key.parameters).unwrap_or_default();
    let is_shared = exchange.strictness.has(Check::PrivateResponses)
        && (exchange.client_certificate().is_some()
            || omits_caller(&routed.received.parts.headers, routed.authorizer().map(Arc::as_ref), key));
    exchange.profile.caches_private_responses && !is_shared
}

/// Returns the integration response that an entry stores.
pub(crate) fn response(entry: &Entry) -> BackendResponse {
    let mut headers = entry.headers.clone();
    headers.remove(VARIANT);
    BackendResponse { status: entry.status, headers, body: Body::of(entry.body.clone()) }
}

fn record(exchange: &mut Exchange, result: CacheResult, reason: impl FnOnce() -> String) {
    exchange.record_cache_result(result);
    exchange.explain(LOOKUP_PHASE, "cache", || Explanation::new(reason()).with("result", result.as_str()));
}

/// Queries the response cache, with the integration timeout as the time limit.
async fn query_cache(cache: &dyn ResponseCache, query: CacheQuery, mapped: &Mapped<'_>) -> Result<LookupResult, Fault> {
    timeout(mapped.target.timeout(), cache.ask(query, Instant::now())).await.map_err(|_| {
        let detail = "timed out waiting for a concurrent request to fetch the same cache entry";
        Fault::new(FaultKind::IntegrationTimeout, detail)
    })
}

/// Returns whether a cached response is usable: its `Vary` headers match the request, and it is within the stage's current TTL.
fn is_usable(entry: &Entry, mapped: &Mapped<'_>, exchange: &Exchange, caching: &Caching, now: Instant) -> bool {
    entry.age(now) < caching.ttl && matches_variant(entry, mapped, exchange)
}

fn matches_variant(entry: &Entry, mapped: &Mapped<'_>, exchange: &Exchange) -> bool {
    let chosen = request_variant(&entry.headers, mapped, exchange);
    chosen.as_ref() == entry.headers.get(VARIANT)
}

/// Describes why a cache lookup was a hit or a miss.
fn describe_lookup(lookup: &LookupResult, freshness: Freshness) -> String {
    match lookup {
        LookupResult::Hit(entry) => {
            let age = entry.age(Instant::now()).as_secs();
            let ttl = entry.ttl.as_secs();
            format!("hit: fetched {age} s ago, TTL {ttl} s")
        }
        LookupResult::Fetch(_) if freshness == Freshness::New => {
            "miss: the client requested a fresh response, or the cached one is stale or a different variant".to_owned()
        }
        LookupResult::Fetch(_) => "miss: no entry for this cache key".to_owned(),
        LookupResult::Pass(UncacheableScope::One) => {
            "miss: the response to a concurrent request with this cache key was not cacheable".to_owned()
        }
        LookupResult::Pass(UncacheableScope::All) => {
            "miss: responses for this cache key are too large or too slow to cache".to_owned()
        }
    }
}

/// Decides whether the request may use a cached response or must refresh it. The flag is true if the client must be warned that its
/// invalidation was ignored.
fn requested_freshness(
    mapped: &Mapped<'_>,
    caching: &Caching,
    exchange: &Exchange,
) -> Result<(Freshness, bool), Fault> {
    if !requests_refresh(&mapped.routed.received.parts.headers) {
        return Ok((Freshness::Kept, false));
    }
    let InvalidationPolicy::Authorized(unauthorized) = caching.renewal else { return Ok((Freshness::New, false)) };
    match (may_invalidate(&mapped.routed, exchange), unauthorized) {
        (Ok(()), _) => Ok((Freshness::New, false)),
        (Err(refused), Unauthorized::Refused) => Err(refused),
        (Err(_), Unauthorized::Warned) => Ok((Freshness::Kept, true)),
        (Err(_), Unauthorized::Ignored) => Ok((Freshness::Kept, false)),
    }
}

/// Whether the client asks to bypass the cache (RFC 9111, sections 5.2.1.1 and 5.2.1.4).
fn requests_refresh(request_headers: &HeaderMap) -> bool {
    let fields = request_headers.get_all(header::CACHE_CONTROL).iter().filter_map(|value| value.to_str().ok());
    let mut directives = fields.flat_map(|value| value.split(',')).map(str::trim);
    directives.any(|directive| match directive.split_once('=') {
        Some((name, value)) => name.eq_ignore_ascii_case("max-age") && value.trim_matches('"') == "0",
        None => directive.eq_ignore_ascii_case("no-cache"),
    })
}

impl CacheContext {
    /// Whether this request's response may be cached.
    pub(crate) fn is_fetching(&self) -> bool {
        self.fetch.is_some()
    }

    /// Handles the result of the backend call. After a failure, the requests that wait for this cache entry call the backend
    /// themselves. After the timeout of a single backend, only the next one does.
    pub(crate) async fn complete(
        &mut self,
        result: Result<BackendResponse, Fault>,
        mapped: &Mapped<'_>,
        exchange: &Exchange,
    ) -> Result<BackendResponse, Fault> {
        let fault = match result {
            Ok(response) => return self.buffer_if_cacheable(response, mapped, exchange).await,
            Err(fault) => fault,
        };
        if let Some(fetch) = self.fetch.take()
            && (fault.kind != FaultKind::IntegrationTimeout || matches!(mapped.target, Target::Aggregate(_)))
        {
            fetch.mark_uncacheable((UncacheableScope::One, "the integration failed"), (exchange, LOOKUP_PHASE));
        }
        Err(fault)
    }

    /// Buffers the integration's response if it is cacheable. A body that is too large or too slow streams instead.
    async fn buffer_if_cacheable(
        &mut self,
        response: BackendResponse,
        mapped: &Mapped<'_>,
        exchange: &Exchange,
    ) -> Result<BackendResponse, Fault> {
        let Some(mut fetch) = self.fetch.take() else { return Ok(response) };
        let output_headers = if let Target::Function(_) = mapped.target {
            function::output_headers(&response)
        } else {
            HeaderMap::new()
        };
        let BackendResponse { status, mut headers, body } = response;
        // A function returns these headers in its payload.
        for name in [header::VARY, header::CONTENT_ENCODING] {
            for value in output_headers.get_all(&name) {
                headers.append(&name, value.clone());
            }
        }
        if let Err(uncacheable) = cacheability::check_head(status, &headers) {
            fetch.mark_uncacheable(uncacheable, (exchange, LOOKUP_PHASE));
            return Ok(BackendResponse { status, headers, body });
        }
        if !fetch.caches_private && (is_private(&headers) || is_private(&output_headers)) {
            fetch.mark_uncacheable((UncacheableScope::One, PRIVATE), (exchange, LOOKUP_PHASE));
            return Ok(BackendResponse { status, headers, body });
        }
        exchange.note_framing(&body);
        if exchange.has_unframed_body() {
            let reason = "the backend sent neither Content-Length nor chunks, so the body may be incomplete";
            fetch.mark_uncacheable((UncacheableScope::One, reason), (exchange, LOOKUP_PHASE));
            return Ok(BackendResponse { status, headers, body });
        }
        let bytes_max = limits::CACHED_ANSWER_BYTES_MAX;
        match exchange.upstreams().whole_or_streaming(body, bytes_max, BUFFERING_TIMEOUT).await {
            Ok(Ok(bytes)) => {
                // Copy, because the received bytes are slices of a larger read buffer.
                let mut cached_headers = copy_headers(&headers);
                let body = Bytes::copy_from_slice(&bytes);
                if let Some(variant) = request_variant(&headers, mapped, exchange) {
                    cached_headers.insert(VARIANT, variant);
                }
                let PendingFetch { epoch, ttl, .. } = fetch;
                fetch.entry = Some(Entry { status, headers: cached_headers, body, epoch, since: Instant::now(), ttl });
                self.fetch = Some(fetch);
                Ok(BackendResponse { status, headers, body: Body::of(bytes) })
            }
            Ok(Err(body)) => {
                fetch.mark_uncacheable(
                    (UncacheableScope::All, "the response is too large or too slow"),
                    (exchange, LOOKUP_PHASE),
                );
                Ok(BackendResponse { status, headers, body })
            }
            Err(fault) => {
                fetch.mark_uncacheable(
                    (UncacheableScope::One, "the response was interrupted"),
                    (exchange, LOOKUP_PHASE),
                );
                Err(response_fault(fault))
            }
        }
    }

    /// Caches the backend response, unless `reply` is an error, is private or has an uncacheable status. Adds a `Warning` header if an
    /// invalidation was ignored.
    pub(crate) async fn end(mut self, reply: &mut Flow<Reply>, exchange: &Exchange) {
        // A response mapping can turn a backend's response into a rejection.
        if let (Ok(reply), Some(_), None) = (&*reply, exchange.integration_status(), self.stale_age) {
            exchange.note_backend_status(reply.status());
        }
        self.invalidate_if_rejected(exchange).await;
        if let Some(fetch) = self.fetch {
            let uncacheable = match reply {
                Ok(reply) if !is_cacheable_status(reply.status()) => Some("the status code is not cacheable"),
                Ok(reply) if reply.headers().contains_key(header::SET_COOKIE) => Some("the response sets a cookie"),
                Ok(reply) if !fetch.caches_private && is_private(reply.headers()) => Some(PRIVATE),
                Ok(_) => None,
                Err(_) => Some("the response mapping failed"),
            };
            match uncacheable {
                Some(reason) => fetch.mark_uncacheable((UncacheableScope::One, reason), (exchange, STORE_PHASE)),
                None => fetch.store(exchange),
            }
        }
        if let (Some(age), Ok(reply)) = (self.stale_age, &mut *reply) {
            stale::add_headers(reply.headers_mut(), age);
        }
        if self.is_ignored
            && let Ok(reply) = reply
        {
            reply.headers_mut().append(header::WARNING, IGNORED);
        }
    }
}

impl PendingFetch {
    fn store(self, exchange: &Exchange) {
        let Some(entry) = self.entry else { return };
        exchange.explain(STORE_PHASE, "cache", || Explanation::new(format!("cached for {} s", self.ttl.as_secs())));
        self.lease.store(entry, self.stale_for);
    }

    fn mark_uncacheable(self, (scope, reason): (UncacheableScope, &str), (exchange, phase): (&Exchange, &'static str)) {
        exchange.explain(phase, "cache", || Explanation::new(format!("not cached: {reason}")));
        self.lease.pass(scope, Instant::now());
    }
}

/// Makes a deep copy of the response headers for the cache, omitting `Connection` and `Set-Cookie`.
fn copy_headers(headers: &HeaderMap) -> HeaderMap {
    let mut copies = HeaderMap::with_capacity(headers.len());
    for (name, value) in headers.iter().filter(|(name, _)| **name != header::CONNECTION && **name != header::SET_COOKIE)
    {
        let copy = HeaderValue::from_bytes(value.as_bytes()).expect("it is a value already");
        copies.append(name, copy);
    }
    copies
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_control_requests_a_fresh_response() {
        for (control, expect) in [
            ("max-age=0", true),
            ("no-cache", true),
            ("No-Store, Max-Age=\"0\"", true),
            ("max-age=10", false),
            ("no-store", false),
            ("max-age=00", false),
            ("", false),
        ] {
            let request_headers = HeaderMap::from_iter([(header::CACHE_CONTROL, control.parse().unwrap())]);
            assert_eq!(requests_refresh(&request_headers), expect, "{control}");
        }
        assert!(!requests_refresh(&HeaderMap::new()));
    }
}
