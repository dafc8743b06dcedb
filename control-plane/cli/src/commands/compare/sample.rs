//! Routes every record, checks it against the logged route, and samples the requests to send for each route.

use percent_encoding::percent_decode_str;
use sluice_compile::has_dot_segment;

use super::{
    pool::{Pool, Sample, Source},
    record::{Record, is_template, origin_form, split_route_key},
    redact::Redactor,
    report::{Finding, NO_PATH, NO_ROUTE, RouteReport},
    routes::{self, Router},
};

/// The memory for all samples. A route's first sample is exempt if it is small.
const SAMPLES_BYTES_MAX: usize = 64 * 1024 * 1024;
const SMALL_BYTES_MAX: usize = 2048;
/// The requests that a route tracks besides its samples, to find the frequent ones.
const SPARE_MAX: usize = 256;

/// The samples and results of one route.
pub(super) struct RouteTraffic {
    pub(super) report: RouteReport,
    pub(super) needs_signature: bool,
    /// Whether the route could require an API key, but does not in this cluster.
    pub(super) lacks_key_requirement: bool,
    pub(super) pool: Pool,
}

/// Selects the requests to send.
pub(super) struct SamplingRules {
    /// The prefixes that paths in the files may have, in order of preference.
    pub(super) base_paths: Vec<String>,
    /// The methods to send besides GET and HEAD.
    pub(super) methods: Vec<String>,
    pub(super) per_route: usize,
}

pub(super) struct Sampler<'a> {
    router: &'a Router,
    rules: SamplingRules,
    redactor: &'a Redactor,
    /// One element for each route, and a last one for requests without a route.
    pub(super) traffic: Vec<RouteTraffic>,
    bytes: usize,
    /// Starts at `SPARE_MAX`, and is halved whenever the memory is full.
    spare: usize,
}

impl<'a> Sampler<'a> {
    pub(super) fn new(router: &'a Router, rules: SamplingRules, redactor: &'a Redactor) -> Self {
        let new = |name: String, path: String| RouteTraffic {
            report: RouteReport::new(name),
            needs_signature: false,
            lacks_key_requirement: false,
            pool: Pool::new(path),
        };
        let routes = router.lines.iter().map(|line| RouteTraffic {
            needs_signature: line.authorization_type == "AWS_IAM",
            // HTTP APIs, which have route keys, have no API keys.
            lacks_key_requirement: line.route_key.is_empty() && !line.api_key_required,
            ..new(routes::name(line), line.path.clone())
        });
        let traffic = routes.chain([new(NO_ROUTE.to_owned(), String::new())]).collect();
        Self { router, rules, redactor, traffic, bytes: 0, spare: SPARE_MAX }
    }

    pub(super) fn add(&mut self, source: Source, record: Record) {
        let (target, logged) = self.resolve(&record);
        let method = record.method.as_str();
        let named = logged.as_deref().and_then(|logged| self.router.named(method, logged));
        let route = target.as_deref().map_or(named, |target| self.router.route(method, target));
        let was_served = record.status.is_some_and(|status| status < 400);
        let old_route = match logged.as_deref() {
            // A REST API also logs a resource path when it responds with 403 because the method does not exist.
            Some(logged) if route.is_none() && record.status == Some(403) && logged.starts_with('/') => None,
            Some(logged) => Some((logged, named.is_some() && named == route)),
            // An HTTP API responds to CORS preflights without a route.
            None if target.is_none() || (method == "OPTIONS" && self.is_http_api()) => None,
            None if record.route.is_some() && record.status == Some(404) && self.is_http_api() => {
                Some((NO_ROUTE, route.is_none()))
            }
            None => was_served.then_some(("a route", route.is_some())),
        };
        let index = route.unwrap_or(self.router.lines.len());
        let report = &mut self.traffic[index].report;
        report.requests += 1;
        report.logged_routes_compared += u64::from(old_route.is_some());
        if let Some((old, false)) = old_route {
            let redactor = self.redactor;
            let old =
                if old.starts_with('/') { format!("{method} {}", redactor.path(old)) } else { redactor.text(old) };
            let path = target.as_deref().map(|target| format!("{method} {}", redactor.path(target)));
            let finding = Finding::new("route".to_owned(), old.clone(), report.route.clone(), source);
            report.add(old, Finding { request: path, ..finding });
        }
        let is_allowed = matches!(method, "GET" | "HEAD") || self.rules.methods.contains(&record.method);
        match (target, record.obstacle) {
            _ if !is_allowed => report.skip("--send does not name the method"),
            (None, _) => report.skip(NO_PATH),
            (Some(target), obstacle) => match obstacle.or_else(|| hazard(&target)) {
                Some(reason) => report.skip(reason),
                None => {
                    let Record { method, headers, body, succeeded, .. } = record;
                    self.sample(index, Sample { source, method, target, headers, body, succeeded });
                }
            },
        }
    }

    fn is_http_api(&self) -> bool {
        self.router.lines.first().is_some_and(|line| !line.route_key.is_empty())
    }

    /// Returns the concrete target after the stage, and the logged route, as far as the record has them.
    fn resolve(&self, record: &Record) -> (Option<String>, Option<String>) {
        let logged = record.route.clone().filter(|route| route != "-");
        let named = |logged: &str| self.router.named(&record.method, logged);
        let Some(target) = &record.target else {
            let path = logged.as_deref().map(|logged| split_route_key(logged).map_or(logged, |(_, path)| path));
            let path = path.filter(|path| !is_template(path) && *path != "/$default");
            return (path.and_then(|path| origin_form(path).ok()), logged);
        };
        let below = self.rules.base_paths.iter().filter_map(|base| target.strip_prefix(base.as_str()));
        let below = below.filter(|rest| rest.is_empty() || rest.starts_with(['/', '?']));
        let mut candidates: Vec<_> = below.map(|rest| format!("/{}", rest.trim_start_matches('/'))).collect();
        // A resource can have the name of the stage, so the whole path is a candidate too.
        candidates.push(target.clone());
        let fits = |candidate: &String| match &logged {
            Some(logged) => {
                named(logged).is_some_and(|route| self.router.route(&record.method, candidate) == Some(route))
            }
            None => named(candidate.split('?').next().unwrap_or_default()).is_some(),
        };
        let best = if candidates.len() > 1 { candidates.iter().position(fits) } else { None };
        let target = candidates.swap_remove(best.unwrap_or(0));
        if is_template(&target) {
            let template = target.split('?').next().map(str::to_owned);
            return (None, logged.or(template));
        }
        (Some(target), logged)
    }

    fn sample(&mut self, index: usize, sample: Sample) {
        if self.rules.per_route == 0 {
            return;
        }
        while self.spare > 0 && self.bytes + sample.bytes() > SAMPLES_BYTES_MAX {
            self.spare /= 2;
            for route in &mut self.traffic {
                self.bytes -= route.pool.prune(self.rules.per_route + self.spare);
            }
        }
        let RouteTraffic { pool, report, .. } = &mut self.traffic[index];
        let exempt = if pool.len() == 0 { SMALL_BYTES_MAX } else { 0 };
        match pool.add(sample, SAMPLES_BYTES_MAX.saturating_sub(self.bytes).max(exempt)) {
            Some(bytes) => self.bytes += bytes,
            None => report.skip("the samples exceed 64 MiB"),
        }
        // Pruning leaves at most twice this size.
        let size = self.rules.per_route + self.spare;
        if pool.len() >= 4 * size {
            self.bytes -= pool.prune(size);
        }
    }
}

/// Returns why a target could have an effect outside the stage, or other than that of its method.
fn hazard(target: &str) -> Option<&'static str> {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let is_override = |pair: &str| {
        let name =
            percent_decode_str(pair.split('=').next().unwrap_or_default()).decode_utf8_lossy().to_ascii_lowercase();
        matches!(name.replace(['-', '.'], "_").as_str(), "_method" | "_httpmethod" | "x_http_method_override")
    };
    if has_dot_segment(path.as_bytes()) {
        return Some("the path has a . or .. segment");
    }
    query.split(['&', ';']).any(is_override).then_some("the request overrides its method")
}
