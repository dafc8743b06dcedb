//! Checks for the keys, parameters and bodies that a method or route requires.

use serde_json::{Value, json};
use sluice_model::protocol::DEFAULT;

use crate::services::apis::breaking::{
    field::{Field, Finding},
    json::{self, text, texts},
    models::Models,
    schema::Direction,
    schema_node::Node,
};

pub(crate) fn api_key(field: &Field<'_>) -> Option<Finding> {
    let found = if field.new.is_null() {
        let is_read = field.context.integration_mentions(&["identity.apiKey"]);
        is_read.then(|| field.may_break("an API key is no longer required, but the integration reads it"))?
    } else {
        field.breaks("an API key is now required")
    };
    Some(found.with_kind("api-key"))
}

pub(crate) fn operation_name(field: &Field<'_>) -> Option<Finding> {
    if field.context.serves_mcp {
        return Some(field.may_break("the operation name changes, which renames the MCP tool"));
    }
    let is_sent = field.context.sends_proxy_event() || field.context.integration_mentions(&["operationName"]);
    let message = "the integration receives another operation name";
    (is_sent && !field.old.is_null()).then(|| field.may_break(message).with_kind("integration"))
}

pub(crate) fn parameters(field: &Field<'_>) -> Vec<Finding> {
    let known = &texts(field.old) | &texts(&field.old_parent["authorizerId"]["identitySource"]);
    let finding = |name: &&str| Finding::new("parameter", format!("{name} is now required"), json!(name)).certain();
    texts(field.new).difference(&known).map(finding).collect()
}

pub(crate) fn model_selection(field: &Field<'_>) -> Option<Finding> {
    let selects = json::entries(&field.new_parent["requestModels"]).any(|(key, _)| key != DEFAULT);
    selects.then(|| field.may_break("the model selection expression changes").with_kind("validation"))
}

pub(crate) fn models(field: &Field<'_>) -> Vec<Finding> {
    let compare = |key: &str| {
        let (new_key, new) = select_model(field.new, key)?;
        let old = select_model(field.old, key).map(|(_, model)| model);
        let mut reasons = match old {
            Some(old) => field.context.compare_models(Direction::Request, old, new),
            None => [("the body is now validated".to_owned(), true)].into(),
        };
        // A form or a text is read according to the type of its model, and with `$default` as JSON.
        let new_type = root_type(&field.context.new.models, new);
        let has_other_type = old.is_some_and(|old| root_type(&field.context.old.models, old) != new_type);
        let is_json = !key.contains('/') || key.contains("json");
        if !is_json && (new_key == DEFAULT || has_other_type) {
            reasons.insert("the body may now be read in another format".to_owned(), false);
        }
        let certain = *reasons.values().max()?;
        let message =
            format!("model {} ({key}): {}", text(&new["name"]), Vec::from_iter(reasons.into_keys()).join("; "));
        Some(Finding { certain, ..Finding::new("validation", message, json!([key, old, new])) })
    };
    json::keys(field.old, field.new).into_iter().filter_map(compare).collect()
}

fn root_type<'a>(models: &'a Models, model: &Value) -> Option<&'a Value> {
    Some(Node::from_model(models, text(&model["name"])).resolved()?.get("type").value)
}

/// Returns the entry of `models` for a content type or model key: its own, or that of a wider range.
fn select_model<'a>(models: &'a Value, key: &str) -> Option<(&'a String, &'a Value)> {
    let media_type = key.split(';').next().unwrap_or_default().trim();
    let range = media_type.split_once('/').map(|(kind, _)| format!("{kind}/*")).unwrap_or_default();
    [key, media_type, &range, "*/*", DEFAULT].into_iter().find_map(|key| models.as_object()?.get_key_value(key))
}
