//! Resolves the names in configuration files to IDs.

use std::collections::BTreeMap;

use sluice_model::{
    log_group::row_key,
    owner::{NameUse, Owner, Selection},
    protocol::Protocol,
};
use sluice_proto::raft::Table;
use sluice_state::{OwnerView, has_generated_ids};

use crate::{StateView, document::read, error::AdminError, protocol::check_unchanged};

/// The kind under which APIs of all types are referred to and owned.
pub(super) const ANY_API: &str = "RestApi";

/// Returns the API type that a kind of object defines.
pub fn protocol_of_kind(kind: &str) -> Option<Protocol> {
    match kind {
        "RestApi" => Some(Protocol::Rest),
        "HttpApi" => Some(Protocol::Http),
        "WebSocketApi" => Some(Protocol::WebSocket),
        _ => None,
    }
}

/// Returns the kind of object that defines an API of this type.
pub(super) fn kind_of_protocol(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Rest => "RestApi",
        Protocol::Http => "HttpApi",
        Protocol::WebSocket => "WebSocketApi",
    }
}

/// Maps all API kinds to [`ANY_API`] for name lookups and ownership. Other kinds are unchanged.
pub(super) fn base_kind(kind: &str) -> &str {
    if protocol_of_kind(kind).is_some() { ANY_API } else { kind }
}

/// Ids of the objects that this apply has planned already, by kind and name.
#[derive(Debug, Default)]
pub(super) struct Names {
    planned: BTreeMap<(String, String), String>,
}

impl Names {
    pub(super) fn insert(&mut self, kind: &str, name: &str, id: &str) {
        self.planned.insert((base_kind(kind).to_owned(), name.to_owned()), id.to_owned());
    }

    /// Resolves the name of an API or API key to its ID, searching the objects already planned and then the stored state.
    ///
    /// # Errors
    /// `Invalid` at field `at` if the name is unknown or ambiguous.
    pub(super) fn find(&self, view: &StateView, kind: &str, name: &str, at: &str) -> Result<String, AdminError> {
        if let Some(id) = self.planned.get(&(kind.to_owned(), name.to_owned())) {
            return Ok(id.clone());
        }
        let table = if kind == "RestApi" { Table::RestApi } else { Table::ApiKey };
        match referenced(view, table, kind, name, at)? {
            Some(id) => Ok(id),
            None => {
                let message = format!("there is no {kind} named `{name}` in the cluster or in these files");
                Err(AdminError::invalid(at, message, ""))
            }
        }
    }
}

/// Returns the ID of the stored row with this name, if any.
///
/// # Errors
/// `Invalid` if several rows have the name, because files identify objects by name.
pub(super) fn present(
    view: &StateView,
    table: Table,
    kind: &str,
    name: &str,
    at: &str,
) -> Result<Option<String>, AdminError> {
    single(selectable(view, table, name, NameUse::Definition), kind, name, at)
}

/// Like [`present`], for a name that refers to the object instead of defining it.
pub(super) fn referenced(
    view: &StateView,
    table: Table,
    kind: &str,
    name: &str,
    at: &str,
) -> Result<Option<String>, AdminError> {
    single(selectable(view, table, name, NameUse::Reference), kind, name, at)
}

/// Returns the IDs of the objects that a name selects. The objects of the view's owner hide those of other owners.
pub(super) fn selectable(view: &StateView, table: Table, name: &str, name_use: NameUse) -> Vec<String> {
    // The platform's files can define an assigned object, but the names that its team has chosen define nothing for them.
    let platform = view.for_owner(Owner::Platform);
    let is_platform_definition = name_use == NameUse::Definition && view.team().is_none();
    let caller: &StateView = if is_platform_definition { &platform } else { view };
    let mut own = Vec::new();
    let mut others = Vec::new();
    for id in read::ids_by_name(view, table, name) {
        match caller.selection(table, &id, name_use) {
            Selection::Own => own.push(id),
            Selection::Foreign(_) => others.push(id),
            _ => {}
        }
    }
    if own.is_empty() { others } else { own }
}

/// Returns the view on which to plan the object that a file defines: that of its owner, or the caller's for a new one.
pub(super) fn defining_view<'a>(view: &'a StateView<'a>, table: Table, name: &str) -> OwnerView<'a> {
    match selectable(view, table, name, NameUse::Definition).as_slice() {
        [id] => OwnerView::for_row(view, table, &[id]),
        // A key is unique in the cluster. `check_definition` rejects one that the files cannot select.
        [] if table == Table::IamAccessKey || !has_generated_ids(table) => {
            OwnerView::for_row(view, table, &[row_key(name)])
        }
        _ => OwnerView::new(view),
    }
}

/// Returns the ID of the stored API with this name and type, if any.
///
/// # Errors
/// `Invalid` if the name is ambiguous, or belongs only to an API of another type. An API's type cannot change.
pub(super) fn present_api(view: &StateView, protocol: Protocol, name: &str) -> Result<Option<String>, AdminError> {
    let ids = selectable(view, Table::RestApi, name, NameUse::Definition).into_iter();
    let (same, others): (Vec<_>, Vec<_>) = ids.partition(|id| read::protocol(view, id) == protocol);
    if let Some(other) = others.first().filter(|_| same.is_empty()) {
        check_unchanged(name, read::protocol(view, other), protocol)?;
    }
    single(same, kind_of_protocol(protocol), name, "name")
}

fn single(mut ids: Vec<String>, kind: &str, name: &str, at: &str) -> Result<Option<String>, AdminError> {
    match ids.len() {
        0 | 1 => Ok(ids.pop()),
        many => {
            let message = format!("{many} objects of kind {kind} are named `{name}`: {}", ids.join(", "));
            Err(AdminError::invalid(
                at,
                message,
                "rename all but one of them, because configuration files identify objects by name",
            ))
        }
    }
}
