//! Classifies the headers and query parameters that a route sets for its backend.
//!
//! A backend trusts a value that the gateway takes from the caller's identity. If that mapping goes, the client can choose the value.

use std::collections::{BTreeMap, BTreeSet};

/// The origin of a value that the backend receives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Identity,
    /// Any other value that the client cannot choose, or none.
    Gateway,
    Client,
}

/// The origin of each mapped value, by a name such as `header x-user`.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Mappings(BTreeMap<String, Origin>);

impl Mappings {
    /// Reads an integration's `requestParameters`, in the syntax of either type of API.
    pub(super) fn new(parameters: &BTreeMap<String, String>) -> Self {
        Self(parameters.iter().filter_map(|(target, source)| classify(target, source)).collect())
    }

    /// Adds the default request headers that the route does not map itself.
    pub(super) fn with_defaults(mut self, headers: &BTreeMap<String, String>) -> Self {
        for (name, value) in headers {
            self.0.entry(format!("header {}", name.to_ascii_lowercase())).or_insert(origin(value));
        }
        self
    }

    pub(super) fn has_identity(&self) -> bool {
        self.0.values().any(|origin| *origin == Origin::Identity)
    }

    /// Returns the values that come from the caller's identity here, and from the client in `new`.
    pub(super) fn opened_by<'a>(&'a self, new: &Self) -> BTreeSet<&'a str> {
        let is_from_client = |name: &String| new.0.get(name).is_none_or(|origin| *origin == Origin::Client);
        let opened = self.0.iter().filter(|(name, origin)| **origin == Origin::Identity && is_from_client(name));
        opened.map(|(name, _)| name.as_str()).collect()
    }
}

fn classify(target: &str, source: &str) -> Option<(String, Origin)> {
    let (action, target) = match target.strip_prefix("integration.request.") {
        Some(target) => ("overwrite", target),
        None => target.split_once(':')?,
    };
    let name = match target.split_once('.')? {
        ("header" | "multivalueheader", name) => format!("header {}", name.to_ascii_lowercase()),
        ("querystring" | "multivaluequerystring", name) => format!("query parameter {name}"),
        _ => return None,
    };
    // An appended value follows the client's.
    Some((name, if action == "append" { Origin::Client } else { origin(source) }))
}

fn origin(source: &str) -> Origin {
    if source.contains("context.authorizer.") || source.contains("context.identity.") {
        Origin::Identity
    } else if source.starts_with("method.request.") || source.contains("$request.") || source.contains("${request.") {
        Origin::Client
    } else {
        Origin::Gateway
    }
}
