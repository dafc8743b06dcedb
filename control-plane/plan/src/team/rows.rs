//! Builds the rows that record ownership.

use prost::Message as _;
use sluice_model::team::{kind_name, ownership_table};
use sluice_proto::{
    model::Ownership,
    raft::{PutRow, RowChange, RowRef, Table},
};

use crate::{document::resource_kind::row, planner::put_row};

/// Returns the change that gives a new object to `team`. It belongs in the command that creates the object.
pub fn claim(table: Table, id: &str, team: &str) -> RowChange {
    put_ownership(table, id, &Ownership { team: team.to_owned(), shared_with: Vec::new() }, Some(0))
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
    let teams = ownership.shared_with.iter().chain([&ownership.team]).filter(|team| !team.is_empty());
    put_row(PutRow {
        row: Some(ownership_row(table, id)),
        document: ownership.encode_to_vec().into(),
        refs: teams.map(|team| row(Table::Team, vec![team.clone()])).collect(),
        expected_version,
        ..PutRow::default()
    })
}
