//! Checks for the built-in CORS of an HTTP API.

use crate::services::apis::breaking::{
    field::{Field, Finding},
    json::texts,
};

pub(crate) fn switched(field: &Field<'_>) -> Option<Finding> {
    Some(field.may_break(match field.new.is_null() {
        true => "CORS is turned off, so the backends must handle it",
        false => "CORS is turned on, and replaces the CORS headers of the backends",
    }))
}

pub(crate) fn credentials(field: &Field<'_>) -> Option<Finding> {
    field.new.is_null().then(|| field.breaks("CORS no longer allows credentials"))
}

pub(crate) fn list(field: &Field<'_>) -> Option<Finding> {
    let [was, mut is] = [field.old, field.new].map(texts);
    // In these headers, browsers take `*` literally if the request has credentials.
    let is_literal =
        field.old_parent["allowCredentials"] == true && matches!(field.name, "allowOrigins" | "exposeHeaders");
    if is_literal && !was.contains("*") {
        is.remove("*");
    }
    let lost = Vec::from_iter(was.into_iter().filter(|item| !is.iter().any(|pattern| covers(pattern, item))));
    (!lost.is_empty()).then(|| field.breaks(format!("{} no longer has {}", field.path, lost.join(", "))))
}

/// Returns whether `pattern` allows everything that `item` does. An origin can be `SCHEME://*` or `SCHEME://*.DOMAIN`.
fn covers(pattern: &str, item: &str) -> bool {
    let [pattern, item] = [pattern, item].map(|text| text.trim().to_lowercase());
    match pattern.split_once("://*") {
        Some((scheme, domain)) if domain.is_empty() || domain.starts_with('.') => {
            item.starts_with(&format!("{scheme}://")) && item.ends_with(domain)
        }
        _ => pattern == "*" || pattern == item,
    }
}
