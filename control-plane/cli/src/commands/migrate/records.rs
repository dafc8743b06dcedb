//! The record of the last copy: for each object, the digests of what AWS had.
//!
//! An object and its record are written in one change. The record outlives the object, so a later run knows of a deletion.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use serde_json::Value;
use sluice_model::level::FIFTH;
use sluice_proto::{
    admin::operation,
    model::{Kind, MigrationRecord, document},
};

use super::{
    merge::{UNKNOWN, digest},
    target::{Target, deletion},
};
use crate::{client::resource_kind::put, error::CliError};

/// A new value of an object's record. Null deletes the record.
#[derive(Debug, Clone)]
pub(super) struct RecordUpdate {
    object: String,
    pub(super) digests: Value,
}

impl RecordUpdate {
    pub(super) fn new(kind: Kind, id: &str, digests: Value) -> Self {
        Self { object: object_name(kind, id), digests }
    }
}

fn object_name(kind: Kind, id: &str) -> String {
    format!("{kind:?} {id}")
}

#[derive(Default)]
pub(super) struct Records {
    by_object: RefCell<BTreeMap<String, MigrationRecord>>,
    /// The IDs under which earlier runs recorded the account and region that this run reads.
    sources: BTreeSet<String>,
    pub(super) is_known_source: bool,
    /// Whether the cluster can store records. Otherwise they last for one run.
    is_stored: bool,
    /// The doubts about a copy without a record. They are stored before any other record, which would otherwise hide them.
    doubts: RefCell<Vec<RecordUpdate>>,
}

impl Records {
    pub(super) async fn read(target: &Target, level: u32) -> Result<Self, CliError> {
        let mut records = Self { is_stored: level >= FIFTH, ..Self::default() };
        records.reload(target).await?;
        Ok(records)
    }

    /// Reads the records of a team's runs.
    pub(super) async fn read_for_team(target: &Target, level: u32, team: &str) -> Result<Self, CliError> {
        Self::read(&target.within_team(team)?, level).await
    }

    /// Reads the stored records, with the IDs that the leader gave them.
    pub(super) async fn reload(&mut self, target: &Target) -> Result<(), CliError> {
        if self.is_stored {
            for found in target.list(Kind::MigrationRecord, &[]).await? {
                if let document::Kind::MigrationRecord(record) = found {
                    self.by_object.get_mut().insert(record.object.clone(), record);
                }
            }
        }
        Ok(())
    }

    /// Recognizes the source by the random IDs of its APIs, plans and keys, or by the `caller` that first read it. API Gateway does
    /// not name its account.
    pub(super) fn identify_source(&mut self, ids: &BTreeSet<&str>, caller: &str) {
        let caller = digest("", &caller.into()).as_str().unwrap_or_default().to_owned();
        for record in self.by_object.get_mut().values() {
            // The ID of a stage starts with that of its API.
            let is_listed = record.object.split([' ', '/']).nth(1).is_some_and(|id| ids.contains(id));
            if is_listed || record.source == caller {
                self.sources.insert(record.source.clone());
            }
        }
        self.is_known_source = !self.sources.is_empty();
        if !self.is_known_source {
            self.sources.insert(caller);
        }
    }

    /// Returns the ID under which this run records its source.
    pub(super) fn source(&self) -> &str {
        self.sources.first().map_or("", String::as_str)
    }

    /// Returns the digests of an object, or null if it has no record.
    pub(super) fn digests(&self, kind: Kind, id: &str) -> Value {
        self.by_object.borrow().get(&object_name(kind, id)).map(parse).unwrap_or_default()
    }

    /// Returns the version of an object's stored record, or 0.
    pub(super) async fn version(&self, target: &Target, kind: Kind, id: &str) -> Result<u64, CliError> {
        let stored_id = self.by_object.borrow().get(&object_name(kind, id)).map(|record| record.id.clone());
        let Some(stored_id) = stored_id.filter(|id| !id.is_empty()) else { return Ok(0) };
        target.find(Kind::MigrationRecord, &[&stored_id]).await?;
        Ok(target.version(Kind::MigrationRecord, &[&stored_id]))
    }

    /// Returns whether the last copy of an object is known.
    pub(super) fn has(&self, kind: Kind, id: &str) -> bool {
        self.digests(kind, id).is_object()
    }

    pub(super) fn is_from_source(&self, kind: Kind, id: &str) -> bool {
        self.by_object.borrow().get(&object_name(kind, id)).is_some_and(|record| self.sources.contains(&record.source))
    }

    /// Returns the IDs of all recorded objects of a kind.
    pub(super) fn ids(&self, kind: Kind) -> Vec<String> {
        let prefix = object_name(kind, "");
        self.by_object.borrow().keys().filter_map(|object| object.strip_prefix(&prefix)).map(str::to_owned).collect()
    }

    /// Returns the operation that stores `update`, if one is needed.
    pub(super) fn operation(&self, update: &RecordUpdate) -> Option<operation::Kind> {
        let old = self.by_object.borrow().get(&update.object).cloned();
        if !self.is_stored || old.as_ref().map(parse).unwrap_or_default() == update.digests {
            return None;
        }
        if update.digests.is_null() {
            // A doubt that is not stored has no ID.
            return old.filter(|old| !old.id.is_empty()).map(|old| deletion(Kind::MigrationRecord, &[&old.id]));
        }
        let record = MigrationRecord { id: String::new(), ..self.updated(update) };
        Some(put(document::Kind::MigrationRecord(record), None))
    }

    /// Makes a committed or planned update visible to the rest of the run.
    pub(super) fn apply(&self, update: &RecordUpdate) {
        if update.digests.is_null() {
            self.by_object.borrow_mut().remove(&update.object);
        } else {
            let record = self.updated(update);
            self.by_object.borrow_mut().insert(update.object.clone(), record);
        }
    }

    fn updated(&self, update: &RecordUpdate) -> MigrationRecord {
        let old = self.by_object.borrow().get(&update.object).cloned();
        let mut record = old.unwrap_or_else(|| MigrationRecord {
            object: update.object.clone(),
            source: self.source().to_owned(),
            ..MigrationRecord::default()
        });
        record.digests = update.digests.to_string();
        record
    }

    pub(super) fn add_doubt(&self, update: RecordUpdate) {
        self.apply(&update);
        self.doubts.borrow_mut().push(update);
    }

    pub(super) fn into_doubts(self) -> Vec<RecordUpdate> {
        self.doubts.into_inner()
    }
}

fn parse(record: &MigrationRecord) -> Value {
    serde_json::from_str(&record.digests).ok().filter(Value::is_object).unwrap_or_else(|| UNKNOWN.into())
}
