//! Tags as a list of `{"Key": ..., "Value": ...}`, the form that `acm` and `wafv2` use.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

pub(super) type Tags = BTreeMap<String, String>;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Tag {
    pub(super) key: String,
    pub(super) value: Option<String>,
}

pub(super) fn to_map(list: Option<Vec<Tag>>) -> Tags {
    list.into_iter().flatten().map(|tag| (tag.key, tag.value.unwrap_or_default())).collect()
}

pub(super) fn render(tags: &Tags) -> Vec<Value> {
    tags.iter().map(|(key, value)| json!({"Key": key, "Value": value})).collect()
}
