//! Finds the feature level of the fields that a rewritten document has lost.

use serde_json::{Map, Value, json};
use sluice_model::{level::Leveled as _, match_document};
use sluice_proto::model::document;

/// Returns the level of a document that has only the fields that `stored` has and `new` lacks.
pub(crate) fn level_of_lost_fields(stored: &document::Kind, new: &document::Kind) -> u32 {
    let [stored_json, new_json] = [stored, new].map(|kind| match_document!(kind, document => json!(document)));
    let lost = Value::Object(lost_members(&stored_json, &new_json));
    let mut remainder = stored.clone();
    match_document!(&mut remainder, document => {
        *document = serde_json::from_value(lost).unwrap_or_default();
        document.level_needed()
    })
}

fn lost_members(stored: &Value, new: &Value) -> Map<String, Value> {
    let mut lost = Map::new();
    for (name, value) in stored.as_object().into_iter().flatten() {
        let Some(remaining) = new.get(name) else {
            lost.insert(name.clone(), value.clone());
            continue;
        };
        let inner = lost_members(value, remaining);
        if !inner.is_empty() {
            lost.insert(name.clone(), inner.into());
        }
    }
    lost
}
