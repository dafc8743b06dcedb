//! Converts AWS's JSON objects to documents, whose fields have the same names.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::report::Item;
use crate::{codes, error::CliError};

/// Members that describe an object's state in AWS and are not settings.
const STATE_MEMBERS: [&str; 13] = [
    "apiEndpoint",
    "apiGatewayManaged",
    "apiStatus",
    "apiStatusMessage",
    "cacheClusterStatus",
    "createdDate",
    "defaultResponse",
    "importInfo",
    "integrationResponseSelectionExpression",
    "lastDeploymentStatusMessage",
    "lastUpdatedDate",
    "warnings",
    "_links",
];

/// Returns a string member, or an empty string.
pub(super) fn text<'a>(object: &'a Value, member: &str) -> &'a str {
    object[member].as_str().unwrap_or_default()
}

/// Returns a string member, unless it is absent or empty.
pub(super) fn optional_text(object: &Value, member: &str) -> Option<String> {
    Some(text(object, member)).filter(|text| !text.is_empty()).map(str::to_owned)
}

/// Removes a member, and returns its value or null.
pub(super) fn take(object: &mut Value, member: &str) -> Value {
    object.as_object_mut().and_then(|members| members.shift_remove(member)).unwrap_or_default()
}

/// Renames members, each given as its name on AWS and the name of the document's field.
pub(super) fn rename(object: &mut Value, names: &[(&str, &str)]) {
    for (from, to) in names {
        let value = take(object, from);
        if !value.is_null() {
            object[*to] = value;
        }
    }
}

/// Returns the values of an object's member that is a map.
pub(super) fn values_mut<'a>(object: &'a mut Value, member: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    object.get_mut(member).and_then(Value::as_object_mut).into_iter().flat_map(Map::values_mut)
}

/// Returns the tags in a map or in a list of `Key` and `Value`, without those that AWS reserves.
pub(super) fn tags(source: &Value) -> BTreeMap<String, String> {
    let listed = source.as_array().into_iter().flatten().map(|tag| (text(tag, "Key"), text(tag, "Value")));
    let mapped = source.as_object().into_iter().flat_map(Map::keys).map(|key| (key.as_str(), text(source, key)));
    let own = listed.chain(mapped).filter(|(key, _)| !key.starts_with("aws:"));
    own.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Converts an AWS JSON object to a Sluice document. Unknown top-level fields are warnings; unknown nested fields are errors.
pub(super) fn to_document<D: DeserializeOwned>(mut object: Value, item: &mut Item) -> Result<D, CliError> {
    remove_nulls(&mut object);
    if let Some(tags) = object.get_mut("tags").and_then(Value::as_object_mut) {
        // AWS reserves these keys for its own tags, such as CloudFormation's stack name.
        tags.retain(|key, _| !key.starts_with("aws:"));
    }
    if let Some(members) = object.as_object_mut() {
        members.retain(|name, _| !STATE_MEMBERS.contains(&name.as_str()));
        members.retain(|name, _| {
            let is_known = has_field::<D>(name);
            if !is_known {
                item.warn(codes::SETTING_UNKNOWN, format!("Sluice has no setting `{name}`, so it is not copied"), "");
            }
            is_known
        });
    }
    serde_json::from_value(object).map_err(|error| CliError::failed(format!("unsupported response from AWS: {error}")))
}

fn has_field<D: DeserializeOwned>(name: &str) -> bool {
    let probe = Map::from_iter([(name.to_owned(), Value::Null)]);
    !serde_json::from_value::<D>(probe.into()).is_err_and(|error| error.to_string().starts_with("unknown field"))
}

fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(members) => {
            members.retain(|_, member| !member.is_null());
            members.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}
