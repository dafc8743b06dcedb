//! Deletes an object's ownership with the object, and counts each team's objects.
//!
//! Counting here keeps a team's limit exact without making its concurrent changes conflict.

use std::collections::BTreeMap;

use prost::Message as _;
use sluice_model::{
    staging::legacy_origin,
    team::{kind_name, ownership_table, table_of_kind},
};
use sluice_proto::{
    model::Ownership,
    raft::{StoredRow, Table, rejected::Code},
};

use super::{
    rejection::{StepResult, not_found, reject_row},
    transaction::Transaction,
};
use crate::{
    View,
    keys::{self, RowId},
    tables::Tables,
};

impl<T: Tables + ?Sized> Transaction<'_, '_, T> {
    /// Removes the rows that give teams access to a deleted row.
    pub(super) fn release_from_teams(&mut self, deleted: &RowId) {
        let id = String::from_utf8_lossy(&deleted.key);
        let records: Vec<RowId> = match kind_name(deleted.table) {
            Some(kind) => vec![RowId::of_parts(ownership_table(deleted.table), &[kind, &*id])],
            None if deleted.table == Table::CodeArchive => {
                let (from, to) = keys::rows_below(Table::TeamUpload, format!("{id}/").as_bytes());
                self.draft.scan(&from, &to).filter_map(|(key, _)| keys::row_of(&key)).collect()
            }
            None => Vec::new(),
        };
        for record in records {
            if let Some(current) = self.stored(&record) {
                self.remove_row(&record, current);
            }
        }
    }

    /// Updates the object counts and usage at the end of a command. Rejects a change that raises a count above the team's limit.
    pub(super) fn count_team_objects(&mut self) -> StepResult {
        let mut differences: BTreeMap<String, i64> = BTreeMap::new();
        for (id, before) in self.before.iter().filter(|(id, _)| is_counted(id)) {
            // A move can race with the object's deletion.
            if let [kind, key] = id.parts().as_slice()
                && let Some(object) = table_of_kind(kind).map(|table| RowId::new(table, key.as_str()))
                && self.stored(id).is_some()
                && self.stored(&object).is_none()
            {
                return not_found(&object);
            }
            for (row, difference) in [(before.clone(), -1), (self.stored(id), 1)] {
                let ownership = row.and_then(|row| Ownership::decode(row.document).ok()).unwrap_or_default();
                *differences.entry(ownership.team).or_default() += difference;
            }
        }
        for (team, emptied_layers) in self.measure_teams()? {
            *differences.entry(team).or_default() -= emptied_layers;
        }
        differences.retain(|team, difference| !team.is_empty() && *difference != 0);
        for (team, difference) in differences {
            let view = View(&*self.draft);
            let count = view.team_object_count(&team).saturating_add_signed(difference);
            let limit = view.team_settings(&team).and_then(|settings| settings.max_objects);
            if let Some(limit) = limit.filter(|limit| difference > 0 && count > u64::from(*limit))
                && !self.upgrades_legacy_row()
            {
                let message = format!("team {team} would own {count} objects, but its limit is {limit}");
                return reject_row(Code::Capacity, &RowId::of_parts(Table::Team, &[&team]), message);
            }
            let id = RowId::of_parts(Table::TeamObjectCount, &[&team]);
            match self.stored(&id) {
                Some(current) if count == 0 => self.remove_row(&id, current),
                _ => {
                    self.write_row(&id, StoredRow { document: count.encode_to_vec().into(), ..StoredRow::default() })?
                }
            }
        }
        Ok(())
    }

    /// Returns whether the command records the owner of a bucket or parameter from before level 5. No limit may prevent that.
    fn upgrades_legacy_row(&self) -> bool {
        self.before.iter().any(|(id, before)| {
            let is_legacy = |row: &StoredRow| legacy_origin(id.table, &row.name).is_some();
            before.as_ref().is_some_and(is_legacy) && self.stored(id).is_some_and(|after| !is_legacy(&after))
        })
    }
}

/// Stacks do not count, because a deleted stack keeps its row.
fn is_counted(id: &RowId) -> bool {
    matches!(id.table, Table::TeamObject | Table::TeamControlObject) && !id.key.starts_with(b"stack/")
}
