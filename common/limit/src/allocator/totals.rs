//! The sums of the nodes' allocations from one bucket.

use super::allocation::Allocation;

/// The totals of all nodes' allocations from one bucket.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Totals {
    /// Tokens per second that are leased.
    pub(super) rate: f64,
    /// The most tokens that the nodes may hold.
    pub(super) held: f64,
    /// The tokens that data nodes are known to hold, or are about to receive. Excludes their refill since their last reports.
    pub(super) known: f64,
    /// Tokens reserved for leases that are refundable if unused. They grow by `rate` per second.
    pub(super) pending: f64,
    /// The numbers of allocations that have traffic or tokens, and that have a lease.
    pub(super) active: i32,
    pub(super) leased: i32,
}

impl Totals {
    pub(super) fn new(allocations: &[Allocation], now: f64) -> Self {
        let mut totals = Self::default();
        allocations.iter().for_each(|allocation| totals.add(allocation, now));
        totals
    }

    pub(super) fn add(&mut self, allocation: &Allocation, now: f64) {
        self.add_signed(1, allocation, now);
    }

    pub(super) fn subtract(&mut self, allocation: &Allocation, now: f64) {
        self.add_signed(-1, allocation, now);
    }

    #[inline]
    fn add_signed(&mut self, sign: i32, allocation: &Allocation, now: f64) {
        let factor = f64::from(sign);
        self.rate += factor * allocation.lease().rate;
        self.held += factor * allocation.tokens_max(now);
        self.known += factor * (allocation.held() + allocation.in_flight(now));
        self.pending += factor * allocation.pending();
        self.active += sign * i32::from(allocation.is_active());
        self.leased += sign * i32::from(allocation.lease().rate > 0.0);
    }
}
