//! The allocations of one bucket, with their totals.
//!
//! A bucket with few nodes is scanned for each message, which needs no memory. A bucket with many has running totals from its first
//! message until the next rebalancing, so that a message touches only the sender's allocation. The running totals count a grant as in
//! flight until then, which errs on the side of the limit.

use std::ops::Deref;

use super::{
    accrual::AccrualClock,
    allocation::Allocation,
    sessions::Node,
    totals::{Context, Totals},
};
use crate::policy::ClusterLimit;

/// The most allocations that are scanned for each message.
const SCANNED_MAX: usize = 32;

/// The tokens and lease that each data node has from one bucket.
#[derive(Debug, Default)]
pub(super) struct AllocationTable {
    /// A boxed slice saves memory, because a leader may have 100,000 tables. INVARIANT: it is sorted by node while `running` is set.
    allocations: Box<[Allocation]>,
    running: Option<Box<RunningTotals>>,
}

#[derive(Debug)]
struct RunningTotals {
    totals: Totals,
    /// The limit and the version of the sessions for which the totals are valid.
    valid_for: (ClusterLimit, u64),
    created_at: f64,
    clock: AccrualClock,
    /// For each allocation, the clock's reading when it was last charged, and the rate reserved for it since.
    charged: Vec<(AccrualClock, f64)>,
}

impl Deref for AllocationTable {
    type Target = [Allocation];

    fn deref(&self) -> &[Allocation] {
        &self.allocations
    }
}

impl AllocationTable {
    /// Gives a large table valid running totals. Call it before handling a message, and then [`Self::accrue`] from `accrued_at`.
    pub(super) fn prepare(&mut self, context: Context<'_>, accrued_at: f64) {
        let valid_for = (*context.rule, context.sessions.version());
        if self.running.as_ref().is_some_and(|running| running.valid_for == valid_for) {
            return;
        }
        self.flush();
        if self.len() > SCANNED_MAX {
            self.allocations.sort_unstable_by_key(Allocation::node);
            let (totals, clock) = (Totals::new(self, context), AccrualClock::new(accrued_at));
            let charged =
                self.iter().map(|allocation| (clock, allocation.rate(context.rule, context.sessions))).collect();
            self.running = Some(Box::new(RunningTotals { totals, valid_for, created_at: context.now, clock, charged }));
        }
    }

    /// Applies all deferred charges, and discards the running totals.
    pub(super) fn flush(&mut self) {
        let Some(running) = self.running.take() else { return };
        for (allocation, (since, rate)) in self.allocations.iter_mut().zip(&running.charged) {
            running.clock.charge(since, *rate, allocation);
        }
    }

    pub(super) fn totals(&self, context: Context<'_>) -> Totals {
        let totals = self.running.as_ref().map_or_else(|| Totals::new(self, context), |running| running.totals);
        totals.with_reservations(context)
    }

    /// Returns the number of nodes that have traffic or tokens.
    pub(super) fn active_count(&self) -> f64 {
        match &self.running {
            Some(running) => running.totals.active.into(),
            None => self.iter().filter(|allocation| allocation.is_active()).count() as f64,
        }
    }

    pub(super) fn has_leases(&self) -> bool {
        match &self.running {
            Some(running) => running.totals.leased > 0,
            None => self.iter().any(|allocation| allocation.lease().rate > 0.0),
        }
    }

    /// Charges each lease for `elapsed` seconds, and expires the fraction `surplus` of the refundable tokens. `before` is the current totals.
    pub(super) fn accrue(&mut self, context: Context<'_>, before: &Totals, elapsed: f64, surplus: f64) {
        if let Some(running) = &mut self.running {
            running.clock.advance(context.now, elapsed, surplus);
            running.totals.pending = (before.pending + before.pending_rate * elapsed) * (1.0 - surplus);
        } else if before.rate > 0.0 || before.pending > 0.0 {
            // Unused tokens of a lease that has ended also expire while their report is outstanding.
            for allocation in &mut self.allocations {
                allocation.accrue(context.now, allocation.rate(context.rule, context.sessions), elapsed, surplus);
            }
        }
    }

    /// Returns the index of a node's allocation, which is created if necessary.
    pub(super) fn find_or_insert(&mut self, context: Context<'_>, node: Node) -> usize {
        let found = match self.running {
            Some(_) => self.binary_search_by_key(&node, Allocation::node),
            None => self.iter().position(|allocation| allocation.node() == node).ok_or(self.len()),
        };
        found.unwrap_or_else(|index| {
            let allocation = Allocation::new(node);
            if let Some(running) = &mut self.running {
                running.totals.add(&allocation, context);
                running.charged.insert(index, (running.clock, allocation.rate(context.rule, context.sessions)));
            }
            self.resize(|allocations| {
                allocations.reserve_exact(1);
                allocations.insert(index, allocation);
            });
            index
        })
    }

    /// Applies `change` to one allocation. The table must have accrued up to `context.now`.
    pub(super) fn update<T>(
        &mut self,
        context: Context<'_>,
        index: usize,
        change: impl FnOnce(&mut Allocation) -> T,
    ) -> T {
        let allocation = &mut self.allocations[index];
        let Some(running) = &mut self.running else { return change(allocation) };
        running.exclude(context, index, allocation);
        let result = change(allocation);
        running.totals.add(allocation, context);
        running.charged[index] = (running.clock, allocation.rate(context.rule, context.sessions));
        result
    }

    pub(super) fn remove(&mut self, context: Context<'_>, index: usize) {
        if let Some(running) = &mut self.running {
            running.exclude(context, index, &mut self.allocations[index]);
            running.charged.remove(index);
        }
        self.resize(|allocations| drop(allocations.remove(index)));
    }

    pub(super) fn retain(&mut self, predicate: impl Fn(&Allocation) -> bool) {
        if !self.iter().all(&predicate) {
            self.flush();
            self.resize(|allocations| allocations.retain(predicate));
        }
    }

    fn resize(&mut self, change: impl FnOnce(&mut Vec<Allocation>)) {
        let mut allocations = std::mem::take(&mut self.allocations).into_vec();
        change(&mut allocations);
        self.allocations = allocations.into_boxed_slice();
    }
}

impl RunningTotals {
    /// Applies an allocation's deferred charges, and subtracts it from the totals.
    fn exclude(&mut self, context: Context<'_>, index: usize, allocation: &mut Allocation) {
        let (since, rate) = &self.charged[index];
        self.clock.charge(since, *rate, allocation);
        // The totals include the grants that were in flight when the allocation was added.
        self.totals.subtract(allocation, Context { now: since.now.max(self.created_at), ..context });
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

    use super::*;
    use crate::{Lease, Sessions};

    const NODES: u16 = 100;

    fn figures(table: &AllocationTable, context: Context<'_>) -> [f64; 9] {
        let Totals { rate, stale_rate, fallback_rate, held, known, pending, pending_rate, leased, .. } =
            table.totals(context);
        [rate, stale_rate, fallback_rate, held, known, pending, pending_rate, leased.into(), table.active_count()]
    }

    #[test]
    fn running_totals_match_a_scan_after_random_changes() {
        for seed in 0..10 {
            let mut rng = StdRng::seed_from_u64(seed);
            let (mut now, mut sessions) = (0.0, Sessions::elected(0.0, 0.0, NODES));
            let mut rule = ClusterLimit::new(2_000.0, 2_000, NODES.into());
            let (mut running, mut scanned) = (AllocationTable::default(), AllocationTable::default());
            for step in 0..2_000 {
                let node = Node(rng.random_range(0..NODES));
                match rng.random_range(0..200) {
                    0 => sessions.ended(node),
                    1 => rule.nodes += 1,
                    2..6 => sessions.look(now),
                    _ => sessions.heard(now, node),
                }
                let elapsed = rng.random_range(0.0..0.02);
                now += elapsed;
                let context = Context { now, rule: &rule, sessions: &sessions };
                running.prepare(context, now - elapsed);
                let surplus = if rng.random_bool(0.02) { 1.0 } else { rng.random_range(-0.1..0.1_f64).max(0.0) };
                let (change, lease) = (rng.random_range(0..5), Lease { rate: rng.random_range(5.0..50.0), cap: 4.0 });
                let [actual, expected] = [&mut running, &mut scanned].map(|table| {
                    table.accrue(context, &table.totals(context), elapsed, surplus);
                    let index = table.find_or_insert(context, node);
                    match change {
                        0 => table.remove(context, index),
                        1 => _ = table.update(context, index, |allocation| allocation.grant(now, 2.0, 0.0)),
                        _ => _ = table.update(context, index, |allocation| allocation.issue_lease(now, lease)),
                    }
                    figures(table, context)
                });
                let is_equal = actual.iter().zip(expected).all(|(actual, expected)| (actual - expected).abs() < 1e-6);
                assert!(is_equal, "seed {seed}, step {step}: {actual:?}, {expected:?}");
            }
            assert!(running.running.is_some() && scanned.running.is_none());
        }
    }
}
