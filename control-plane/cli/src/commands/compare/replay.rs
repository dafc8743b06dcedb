//! Sends the samples of a route to both gateways, one request at a time, and records the results.

mod tally;

use std::{
    collections::{BTreeSet, HashSet},
    time::{Duration, Instant},
};

use http::{HeaderMap, HeaderName, HeaderValue};
use time::OffsetDateTime;
use tokio::time::{Interval, sleep};

use self::tally::Tally;
use super::{
    call::Call,
    content::request_id,
    difference::{Difference, Rules, STATUS},
    gateway::{Gateway, SendError},
    pool::{Sample, Shape},
    redact::Redactor,
    report::{Finding, Protection, RESPONSES_MIN, Responses, RouteReport},
    sample::RouteTraffic,
    trial::{Side, Trial, Verdict},
};

/// After this many consecutive requests without a response, the rest of a route's samples are not sent.
const FAILURES_MAX: usize = 3;
/// The time for the old gateway's rate limit to recover, in case the comparison itself exceeded it.
const BACKOFF: Duration = Duration::from_secs(1);
/// A route with this many logged requests gets [`RESPONSES_MIN`] responses, if `--samples` is at least a third of that.
const BUSY_ROUTE_REQUESTS: u64 = 10;
/// The further responses of Sluice that may be spent on an unsettled deviation.
const SETTLING_RESPONSES_MAX: usize = 400;
/// Where both gateways have errors: the excess of Sluice's, in standard deviations, that needs more responses, and that is a difference.
const EXCESS_SUSPICIOUS: f64 = 1.5;
const EXCESS_CONFIRMED: f64 = 4.0;

const API_KEY: HeaderName = HeaderName::from_static("x-api-key");
const HIDDEN_KEY: &str =
    "another check reads x-api-key here, so no request shows whether the old gateway also requires an API key";

pub(super) struct Replay {
    pub(super) old: Gateway,
    pub(super) new: Gateway,
    pub(super) headers: HeaderMap,
    /// The origin of requests without credentials, unless they have one.
    pub(super) origin: HeaderValue,
    pub(super) rules: Rules,
    pub(super) redactor: Redactor,
    pub(super) pace: Option<Interval>,
    pub(super) timeout: Duration,
    /// Whether the old gateway's host is a domain of the stage, so that DNS can lead to either gateway.
    pub(super) shares_domain: bool,
}

/// The state of one route's comparison.
struct RouteRun<'a> {
    report: &'a mut RouteReport,
    lacks_key_requirement: bool,
    /// The groups of the confirmed differences.
    reported: BTreeSet<String>,
    /// The shapes that were sent without any credentials.
    probed: HashSet<Shape>,
    /// The single credentials that an accepted request was sent without, or with a wrong value of.
    removed: HashSet<Option<String>>,
    /// The number of consecutive requests without a response.
    unresponsive: usize,
    tally: Tally,
}

impl RouteRun<'_> {
    /// The tally has the errors that only Sluice returns.
    fn excess_errors(&self) -> f64 {
        let Responses { old, new } = &self.report.responses;
        if self.tally.old_failed { new.excess_errors(old) } else { 0.0 }
    }
}

impl Replay {
    /// Compares up to `size` requests, and calls `progress` after each.
    pub(super) async fn route(&mut self, traffic: &mut RouteTraffic, size: usize, progress: &mut impl FnMut()) {
        let RouteTraffic { report, needs_signature, lacks_key_requirement, pool } = traffic;
        let mut run = RouteRun {
            report,
            lacks_key_requirement: *lacks_key_requirement,
            reported: BTreeSet::new(),
            probed: HashSet::new(),
            removed: HashSet::new(),
            unresponsive: 0,
            tally: Tally::default(),
        };
        let selected = pool.select(size);
        let mut compared = Vec::new();
        let mut rejected = Vec::new();
        let mut repeatable = Vec::new();
        for &candidate in &selected {
            let call = Call {
                sample: candidate.sample.clone(),
                headers: self.headers.clone(),
                is_signed: *needs_signature,
                is_forged: false,
                has_wrong_signature: false,
                without: None,
            };
            if run.unresponsive >= FAILURES_MAX {
                run.report.skip("earlier requests got no response");
            } else if call.is_signed && !(self.old.can_sign() && self.new.can_sign()) {
                run.report.skip("no AWS credentials to sign with");
                self.probe(&call, candidate.shape, None, &mut run).await;
            } else {
                let verdict = self.compare(&call, &mut run).await;
                if count(&call.sample, &verdict, run.report) {
                    compared.push(candidate);
                } else if is_rejected(&call.sample, &verdict) || is_missing_or_broken(&verdict) {
                    rejected.push(candidate);
                }
                if !verdict.is_unresponsive {
                    self.probe(&call, candidate.shape, Some(&verdict), &mut run).await;
                }
                let is_served = !verdict.is_unresponsive && !is_rejected(&call.sample, &verdict);
                if call.sample.is_safe() && is_served {
                    repeatable.push(call);
                }
            }
            progress();
        }
        let responses_min = if pool.requests >= BUSY_ROUTE_REQUESTS { RESPONSES_MIN.min(3 * size) } else { 0 };
        self.settle_route(&repeatable, responses_min, &mut run).await;
        let RouteRun { tally, reported, .. } = run;
        for (group, finding, count) in tally.into_findings(reported.is_empty()) {
            report.add_many(self.redactor.text(&group), finding, count as u64);
        }
        report.sent = pool.coverage(&selected, &selected);
        report.rejected = pool.coverage(&selected, &rejected);
        report.covered = pool.coverage(&selected, &compared);
        report.covered_exactly = compared.iter().map(|candidate| candidate.count).sum();
        let unrepresented = pool.requests - report.sent;
        report.skip_many("too few samples of the path's shape; raise --samples", unrepresented);
    }

    /// Sends `calls` again until an intermittent fault would have shown, and until its deviations are confirmed or dismissed.
    async fn settle_route(&mut self, calls: &[Call], responses_min: usize, run: &mut RouteRun<'_>) {
        let responses_max = run.report.responses.new.count() + SETTLING_RESPONSES_MAX;
        for call in calls.iter().cycle().take(SETTLING_RESPONSES_MAX) {
            let excess = run.excess_errors();
            if excess >= EXCESS_CONFIRMED && run.reported.is_empty() {
                let Responses { old, new } = &run.report.responses;
                let [old, new] =
                    [old, new].map(|side| format!("errors in {} of {} responses", side.errors(), side.count()));
                return run
                    .report
                    .add(STATUS.to_owned(), Finding::new(STATUS.to_owned(), old, new, call.sample.source));
            }
            let is_different = !run.reported.is_empty() || run.tally.is_confirmed();
            let responses =
                if run.tally.is_open() || excess >= EXCESS_SUSPICIOUS { responses_max } else { responses_min };
            if is_different || run.unresponsive >= FAILURES_MAX || run.report.responses.new.count() >= responses {
                return;
            }
            self.record_differences(call, run).await;
        }
    }

    /// Compares the responses to a request without its credentials, and with wrong ones. `verdict` is the result with them.
    async fn probe(&mut self, call: &Call, shape: Shape, verdict: Option<&Verdict>, run: &mut RouteRun<'_>) {
        let status = verdict.and_then(|verdict| verdict.status);
        // A request that has no credentials is its own probe, but CORS headers need an origin: once for the route, and for rejections.
        let needs_origin = call.sample.is_safe() && (run.probed.is_empty() || matches!(status, Some(401 | 403)));
        if !call.has_credentials() && !needs_origin {
            let conclusive = verdict.map(protection).filter(|result| *result != Protection::NotCompared);
            run.report.protection = run.report.protection.max(conclusive);
            return;
        }
        if !call.sample.is_safe() {
            run.report.protection = run.report.protection.max(Some(Protection::NotCompared));
            return run.report.skip("without credentials, because only GET and HEAD are sent again");
        }
        let mut probes = Vec::from_iter(run.probed.insert(shape).then(|| call.anonymous(&self.origin)));
        if matches!(status, Some(..400)) {
            let variants = call.partial(&self.origin).into_iter().chain(call.forged(&self.origin));
            probes.extend(variants.filter(|probe| run.removed.insert(probe.without.clone())));
        }
        for probe in probes {
            let verdict = self.compare(&probe, run).await;
            run.report.protection = run.report.protection.max(Some(protection(&verdict)));
            // Something else rejects it here, such as an authorizer that reads the same header, and may do so first on the old gateway.
            let is_rejected = matches!(verdict.status, Some(401 | 403)) && matches!(status, Some(..400));
            if run.lacks_key_requirement && is_rejected && probe.lacks_only(call, &API_KEY) {
                run.report.protection = run.report.protection.max(Some(Protection::NotCompared));
                *run.report.inconclusive.entry(HIDDEN_KEY.to_owned()).or_default() += 1;
            }
            if let Some(reason) = verdict.doubt.filter(|_| verdict.differences.is_empty()) {
                *run.report.inconclusive.entry(format!("without credentials: {reason}")).or_default() += 1;
            }
        }
    }

    /// Compares the responses to one request, and records their differences and noise.
    async fn compare(&mut self, call: &Call, run: &mut RouteRun<'_>) -> Verdict {
        let mut verdict = self.record_differences(call, run).await;
        let redactor = self.redactor.with_query(&call.sample.target);
        verdict.noise.iter().for_each(|location| run.report.excuse(redactor.text(location)));
        let error = verdict.status.filter(|status| *status >= 500);
        let error = error.map(|status| format!("the backend failed on both sides ({status})"));
        verdict.doubt = verdict.doubt.map(|reason| redactor.text(&reason)).or(error);
        verdict
    }

    async fn record_differences(&mut self, call: &Call, run: &mut RouteRun<'_>) -> Verdict {
        let unreachable = |reason| Verdict { doubt: Some(reason), is_unresponsive: true, ..Verdict::default() };
        let verdict = self.settle(call, run).await.unwrap_or_else(unreachable);
        run.unresponsive = if verdict.is_unresponsive { run.unresponsive + 1 } else { 0 };
        run.tally.old_failed |= verdict.old_failed;
        run.tally.dismiss(&verdict.dismissed);
        let Sample { method, target, source, .. } = &call.sample;
        let redactor = self.redactor.with_query(target);
        let finding = |difference: &Difference| {
            let [location, old, new] =
                [&difference.location, &difference.old, &difference.new].map(|text| redactor.text(text));
            let request = Some(format!("{method} {}", self.redactor.path(target)));
            let finding = Finding {
                location,
                old,
                new,
                source: *source,
                request,
                request_id: verdict.request_id.clone(),
                without: call.without.clone(),
            };
            (redactor.text(&difference.group()), finding)
        };
        for difference in &verdict.differences {
            run.reported.insert(difference.group());
            let (group, finding) = finding(difference);
            run.report.add(group, finding);
        }
        if verdict.differences.is_empty() {
            verdict.unsettled.iter().for_each(|found| run.tally.add(found, finding(&found.difference).1));
        }
        verdict
    }

    /// Sends a request until there is a verdict. Fails if the old gateway is not reached.
    async fn settle(&mut self, call: &Call, run: &mut RouteRun<'_>) -> Result<Verdict, String> {
        let mut trial = Trial::new(call.sample.is_safe());
        // The explanation of a wrong credential quotes the request, with its host and time.
        trial.is_about_status = call.is_forged;
        loop {
            for &side in trial.next_round() {
                if let Some(pace) = &mut self.pace {
                    pace.tick().await;
                }
                let gateway = if side == Side::Old { &self.old } else { &self.new };
                let started = Instant::now();
                let response = match gateway.send(call, self.timeout).await {
                    Ok(response) => Ok(response),
                    // A wrong --against says nothing about Sluice.
                    Err(SendError::Unreachable(reason)) if side == Side::Old && trial.is_empty() => {
                        return Err(format!("no response from {}: {reason}", gateway.label));
                    }
                    Err(SendError::Unreachable(reason) | SendError::Failed(reason)) => Err(reason),
                };
                let id = response.as_ref().ok().and_then(request_id);
                // Sluice's request IDs are version 7 UUIDs, and AWS's are not.
                let is_from_sluice = id.is_some_and(|id| crate::args::request_id::parse(id).is_ok());
                if side == Side::Old && self.shares_domain && is_from_sluice {
                    return Err("the domain in --against led to Sluice; pass the old gateway's own URL".to_owned());
                }
                let responses = &mut run.report.responses;
                let statistics = if side == Side::Old { &mut responses.old } else { &mut responses.new };
                statistics.add(response.as_ref().ok().map(|response| response.status().as_u16()), started.elapsed());
                trial.add(side, response);
            }
            if let Some(verdict) = trial.verdict(&self.rules, &run.reported, OffsetDateTime::now_utc().unix_timestamp())
            {
                return Ok(verdict);
            }
            if trial.needs_backoff() {
                sleep(BACKOFF).await;
            }
        }
    }
}

/// Counts a logged request as equal, different or inconclusive, and returns whether it is evidence.
fn count(sample: &Sample, verdict: &Verdict, report: &mut RouteReport) -> bool {
    if !verdict.differences.is_empty() {
        report.different += 1;
        return true;
    }
    let doubt = verdict.doubt.clone().or_else(|| match verdict.status? {
        status @ (401 | 403) => Some(format!("authorization failed on both sides ({status} and {status})")),
        status @ 400.. if sample.succeeded => Some(format!("recorded as a success, but {status} on both sides")),
        404 => Some("not found on both sides (404)".to_owned()),
        _ => verdict.is_all_noise.then(|| "the body was not compared, because all of it varies".to_owned()),
    });
    let is_equal = doubt.is_none();
    *doubt.map_or(&mut report.equal, |reason| report.inconclusive.entry(reason).or_default()) += 1;
    is_equal
}

fn protection(verdict: &Verdict) -> Protection {
    match (verdict.differences.is_empty(), &verdict.doubt) {
        (false, _) => Protection::Different,
        (true, Some(_)) => Protection::NotCompared,
        (true, None) => Protection::Equal,
    }
}

/// Returns whether both gateways rejected a request instead of serving it.
fn is_rejected(sample: &Sample, verdict: &Verdict) -> bool {
    match verdict.status {
        Some(401 | 403 | 429) => true,
        Some(400..500) => sample.succeeded,
        _ => false,
    }
}

/// Returns whether both gateways responded with 404 or a server error, which they would whatever they serve.
fn is_missing_or_broken(verdict: &Verdict) -> bool {
    matches!(verdict.status, Some(404 | 500..))
}
