//! Hides secrets in the differences that `apply` and `diff` print, which often end up in CI logs.

use serde_json::{Map, Value};
use sluice_model::{function::MASK, secret_fields::difference_shows_secret};
use sluice_proto::admin::ObjectResult;

/// The text that diff output shows for an absent value.
const NONE: &str = "(none)";

/// The fields whose values come from `valueFrom`.
#[derive(Debug, Default)]
pub(crate) struct SecretFields(Vec<SecretField>);

#[derive(Debug)]
struct SecretField {
    kind: String,
    name: String,
    /// The field's path, as diff output shows it.
    path: String,
}

impl SecretFields {
    /// Records the fields of a spec whose `valueFrom` references are not resolved yet.
    pub(super) fn record(&mut self, kind: &str, name: &str, spec: &Map<String, Value>) {
        let mut paths = Vec::new();
        find_in_mapping("", spec, &mut paths);
        self.0.extend(paths.into_iter().map(|path| SecretField { kind: kind.to_owned(), name: name.to_owned(), path }));
    }

    /// Masks the old and new values of these fields. Also masks the old values of function variables, whose origin is unknown.
    pub(crate) fn mask(&self, result: &mut ObjectResult) {
        let fields = self.0.iter().filter(|field| field.kind == result.kind && field.name == result.name);
        let secrets: Vec<&str> = fields.map(|field| field.path.as_str()).collect();
        for line in &mut result.differences {
            let Some((path, values)) = line.split_once(": ").filter(|(_, values)| values.contains(" -> ")) else {
                continue;
            };
            let before = if values.starts_with(NONE) { NONE } else { MASK };
            let after = if values.ends_with(NONE) { NONE } else { MASK };
            if secrets.iter().any(|secret| contains(path, secret)) {
                *line = format!("{path}: {before} -> {after}");
            } else if difference_shows_secret(&result.kind, line) && before != NONE {
                // With an arrow inside a value, the end of the old value is unknown.
                let new = values.split_once(" -> ").map(|(_, new)| new).filter(|new| !new.contains(" -> "));
                *line = format!("{path}: {MASK} -> {}", new.unwrap_or(after));
            }
        }
    }
}

/// Whether the path `inner` is `outer` or lies below it.
fn contains(outer: &str, inner: &str) -> bool {
    inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

fn find_in_mapping(path: &str, fields: &Map<String, Value>, paths: &mut Vec<String>) {
    for (key, value) in fields {
        if key != "valueFrom" {
            find(&child_path(path, key), value, paths);
        } else if fields.len() == 1 && !path.is_empty() {
            paths.push(path.to_owned());
        } else {
            paths.push(child_path(path, "value"));
        }
    }
}

fn find(path: &str, value: &Value, paths: &mut Vec<String>) {
    match value {
        Value::Object(fields) => find_in_mapping(path, fields, paths),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                find(&format!("{path}[{index}]"), item, paths);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn child_path(path: &str, key: &str) -> String {
    if !key.chars().all(|letter| letter.is_ascii_alphanumeric() || matches!(letter, '_' | '-')) {
        format!("{path}[\"{key}\"]")
    } else if path.is_empty() {
        key.to_owned()
    } else {
        format!("{path}.{key}")
    }
}
