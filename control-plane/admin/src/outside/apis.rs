//! AWS's APIs by signing name, read from `apis.txt`. Several APIs with different hosts can share one signing name.

use std::{collections::BTreeSet, sync::LazyLock};

static TABLE: LazyLock<Table> = LazyLock::new(|| Table::parse(include_str!("apis.txt")));

/// The operations of a service that one host serves.
#[derive(Debug)]
pub(super) struct Api {
    pub(super) signing_name: &'static str,
    pub(super) endpoint_prefix: &'static str,
    /// The text before the host name, such as `sync-`.
    pub(super) host_prefix: Option<&'static str>,
    /// The host in the commercial partition, if it is irregular. It may contain `{region}`.
    pub(super) commercial_host: Option<&'static str>,
    selectors: Vec<&'static str>,
}

/// The part of a request that identifies its API.
#[derive(Debug, Clone, Copy)]
pub(super) enum Selector<'a> {
    Target { prefix: &'a str, operation: &'a str },
    Version(&'a str),
    Route { method: &'a str, path: &'a str },
}

#[derive(Default)]
struct Table {
    apis: Vec<Api>,
    identity_actions: Vec<&'static str>,
    headers: BTreeSet<&'static str>,
}

impl Table {
    fn parse(text: &'static str) -> Self {
        let mut table = Self::default();
        for line in text.lines() {
            match *line.split(' ').collect::<Vec<_>>() {
                ["api", signing_name, endpoint_prefix, host_prefix, host, ref selectors @ ..] => {
                    let [host_prefix, commercial_host] = [host_prefix, host].map(|text| (text != "-").then_some(text));
                    let selectors = selectors.to_vec();
                    table.apis.push(Api { signing_name, endpoint_prefix, host_prefix, commercial_host, selectors });
                }
                ["identity", ref actions @ ..] => table.identity_actions = actions.to_vec(),
                ["headers", ref names @ ..] => table.headers = names.iter().copied().collect(),
                _ => {}
            }
        }
        table
    }
}

impl Selector<'_> {
    fn matches(self, pattern: &str) -> bool {
        match (self, pattern.split_once(':')) {
            (Self::Target { prefix, operation }, Some(("target", target))) => {
                target == prefix || target.split_once('.') == Some((prefix, operation))
            }
            (Self::Version(version), Some(("version", known))) => version == known,
            (Self::Route { .. }, None) => true,
            (Self::Route { path, .. }, Some(("root", root))) => path.split('/').nth(1) == Some(root),
            (Self::Route { method, path }, Some((known, route))) => method == known && is_route(route, path),
            _ => false,
        }
    }
}

fn is_route(route: &str, path: &str) -> bool {
    let mut segments = path.split('/');
    for expected in route.split('/') {
        match (expected, segments.next()) {
            ("**", Some(_)) => return true,
            ("*", Some(segment)) if !segment.is_empty() => {}
            (_, Some(segment)) if segment == expected => {}
            _ => return false,
        }
    }
    segments.next().is_none()
}

pub(super) fn find(signing_name: &str, selector: Selector<'_>) -> Option<&'static Api> {
    let mut apis = TABLE.apis.iter().filter(|api| api.signing_name == signing_name);
    apis.find(|api| api.selectors.iter().any(|pattern| selector.matches(pattern)))
}

/// Returns whether AWS has a service with this signing name.
pub(super) fn is_service(signing_name: &str) -> bool {
    TABLE.apis.iter().any(|api| api.signing_name == signing_name)
}

/// Returns the signing name that equals `name` apart from hyphens and letter case.
pub(super) fn signing_name(name: &str) -> Option<&'static str> {
    let name = name.replace('-', "");
    TABLE.apis.iter().map(|api| api.signing_name).find(|known| known.replace('-', "").eq_ignore_ascii_case(&name))
}

/// Returns whether IAM or STS has an action of this name.
pub(super) fn is_identity_action(name: &str) -> bool {
    TABLE.identity_actions.iter().any(|action| action.eq_ignore_ascii_case(name))
}

/// Returns whether any of AWS's APIs reads this request header.
pub(super) fn is_header(name: &str) -> bool {
    name.starts_with("x-amz") || name == "smithy-protocol" || TABLE.headers.contains(name)
}
