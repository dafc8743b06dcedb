//! Checks for responses. The gateway does not enforce declared responses, so a change to one only may break clients.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::services::apis::breaking::{
    field::{Field, Finding},
    json::{self, text},
    schema::Direction,
};

/// The CORS headers in which a further item only allows more.
const CORS_LISTS: [&str; 3] =
    ["access-control-allow-headers", "access-control-allow-methods", "access-control-expose-headers"];

/// Checks an added or removed method response.
pub(crate) fn declared_status(field: &Field<'_>) -> Option<Finding> {
    removed_success(field, "methodResponses", "declared")
}

/// Checks an added or removed integration response. An added one takes backend responses from the others.
pub(crate) fn returned_status(field: &Field<'_>) -> Option<Finding> {
    let removed = removed_success(field, "integrationResponses", "returned");
    Some(removed.map_or_else(|| field.changed(), Finding::certain))
}

fn removed_success(field: &Field<'_>, responses: &str, participle: &str) -> Option<Finding> {
    let is_success = |status: &str| status.starts_with(['2', '3']);
    if !field.new.is_null() || !is_success(field.name) {
        return None;
    }
    // The ID also covers the responses that replace this one.
    let remaining = json::entries(&field.new_parent[responses]).filter(|(status, _)| is_success(status));
    let evidence = json!([field.path, field.old, Vec::from_iter(remaining)]);
    Some(Finding::new(field.kind, format!("status {} is no longer {participle}", field.name), evidence))
}

pub(crate) fn declared_header(field: &Field<'_>) -> Option<Finding> {
    if field.new.is_null() {
        return Some(field.changed());
    }
    (*field.old == true).then(|| field.may_break(format!("{} is no longer required", field.path)))
}

pub(crate) fn model(field: &Field<'_>) -> Option<Finding> {
    // `Empty` is AWS's placeholder for an undescribed body.
    if field.old.is_null() || (field.old["name"] == "Empty" && field.new["name"] != "Empty") {
        return None;
    }
    if field.new.is_null() {
        return Some(field.changed());
    }
    let reasons = Vec::from_iter(field.context.compare_models(Direction::Response, field.old, field.new).into_keys());
    (!reasons.is_empty()).then(|| field.may_break(format!("{}: {}", field.path, reasons.join("; "))))
}

/// Checks the mapping of a response header, or of the status in an HTTP API.
pub(crate) fn header_mapping(field: &Field<'_>) -> Option<Finding> {
    let target = field.name.to_lowercase();
    let Some((action, header)) = target.split_once("header.") else { return Some(field.changed()) };
    let is_cors = header.starts_with("access-control-");
    let is_harmless = if field.old.is_null() {
        // In an HTTP API, the backend's own headers reach the client too.
        let alters_header = matches!(action, "overwrite:" | "remove:") || (action == "append:" && is_cors);
        let affects_body =
            matches!(header, "content-type" | "content-encoding" | "content-length" | "transfer-encoding");
        !alters_header && !affects_body && !text(field.new).contains(".body")
    } else {
        let lists = constant_items(field.old).zip(constant_items(field.new));
        CORS_LISTS.contains(&header) && lists.is_some_and(|(was, is)| was.is_subset(&is))
    };
    (!is_harmless).then(|| field.changed().with_kind(if is_cors { "cors" } else { field.kind }))
}

/// Returns the items of a constant such as `'GET,PUT'`.
fn constant_items(source: &Value) -> Option<BTreeSet<&str>> {
    Some(text(source).strip_prefix('\'')?.strip_suffix('\'')?.split(',').map(str::trim).collect())
}
