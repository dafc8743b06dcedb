//! Accessors for the JSON form of documents, in which an absent field is null.

use std::collections::BTreeSet;

use serde_json::Value;

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the elements of an array, or any other value except null as the only element.
pub(super) fn list(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        one => std::slice::from_ref(one),
    }
}

pub(super) fn texts(value: &Value) -> BTreeSet<&str> {
    list(value).iter().map(text).collect()
}

pub(super) fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Returns the keys that either object has.
pub(super) fn keys<'a>(old: &'a Value, new: &'a Value) -> BTreeSet<&'a str> {
    entries(old).chain(entries(new)).map(|(key, _)| key.as_str()).collect()
}

/// Removes a field, and returns its value.
pub(super) fn take(document: &mut Value, name: &str) -> Value {
    document.as_object_mut().and_then(|fields| fields.shift_remove(name)).unwrap_or_default()
}

/// Replaces every string in `value`, except the keys of objects.
pub(super) fn edit_strings(value: &mut Value, edit: &dyn Fn(&str) -> String) {
    match value {
        Value::String(text) => *text = edit(text),
        Value::Array(items) => items.iter_mut().for_each(|item| edit_strings(item, edit)),
        Value::Object(fields) => fields.values_mut().for_each(|item| edit_strings(item, edit)),
        _ => {}
    }
}

/// Returns a hexadecimal hash that does not depend on the order of keys.
pub(super) fn digest(mut value: Value) -> String {
    value.sort_all_objects();
    blake3::hash(value.to_string().as_bytes()).to_string()
}
