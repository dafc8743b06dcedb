//! Tracks which owner's files created each object, and prunes objects removed from those files.
//!
//! An object belongs to the owner that created it until it is deleted. Pre-existing objects have no owner and are never pruned. Applying
//! another owner's object is rejected, because the two would keep overwriting each other. An owner is a user-chosen label, not an access
//! control.

use std::collections::BTreeSet;

use sluice_proto::{
    admin::ObjectResult,
    raft::{PutRow, RowChange, Table},
};

use crate::{
    StateView,
    document::{read, resource_kind},
    error::{AdminError, fault},
    files::{
        FILE_KINDS, FileKind,
        names::{ANY_API, kind_of_protocol},
    },
    planner::{PENDING, put_row, removal},
};

/// Maximum length of an owner name, in characters.
const OWNER_CHARS_MAX: usize = 128;

/// Whether to delete owned objects that are no longer in the files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Prune {
    Yes,
    No,
}

/// A user-chosen label for a set of configuration files, recorded on the objects that they create.
#[derive(Debug, Clone)]
pub struct Owner {
    name: String,
    prune: Prune,
}

/// An object to delete because it is no longer in its owner's files.
pub(super) struct PrunedObject {
    pub(super) row: RowChange,
    pub(super) result: ObjectResult,
}

impl Owner {
    /// Parses the owner options of an apply request.
    ///
    /// # Errors
    /// `Invalid` if the name is malformed, or `prune` is set without a name.
    pub fn of(name: Option<String>, prune: bool) -> Result<Option<Self>, AdminError> {
        let Some(name) = name else {
            if prune {
                let text = "--prune requires an owner (--owner), because it deletes only objects that were applied \
                            with that owner name";
                return Err(AdminError::invalid("owner", text, "pass the same --owner NAME to every `sluice apply`"));
            }
            return Ok(None);
        };
        let fits = (1..=OWNER_CHARS_MAX).contains(&name.chars().count()) && !name.chars().any(char::is_control);
        if !fits {
            let text = format!("expected a name of 1 to {OWNER_CHARS_MAX} characters, found {name:?}");
            return Err(AdminError::invalid("owner", text, ""));
        }
        Ok(Some(Self { name, prune: if prune { Prune::Yes } else { Prune::No } }))
    }

    /// Rejects an object that belongs to another owner.
    pub(super) fn may_have(&self, view: &StateView, kind: &str, id: &str) -> Result<(), AdminError> {
        match view.get(Table::Owned, &[kind, id]) {
            Some(found) if found.name != self.name => Err(AdminError::faults(vec![fault(
                "conflict",
                "name",
                format!(
                    "the object belongs to owner {}, but the files are applied as owner {} (--owner)",
                    found.name, self.name
                ),
                "define the object in only one owner's files, or apply without --owner to change it anyway",
            )])),
            _ => Ok(()),
        }
    }

    /// Returns the row change that assigns a new object to this owner.
    pub(super) fn owns(&self, kind: &str, id: &str) -> RowChange {
        put_row(PutRow {
            row: Some(resource_kind::row(Table::Owned, vec![kind.to_owned(), id.to_owned()])),
            name: self.name.clone(),
            ..PutRow::default()
        })
    }

    /// Returns deletions for this owner's objects whose (kind, ID) is not in `applied`, if pruning is enabled. Each object precedes those
    /// that it refers to.
    pub(super) fn pruned(&self, view: &StateView, applied: &BTreeSet<(String, String)>) -> Vec<PrunedObject> {
        if self.prune == Prune::No {
            return Vec::new();
        }
        let owned = view.by_name(Table::Owned, &self.name);
        let mut removed = Vec::new();
        for &FileKind { name: kind, table, .. } in FILE_KINDS.iter().rev() {
            let ids = owned.iter().filter(|key| key[0] == kind).map(|key| key[1].clone());
            let ids = ids.filter(|id| !applied.contains(&(kind.to_owned(), id.clone())));
            // Each team chooses its own labels, so the same label can occur in several teams.
            let ids = ids.filter(|id| view.owns(table, id));
            removed.extend(ids.filter_map(|id| pruned(view, kind, table, id)));
        }
        // A team refers to its default credential, against the order of the kinds.
        removed.sort_by_cached_key(|object| {
            let users = || view.refs_to(Table::Credential, &[&object.result.id], usize::MAX - 1);
            object.result.kind == "Credential" && users().iter().any(|(table, _)| *table == Table::Team)
        });
        removed
    }
}

fn pruned(view: &StateView, kind: &str, table: Table, id: String) -> Option<PrunedObject> {
    let found = view.get(table, &[&id])?;
    let expected = Some(found.version).filter(|version| *version != PENDING);
    let kind = if kind == ANY_API { kind_of_protocol(read::protocol(view, &id)) } else { kind };
    let result = ObjectResult {
        kind: kind.to_owned(),
        name: found.name,
        effect: "deleted".to_owned(),
        id: id.clone(),
        differences: Vec::new(),
    };
    Some(PrunedObject { row: removal(resource_kind::row(table, vec![id]), expected), result })
}
