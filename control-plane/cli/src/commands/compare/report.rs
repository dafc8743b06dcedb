//! The results by route, as text and as JSON.

mod statistics;

use std::{collections::BTreeMap, path::PathBuf};

use serde_json::{Value, json};

use self::statistics::Statistics;
use super::{pool::Source, reader::Position};
use crate::{
    error::Exit,
    output::{
        Output,
        table::{self, Column, column},
    },
};

pub(super) const NO_ROUTE: &str = "(no route)";
pub(super) const NO_PATH: &str = "the log has the route but no concrete path; add $context.path to the log format";
/// This many responses of Sluice show a fault of one request in ten with a probability of 99 %.
pub(super) const RESPONSES_MIN: usize = 45;
/// The limit on the distinct differences of one route.
const FINDINGS_MAX: usize = 50;
/// The limit on the excused locations of one route.
const NOISE_MAX: usize = 1000;
const PARTLY_COMPARED: &str = "partly compared";
const BAD_LINES_MAX: usize = 100;
const HOSTS_MAX: usize = 100;
const COLUMNS: [Column; 8] = [
    column("ROUTE", "route"),
    column("RESULT", "result"),
    column("REQUESTS", "requests"),
    column("LOGGED ROUTES", "loggedRoutesCompared").secondary(),
    column("EQUAL", "equal"),
    column("DIFFERENT", "different"),
    column("COMPARED %", "exactCoverage"),
    column("BY SHAPE %", "coverage"),
];

/// A difference, with the first request that showed it. All texts are redacted.
pub(super) struct Finding {
    pub(super) location: String,
    pub(super) old: String,
    pub(super) new: String,
    pub(super) source: Source,
    pub(super) request: Option<String>,
    pub(super) request_id: Option<String>,
    /// The credentials that the request was sent without.
    pub(super) without: Option<String>,
}

impl Finding {
    pub(super) fn new(location: String, old: String, new: String, source: Source) -> Self {
        Self { location, old, new, source, request: None, request_id: None, without: None }
    }
}

/// The result of requests without credentials, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Protection {
    Equal,
    NotCompared,
    Different,
}

/// Returns a percentage, rounded down so that 100 means all.
fn percent(part: u64, total: u64) -> f64 {
    (part * 10_000 / total.max(1)) as f64 / 100.0
}

#[derive(Default)]
pub(super) struct Responses {
    pub(super) old: Statistics,
    pub(super) new: Statistics,
}

#[derive(Default)]
pub(super) struct RouteReport {
    pub(super) route: String,
    pub(super) requests: u64,
    pub(super) logged_routes_compared: u64,
    /// The number of equal responses.
    pub(super) equal: u64,
    pub(super) different: u64,
    /// The requests whose responses are not evidence, by reason.
    pub(super) inconclusive: BTreeMap<String, u64>,
    not_sent: BTreeMap<String, u64>,
    /// Each kind of difference, with the number of its occurrences.
    findings: BTreeMap<String, (Finding, u64)>,
    omitted: u64,
    /// The logged requests that the compared ones stand for.
    pub(super) covered: u64,
    /// The logged requests that are identical to a compared one.
    pub(super) covered_exactly: u64,
    /// The logged requests that the sample stands for.
    pub(super) sent: u64,
    /// The part of `sent` that both gateways rejected, did not find, or failed.
    pub(super) rejected: u64,
    pub(super) responses: Responses,
    pub(super) protection: Option<Protection>,
    /// The number of requests for which each location was excused.
    noise: BTreeMap<String, u64>,
    omitted_noise: u64,
}

impl RouteReport {
    pub(super) fn new(route: String) -> Self {
        Self { route, ..Self::default() }
    }

    pub(super) fn skip(&mut self, reason: &str) {
        self.skip_many(reason, 1);
    }

    pub(super) fn skip_many(&mut self, reason: &str, count: u64) {
        if count > 0 {
            *self.not_sent.entry(reason.to_owned()).or_default() += count;
        }
    }

    pub(super) fn excuse(&mut self, location: String) {
        if self.noise.len() < NOISE_MAX || self.noise.contains_key(&location) {
            *self.noise.entry(location).or_default() += 1;
        } else {
            self.omitted_noise += 1;
        }
    }

    /// Counts a difference. Differences with the same `group` are listed once.
    pub(super) fn add(&mut self, group: String, finding: Finding) {
        self.add_many(group, finding, 1);
    }

    pub(super) fn add_many(&mut self, group: String, finding: Finding, count: u64) {
        if self.findings.len() < FINDINGS_MAX || self.findings.contains_key(&group) {
            self.findings.entry(group).or_insert((finding, 0)).1 += count;
        } else {
            self.omitted += count;
        }
    }

    fn result(&self) -> &'static str {
        match (self.findings.is_empty(), self.equal) {
            (false, _) => "different",
            (true, 0) => "not exercised",
            (true, _) if self.covered == self.requests && self.protection == Some(Protection::Equal) => "equal",
            (true, _) => PARTLY_COMPARED,
        }
    }
}

#[derive(Default)]
pub(super) struct Report {
    files: Vec<PathBuf>,
    pub(super) routes: Vec<RouteReport>,
    bad_lines: Vec<(Source, &'static str)>,
    bad_line_count: u64,
    /// The number of URLs that do not belong to the stage, by host.
    skipped_hosts: BTreeMap<String, u64>,
    /// Why the files do not support the result `equal`.
    pub(super) problem: Option<String>,
}

impl Report {
    pub(super) fn new(files: Vec<PathBuf>) -> Self {
        Self { files, ..Self::default() }
    }

    pub(super) fn skip_host(&mut self, host: String) {
        let is_named = self.skipped_hosts.len() < HOSTS_MAX || self.skipped_hosts.contains_key(&host);
        *self.skipped_hosts.entry(if is_named { host } else { "(other hosts)".to_owned() }).or_default() += 1;
    }

    pub(super) fn add_bad_line(&mut self, source: Source, problem: &'static str) {
        self.bad_line_count += 1;
        if self.bad_lines.len() < BAD_LINES_MAX {
            self.bad_lines.push((source, problem));
        }
    }

    /// Returns a share of all logged requests. A bad line counts as a request that was not compared.
    fn share(&self, part: impl Fn(&RouteReport) -> u64) -> f64 {
        let requests: u64 = self.routes.iter().map(|route| route.requests).sum();
        percent(self.routes.iter().map(part).sum(), requests + self.bad_line_count)
    }

    fn is_all_equal(&self) -> bool {
        self.bad_line_count == 0 && self.routes.iter().all(|route| route.requests == 0 || route.result() == "equal")
    }

    fn is_mostly_rejected(&self) -> bool {
        // Both gateways reject the requests that have no route.
        let routes = || self.routes.iter().filter(|route| route.route != NO_ROUTE);
        2 * routes().map(|route| route.rejected).sum::<u64>() > routes().map(|route| route.sent).sum()
    }

    /// Returns the exit status. Agreement on the logged routes is enough only if no request was meant to be sent.
    pub(super) fn exit(&self, samples_per_route: usize, min_coverage: Option<f64>) -> Exit {
        let evidence =
            |route: &RouteReport| if samples_per_route == 0 { route.logged_routes_compared } else { route.equal };
        if self.routes.iter().any(|route| !route.findings.is_empty()) {
            Exit::Failed
        } else if self.problem.is_none()
            && self.routes.iter().any(|summary| summary.route != NO_ROUTE && evidence(summary) > 0)
        {
            let is_enough = match min_coverage {
                None => !self.is_mostly_rejected(),
                Some(percent) if percent < 100.0 => self.share(|route| route.covered) >= percent,
                Some(_) => self.is_all_equal(),
            };
            if is_enough { Exit::Done } else { Exit::LowCoverage }
        } else {
            Exit::NothingCompared
        }
    }

    fn source(&self, (file, position): Source) -> String {
        match position {
            Position::Line(number) => format!("{}:{number}", self.files[file].display()),
            Position::Entry(number) => format!("{}, entry {number}", self.files[file].display()),
        }
    }

    pub(super) fn print(&self, output: Output, exit: Exit, samples_per_route: usize) {
        let result = match exit {
            Exit::Done if samples_per_route == 0 || self.is_all_equal() => "equal",
            Exit::Done | Exit::LowCoverage => PARTLY_COMPARED,
            Exit::Failed => "different",
            _ => "nothing compared",
        };
        let routes: Vec<_> = self.routes.iter().map(|route| self.route_json(route)).collect();
        let mut lines = vec![table::lines(&COLUMNS, &routes)];
        self.append_details(&mut lines);
        let count = |result: &str| self.routes.iter().filter(|route| route.result() == result).count();
        let counts = ["equal", PARTLY_COMPARED, "different", "not exercised"]
            .map(|result| format!("{} {result}", count(result)));
        let coverage = self.share(|route| route.covered);
        let exact_coverage = self.share(|route| route.covered_exactly);
        let logged: u64 = self.routes.iter().map(|route| route.logged_routes_compared).sum();
        lines.push(match samples_per_route {
            0 if exit == Exit::Done => format!("\nAll logged routes agree ({logged} checked). No request was sent."),
            _ => format!("\nRoutes: {}.\nCoverage: {coverage}% of the logged requests by path shape, {exact_coverage}% by exact URL.", counts.join(", ")),
        });
        let is_all_skipped = !self.skipped_hosts.is_empty() && self.routes.iter().all(|route| route.requests == 0);
        let problem = is_all_skipped.then_some("No URL in the files belongs to the stage; name its host with --host.");
        let fallback = match exit {
            Exit::NothingCompared => Some("Nothing could be compared."),
            Exit::LowCoverage if self.is_mostly_rejected() => {
                Some("Both gateways rejected most requests; check the credentials, the URLs and the backends.")
            }
            Exit::LowCoverage => Some("Less was compared than --min-coverage requires."),
            _ => None,
        };
        let problem = problem.or(self.problem.as_deref()).or(fallback);
        lines.extend(problem.map(str::to_owned));
        let bad_line = |(source, problem): &(Source, &str)| json!({"source": self.source(*source), "problem": problem});
        let value = json!({
            "result": result,
            "requests": self.routes.iter().map(|route| route.requests).sum::<u64>(),
            "coverage": coverage,
            "exactCoverage": exact_coverage,
            "routes": routes,
            "problem": problem,
            "skippedHosts": self.skipped_hosts,
            "badLineCount": self.bad_line_count,
            "badLines": self.bad_lines.iter().map(bad_line).collect::<Vec<_>>(),
        });
        output.value_or_text(&value, &lines.join("\n"));
    }

    fn route_json(&self, route: &RouteReport) -> Value {
        let finding =
            |(Finding { location, old, new, source, request, request_id, without }, count): &(Finding, u64)| {
                json!({
                    "at": location, "old": old, "sluice": new, "count": count, "without": without,
                    "request": request, "source": self.source(*source), "requestId": request_id,
                })
            };
        json!({
            "route": route.route,
            "result": route.result(),
            "requests": route.requests,
            "loggedRoutesCompared": route.logged_routes_compared,
            "equal": route.equal,
            "different": route.different,
            "differences": route.findings.values().map(finding).collect::<Vec<_>>(),
            "moreDifferences": route.omitted,
            "coverage": percent(route.covered, route.requests),
            "exactCoverage": percent(route.covered_exactly, route.requests),
            "withoutCredentials": match route.protection {
                Some(Protection::Equal) => "equal",
                Some(Protection::Different) => "different",
                Some(Protection::NotCompared) | None => "not compared",
            },
            "responses": {"old": route.responses.old.to_json(), "sluice": route.responses.new.to_json()},
            "noise": route.noise,
            "moreNoise": route.omitted_noise,
            "inconclusive": route.inconclusive,
            "notSent": route.not_sent,
        })
    }

    fn append_details(&self, lines: &mut Vec<String>) {
        for route in self.routes.iter().filter(|route| !route.findings.is_empty()) {
            lines.push(format!("\nDifferences in {} (old -> Sluice):", route.route));
            for (Finding { location, old, new, source, request, request_id, without }, count) in route.findings.values()
            {
                let change = if old == new { format!("{old} with another value") } else { format!("{old} -> {new}") };
                let request_id = request_id.as_ref().map(|id| format!("request ID {id}"));
                let example: Vec<_> =
                    [request.clone(), Some(self.source(*source)), request_id].into_iter().flatten().collect();
                let without = without.as_ref().map(|name| format!(" without {name}")).unwrap_or_default();
                lines.push(format!("  {location}{without}: {change} ({count}x)\n    {}", example.join(", ")));
            }
            lines.extend((route.omitted > 0).then(|| format!("  and {} more", route.omitted)));
        }
        let reasons = |route: &RouteReport, counts: &BTreeMap<String, u64>| -> Vec<String> {
            counts.iter().map(|(reason, count)| format!("  {}: {reason} ({count}x)", route.route)).collect()
        };
        let bad_lines = self.bad_lines.iter().map(|(source, problem)| format!("  {}: {problem}", self.source(*source)));
        let hosts = self.skipped_hosts.iter().map(|(host, count)| format!("  {host} ({count}x)"));
        let noise = self.routes.iter().filter(|route| !route.noise.is_empty()).map(|route| {
            let more = (route.omitted_noise > 0).then(|| format!("and {} more", route.omitted_noise));
            format!("  {}: {}", route.route, route.noise.keys().cloned().chain(more).collect::<Vec<_>>().join(", "))
        });
        let responses = self.routes.iter().filter(|route| route.responses.old.count() > 0).map(|route| {
            let Responses { old, new } = &route.responses;
            let is_brief = route.findings.is_empty() && new.count() < RESPONSES_MIN;
            let caution = if is_brief { " (too few to reveal an intermittent fault)" } else { "" };
            format!("  {}{caution}\n    old:    {old}\n    Sluice: {new}", route.route)
        });
        let sections: [(String, Vec<String>); 6] = [
            ("Responses".to_owned(), responses.collect()),
            (
                "Excused as noise (varies on the old gateway, or is a time, ID or gateway address)".to_owned(),
                noise.collect(),
            ),
            ("Skipped URLs of other hosts or base paths (see --host)".to_owned(), hosts.collect()),
            (
                "Not evidence".to_owned(),
                self.routes.iter().flat_map(|route| reasons(route, &route.inconclusive)).collect(),
            ),
            ("Not sent".to_owned(), self.routes.iter().flat_map(|route| reasons(route, &route.not_sent)).collect()),
            (format!("Bad lines ({} in total)", self.bad_line_count), bad_lines.collect()),
        ];
        for (title, section) in sections.into_iter().filter(|(_, section)| !section.is_empty()) {
            lines.push(format!("\n{title}:\n{}", section.join("\n")));
        }
    }
}
