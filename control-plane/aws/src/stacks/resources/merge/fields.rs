//! Applies the difference between two declarations of a document to the stored one. All three are in their JSON form.

use serde_json::{Map, Value};

use crate::stacks::resources::shape::{entries, items, text};

/// The fields of a document. In a previous declaration, null stands for a value that is unknown.
pub(in crate::stacks::resources) type Fields = Map<String, Value>;

/// Lists and maps to which other resources and clients add entries too. Any other field is replaced as a whole.
const SHARED: [&str; 8] = [
    "tags",
    "inlinePolicies",
    "attachedPolicies",
    "awsManagedPolicies",
    "binaryMediaTypes",
    "endpointConfiguration",
    "lambdaSettings",
    "methodSettings",
];
/// Fields that retain their first value.
const FIXED: [&str; 5] = ["id", "signingSecret", "network", "acme", "region"];

/// Returns the stored form of a declaration: the names of its fields, and the keys or items of the shared ones.
pub(in crate::stacks::resources) fn outline(declared: Fields) -> Value {
    let outline = |(name, value): (String, Value)| {
        let value = match value {
            _ if !SHARED.contains(&name.as_str()) => Value::Null,
            Value::Object(map) => map.into_iter().map(|(key, _)| key).collect(),
            list => list,
        };
        (name, value)
    };
    declared.into_iter().map(outline).collect()
}

/// Returns a previous declaration with the fields of `outline`, which has no value in common with `new`.
pub(in crate::stacks::resources) fn unknown_values(outline: &Value, new: &Fields) -> Fields {
    let mut old = Fields::new();
    for (name, own) in entries(outline) {
        let is_list = matches!(name.as_str(), "attachedPolicies" | "awsManagedPolicies" | "binaryMediaTypes");
        let declared = new.get(name).unwrap_or(&Value::Null);
        let value = match own {
            Value::Array(own) if is_list => {
                own.iter().filter(|item| items(declared).all(|new| new != *item)).cloned().collect()
            }
            Value::Array(keys) => keys.iter().map(|key| (text(key), Value::Null)).collect(),
            _ => Value::Null,
        };
        old.insert(name.clone(), value);
    }
    old
}

pub(in crate::stacks::resources) fn apply_difference(stored: &mut Fields, old: &Fields, new: &Fields) {
    for name in changed(old, new) {
        let is_fixed = FIXED.contains(&name) && stored.contains_key(name);
        let is_shared = SHARED.contains(&name);
        match stored.get_mut(name) {
            _ if is_fixed => {}
            Some(Value::Array(list)) if is_shared => {
                let [old, new] = [old, new].map(|fields| Vec::from_iter(fields.get(name).into_iter().flat_map(items)));
                list.retain(|item| old.contains(&item) == new.contains(&item));
                list.extend(new.into_iter().filter(|item| !old.contains(item)).cloned());
            }
            _ if is_shared => apply_to_entry(stored, name, old.get(name), new.get(name)),
            _ => replace(stored, name, new.get(name)),
        }
    }
}

/// Returns whether the stored document no longer has the declared type.
pub(super) fn has_other_type(stored: &Fields, declared: &Fields) -> bool {
    ["type", "integrationType"].iter().any(|name| declared.get(*name).is_some_and(|own| stored.get(*name) != Some(own)))
}

/// Changes only the members of a map that differ, at any depth.
fn apply_to_entry(parent: &mut Fields, name: &str, old: Option<&Value>, new: Option<&Value>) {
    let empty = Value::Object(Fields::new());
    let (Some(Value::Object(stored)), Value::Object(old_members), Value::Object(new_members)) =
        (parent.get_mut(name), old.unwrap_or(&empty), new.unwrap_or(&empty))
    else {
        return replace(parent, name, new);
    };
    for key in changed(old_members, new_members) {
        apply_to_entry(stored, key, old_members.get(key), new_members.get(key));
    }
    if stored.is_empty() && new.is_none() {
        parent.remove(name);
    }
}

fn changed<'a>(old: &'a Fields, new: &'a Fields) -> impl Iterator<Item = &'a str> {
    let removed = old.keys().filter(|name| !new.contains_key(*name));
    let set = new.keys().filter(|name| old.get(*name) != new.get(*name));
    removed.chain(set).map(String::as_str)
}

fn replace(parent: &mut Fields, name: &str, value: Option<&Value>) {
    match value {
        Some(value) => parent.insert(name.to_owned(), value.clone()),
        None => parent.remove(name),
    };
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fields(value: Value) -> Fields {
        serde_json::from_value(value).unwrap()
    }

    fn merged(stored: Value, old: Fields, new: Value) -> Value {
        let mut stored = fields(stored);
        apply_difference(&mut stored, &old, &fields(new));
        stored.into()
    }

    #[test]
    fn only_what_the_declaration_changes_is_changed() {
        let all = |settings: Value| json!({"methodSettings": {"*/*": settings}});
        for [stored, old, new, expected] in [
            [
                json!({"a": 9, "b": 1, "c": 1}),
                json!({"a": 1, "b": 1}),
                json!({"a": 1, "b": 2}),
                json!({"a": 9, "b": 2, "c": 1}),
            ],
            [json!({"a": {"x": 1, "y": 9}}), json!({"a": {"x": 1}}), json!({"a": {"x": 2}}), json!({"a": {"x": 2}})],
            [json!({"id": "1", "a": 9}), json!({"id": "2", "a": 1}), json!({"id": "3"}), json!({"id": "1"})],
            [
                all(json!({"rate": 9})),
                all(json!({"rate": 1})),
                all(json!({"rate": 1, "log": 1})),
                all(json!({"rate": 9, "log": 1})),
            ],
            [all(json!({"rate": 9, "log": 1})), all(json!({"log": 1})), json!({}), all(json!({"rate": 9}))],
            [all(json!({"log": 1})), all(json!({"log": 1})), json!({}), json!({})],
            [
                json!({"attachedPolicies": ["other", "removed"]}),
                json!({"attachedPolicies": ["detached", "removed"]}),
                json!({"attachedPolicies": ["detached", "added"]}),
                json!({"attachedPolicies": ["other", "added"]}),
            ],
            [
                json!({"endpointConfiguration": {"types": ["REGIONAL"]}}),
                json!({}),
                json!({"endpointConfiguration": {"types": ["PRIVATE"]}}),
                json!({"endpointConfiguration": {"types": ["PRIVATE"]}}),
            ],
        ] {
            assert_eq!(merged(stored.clone(), fields(old), new), expected, "{stored}");
        }
    }

    #[test]
    fn with_an_outline_everything_is_applied_again() {
        let old =
            outline(fields(json!({"a": 1, "b": 1, "tags": {"x": "1", "y": "1"}, "binaryMediaTypes": ["x", "y"]})));
        let new = json!({"a": 1, "tags": {"x": "1"}, "binaryMediaTypes": ["x"]});
        let stored = json!({"a": 9, "b": 9, "tags": {"x": "9", "y": "9", "z": "9"}, "binaryMediaTypes": ["y", "z"]});
        assert_eq!(
            merged(stored, unknown_values(&old, &fields(new.clone())), new),
            json!({"a": 1, "tags": {"x": "1", "z": "9"}, "binaryMediaTypes": ["z", "x"]})
        );
    }
}
