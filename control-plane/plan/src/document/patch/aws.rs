//! AWS's patch paths, where they differ from the JSON field path.
//!
//! AWS: apigateway/latest/api/patch-operations.html.

use serde_json::Value;
use sluice_model::{check::text::VERBS, patch_path::METHOD_SETTINGS};

use crate::document::patch::path::ResolvedPath;

/// The group of settings that is a message in the JSON form too, and its fields.
pub(super) const PROTECTION: &str = "protection";
const PROTECTION_FIELDS: [&str; 10] = [
    "maxInFlight",
    "maxQueued",
    "queueTimeoutMillis",
    "breakerFailures",
    "breakerOpenSeconds",
    "breakerMaxOpenSeconds",
    "failureStatuses",
    "retries",
    "retryStatuses",
    "retriesPerSecond",
];

/// Converts an AWS patch path to a JSON field path. Other paths are returned unchanged.
pub(crate) fn to_json_path(message: &str, segments: Vec<String>) -> Vec<String> {
    match message {
        "Stage" => stage(segments),
        _ => segments,
    }
}

/// Converts a stage's patch path for method or route settings, such as `~1pets/GET/throttling/rateLimit`, to a JSON field path.
fn stage(segments: Vec<String>) -> Vec<String> {
    match segments.as_slice() {
        [first, rest @ ..] if first == "defaultRouteSettings" => {
            ["methodSettings", "*", "*"].map(str::to_owned).into_iter().chain(rest.iter().cloned()).collect()
        }
        // The slashes of a route key need no escaping.
        [first, key @ .., group, field]
            if first == "routeSettings"
                && !key.is_empty()
                && group == PROTECTION
                && PROTECTION_FIELDS.contains(&field.as_str()) =>
        {
            vec![first.clone(), key.join("~1"), group.clone(), field.clone()]
        }
        [first, key @ .., last] if first == "routeSettings" && !key.is_empty() => {
            if METHOD_SETTINGS.iter().any(|(_, _, field)| field == last) {
                vec![first.clone(), key.join("~1"), last.clone()]
            } else if key[0].ends_with(' ') {
                vec![first.clone(), format!("{}~1{last}", key.join("~1"))]
            } else {
                segments
            }
        }
        [resource, verb] if is_method(resource, verb) => {
            vec!["methodSettings".to_owned(), resource.clone(), verb.clone()]
        }
        [resource, verb, group, ..] if is_method(resource, verb) && group == PROTECTION => {
            std::iter::once("methodSettings".to_owned()).chain(segments).collect()
        }
        [resource, verb, group, setting] if is_method(resource, verb) => match method_setting(group, setting) {
            Some(field) => vec!["methodSettings".to_owned(), resource.clone(), verb.clone(), field.to_owned()],
            None => segments,
        },
        _ => segments,
    }
}

fn is_method(resource: &str, verb: &str) -> bool {
    let path = resource == "*" || resource.starts_with("~1");
    let verb = verb == "*" || (!verb.is_empty() && verb.bytes().all(|byte| byte.is_ascii_uppercase()));
    path && verb
}

/// The field of a method setting that AWS calls `{group}/{setting}`.
fn method_setting(group: &str, setting: &str) -> Option<&'static str> {
    METHOD_SETTINGS.iter().find(|known| (known.0, known.1) == (group, setting)).map(|known| known.2)
}

/// Converts an unescaped method path, such as `pets/{id}/get/throttling/rateLimit`, to AWS's escaped form. Other paths are returned
/// unchanged.
pub(crate) fn escaped(message: &str, raw: &str) -> String {
    let segments: Vec<&str> = raw.split('/').collect();
    let [resource @ .., verb, group, setting] = segments.as_slice() else { return raw.to_owned() };
    let verb = verb.to_ascii_uppercase();
    let is_verb = verb == "*" || VERBS.contains(&verb.as_str());
    if message != "Stage" || resource.is_empty() || !is_verb {
        return raw.to_owned();
    }
    let method = match resource.join("~1") {
        all if all == "*" => "*/*".to_owned(),
        escaped if escaped.starts_with("~1") => format!("{escaped}/{verb}"),
        plain => format!("~1{plain}/{verb}"),
    };
    format!("{method}/{group}/{setting}")
}

/// Returns whether a `copy` from this missing path is a no-op. AWS promotes a canary with `copy` operations, even if it has no variable
/// overrides.
pub(crate) fn may_be_left_out(message: &str, document: &Value, from: &ResolvedPath) -> bool {
    let canary = "canarySettings";
    message == "Stage" && from.first_field() == canary && document.get(canary).is_some_and(Value::is_object)
}

/// Returns AWS's patch paths for method settings, for suggestions in error messages.
pub(crate) fn known_paths(message: &str) -> Vec<String> {
    match message {
        "Stage" => {
            let settings = METHOD_SETTINGS.iter().map(|(group, name, _)| (*group, *name));
            let settings = settings.chain(PROTECTION_FIELDS.map(|field| (PROTECTION, field)));
            settings.map(|(group, name)| format!("{{name}}/{{name}}/{group}/{name}")).collect()
        }
        _ => Vec::new(),
    }
}
