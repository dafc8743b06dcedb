//! Records the owners of the buckets, parameters and artifacts from before feature level 5.
//!
//! Readers derive the same owners until then, so the changes can be committed in any order. Each inner list must be committed atomically.

use sluice_model::{
    CredentialKey,
    staging::{TABLES, indexed_name, legacy_origin},
};
use sluice_plan::{StateView, document::resource_kind::row, planner::put_row, team::record_ownership};
use sluice_proto::raft::{PutRow, RowChange, Table};
use sluice_state::StoredDocument;

use super::{
    names::{self, EVENTS, RESOURCES},
    store::{self, StagedObject},
};

/// Returns the changes that give each bucket and parameter its name and a record of its owner.
pub(crate) fn resources(view: &StateView, key: &CredentialKey) -> Vec<Vec<RowChange>> {
    let mut recovered = names::recover(view, key, EVENTS);
    recovered.extend(names::recover(view, key, RESOURCES));
    let mut changes = Vec::new();
    for table in TABLES {
        for (key, stored) in view.list::<&str>(table, &[], None, usize::MAX - 1).items {
            let id = key.concat();
            let name = recovered.get(&id);
            if name.is_some() || legacy_origin(table, &stored.name).is_some() {
                let name = indexed_name(name.unwrap_or(&id));
                let mut rows = vec![rewrite(view, table, key, StoredDocument { name, ..stored })];
                rows.extend(record_ownership(view, table, &id));
                changes.push(rows);
            }
        }
    }
    changes
}

/// Returns the changes that stamp each team's artifacts.
pub(crate) fn artifacts(view: &StateView) -> Vec<Vec<RowChange>> {
    let stamped = store::stored_rows(view, &[]).filter_map(|(key, stored)| {
        let mut object: StagedObject = serde_json::from_slice(&stored.bytes).ok()?;
        if object.team.is_none() || !object.team_id.is_empty() {
            return None;
        }
        object.team_id = object.uploader(view).to_string();
        let bytes = serde_json::to_vec(&object).ok()?.into();
        Some(vec![rewrite(view, Table::StagedObject, key, StoredDocument { bytes, ..stored })])
    });
    stamped.collect()
}

fn rewrite(view: &StateView, table: Table, key: Vec<String>, stored: StoredDocument) -> RowChange {
    put_row(PutRow {
        refs: view.refs_from(table, &key),
        row: Some(row(table, key)),
        name: stored.name,
        document: stored.bytes,
        expected_version: Some(stored.version),
        ..PutRow::default()
    })
}
