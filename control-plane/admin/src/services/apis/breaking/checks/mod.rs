//! The functions that the rule tables name. Each is called only for a field whose value has changed.

pub(super) mod api;
pub(super) mod authorization;
pub(super) mod cors;
pub(super) mod integration;
pub(super) mod policy;
pub(super) mod request;
pub(super) mod response;

use std::collections::BTreeSet;

use super::{
    field::{Field, Finding},
    json,
};

pub(super) fn on_both_sides(field: &Field<'_>) -> bool {
    !field.old.is_null() && !field.new.is_null()
}

pub(super) fn always(field: &Field<'_>) -> Option<Finding> {
    Some(field.changed())
}

/// Reports a setting that is removed or turned off.
pub(super) fn if_removed(field: &Field<'_>) -> Option<Finding> {
    field.new.is_null().then(|| field.changed())
}

pub(super) fn unless_removed(field: &Field<'_>) -> Option<Finding> {
    (!field.new.is_null()).then(|| field.changed())
}

/// Reports any change to a list except that of its order.
pub(super) fn other_set(field: &Field<'_>) -> Option<Finding> {
    let [was, is] =
        [field.old, field.new].map(|list| BTreeSet::from_iter(json::list(list).iter().map(ToString::to_string)));
    (was != is).then(|| field.changed())
}
