//! Builds the rows that record ownership, and relates rows to their objects.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use bytes::Bytes;
use prost::Message as _;
use sluice_model::{
    Digest,
    catalog::describe,
    level::{FIFTH, FOURTH},
    owner::Owner,
    team::{kind_name, ownership_table, owning_object, table_of_kind},
};
use sluice_proto::{
    model::Ownership,
    raft::{PutRow, RowChange, RowRef, Table, row_change::Kind},
};

use crate::{
    StateView,
    document::change::put_row,
    document::resource_kind::row,
    error::{AdminError, Reason},
};

/// The indexed name of the ownership rows that have an unreviewed share.
pub(super) const UNREVIEWED: &str = "unreviewed";

/// Returns the change that gives a new object to `team`. It belongs in the command that creates the object.
pub fn claim(table: Table, id: &str, team: &str) -> RowChange {
    put_ownership(table, id, &Ownership { team: team.to_owned(), ..Ownership::default() }, Some(0))
}

/// Like [`claim`], for an object whose name the team has chosen.
pub fn claim_named(view: &StateView, table: Table, id: &str, team: &str) -> RowChange {
    let ownership = Ownership { team: team.to_owned(), ..Ownership::default() };
    put_ownership(table, id, &with_team_name(view, ownership), Some(0))
}

/// Records that the team has chosen an object's name, as far as the cluster's feature level can.
pub(super) fn with_team_name(view: &StateView, ownership: Ownership) -> Ownership {
    let level = view.level();
    Ownership { named_by_team: level >= FOURTH, protected_name: level >= FIFTH, ..ownership }
}

/// Returns the change that records that `team` has uploaded the code archive with this row key.
pub fn claim_upload(archive_key: &str, team: &str) -> RowChange {
    let key = vec![archive_key.to_owned(), team.to_owned()];
    put_row(PutRow { row: Some(row(Table::TeamUpload, key)), ..PutRow::default() })
}

pub(super) fn ownership_row(table: Table, id: &str) -> RowRef {
    row(ownership_table(table), vec![kind_name(table).unwrap_or_default().to_owned(), id.to_owned()])
}

/// The references to the teams index each team's objects, and prevent the deletion of a team that has any.
pub(super) fn put_ownership(table: Table, id: &str, ownership: &Ownership, expected_version: Option<u64>) -> RowChange {
    let owners = ownership.shared_with.iter().chain([&ownership.team]).map(|name| Owner::from_name(name));
    put_row(PutRow {
        row: Some(ownership_row(table, id)),
        name: if ownership.unreviewed.is_empty() { String::new() } else { UNREVIEWED.to_owned() },
        document: ownership.encode_to_vec().into(),
        refs: owners.filter_map(|owner| Some(row(Table::Team, vec![owner.team()?.to_owned()]))).collect(),
        expected_version,
        ..PutRow::default()
    })
}

/// The ownership of objects as it is after a planned change.
pub(super) struct PlannedOwners<'a> {
    view: &'a StateView<'a>,
    written: BTreeMap<ObjectId, Ownership>,
}

impl<'a> PlannedOwners<'a> {
    pub(super) fn new(view: &'a StateView<'a>, rows: &[RowChange]) -> Self {
        let puts = rows.iter().filter_map(put_of);
        let written = puts.filter_map(|(row, put)| {
            Some((ObjectId::from_ownership_key(row.table(), &row.key)?, Ownership::decode(put.document.clone()).ok()?))
        });
        Self { view, written: written.collect() }
    }

    pub(super) fn ownership(&self, object: &ObjectId) -> Ownership {
        self.written.get(object).cloned().unwrap_or_else(|| object.ownership(self.view))
    }

    pub(super) fn owner(&self, object: &ObjectId) -> Owner {
        Owner::from_name(&self.ownership(object).team)
    }
}

/// Identifies an object that has an owner of its own.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct ObjectId {
    /// The table that stores the object.
    pub table: Table,
    /// The object's key in that table.
    pub id: String,
}

impl ObjectId {
    /// Identifies the object `id` of `table`.
    pub fn new(table: Table, id: impl Into<String>) -> Self {
        Self { table, id: id.into() }
    }

    /// Returns the object that a row is, or is part of.
    pub(super) fn from_row(row: &RowRef) -> Option<Self> {
        owning_object(row.table(), &row.key).map(|(table, id)| Self::new(table, id))
    }

    /// Returns the object whose ownership a row of `table` records.
    pub(super) fn from_ownership_key(table: Table, key: &[String]) -> Option<Self> {
        let (Table::TeamObject | Table::TeamControlObject, [kind, id]) = (table, key) else { return None };
        Some(Self::new(table_of_kind(kind)?, id))
    }

    /// Returns the object as the `team` commands name it.
    pub fn argument(&self) -> String {
        format!("{}/{}", kind_name(self.table).unwrap_or_default(), self.id.replace("%2F", "/"))
    }

    pub(super) fn exists(&self, view: &StateView) -> bool {
        view.get(self.table, &[&self.id]).is_some()
    }

    pub(super) fn ownership(&self, view: &StateView) -> Ownership {
        view.ownership(self.table, &self.id)
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {}", describe(self.table).display_name, self.id.replace("%2F", "/"))
    }
}

/// Returns the row that a change writes or deletes.
pub(super) fn target(change: &RowChange) -> Option<RowRef> {
    match change.kind.as_ref()? {
        Kind::Put(put) => put.row.clone(),
        Kind::Delete(delete) => delete.row.clone(),
        Kind::ReplaceParts(replace) => Some(row(Table::RestApi, vec![replace.api_id.clone()])),
        Kind::Deploy(deploy) => Some(row(Table::Deployment, vec![deploy.api_id.clone(), deploy.deployment_id.clone()])),
    }
}

pub(super) fn is_deletion(change: &RowChange) -> bool {
    matches!(change.kind, Some(Kind::Delete(_)))
}

/// Returns the document that a change puts. For a deployment, that is its stage.
pub(super) fn put_of(change: &RowChange) -> Option<(&RowRef, &PutRow)> {
    let put = match change.kind.as_ref()? {
        Kind::Put(put) => put,
        Kind::Deploy(deploy) => deploy.stage.as_ref()?,
        Kind::Delete(_) | Kind::ReplaceParts(_) => return None,
    };
    Some((put.row.as_ref()?, put))
}

/// Returns the documents in the given parts of an API.
pub(super) fn part_documents<'a>(view: &StateView, parts: impl IntoIterator<Item = &'a Bytes>) -> Vec<(RowRef, Bytes)> {
    let parts = parts.into_iter().filter_map(|digest| view.part(&Digest::from_slice(digest)?));
    let documents = parts.flat_map(|part| part.entries).filter_map(|entry| {
        let bytes = view.content(&Digest::from_slice(&entry.content)?)?;
        Some((row(entry.table(), entry.key), bytes))
    });
    documents.collect()
}

/// Returns the stored documents of an object. Those of an API are its stages, its current definition and what the stages serve.
pub(super) fn stored_documents(view: &StateView, object: &ObjectId) -> Vec<(RowRef, Bytes)> {
    if object.table != Table::RestApi {
        let stored = view.get(object.table, &[&object.id]);
        return Vec::from_iter(stored.map(|stored| (row(object.table, vec![object.id.clone()]), stored.bytes)));
    }
    let mut parts: BTreeSet<Bytes> = view.api_row(&object.id).into_iter().flat_map(|(_, api)| api.parts).collect();
    let mut documents = Vec::new();
    for (key, stage) in view.list(Table::Stage, &[&object.id], None, usize::MAX - 1).items {
        let served = view.refs_from(Table::Stage, &key).into_iter().filter(|to| to.table() == Table::Deployment);
        parts
            .extend(served.filter_map(|to| view.deployment(&object.id, to.key.last()?)).flat_map(|(_, one)| one.parts));
        documents.push((row(Table::Stage, key), stage.bytes));
    }
    documents.extend(part_documents(view, &parts));
    documents
}

pub(super) fn denied(message: impl Into<String>) -> AdminError {
    AdminError::new(Reason::Denied, message)
}
