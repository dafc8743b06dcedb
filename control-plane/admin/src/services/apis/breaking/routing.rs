//! Finds the new routes that receive the requests of each old route, by routing sample requests in both definitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use sluice_compile::{Captures, CompiledApi, CompiledMethod, Entry, UNMATCHED_ROUTE, Verb, compile_entries};
use sluice_model::{
    CredentialKey,
    protocol::{CONNECT, DEFAULT, Protocol},
};
use sluice_proto::model::Route;

use super::definition::{documents, protocol};
use crate::services::apis::matching::route_alone;

const VARIABLE: &str = "{}";
const GREEDY: &str = "{+}";
/// A path segment that equals no literal one.
const OTHER: &str = "~~";
const OVERLAPS_MAX: usize = 100_000;

/// The HTTP methods of the requests that each new route receives. `None` stands for no route.
pub(super) type Destinations = BTreeMap<Option<String>, Vec<Verb>>;

pub(super) struct Router {
    compiled: Arc<CompiledApi>,
    /// The route keys of a WebSocket API.
    message_keys: Option<Vec<String>>,
}

impl Router {
    pub(super) fn new(entries: &[Entry], key: &CredentialKey) -> Result<Self, &'static str> {
        let routes: Vec<Entry> = entries.iter().filter_map(route_alone).collect();
        let compiled = compile_entries(&routes, key, None, None).map_err(|_| "the routes do not compile")?;
        let keys = documents(entries).map(|route: Route| route.route_key).chain([CONNECT.to_owned()]);
        Ok(Self { compiled, message_keys: (protocol(entries) == Protocol::WebSocket).then(|| keys.collect()) })
    }

    pub(super) fn shapes(&self) -> BTreeSet<String> {
        self.compiled.methods().iter().map(|method| shape(&name(method))).collect()
    }

    /// Returns the name of the route that receives a request for `target`, which is a path or a WebSocket route key.
    fn route(&self, verb: Verb, target: &str) -> Option<String> {
        if self.message_keys.is_none() {
            return self.compiled.route(verb, target, &mut Captures::new()).map(|method| name(method));
        }
        let key = if target == CONNECT { target.to_owned() } else { self.compiled.message_route(target.to_owned()) };
        (key != UNMATCHED_ROUTE).then_some(key)
    }
}

/// Returns the destinations of each old route, by its name.
pub(super) fn destinations(old: &Router, new: &Router) -> Result<BTreeMap<String, Destinations>, &'static str> {
    let samples = match old.message_keys.as_ref().zip(new.message_keys.as_ref()) {
        Some((before, after)) => before.iter().chain(after).cloned().collect(),
        None => sample_paths(&old.shapes(), &new.shapes())?,
    };
    let mut all = BTreeMap::<String, Destinations>::new();
    for target in samples {
        for verb in Verb::ALL {
            let Some(route) = old.route(verb, &target) else { continue };
            let verbs = all.entry(route).or_default().entry(new.route(verb, &target)).or_default();
            if !verbs.contains(&verb) {
                verbs.push(verb);
            }
        }
    }
    Ok(all)
}

/// Returns paths that reach every pair of an old and a new route that have a request in common.
fn sample_paths(old: &BTreeSet<String>, new: &BTreeSet<String>) -> Result<BTreeSet<String>, &'static str> {
    let mut patterns = BTreeSet::new();
    // Two routes that both definitions have retain their precedence, so a request moves only from a removed or to an added route.
    for (side, other) in [(old, new), (new, old)] {
        let partners = variable_paths(other.iter());
        for changed in variable_paths(side.difference(other)) {
            patterns.extend(partners.iter().filter_map(|partner| overlap(&changed, partner)));
            if patterns.len() > OVERLAPS_MAX {
                return Err("too many routes overlap");
            }
        }
    }
    patterns.extend(old.union(new).map(|route| path_of(route).to_owned()));
    if patterns.remove(DEFAULT) {
        patterns.extend(["/".to_owned(), format!("/{GREEDY}")]);
    }
    let depth = patterns.iter().map(|pattern| pattern.matches('/').count()).max().unwrap_or(0);
    let mut paths = BTreeSet::new();
    for pattern in patterns {
        let path = pattern.replace(VARIABLE, OTHER);
        match path.strip_suffix(GREEDY) {
            // Other routes can take the requests of any particular length.
            Some(prefix) => {
                paths.extend((0..=depth + 1).map(|count| prefix.to_owned() + &vec![OTHER; count].join("/")))
            }
            None => _ = paths.insert(path),
        }
    }
    Ok(paths)
}

/// Returns the segments of the paths that have a variable. Any other path is its own sample.
fn variable_paths<'a>(shapes: impl Iterator<Item = &'a String>) -> BTreeSet<Vec<&'a str>> {
    shapes.filter(|shape| shape.contains('{')).map(|shape| path_of(shape).split('/').collect()).collect()
}

/// Returns the pattern of the paths that match both patterns, if there are any.
fn overlap(first: &[&str], second: &[&str]) -> Option<String> {
    let mut segments = Vec::new();
    for (index, pair) in first.iter().copied().zip(second.iter().copied()).enumerate() {
        match pair {
            (GREEDY, _) => return Some([&segments[..], &second[index..]].concat().join("/")),
            (_, GREEDY) => return Some([&segments[..], &first[index..]].concat().join("/")),
            (VARIABLE, segment) | (segment, VARIABLE) => segments.push(segment),
            (segment, other) if segment == other => segments.push(segment),
            _ => return None,
        }
    }
    (first.len() == second.len()).then(|| segments.join("/"))
}

fn name(method: &CompiledMethod) -> String {
    let rest_name = || format!("{} {}", method.verb.as_str(), method.resource.path);
    method.route.as_ref().map_or_else(rest_name, |route| route.key.to_string())
}

/// Returns the name of a route without its HTTP method.
pub(super) fn path_of(route: &str) -> &str {
    route.find(" /").map_or(route, |space| &route[space + 1..])
}

/// Removes the names of path parameters, which clients do not see: `GET /pets/{id}` becomes `GET /pets/{}`.
pub(super) fn shape(route: &str) -> String {
    let segments = route.split('/').map(|segment| match segment.starts_with('{') {
        true if segment.ends_with("+}") => GREEDY,
        true => VARIABLE,
        false => segment,
    });
    Vec::from_iter(segments).join("/")
}
