//! Answers that a stage keeps: whether a request is answered by one, and whether the answer to it becomes one.
//!
//! AWS, "Cache settings for REST APIs in API Gateway", and what was observed there: kept is what the integration has answered, before
//! its mappings. A request that finds an answer has been authorized, admitted and validated, its parameters were mapped, and the answer
//! is mapped for it, so that `$context.requestId` is its own; only the integration is not called, and no time of it is counted.
//!
//! Promise: of the requests that want one answer at once, one has its integration called. What is not kept goes on as it would without
//! a cache. Only what is the same for everyone is kept ([`fitness`]): AWS keeps every answer, a 429 or the 401 of one caller for every other
//! too. Absent: `Cache-Control` of backends, which AWS does not look at either; the store, which is `sluice-cache`.

pub(crate) mod cacheability;
mod key;

use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use sluice_cache::{Answers, Asked, Entry, Freshness, Lease, Question, Unkept};
use sluice_compile::{Caching, Renewal, Unauthorized};
use sluice_integrate::{Answer, Body};
use sluice_model::limits;
use tokio::time::timeout;

use self::cacheability::is_for_everyone;
use self::key::{key, variant};
use crate::context::exchange::Exchange;
use crate::context::per_core::Core;
use crate::fault::integration::answer_fault;
use crate::fault::{Fault, FaultKind};
use crate::phases::authorize::may_invalidate;
use crate::phases::integrate::ReverseProxy;
use crate::phases::map_request::{Mapped, Target};
use crate::phases::phase::{Flow, Reply};
use crate::phases::shared::function;
use crate::telemetry::counters::CacheResult;
use crate::telemetry::step_recorder::Because;

/// Where an answer is looked for, and taken in.
const LOOKING: &str = "integrate";
/// Where it is known what the client sees of it.
const KEEPING: &str = "map_response";

/// What AWS says beside an answer whose caller may not have it fetched anew.
const IGNORED: HeaderValue =
    HeaderValue::from_static("199 Cache-control headers were ignored because the caller was unauthorized.");

/// What a kept answer has in this header is what its request had of those by which the backend chose it. No client sees it.
const VARIANT: HeaderName = HeaderName::from_static("x-sluice-variant");

/// For the rest of an answer to come that is to be kept; its client waits for it. Later, it streams on.
const WHOLE_WITHIN: Duration = Duration::from_secs(3);

/// What the cache of its stage has to do with the answer to a request.
#[derive(Debug)]
pub(crate) struct Cached {
    fetching: Option<Fetching>,
    /// Whether the client is told that it was not heeded.
    is_ignored: bool,
}

/// An answer that is fetched for all who want it.
#[derive(Debug)]
struct Fetching {
    lease: Lease,
    /// What was seen before the fetch began.
    epoch: u64,
    ttl: Duration,
    /// The answer, once it is there.
    entry: Option<Entry>,
}

/// Looks for the answer to a request of a method whose answers are kept; waits while another request fetches it.
pub(crate) async fn look_up(
    core: &Core,
    mapped: &Mapped<'_>,
    reverse_proxy: Option<&ReverseProxy>,
    caching: &Caching,
    exchange: &mut Exchange,
) -> Result<(Option<Answer>, Box<Cached>), Fault> {
    let (freshness, is_ignored) = wanted(mapped, caching, exchange)?;
    let mut cached = Box::new(Cached { fetching: None, is_ignored });
    let Some(answers) = &core.answers else { return Ok((None, cached)) };
    let epoch = mapped.routed.stage.cache_epoch;
    let Some(key) = key(mapped, reverse_proxy, exchange) else {
        exchange.looked_up(CacheResult::Miss);
        let why = "miss: not cacheable, because the backend may read values that the cache key does not cover";
        exchange.explain(LOOKING, "cache", || Because::new(why.to_owned()).with("result", CacheResult::Miss.as_str()));
        return Ok((None, cached));
    };
    let mut question = Question { key, epoch, freshness };
    let mut asked = ask(&**answers, question, mapped).await?;
    if let Asked::Hit(entry) = &asked
        && !is_for(entry, mapped, caching)
    {
        question.freshness = Freshness::New;
        asked = ask(&**answers, question, mapped).await?;
    }
    let result = if let Asked::Hit(_) = asked { CacheResult::Hit } else { CacheResult::Miss };
    exchange.looked_up(result);
    exchange
        .explain(LOOKING, "cache", || Because::new(why(&asked, question.freshness)).with("result", result.as_str()));
    match asked {
        Asked::Hit(entry) => {
            let mut headers = entry.headers.clone();
            headers.remove(VARIANT);
            Ok((Some(Answer { status: entry.status, headers, body: Body::of(entry.body.clone()) }), cached))
        }
        Asked::Fetch(lease) => {
            cached.fetching = Some(Fetching { lease, epoch, ttl: caching.ttl, entry: None });
            Ok((None, cached))
        }
        Asked::Pass(_) => Ok((None, cached)),
    }
}

/// Asks the cache, for no longer than the integration may take.
async fn ask(answers: &dyn Answers, question: Question, mapped: &Mapped<'_>) -> Result<Asked, Fault> {
    timeout(mapped.target.timeout(), answers.ask(question, Instant::now())).await.map_err(|_| {
        let detail = "timed out waiting for a concurrent request to fetch the same cache entry";
        Fault::new(FaultKind::IntegrationTimeout, detail)
    })
}

/// Whether a kept answer is for this request: its backend would choose it, and it is young enough by what its stage says now.
fn is_for(entry: &Entry, mapped: &Mapped<'_>, caching: &Caching) -> bool {
    let chosen = variant(&entry.headers, &mapped.routed.received.parts.headers);
    entry.age(Instant::now()) < caching.ttl && chosen.as_ref() == entry.headers.get(VARIANT)
}

/// Why a request is answered from the cache, or is not.
fn why(asked: &Asked, freshness: Freshness) -> String {
    match asked {
        Asked::Hit(entry) => {
            let (age, ttl) = (entry.age(Instant::now()).as_secs(), entry.ttl.as_secs());
            format!("hit: fetched {age} s ago, TTL {ttl} s")
        }
        Asked::Fetch(_) if freshness == Freshness::New => {
            "miss: the client requested a fresh response, or the cached one is stale or a different variant".to_owned()
        }
        Asked::Fetch(_) => "miss: no entry for this cache key".to_owned(),
        Asked::Pass(Unkept::One) => {
            "miss: the response to a concurrent request with this cache key was not cacheable".to_owned()
        }
        Asked::Pass(Unkept::All) => "miss: responses for this cache key are too large or too slow to cache".to_owned(),
    }
}

/// Whether an answer that is kept will do, and whether a client that said it would not is told that it was not heeded.
fn wanted(mapped: &Mapped<'_>, caching: &Caching, exchange: &Exchange) -> Result<(Freshness, bool), Fault> {
    if !wants_new(&mapped.routed.received.parts.headers) {
        return Ok((Freshness::Kept, false));
    }
    let Renewal::Authorized(unauthorized) = caching.renewal else { return Ok((Freshness::New, false)) };
    match (may_invalidate(&mapped.routed, exchange), unauthorized) {
        (Ok(()), _) => Ok((Freshness::New, false)),
        (Err(refused), Unauthorized::Refused) => Err(refused),
        (Err(_), Unauthorized::Warned) => Ok((Freshness::Kept, true)),
        (Err(_), Unauthorized::Ignored) => Ok((Freshness::Kept, false)),
    }
}

/// Whether a client wants an answer that nobody has kept (RFC 9111, sections 5.2.1.1 and 5.2.1.4).
fn wants_new(asked: &HeaderMap) -> bool {
    let fields = asked.get_all(header::CACHE_CONTROL).iter().filter_map(|value| value.to_str().ok());
    let mut directives = fields.flat_map(|value| value.split(',')).map(str::trim);
    directives.any(|directive| match directive.split_once('=') {
        Some((name, value)) => name.eq_ignore_ascii_case("max-age") && value.trim_matches('"') == "0",
        None => directive.eq_ignore_ascii_case("no-cache"),
    })
}

impl Cached {
    /// Whether the answer may be kept for others.
    pub(crate) fn is_fetching(&self) -> bool {
        self.fetching.is_some()
    }

    /// The integration has failed: others try for themselves, all at once. Where it has taken all of its time, so have they.
    pub(crate) fn failed(&mut self, fault: &sluice_integrate::Fault, exchange: &Exchange) {
        if fault.kind != sluice_integrate::FaultKind::Timeout
            && let Some(fetching) = self.fetching.take()
        {
            fetching.pass((Unkept::One, "the integration failed"), (exchange, LOOKING));
        }
    }

    /// Takes in what the integration has answered, if it may be kept. Where the rest of the answer is too large, or does not come soon, it
    /// streams on.
    pub(crate) async fn take(
        &mut self,
        answer: Answer,
        mapped: &Mapped<'_>,
        exchange: &Exchange,
    ) -> Result<Answer, Fault> {
        let Some(mut fetching) = self.fetching.take() else { return Ok(answer) };
        let said = if let Target::Function(_) = mapped.target { function::said(&answer) } else { HeaderMap::new() };
        let Answer { status, mut headers, body } = answer;
        // By what a function chose its answer stands in that, and not beside it.
        for name in [header::VARY, header::CONTENT_ENCODING] {
            for value in said.get_all(&name) {
                headers.append(&name, value.clone());
            }
        }
        if let Err(unfit) = cacheability::of_head(status, &headers) {
            fetching.pass(unfit, (exchange, LOOKING));
            return Ok(Answer { status, headers, body });
        }
        let most = limits::CACHED_ANSWER_BYTES_MAX;
        match exchange.upstreams().whole_or_streaming(body, most, WHOLE_WITHIN).await {
            Ok(Ok(bytes)) => {
                // Copies: the bytes that came are a part of what was read.
                let (mut kept, body) = (copied(&headers), Bytes::copy_from_slice(&bytes));
                if let Some(variant) = variant(&headers, &mapped.routed.received.parts.headers) {
                    kept.insert(VARIANT, variant);
                }
                let Fetching { epoch, ttl, .. } = fetching;
                fetching.entry = Some(Entry { status, headers: kept, body, epoch, since: Instant::now(), ttl });
                self.fetching = Some(fetching);
                Ok(Answer { status, headers, body: Body::of(bytes) })
            }
            Ok(Err(body)) => {
                fetching.pass((Unkept::All, "the response is too large or too slow"), (exchange, LOOKING));
                Ok(Answer { status, headers, body })
            }
            Err(fault) => {
                fetching.pass((Unkept::One, "the response was interrupted"), (exchange, LOOKING));
                Err(answer_fault(fault))
            }
        }
    }

    /// Keeps the answer, if the client is sent what everyone may see.
    pub(crate) fn end(self, reply: &mut Flow<Reply>, exchange: &Exchange) {
        if let Some(fetching) = self.fetching {
            let unfit = match reply {
                Ok(reply) if !is_for_everyone(reply.status()) => Some("the status code is not cacheable"),
                Ok(reply) if reply.headers().contains_key(header::SET_COOKIE) => Some("the response sets a cookie"),
                Ok(_) => None,
                Err(_) => Some("the response mapping failed"),
            };
            match unfit {
                Some(why) => fetching.pass((Unkept::One, why), (exchange, KEEPING)),
                None => fetching.keep(exchange),
            }
        }
        if self.is_ignored
            && let Ok(reply) = reply
        {
            reply.headers_mut().append(header::WARNING, IGNORED);
        }
    }
}

impl Fetching {
    fn keep(self, exchange: &Exchange) {
        let Some(entry) = self.entry else { return };
        exchange.explain(KEEPING, "cache", || Because::new(format!("cached for {} s", self.ttl.as_secs())));
        self.lease.keep(entry);
    }

    fn pass(self, (unkept, why): (Unkept, &str), (exchange, phase): (&Exchange, &'static str)) {
        exchange.explain(phase, "cache", || Because::new(format!("not cached: {why}")));
        self.lease.pass(unkept, Instant::now());
    }
}

/// The headers in memory of their own, without what is said of the connection and to the client that they came for.
fn copied(headers: &HeaderMap) -> HeaderMap {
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
    fn a_client_wants_a_new_answer_where_it_says_so() {
        for (control, expect) in [
            ("max-age=0", true),
            ("no-cache", true),
            ("No-Store, Max-Age=\"0\"", true),
            ("max-age=10", false),
            ("no-store", false),
            ("max-age=00", false),
            ("", false),
        ] {
            let asked = HeaderMap::from_iter([(header::CACHE_CONTROL, control.parse().unwrap())]);
            assert_eq!(wants_new(&asked), expect, "{control}");
        }
        assert!(!wants_new(&HeaderMap::new()));
    }
}
