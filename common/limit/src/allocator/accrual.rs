//! Charges a lease for many time steps at once.
//!
//! Each step turns a lease's refundable tokens `p` into `(p + rate × elapsed) × (1 - surplus)`. That is linear in `p` and `rate`, and the
//! other terms are the same for all leases of a bucket. Two readings of one [`AccrualClock`] therefore describe all steps between them.

use super::allocation::Allocation;

/// Replaces a factor of 0, which has no logarithm.
const RETAINED_MIN: f64 = 1e-12;

/// The combined effect of a bucket's time steps on its leases.
#[derive(Debug, Clone, Copy)]
pub(super) struct AccrualClock {
    pub(super) now: f64,
    /// The logarithm of the product of all `1 - surplus`. The product itself would underflow.
    log_retained: f64,
    /// The refundable tokens of a lease of one token per second that started with the clock.
    unit_pending: f64,
}

impl AccrualClock {
    pub(super) fn new(now: f64) -> Self {
        Self { now, log_retained: 0.0, unit_pending: 0.0 }
    }

    /// Records a step that ends at `now`, in which the fraction `surplus` of the refundable tokens expired.
    pub(super) fn advance(&mut self, now: f64, elapsed: f64, surplus: f64) {
        let retained = (1.0 - surplus).max(RETAINED_MIN);
        self.now = now;
        self.log_retained += retained.ln();
        self.unit_pending = (self.unit_pending + elapsed) * retained;
    }

    /// Applies the steps after the reading `since` to an allocation whose lease has not changed since.
    pub(super) fn charge(&self, since: &Self, allocation: &mut Allocation) {
        let elapsed = (self.now - since.now).max(0.0);
        let rate = allocation.lease().rate;
        let pending = allocation.pending();
        let retained = (self.log_retained - since.log_retained).exp();
        let remaining = pending * retained + rate * (self.unit_pending - since.unit_pending * retained);
        let surplus = 1.0 - (remaining / (pending + rate * elapsed).max(f64::MIN_POSITIVE)).clamp(0.0, 1.0);
        allocation.accrue(self.now, elapsed, surplus);
    }
}
