//! Finds the other routes that a backend may take a request for.
//!
//! An open `/{proxy+}` receives `/Admin/users`, which Express serves as `/admin/users`. The request must then pass the guards of that route
//! too. It is still served by its own.

use std::sync::Arc;

use sluice_compile::{Captures, Route, Verb, has_dot_segment};
use sluice_model::protocol::DEFAULT;

use crate::context::routed::Routed;
use crate::request::canonical_path::normalize_segment;
use crate::request::loose_path::{has_one_reading, readings};

/// A route that another reading of the request selects.
#[derive(Debug)]
pub(crate) struct OtherRoute<'v> {
    pub(crate) route: Route<'v>,
    pub(crate) verb: Verb,
    /// The request's path below the stage, with the route's own spelling of its literal segments.
    pub(crate) path: String,
}

/// Returns the other routes whose guards the request must pass; usually none.
#[inline]
pub(crate) fn other_routes<'v>(routed: &Routed<'v>) -> Vec<OtherRoute<'v>> {
    let path = routed.received.as_view(routed.path_start).path();
    let may_fold = || routed.variant.api.has_unfolded_routes() || path.bytes().any(|byte| byte.is_ascii_uppercase());
    let is_respelled = routed.has_loose_path() && (!has_one_reading(path) || may_fold());
    let verbs = routed.other_verbs();
    if is_respelled || !verbs.is_empty() { search(routed, path, verbs) } else { Vec::new() }
}

fn search<'v>(routed: &Routed<'v>, sent: &str, other_verbs: Vec<Verb>) -> Vec<OtherRoute<'v>> {
    let Routed { stage, variant, route: own, .. } = routed;
    let mut found: Vec<OtherRoute<'v>> = Vec::new();
    let mut add = |route: Route<'v>, verb: Verb, reading: &str| {
        let is_method = |known: &Route<'_>| Arc::ptr_eq(known.method, route.method);
        if is_method(own) || found.iter().any(|other| is_method(&other.route)) {
            return;
        }
        // A protected catch-all does not claim the paths below an open resource, unless a dot segment leaves that resource.
        if !is_fallback(&route.method.resource.path, &own.method.resource.path) || has_dot_segment(sent.as_bytes()) {
            found.push(OtherRoute { route, verb, path: respelled(&route.method.resource.path, reading) });
        }
    };
    let own_verb = Verb::parse(routed.received.parts.method.as_str());
    for verb in own_verb.into_iter().chain(other_verbs) {
        if !routed.has_loose_path() {
            let route = stage.route(variant, verb, sent, &mut Captures::new());
            route.into_iter().for_each(|route| add(route, verb, sent));
        } else if has_one_reading(sent) {
            stage.loose_routes(variant, verb, sent, |route| add(route, verb, sent));
        } else {
            for reading in readings(sent) {
                stage.loose_routes(variant, verb, &reading, |route| add(route, verb, &reading));
            }
        }
    }
    found
}

/// Returns the path that `route` has if its variables take their values from `reading`.
fn respelled(route: &str, reading: &str) -> String {
    if route == DEFAULT {
        return reading.to_owned();
    }
    let mut sent = reading.split('/');
    let mut segments = Vec::new();
    for declared in route.split('/') {
        let value = sent.next().unwrap_or_default();
        segments.push(normalize_segment(if declared.starts_with('{') { value } else { declared }));
    }
    if route.ends_with("+}") {
        segments.extend(sent.map(normalize_segment));
    }
    segments.join("/")
}

/// Returns whether the route `other` is less specific than `own`: it has fewer literal segments, and none in place of a variable. A
/// route with more segments is for other resources, unless it is a catch-all.
fn is_fallback(other: &str, own: &str) -> bool {
    let mut pairs = other.split('/').zip(own.split('/'));
    let replaces_variable = pairs.any(|(other, own)| !other.starts_with('{') && own.starts_with('{'));
    let is_deeper = !other.ends_with("+}") && other.matches('/').count() > own.matches('/').count();
    literal_segments(other) < literal_segments(own) && !replaces_variable && !is_deeper
}

fn literal_segments(resource_path: &str) -> usize {
    // The first part is empty, or `$default`.
    resource_path.split('/').skip(1).filter(|segment| !segment.is_empty() && !segment.starts_with('{')).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_and_the_default_route_are_not_literal_segments() {
        for (path, expected) in [("$default", 0), ("/", 0), ("/{proxy+}", 0), ("/admin/{id}", 1), ("/a/{id}/b/", 2)] {
            assert_eq!(literal_segments(path), expected, "{path}");
        }
    }

    #[test]
    fn literals_get_the_spelling_of_the_route_and_variables_retain_theirs() {
        for (route, reading, expected) in [
            ("/admin/users", "/ADMIN/Users/", "/admin/users"),
            ("/Pets/{id}/café", "/pets/Ab%2Fc/CAF%C3%89", "/Pets/Ab%2Fc/caf%C3%A9"),
            ("/files/{path+}", "/FILES/A/b/", "/files/A/b/"),
            ("/", "/", "/"),
            ("$default", "/A", "/A"),
        ] {
            assert_eq!(respelled(route, reading), expected);
        }
    }
}
