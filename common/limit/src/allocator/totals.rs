//! The sums of the nodes' allocations from one bucket.

use super::{allocation::Allocation, sessions::Sessions};
use crate::policy::ClusterLimit;

/// The inputs, other than an allocation itself, that determine how much the leader reserves for it.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) now: f64,
    pub(super) rule: &'a ClusterLimit,
    pub(super) sessions: &'a Sessions,
}

/// The totals of all nodes' allocations from one bucket.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Totals {
    /// Tokens per second that are leased, or reserved for silent nodes.
    pub(super) rate: f64,
    /// The tokens per second that unresponsive nodes have leased beyond an equal share of the limit. Each node's excess is capped at one
    /// share.
    pub(super) stale_rate: f64,
    /// The part of `rate` that is reserved for isolated nodes without a lease account. No report refunds it.
    pub(super) fallback_rate: f64,
    /// The most tokens that the nodes may hold.
    pub(super) held: f64,
    /// The tokens that data nodes are known to hold, or are about to receive. Excludes their refill since their last reports.
    pub(super) known: f64,
    /// Tokens reserved for leases that are refundable if unused. They grow by `pending_rate` per second.
    pub(super) pending: f64,
    pub(super) pending_rate: f64,
    /// The numbers of allocations that have traffic or tokens, that have a lease, and whose node is isolated.
    pub(super) active: i32,
    pub(super) leased: i32,
    isolated: i32,
}

impl Totals {
    pub(super) fn new(allocations: &[Allocation], context: Context<'_>) -> Self {
        let mut totals = Self::default();
        allocations.iter().for_each(|allocation| totals.add(allocation, context));
        totals
    }

    pub(super) fn add(&mut self, allocation: &Allocation, context: Context<'_>) {
        self.add_signed(1, allocation, context);
    }

    pub(super) fn subtract(&mut self, allocation: &Allocation, context: Context<'_>) {
        self.add_signed(-1, allocation, context);
    }

    /// Adds the equal shares that are reserved for isolated nodes without an allocation.
    pub(super) fn with_reservations(self, Context { rule, sessions, .. }: Context<'_>) -> Self {
        let nodes = sessions.isolated_count() - f64::from(self.isolated);
        Self {
            rate: self.rate + nodes * rule.share(),
            fallback_rate: self.fallback_rate + nodes * rule.share(),
            held: self.held + nodes * rule.fallback_reserve(),
            ..self
        }
    }

    #[inline]
    fn add_signed(&mut self, sign: i32, allocation: &Allocation, Context { now, rule, sessions }: Context<'_>) {
        let (factor, rate) = (f64::from(sign), allocation.rate(rule, sessions));
        self.rate += factor * rate;
        if sessions.is_silent(allocation.node()) {
            self.stale_rate += factor * (rate - rule.share()).clamp(0.0, rule.share());
        }
        self.held += factor * allocation.reserved_tokens(now, rule, sessions);
        self.known += factor * (allocation.held() + allocation.in_flight(now));
        if let Some(pending) = allocation.pending() {
            self.pending += factor * pending;
            self.pending_rate += factor * rate;
        } else {
            self.fallback_rate += factor * rate;
        }
        self.active += sign * i32::from(allocation.is_active());
        self.leased += sign * i32::from(allocation.lease().rate > 0.0);
        self.isolated += sign * i32::from(sessions.is_isolated(allocation.node()));
    }
}
