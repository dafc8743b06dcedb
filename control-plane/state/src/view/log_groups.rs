//! Computes the cutoff times before which a log group's events have expired or been deleted.
//!
//! Stages and functions name their group, which need not exist. A team's group therefore applies only to the events of the owners that may
//! use it. The platform's group applies to all events, because its operators read them all.

use std::collections::BTreeMap;

use prost::Message as _;
use sluice_model::{day::DAY_MS, limits::TIME_AHEAD_MS_MAX, log_group::row_key};
use sluice_proto::{
    model::{LogGroup, Ownership},
    raft::{LogDeletion, Table},
};

use super::View;
use crate::tables::Tables;

/// As on AWS, events outlive a shortened retention by 72 hours, in which a stack's rollback can still undo it.
const ERASURE_DELAY_MS: u64 = 3 * DAY_MS;

/// The times before which a log group's events are gone, in Unix milliseconds.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct LogCutoffs {
    /// The cutoff for the events of every owner, or 0.
    pub all_ms: u64,
    /// Further cutoffs by owner ID.
    pub by_owner: BTreeMap<String, u64>,
}

impl LogCutoffs {
    /// Returns the cutoff for the events that are stamped with `owner_id`. Every cutoff applies to an event without a stamp.
    pub fn for_owner(&self, owner_id: &str) -> u64 {
        let own_ms = if owner_id.is_empty() { self.by_owner.values().max() } else { self.by_owner.get(owner_id) };
        self.all_ms.max(own_ms.copied().unwrap_or(0))
    }
}

impl<T: Tables + ?Sized> View<T> {
    /// Returns the cutoffs of the log group `name`, whichever team owns it. The age of events is measured at `expiry_ms`.
    pub fn log_cutoffs(&self, name: &str, expiry_ms: u64, now_ms: u64) -> LogCutoffs {
        let mut cutoffs = self.log_deletions(name, now_ms);
        let expired_ms = self.all_owners().0.log_expiry_ms(name, expiry_ms);
        match self.log_owner_ids(&self.ownership(Table::LogGroup, &row_key(name))) {
            None => cutoffs.all_ms = cutoffs.all_ms.max(expired_ms),
            Some(ids) => {
                for id in ids {
                    let cutoff_ms = cutoffs.by_owner.entry(id).or_default();
                    *cutoff_ms = expired_ms.max(*cutoff_ms);
                }
            }
        }
        cutoffs
    }

    /// Returns the IDs of the owners to whose events a team's log group applies, or `None` for a group of the platform.
    pub fn log_owner_ids(&self, group: &Ownership) -> Option<Vec<String>> {
        let owners = group.shared_with.iter().chain([&group.team]);
        (!group.team.is_empty()).then(|| owners.map(|name| self.team_id(name).to_string()).collect())
    }

    /// Returns the latest cutoff time of the log group `name`: earlier events have expired or were deleted. Returns 0 if there is none.
    pub fn log_cutoff_ms(&self, name: &str, now_ms: u64) -> u64 {
        self.log_cutoffs(name, now_ms, now_ms).for_owner("")
    }

    /// Returns the retention cutoff of the log group `name`: earlier events have expired. Returns 0 if there is no cutoff.
    pub fn log_expiry_ms(&self, name: &str, now_ms: u64) -> u64 {
        let group = self.get(Table::LogGroup, &[row_key(name)]).and_then(|row| LogGroup::decode(row.bytes).ok());
        let days = group.filter(LogGroup::retention_enforced).and_then(|group| group.retention_in_days);
        days.map_or(0, |days| now_ms.saturating_sub(u64::from(days.unsigned_abs()) * DAY_MS))
    }

    /// Returns whether the retention of the log group `name` was shortened so recently that the events that it hides must stay on disk.
    pub fn is_log_erasure_deferred(&self, name: &str, now_ms: u64) -> bool {
        let row = self.all_owners().0.get(Table::LogGroup, &[row_key(name)]);
        let shortened_ms = row.and_then(|row| LogGroup::decode(row.bytes).ok()?.retention_shortened_time);
        shortened_ms.is_some_and(|time_ms| now_ms.abs_diff(time_ms.unsigned_abs()) < ERASURE_DELAY_MS)
    }

    /// Returns when the log group `name` was last deleted, in Unix milliseconds, or 0.
    pub fn log_deletion_ms(&self, name: &str, now_ms: u64) -> u64 {
        self.log_deletions(name, now_ms).for_owner("")
    }

    /// Ignores a deletion timestamp far in the future, because it would hide new events too.
    fn log_deletions(&self, name: &str, now_ms: u64) -> LogCutoffs {
        let row = self.get(Table::LogDeletion, &[row_key(name)]).and_then(|row| LogDeletion::decode(row.bytes).ok());
        let LogDeletion { time_ms, time_ms_by_owner: mut by_owner } = row.unwrap_or_default();
        let is_plausible = |time_ms: u64| time_ms.saturating_sub(now_ms) <= TIME_AHEAD_MS_MAX;
        by_owner.retain(|_, time_ms| is_plausible(*time_ms));
        LogCutoffs { all_ms: if is_plausible(time_ms) { time_ms } else { 0 }, by_owner }
    }
}
