//! The rules of the ledger, which lists the stores that hold the cluster's records and tells readers when some may be lost.

use std::collections::BTreeSet;

use sluice_model::limits::TELEMETRY_COPIES;
use sluice_proto::telemetry::{Ledger, StoreIdentity, StoreStatus};

/// The stores as the leader finds them.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Presence {
    /// The stores that respond.
    pub(super) present: Vec<StoreIdentity>,
    /// The present stores whose node is not leaving.
    pub(super) staying: Vec<StoreIdentity>,
    /// The IDs of all control nodes, whether they respond or not.
    pub(super) members: BTreeSet<String>,
}

impl Presence {
    /// Returns the ledger's stores that cannot return, because their node was removed or has a new store.
    pub(super) fn gone<'l>(&self, ledger: &'l Ledger) -> Vec<&'l StoreIdentity> {
        let is_replaced = |store: &StoreIdentity| self.present.iter().any(|other| other.node_id == store.node_id);
        let mut gone = absent(ledger, &self.present);
        gone.retain(|store| !self.members.contains(&store.node_id) || is_replaced(store));
        gone
    }

    pub(super) fn staying_ids(&self) -> Vec<u64> {
        let ids: BTreeSet<u64> = self.staying.iter().map(|store| store.store_id).collect();
        ids.into_iter().collect()
    }
}

/// Returns the ledger's stores that are not `present`.
pub(super) fn absent<'l>(ledger: &'l Ledger, present: &[StoreIdentity]) -> Vec<&'l StoreIdentity> {
    ledger.stores.iter().filter(|store| !present.contains(store)).collect()
}

/// Returns whether these stores may hold all copies of some record.
pub(super) fn may_hold_all_copies(ledger: &Ledger, stores: &[&StoreIdentity]) -> bool {
    let has_only_copy = |store: &&StoreIdentity| ledger.repaired_among == [store.store_id];
    stores.len() >= TELEMETRY_COPIES || stores.iter().any(has_only_copy)
}

/// Adds new stores, which data nodes may already report to, and records a loss that is beyond repair.
pub(super) fn updated(ledger: &Ledger, presence: &Presence, now_ms: u64) -> Ledger {
    let mut next = ledger.clone();
    let gone = presence.gone(ledger);
    if may_hold_all_copies(ledger, &gone) {
        next.lost_before_ms = ledger.lost_before_ms.max(Some(now_ms));
        next.stores.retain(|store| !gone.contains(&store));
        next.repaired_among.clear();
    }
    next.has_had_absence |= !absent(ledger, &presence.present).is_empty();
    next.stores.extend(presence.staying.iter().filter(|store| !ledger.stores.contains(store)).cloned());
    next
}

/// Returns the ledger after a pass, which has copied every record of the present stores to the staying ones.
pub(super) fn repaired(ledger: &Ledger, presence: &Presence) -> Ledger {
    let mut next = ledger.clone();
    let absent = absent(ledger, &presence.present);
    if may_hold_all_copies(ledger, &absent) {
        // Some records are out of reach until those stores return.
        next.stores.retain(|store| presence.staying.contains(store) || absent.contains(&store));
    } else {
        next.stores.clone_from(&presence.staying);
        next.repaired_among = presence.staying_ids();
        next.has_had_absence = false;
    }
    next
}

pub(super) fn newest<'l>(ledgers: impl Iterator<Item = &'l Ledger>) -> Option<&'l Ledger> {
    ledgers.max_by_key(|ledger| ledger.version)
}

/// The completeness of a query's result, according to the responding stores.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Coverage {
    /// Records of the query's range before this time may have no copy among the responses.
    pub(crate) incomplete_before_ms: Option<u64>,
    /// The control nodes that were removed after this time took no record with them.
    pub(crate) removals_safe_from_ms: Option<u64>,
}

impl Coverage {
    /// Evaluates the status of each responding store, for a query that starts at `from_ms`.
    pub(crate) fn new<'s>(statuses: impl Iterator<Item = Option<&'s StoreStatus>>, from_ms: u64, now_ms: u64) -> Self {
        // The ledger is not maintained beside a store of an older release.
        let Some(statuses) = statuses.collect::<Option<Vec<_>>>() else { return Self::default() };
        let Some(ledger) = newest(statuses.iter().filter_map(|status| status.ledger.as_ref())) else {
            return Self::default();
        };
        let present: Vec<_> = statuses.iter().filter_map(|status| status.identity.clone()).collect();
        let is_out_of_reach = may_hold_all_copies(ledger, &absent(ledger, &present));
        let before_ms = if is_out_of_reach { Some(now_ms) } else { ledger.lost_before_ms };
        match before_ms {
            Some(before_ms) if from_ms < before_ms => Self { incomplete_before_ms: Some(before_ms), ..Self::default() },
            _ => Self { removals_safe_from_ms: Some(ledger.created_ms), ..Self::default() },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The store `n` belongs to the node `n % 10`.
    fn stores(ids: &[u64]) -> Vec<StoreIdentity> {
        ids.iter().map(|id| StoreIdentity { node_id: (id % 10).to_string(), store_id: *id }).collect()
    }

    fn ledger(repaired_among: &[u64]) -> Ledger {
        Ledger { stores: stores(repaired_among), repaired_among: repaired_among.into(), ..Ledger::default() }
    }

    fn presence(present: &[u64], members: &[u64]) -> Presence {
        let members = members.iter().map(u64::to_string).collect();
        Presence { present: stores(present), staying: stores(present), members }
    }

    #[test]
    fn a_loss_is_recorded_only_if_all_copies_may_be_gone_for_good() {
        for (case, before, present, members, is_lost) in [
            ("one removed", &[1, 2, 3][..], &[2, 3][..], &[2, 3][..], false),
            ("two down", &[1, 2, 3], &[3], &[1, 2, 3], false),
            ("one removed and one down", &[1, 2, 3], &[3], &[2, 3], false),
            ("two removed", &[1, 2, 3], &[3], &[3], true),
            ("one removed and one wiped", &[1, 2, 3], &[12, 3], &[2, 3], true),
            ("the only store removed", &[1], &[2], &[2], true),
        ] {
            let next = updated(&ledger(before), &presence(present, members), 7);
            assert_eq!(next.lost_before_ms.is_some(), is_lost, "{case}");
        }
    }

    #[test]
    fn an_absence_is_remembered_until_the_next_pass() {
        let all = presence(&[1, 2, 3], &[1, 2, 3]);
        let during = updated(&ledger(&[1, 2, 3]), &presence(&[2, 3], &[1, 2, 3]), 7);
        let after = updated(&during, &all, 8);
        assert!(after.has_had_absence);
        assert_eq!(repaired(&after, &all), ledger(&[1, 2, 3]));
    }

    #[test]
    fn a_pass_drops_an_absent_store_unless_it_may_hold_the_last_copy() {
        assert_eq!(repaired(&ledger(&[1, 2, 3]), &presence(&[2, 3], &[1, 2, 3])), ledger(&[2, 3]));
        let five = ledger(&[1, 2, 3, 4, 5]);
        assert_eq!(repaired(&five, &presence(&[3, 4, 5], &[1, 2, 3, 4, 5])), five);
    }

    #[test]
    fn a_query_is_incomplete_before_a_loss_and_while_all_copies_are_out_of_reach() {
        let incomplete_before = |ledger: &Ledger, responding: &[u64], from_ms| {
            let status = |identity| StoreStatus { identity: Some(identity), ledger: Some(ledger.clone()) };
            let statuses: Vec<_> = stores(responding).into_iter().map(status).collect();
            Coverage::new(statuses.iter().map(Some), from_ms, 100).incomplete_before_ms
        };
        let three = ledger(&[1, 2, 3]);
        assert_eq!(incomplete_before(&three, &[1, 2], 0), None);
        assert_eq!(incomplete_before(&three, &[1, 4, 5], 0), Some(100));
        let after_loss = Ledger { lost_before_ms: Some(50), ..three };
        assert_eq!(incomplete_before(&after_loss, &[1, 2, 3], 49), Some(50));
        assert_eq!(incomplete_before(&after_loss, &[1, 2, 3], 50), None);
    }
}
