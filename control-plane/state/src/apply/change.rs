//! Applies a configuration change: an atomic list of row puts and deletes.

use sluice_model::{catalog::describe, limits, table::ChangeRule};
use sluice_proto::raft::{Change, DeleteRow, PutRow, RowRef, StoredRow, Table, rejected::Code, row_change::Kind};

use super::{
    rejection::{StepResult, invalid, not_found, reject},
    transaction::{Transaction, row_id},
};
use crate::{
    keys::{self, RowId},
    tables::Tables,
};

impl<T: Tables + ?Sized> Transaction<'_, '_, T> {
    pub(super) fn change(&mut self, change: &Change) -> StepResult {
        if change.rows.len() > limits::CHANGE_ROWS_MAX {
            let message = format!("expected at most {} rows, found {}", limits::CHANGE_ROWS_MAX, change.rows.len());
            return reject(Code::Capacity, message);
        }
        for (operation, row) in change.rows.iter().enumerate() {
            let done = match &row.kind {
                Some(Kind::Put(put)) => self.put(put),
                Some(Kind::Delete(delete)) => self.delete(delete),
                Some(Kind::ReplaceParts(replace)) => self.replace_parts(replace),
                Some(Kind::Deploy(deploy)) => self.deploy(deploy),
                None => invalid("expected a change of a row that this release knows, found another"),
            };
            done.map_err(|mut rejected| {
                rejected.operation = u32::try_from(operation).unwrap_or(u32::MAX);
                rejected
            })?;
        }
        self.close_apis()
    }

    pub(super) fn put(&mut self, put: &PutRow) -> StepResult {
        let id = put_id(put)?;
        match describe(id.table).change_rule {
            ChangeRule::Api => self.put_api(&id, put),
            ChangeRule::ApiEntry => self.put_entry(&id, put),
            ChangeRule::Stage => self.put_stage(&id, put),
            ChangeRule::Deployment => self.put_deployment(&id, put),
            ChangeRule::ApiKey => self.put_api_key(&id, put),
            ChangeRule::PlanKey => self.put_plan_key(&id, put),
            ChangeRule::Alarm => self.put_alarm(&id, put),
            ChangeRule::AlarmHistory => self.put_of_alarm(&id, put),
            ChangeRule::Plain | ChangeRule::PutOnly | ChangeRule::Plan => self.put_plain(&id, put, &[]),
            ChangeRule::Rejected => {
                invalid(format!("expected a table that changes write, found {}", id.table.as_str_name()))
            }
        }
    }

    /// Creates or replaces a row in a table that needs no special handling. `implied` lists rows that it references in addition to those in
    /// `put`.
    pub(super) fn put_plain(&mut self, id: &RowId, put: &PutRow, implied: &[RowRef]) -> StepResult {
        self.replace_plain(id, self.stored(id), put, implied)
    }

    /// Like [`Self::put_plain`], for a caller that has already read the `current` row.
    pub(super) fn replace_plain(
        &mut self,
        id: &RowId,
        current: Option<StoredRow>,
        put: &PutRow,
        implied: &[RowRef],
    ) -> StepResult {
        self.check_version(id, current.as_ref(), put.expected_version.into())?;
        let refs: Vec<RowRef> = put.refs.iter().chain(implied).cloned().collect();
        let refs = self.resolve_refs(&refs)?;
        self.replace_row(
            id,
            current,
            StoredRow {
                document: put.document.clone(),
                name: put.name.clone(),
                refs,
                unique: put.unique.clone(),
                key_fields: put.key_fields.clone(),
                ..StoredRow::default()
            },
        )
    }

    fn put_stage(&mut self, id: &RowId, put: &PutRow) -> StepResult {
        let api = &id.parts()[0];
        let api_id = RowId::of_parts(Table::RestApi, &[api]);
        if self.draft.get(&keys::row(&api_id)).is_none() && !self.open.contains_key(api) {
            return not_found(&api_id);
        }
        let strays = |to: &&RowRef| to.table() == Table::Deployment && to.key.first() != Some(api);
        if put.refs.iter().find(strays).is_some() {
            return invalid("expected a deployment of the stage's own api, found another's");
        }
        self.put_plain(id, put, &[])
    }

    fn delete(&mut self, delete: &DeleteRow) -> StepResult {
        let Some(row) = &delete.row else { return invalid("expected the row to delete, found none") };
        let id = row_id(row)?;
        self.delete_of_table(&id, delete)?;
        self.disown(&id);
        self.release_from_teams(&id);
        Ok(())
    }

    /// Removes the ownership record of a deleted row.
    fn disown(&mut self, gone: &RowId) {
        let Some(kind) = describe(gone.table).owned_as else { return };
        let owned = RowId::of_parts(Table::Owned, &[kind, &String::from_utf8_lossy(&gone.key)]);
        if let Some(current) = self.stored(&owned) {
            self.remove_row(&owned, current);
        }
    }

    fn delete_of_table(&mut self, id: &RowId, delete: &DeleteRow) -> StepResult {
        match describe(id.table).change_rule {
            ChangeRule::Api => self.delete_api(id, delete.expected_version.into()),
            ChangeRule::ApiEntry => self.delete_entry(id, delete.expected_version.into()),
            ChangeRule::Deployment => {
                let current = self.expect_row(id, delete.expected_version)?;
                self.expect_unreferenced(id)?;
                self.remove_deployment(id, current);
                Ok(())
            }
            ChangeRule::ApiKey => self.delete_api_key(id, delete.expected_version),
            ChangeRule::Plan => self.delete_plan(id, delete.expected_version),
            ChangeRule::PlanKey => self.delete_plan_key(id, delete.expected_version),
            ChangeRule::Alarm => self.delete_alarm(id, delete.expected_version),
            ChangeRule::Plain | ChangeRule::Stage => {
                let current = self.expect_row(id, delete.expected_version)?;
                self.expect_unreferenced(id)?;
                self.remove_row(id, current);
                Ok(())
            }
            ChangeRule::Rejected | ChangeRule::PutOnly | ChangeRule::AlarmHistory => {
                invalid(format!("expected a table that changes delete from, found {}", id.table.as_str_name()))
            }
        }
    }

    /// Returns the row, or rejects the command if it is missing or does not have the expected version.
    pub(super) fn expect_row(&self, id: &RowId, expected_version: Option<u64>) -> StepResult<StoredRow> {
        let current = self.stored(id);
        self.check_version(id, current.as_ref(), expected_version.into())?;
        match current {
            Some(current) => Ok(current),
            None => not_found(id),
        }
    }
}

/// Checks the size limits of `put` and returns the ID of its target row.
fn put_id(put: &PutRow) -> StepResult<RowId> {
    let Some(row) = &put.row else { return invalid("expected the row to put, found none") };
    let bytes_max = if put.allow_large { limits::LARGE_DOCUMENT_BYTES_MAX } else { limits::DOCUMENT_BYTES_MAX };
    if put.document.len() > bytes_max {
        let message = format!("expected a document of at most {bytes_max} bytes, found {}", put.document.len());
        return reject(Code::Capacity, message);
    }
    // A character has at most four bytes.
    if put.name.len() > limits::NAME_CHARS_MAX * 4 {
        return invalid(format!("expected a name of at most {} characters", limits::NAME_CHARS_MAX));
    }
    if put.unique.len() > limits::UNIQUE_BYTES_MAX {
        return invalid(format!("expected a unique value of at most {} bytes", limits::UNIQUE_BYTES_MAX));
    }
    row_id(row)
}
