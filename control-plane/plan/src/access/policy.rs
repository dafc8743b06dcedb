//! Decides whether a resource policy may admit a request that an earlier one rejected.

use std::net::IpAddr;

use serde_json::{Value, json};
use sluice_model::protocol::HttpRouteKey;

use super::weakening::Loss;

/// The difference between two resource policies of an API.
pub(super) struct PolicyChange {
    /// The statements that may admit more, for routes that only the resource policy decides.
    widening: Vec<Value>,
    /// The same for routes on which the caller's own policy can allow a request.
    widening_beside_callers: Vec<Value>,
    /// Whether the old policy allowed every request that it did not deny.
    allowed_everyone: bool,
    /// The loss if a statement widens access.
    changed: Loss,
    /// The loss if a caller's own policy gains the power to allow a request.
    bypassed: Loss,
}

impl PolicyChange {
    pub(super) fn new(old: Option<&str>, new: Option<&str>) -> Self {
        let before = statements(old);
        let after = statements(new);
        let evidence = json!([before, after]);
        let changed = match (old, new) {
            (_, None) => Loss::certain("policy", "removes the resource policy from", evidence.clone()),
            (Some(_), Some(_)) => Loss::possible("policy", "edits the resource policy of", evidence.clone()),
            (None, Some(_)) => Loss::possible("policy", "adds a resource policy to", evidence.clone())
                .with_hint("its Allow admits callers to whom their own policy or the authorizer gives no access"),
        };
        let bypassed = Loss::possible("authorizationType", "lets the caller's own policy allow requests to", evidence)
            .with_hint("with IAM or a Lambda authorizer, only a Deny in the resource policy restricts callers");
        // Beside a caller's own policy, a missing resource policy allows nothing.
        let written =
            |text: Option<&str>, statements: &[Value]| if text.is_some() { statements.to_vec() } else { Vec::new() };
        Self {
            widening: widening(&before, &after),
            widening_beside_callers: widening(&written(old, &before), &written(new, &after)),
            allowed_everyone: before.iter().any(|statement| covers(statement, &allow_everyone())),
            changed,
            bypassed,
        }
    }

    /// Returns the loss for one route. The flags say whether a caller's own policy could, and now can, allow its requests.
    pub(super) fn loss(&self, route: &str, used_policies: bool, uses_policies: bool) -> Option<&Loss> {
        let widening = if used_policies && uses_policies { &self.widening_beside_callers } else { &self.widening };
        if widening.iter().any(|statement| may_apply(statement, route)) {
            return Some(&self.changed);
        }
        let is_bypassed = uses_policies && !used_policies && !self.allowed_everyone;
        is_bypassed.then_some(&self.bypassed)
    }
}

/// Returns the new `Allow` statements that the old ones do not cover, and the old `Deny` statements that the new ones do not.
fn widening(before: &[Value], after: &[Value]) -> Vec<Value> {
    let is_allow = |statement: &&Value| statement["Effect"] == "Allow";
    let added = after.iter().filter(is_allow).filter(|statement| !is_covered(statement, before));
    let removed = before.iter().filter(|statement| !is_allow(statement) && !is_covered(statement, after));
    added.chain(removed).cloned().collect()
}

/// Returns whether one of `others` has the effect of `statement`, and certainly applies to all of its requests.
pub fn is_covered(statement: &Value, others: &[Value]) -> bool {
    others.iter().any(|wide| wide == statement || covers(wide, statement))
}

fn allow_everyone() -> Value {
    json!({"Effect": "Allow", "Principal": "*", "Action": "execute-api:Invoke", "Resource": "execute-api:/*"})
}

/// Returns the statements of a policy without their labels. An API without a policy denies nobody.
pub fn statements(policy: Option<&str>) -> Vec<Value> {
    let Some(policy) = policy else { return vec![allow_everyone()] };
    let Ok(document) = serde_json::from_str::<Value>(policy) else { return vec![policy.into()] };
    let mut statements = list(&document["Statement"]).to_vec();
    for fields in statements.iter_mut().filter_map(Value::as_object_mut) {
        fields.shift_remove("Sid");
    }
    statements
}

/// Returns the texts with which the conditions of `statements` compare `key`.
pub(super) fn condition_values<'a>(statements: &'a [Value], key: &'a str) -> impl Iterator<Item = &'a str> {
    let comparisons =
        statements.iter().flat_map(|statement| entries(&statement["Condition"])).flat_map(|(_, keys)| entries(keys));
    comparisons
        .filter(move |(name, _)| name.eq_ignore_ascii_case(key))
        .flat_map(|(_, values)| list(values))
        .filter_map(Value::as_str)
}

/// Returns the texts that `statements` have in `field`.
pub(super) fn patterns<'a>(statements: &'a [Value], field: &'a str) -> impl Iterator<Item = &'a str> {
    statements.iter().flat_map(move |statement| list(&statement[field])).filter_map(Value::as_str)
}

/// Returns whether a policy may treat the stages of its API differently.
pub(super) fn names_stages(policy: &str) -> bool {
    let statements = statements(Some(policy));
    let mut resources = patterns(&statements, "Resource").chain(patterns(&statements, "NotResource"));
    resources.any(|pattern| pattern.split('/').nth(1).is_some_and(|stage| stage != "*"))
}

/// Returns whether a statement may match a request for `route`, on any stage.
fn may_apply(statement: &Value, route: &str) -> bool {
    let Ok(HttpRouteKey::Path { method, path }) = HttpRouteKey::parse(route) else { return true };
    // Restrictions also match other spellings of a path with variables, and HEAD as GET.
    let method = if matches!(method, "ANY" | "HEAD") { "*" } else { method };
    let path = path.split_once('{').map_or_else(|| path.to_owned(), |(literal, _)| format!("{literal}*"));
    let may_match = |pattern: &Value| {
        let pattern = pattern.as_str().unwrap_or("*");
        let Some((api, below_api)) = pattern.split_once('/') else { return true };
        let (stage, below_stage) = below_api.split_once('/').unwrap_or((below_api, ""));
        // Only a pattern that spells out the API can be aligned with the route. A wildcard in the stage can span further segments.
        if api.ends_with('*') || below_stage.is_empty() || pattern.contains('%') || !pattern.is_ascii() {
            return true;
        }
        let rest = if stage.contains('*') { format!("*/{below_stage}") } else { format!("/{below_stage}") };
        let rest = rest.trim_end_matches('/').to_lowercase();
        let request = format!("/{method}{}", path.trim_end_matches('/')).to_lowercase();
        [request.clone(), request + "/"].iter().any(|request| patterns_overlap(rest.as_bytes(), request.as_bytes()))
    };
    statement["Resource"].is_null() || list(&statement["Resource"]).iter().any(may_match)
}

/// Returns whether some text matches both wildcard patterns.
fn patterns_overlap(first: &[u8], second: &[u8]) -> bool {
    // For the current position in `first`, whether each position in `second` can be reached with the same text.
    let mut reached = vec![false; second.len() + 1];
    reached[0] = true;
    for own in first.iter().map(Some).chain([None]) {
        let mut next = vec![false; second.len() + 1];
        for at in 0..=second.len() {
            if !reached[at] {
                continue;
            }
            match (own, second.get(at)) {
                (None, None) => return true,
                (Some(b'*'), Some(_)) | (Some(_), Some(b'*')) => {
                    reached[at + 1] = true;
                    next[at] = true;
                }
                (None, Some(b'*')) => reached[at + 1] = true,
                (Some(b'*'), None) => next[at] = true,
                (Some(own), Some(other)) if own == other || *own == b'?' => next[at + 1] = true,
                _ => {}
            }
        }
        reached = next;
    }
    false
}

/// Returns the elements of an array, or any other value except null as the only element.
fn list(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        one => std::slice::from_ref(one),
    }
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Returns whether `wide` has the effect of `narrow`, and certainly applies to all of its requests.
fn covers(wide: &Value, narrow: &Value) -> bool {
    let covers_element = |name: &str| match (name, &wide[name], &narrow[name]) {
        ("Condition", wide, narrow) => covers_conditions(wide, narrow),
        (_, Value::Null, _) | (_, _, Value::Null) => false,
        ("Action" | "Resource", wide, narrow) => includes(wide, narrow, covers_pattern),
        ("NotAction" | "NotResource", wide, narrow) => includes(narrow, wide, covers_pattern),
        ("Principal", wide, _) if *wide == "*" => true,
        ("Principal", wide, Value::Object(kinds)) => {
            kinds.iter().all(|(kind, names)| includes(&wide[kind], names, str::eq))
        }
        (_, wide, narrow) => wide == narrow,
    };
    wide.is_object() && entries(wide).chain(entries(narrow)).all(|(name, _)| covers_element(name))
}

fn covers_conditions(wide: &Value, narrow: &Value) -> bool {
    // A condition on the team also makes the statement's patterns and tags apply to that team's callers.
    let names_team = |conditions: &Value| conditions.to_string().to_lowercase().contains("sluice:callerteam");
    let is_implied = |operator: &str, key: &str, values: &Value| {
        let covers_value: fn(&str, &str) -> bool =
            if operator.contains("IpAddress") { covers_network } else { str::eq };
        narrow[operator].get(key).is_some_and(|others| match operator.contains("Not") {
            true => includes(others, values, covers_value),
            false => includes(values, others, covers_value),
        })
    };
    names_team(wide) == names_team(narrow)
        && entries(wide).all(|(operator, keys)| entries(keys).all(|(key, values)| is_implied(operator, key, values)))
}

/// Returns whether each item of `narrow` is covered by an item of `wide`.
fn includes(wide: &Value, narrow: &Value, covers_text: fn(&str, &str) -> bool) -> bool {
    let covers_item = |wide: &Value, narrow: &Value| {
        wide == narrow || wide.as_str().zip(narrow.as_str()).is_some_and(|(wide, narrow)| covers_text(wide, narrow))
    };
    list(narrow).iter().all(|item| list(wide).iter().any(|other| covers_item(other, item)))
}

fn covers_pattern(wide: &str, narrow: &str) -> bool {
    // The API ID in an ARN is replaced by the local one, so a wildcard before the path is not compared as text.
    let prefix = wide.strip_suffix('*').filter(|prefix| prefix.contains('/') || !prefix.starts_with("arn"));
    prefix.is_some_and(|prefix| narrow.starts_with(prefix))
}

pub(super) fn covers_network(wide: &str, narrow: &str) -> bool {
    network_bits(wide).zip(network_bits(narrow)).is_some_and(|(wide, narrow)| narrow.starts_with(&wide))
}

/// Returns the IP version of a CIDR block, followed by the bits of its prefix.
fn network_bits(block: &str) -> Option<String> {
    let mut parts = block.split('/');
    let mut bits = match parts.next()?.parse().ok()? {
        IpAddr::V4(address) => format!("4{:032b}", address.to_bits()),
        IpAddr::V6(address) => format!("6{:0128b}", address.to_bits()),
    };
    if let Some(length) = parts.next() {
        bits.truncate(1 + usize::from(length.parse::<u8>().ok()?));
    }
    Some(bits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_concerns_only_the_routes_that_it_can_match() {
        for (resource, route, expected) in [
            ("execute-api:/*/*/admin/*", "GET /admin/users", true),
            ("execute-api:/*/*/admin/*", "GET /admin", true),
            ("execute-api:/*/*/admin/*", "ANY /{proxy+}", true),
            ("execute-api:/*/*/admin/*", "GET /pets", false),
            ("execute-api:/prod/POST/pets", "GET /pets", false),
            ("execute-api:/prod/GET/pets/?", "GET /pets/{id}", true),
            ("execute-api:/prod/GET/", "GET /", true),
            ("execute-api:/prod/GET/Pets/", "GET /pets", true),
            ("arn:aws:execute-api:*:*:*/admin", "GET /pets", true),
            ("*", "GET /pets", true),
        ] {
            assert_eq!(may_apply(&json!({"Resource": resource}), route), expected, "{resource} {route}");
        }
    }
}
