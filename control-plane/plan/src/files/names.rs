//! Resolves the names in configuration files to IDs.
//!
//! The platform's files are planned on the view of all owners, but a name that a team has chosen never selects an object for them.

use std::collections::BTreeMap;

use sluice_model::{owner::Owner, protocol::Protocol};
use sluice_proto::{model::Diagnostic, raft::Table};

use crate::{
    StateView,
    document::read,
    error::{AdminError, fault},
    protocol::check_unchanged,
};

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
    single(selectable(view, table, name, Usage::Definition), kind, name, at)
}

/// Like [`present`], for a name that refers to the object instead of defining it.
pub(super) fn referenced(
    view: &StateView,
    table: Table,
    kind: &str,
    name: &str,
    at: &str,
) -> Result<Option<String>, AdminError> {
    single(selectable(view, table, name, Usage::Reference), kind, name, at)
}

/// The role of a name in a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    Definition,
    Reference,
}

/// Returns the IDs of the objects that a name selects. The caller's own objects hide those of other owners.
pub(super) fn selectable(view: &StateView, table: Table, name: &str, usage: Usage) -> Vec<String> {
    let caller = Owner::from_name(view.team().unwrap_or_default());
    let ids = read::ids_by_name(view, table, name).into_iter();
    let (own, mut others): (Vec<_>, Vec<_>) = ids.partition(|id| caller.owns(&view.ownership(table, id)));
    others.retain(|id| {
        let ownership = view.ownership(table, id);
        caller != Owner::Platform
            || !ownership.named_by_team
            || (usage == Usage::Reference && caller.may_use(&ownership))
    });
    if own.is_empty() { others } else { own }
}

/// Returns a warning if the platform's files define an object that a team owns.
///
/// # Errors
/// `Invalid` if the team chose the object's name.
pub(super) fn check_owner(
    view: &StateView,
    table: Table,
    id: &str,
    at: &str,
) -> Result<Option<Diagnostic>, AdminError> {
    let ownership = view.ownership(table, id);
    let team = &ownership.team;
    if view.team().is_some() || team.is_empty() {
        return Ok(None);
    }
    let message = format!("the object belongs to team {team}");
    if ownership.named_by_team {
        let hint = format!("use another name, or pass --team {team} to change that team's object");
        return Err(AdminError::faults(vec![fault("team-object", at, message, hint)]));
    }
    let hint = format!("its members can read what you apply; pass --team {team} if that is intended");
    Ok(Some(Diagnostic { severity: "warning".to_owned(), ..fault("team-object", at, message, hint) }))
}

/// Returns the ID of the stored API with this name and type, if any.
///
/// # Errors
/// `Invalid` if the name is ambiguous, or belongs only to an API of another type. An API's type cannot change.
pub(super) fn present_api(view: &StateView, protocol: Protocol, name: &str) -> Result<Option<String>, AdminError> {
    let ids = selectable(view, Table::RestApi, name, Usage::Definition).into_iter();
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
