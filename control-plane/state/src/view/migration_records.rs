//! Finds the migration records of one owner.
//!
//! A record outlives its object, so it has no ownership row. Instead, its ID starts with its owner's ID and a colon.

use sluice_model::{Digest, owner::Owner};
use sluice_proto::raft::Table;

use super::{Page, View};
use crate::tables::Tables;

impl<T: Tables + ?Sized> View<T> {
    /// Returns the ID of the record that `owner` has for `object`.
    pub fn migration_record_id(&self, owner: &Owner, object: &str) -> String {
        let digest = Digest::of(object.as_bytes());
        let half = digest.as_bytes().first_chunk().copied().unwrap_or_default();
        format!("{}{:032x}", self.migration_prefix(owner), u128::from_be_bytes(half))
    }

    /// Returns whether the record with this ID belongs to `owner`.
    pub fn owns_migration_record(&self, owner: &Owner, id: &str) -> bool {
        id.starts_with(&self.migration_prefix(owner))
    }

    /// Returns up to `limit` records of `owner`, continuing after the key `after`.
    pub fn migration_records(&self, owner: &Owner, after: Option<&[String]>, limit: usize) -> Page {
        let prefix = [self.migration_prefix(owner)];
        let after = after.unwrap_or_default().max(&prefix);
        // A team's filter would read all the records of later owners to fill the last page.
        let mut items = self.all_owners().list::<&str>(Table::MigrationRecord, &[], Some(after), limit + 1).items;
        items.retain(|(key, _)| key.first().is_some_and(|id| id.starts_with(&prefix[0])));
        let more = items.len() > limit;
        items.truncate(limit);
        Page { items, more }
    }

    fn migration_prefix(&self, owner: &Owner) -> String {
        format!("{}:", self.team_id(owner.name()))
    }
}
