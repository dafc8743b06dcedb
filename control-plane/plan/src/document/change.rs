//! Validates a document, and builds the change that writes or deletes a row.

use sluice_proto::{
    model::Diagnostic,
    raft::{DeleteRow, PutRow, RowChange, RowRef, row_change},
};

use super::resource_kind::ResourceKind;
use crate::error::AdminError;

/// Placeholder version for rows written by earlier operations of the same change, whose real version is not known yet.
pub(crate) const PENDING: u64 = u64::MAX;

/// Checks a document's fields; returns the warnings.
pub fn checked<N: ResourceKind>(document: &N) -> Result<Vec<Diagnostic>, AdminError> {
    let found = sluice_model::check::document(&document.clone().into_document());
    let has_errors = found.has_errors();
    let messages = found.into_messages();
    if has_errors { Err(AdminError::faults(messages)) } else { Ok(messages) }
}

/// Returns a change that writes `row`.
pub fn put_row(row: PutRow) -> RowChange {
    RowChange { kind: Some(row_change::Kind::Put(row)) }
}

/// Returns a change that deletes `row`.
pub fn removal(row: RowRef, expected_version: Option<u64>) -> RowChange {
    RowChange { kind: Some(row_change::Kind::Delete(DeleteRow { row: Some(row), expected_version })) }
}
