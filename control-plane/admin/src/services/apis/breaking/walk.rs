//! Applies a table of rules to the fields in which two messages differ.

use serde_json::Value;

use super::{
    field::{Context, Field, Finding},
    json,
};

/// The rules for the fields of one protobuf message.
pub(super) struct RuleTable {
    /// The kind of its findings, unless a check sets another.
    pub(super) kind: &'static str,
    /// JSON names of fields, and the rule that they share.
    pub(super) fields: &'static [(&'static [&'static str], Rule)],
}

pub(super) type Check = fn(&Field<'_>) -> Option<Finding>;

/// The evaluation of a field whose value has changed.
#[derive(Clone, Copy)]
pub(super) enum Rule {
    /// No request depends on the field.
    Harmless,
    /// The `Definition` removes the field, and applies it to others or uses it as a key. If it remains, it counts as having no rule.
    Resolved,
    /// Any change may break clients, because the result depends on them or on the backend.
    Opaque,
    /// Like `Opaque`, for a field with this default.
    OpaqueOr(&'static str),
    /// A limit with this default. Lowering it may break clients.
    Limit(i64),
    /// A function evaluates the change.
    By(Check),
    /// A function evaluates the change, and can have several findings.
    ByAll(fn(&Field<'_>) -> Vec<Finding>),
    /// A map, with the rule for each changed entry.
    Each(&'static Rule),
    /// A message whose absence equals its defaults.
    Nested(&'static RuleTable),
    /// A message that is compared field by field if the condition holds, and otherwise as a whole by the check.
    NestedIf(fn(&Field<'_>) -> bool, &'static RuleTable, Check),
}

impl RuleTable {
    pub(super) fn rule(&self, name: &str) -> Option<Rule> {
        self.fields.iter().find(|(names, _)| names.contains(&name)).map(|(_, rule)| *rule)
    }
}

/// Compares two messages that are at `path`.
pub(super) fn compare(table: &RuleTable, context: Context<'_>, path: &str, old: &Value, new: &Value) -> Vec<Finding> {
    let mut found = Vec::new();
    for name in json::keys(old, new) {
        let rule = table.rule(name);
        // The default of an unknown field is unknown too.
        let [was, is] = [&old[name], &new[name]].map(|value| if rule.is_some() { unless_empty(value) } else { value });
        if was == is {
            continue;
        }
        let label = match name {
            "methodIntegration" | "target" => "integration",
            "authorizerId" => "authorizer",
            name => name,
        };
        let path = if path.is_empty() { label.to_owned() } else { format!("{path}.{label}") };
        let field =
            Field { context, kind: table.kind, path, name, old: was, new: is, old_parent: old, new_parent: new };
        found.extend(rule.map_or_else(|| unclassified(&field), |rule| apply(rule, &field)));
    }
    found
}

fn apply(rule: Rule, field: &Field<'_>) -> Vec<Finding> {
    let values = [field.old, field.new];
    match rule {
        Rule::Harmless => Vec::new(),
        Rule::Resolved => unclassified(field),
        Rule::Opaque => vec![field.changed()],
        Rule::OpaqueOr(default) => {
            let [was, is] = values.map(|value| value.as_str().unwrap_or(default));
            Vec::from_iter((was != is).then(|| field.may_break(format!("{} changes from {was} to {is}", field.path))))
        }
        Rule::Limit(default) => {
            let [was, is] = values.map(|value| value.as_i64().unwrap_or(default));
            Vec::from_iter((is < was).then(|| field.may_break(format!("{} is lowered to {is}", field.path))))
        }
        Rule::By(check) => Vec::from_iter(check(field)),
        Rule::ByAll(check) => check(field),
        Rule::Each(rule) => field.changed_entries().iter().flat_map(|entry| apply(*rule, entry)).collect(),
        Rule::NestedIf(is_comparable, table, check) if !is_comparable(field) => {
            Vec::from_iter(check(&Field { kind: table.kind, ..field.clone() }))
        }
        Rule::Nested(table) | Rule::NestedIf(_, table, _) => {
            compare(table, field.context, &field.path, field.old, field.new)
        }
    }
}

fn unclassified(field: &Field<'_>) -> Vec<Finding> {
    vec![field.changed().with_kind("unclassified")]
}

/// Returns null for a value that means the same as an absent field.
fn unless_empty(value: &Value) -> &Value {
    let is_empty = match value {
        Value::Bool(is_set) => !is_set,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        _ => false,
    };
    if is_empty { &Value::Null } else { value }
}
