//! The leader's accounting of one lease.
//!
//! The leader charges the bucket for everything that the lease could refill, and refunds what the node reports as unused.

use crate::{
    allocator::allocation::Adjustment,
    message::{Lease, Report},
    timing::{LEASE_DURATION, REPORT_INTERVAL, STREAM_GRACE_PERIOD},
};

/// An outstanding balance below this many tokens counts as settled.
const SETTLED: f64 = 1e-6;
/// An excess below this many tokens is a rounding error.
pub(super) const EXCESS_MIN: f64 = 0.01;

/// The leader's record of a node's lease and of the tokens reserved for it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct LeaseAccount {
    /// The sequence number of the newest lease.
    pub(crate) number: u32,
    /// The total tokens that the node has added to its bucket under leases and in fallbacks, as of its last report.
    pub(crate) dripped: f64,
    /// The largest lease that the node may be using until it acknowledges `next`.
    pub(crate) lease: Lease,
    pub(crate) next: Lease,
    /// When the newest lease was sent.
    sent_at: f64,
    /// Tokens charged to the bucket for this lease that no report has accounted for yet.
    unsettled: f64,
    /// Tokens reserved before the node's last report that cannot be refunded, because the leader's bucket had no space for them. `surplus`
    /// counts such tokens after that report.
    surplus_before: f64,
    surplus: f64,
    /// When the node last reported.
    reported_at: f64,
    /// A time before the node built its last report; `None` if that report was not recorded.
    covered_until: Option<f64>,
    /// Whether the leader has taken the lease back, although the node may still use it.
    pub(crate) is_released: bool,
    /// Whether the node has ever refilled beyond its lease.
    has_exceeded: bool,
}

impl LeaseAccount {
    /// Creates an account for a node that has no lease yet. `dripped` is the total of its last report.
    pub(crate) fn new(dripped: f64) -> Self {
        Self { dripped, ..Self::default() }
    }

    /// Resets the account from a node's first report, adopting the lease that the node already holds.
    pub(crate) fn adopt(self, report: &Report) -> Self {
        let Self { number, sent_at, reported_at, .. } = self;
        let number = number.max(report.lease_seen);
        let dripped = report.dripped;
        Self { number, dripped, lease: report.lease, next: report.lease, sent_at, reported_at, ..Self::default() }
    }

    /// Returns a copy that records sending the lease `next`. Until the node confirms it, the leader reserves the larger of the old and new
    /// leases.
    pub(crate) fn with_next(self, now: f64, next: Lease) -> Self {
        let lease = Lease { rate: self.lease.rate.max(next.rate), cap: self.lease.cap.max(next.cap) };
        Self { number: self.number + 1, lease, next, sent_at: now, ..self }
    }

    /// Ends the lease without the node's acknowledgement. Returns the refundable tokens, plus the `held` ones.
    pub(crate) fn release(&mut self, held: f64) -> f64 {
        let pending = self.pending().max(0.0);
        self.unsettled -= pending;
        // The node's next report then includes the held tokens as refill.
        self.dripped -= held;
        self.lease = Lease::default();
        self.next = Lease::default();
        self.is_released = true;
        pending + held
    }

    /// Reserves the lease's refill of `elapsed` seconds. Then marks the fraction `surplus` of the refundable tokens as non-refundable.
    pub(crate) fn accrue(&mut self, now: f64, elapsed: f64, surplus: f64) {
        if self.is_settled() {
            self.reported_at = now - elapsed;
        }
        self.unsettled += self.lease.rate * elapsed;
        self.surplus += surplus * self.pending().max(0.0);
    }

    /// Returns the reserved tokens that will be refunded if the node reports them as unused.
    pub(crate) fn pending(&self) -> f64 {
        self.unsettled - self.surplus_before - self.surplus
    }

    /// Compares the tokens that the node reports taking with those reserved for it.
    pub(crate) fn settle(&mut self, now: f64, report: &Report) -> Adjustment {
        let dripped = report.dripped - std::mem::replace(&mut self.dripped, report.dripped);
        // The report may omit refill since the last message that the node received, unless the lease has ended.
        let has_ended = report.lease == Lease::default() && report.lease_seen >= self.number;
        let unreported = if has_ended { 0.0 } else { self.lease.rate * unreported_time(now, report) };
        let unused = (self.unsettled - dripped - unreported).max(0.0);
        self.unsettled -= dripped + unused;
        let excess = (-self.unsettled).max(0.0);
        self.unsettled += excess;
        self.has_exceeded |= excess > EXCESS_MIN;
        let surplus = self.surplus_until(now, report.heard);
        let expired = surplus.min(unused);
        // The refill that stays unsettled can be old. Its surplus must stay non-refundable for the report that settles it.
        let refundable = self.unsettled - self.surplus_before;
        self.surplus_before += (surplus - expired).min(refundable).max(0.0);
        // No session outlasts this silence. The limit also covers a `heard` from the previous leader's clock.
        let earliest = now - LEASE_DURATION - STREAM_GRACE_PERIOD;
        let start = self.covered_until.replace(report.heard.min(now)).map_or(earliest, |start| start.max(earliest));
        Adjustment { unused: unused - expired, expired, excess, period: now - start, is_first: false }
    }

    /// Returns and clears the count of non-refundable tokens up to the time `last_contact`. Later ones are left for the node's next report.
    fn surplus_until(&mut self, now: f64, last_contact: f64) -> f64 {
        let since = (now - std::mem::replace(&mut self.reported_at, now)).max(f64::MIN_POSITIVE);
        let later = self.surplus * ((now - last_contact) / since).clamp(0.0, 1.0);
        let later = later.min(self.unsettled);
        let settled = self.surplus_before + std::mem::take(&mut self.surplus) - later;
        self.surplus_before = later;
        settled
    }

    /// Updates the reserved lease from the lease that the node reports.
    pub(crate) fn acknowledge(&mut self, report: &Report) {
        if report.is_cut_off {
            // The fallback share stays reserved until the next report.
            self.lease = Lease { rate: report.lease.rate, cap: 0.0 };
            self.next = Lease::default();
        } else if self.is_released {
            self.lease = report.lease;
            self.next = report.lease;
            // A newer lease may still be on its way to the node.
            self.is_released = report.lease_seen < self.number && report.heard <= self.sent_at;
        } else if report.lease_seen >= self.number {
            // A node that lost contact may have dropped its lease.
            self.next.rate = self.next.rate.min(report.lease.rate);
            self.lease = self.next;
        } else if report.heard > self.sent_at {
            // The node received a later message, so the lease update was lost when a stream broke.
            self.lease = report.lease;
            self.next = report.lease;
        }
    }

    /// Returns whether the account can be dropped: no lease was ever issued or exceeded, and no tokens are outstanding.
    pub(crate) fn is_disposable(&self) -> bool {
        self.number == 0 && !self.has_exceeded && self.is_settled()
    }

    /// Returns whether the lease has ended and all its tokens are accounted for.
    pub(crate) fn is_settled(&self) -> bool {
        let Self { lease, next, unsettled, surplus_before, surplus, .. } = self;
        [*lease, *next] == [Lease::default(); 2] && unsettled.abs() + surplus_before.abs() + surplus.abs() < SETTLED
    }
}

/// Returns an upper bound on the seconds of refill that `report` omits.
///
/// A deferred report already includes most of the refill since the leader's last message. If those tokens stayed unsettled, the leader would
/// refund them when reports become frequent again.
fn unreported_time(now: f64, report: &Report) -> f64 {
    let age = now - report.heard;
    let included = if report.rate_since_word > 0.0 { report.dripped_since_word / report.rate_since_word } else { 0.0 };
    (age - included).max(REPORT_INTERVAL).min(age)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: Lease = Lease { rate: 10.0, cap: 3.5 };

    fn report(dripped: f64, heard: f64) -> Report {
        Report {
            demand: 10.0,
            tokens: 0.0,
            back: 0.0,
            spent: 0.0,
            lease: LEASE,
            lease_seen: 1,
            granted_seen: 0.0,
            dripped,
            dripped_since_word: 0.0,
            rate_since_word: LEASE.rate,
            is_cut_off: false,
            heard,
        }
    }

    #[test]
    fn refill_that_overflowed_is_never_refunded() {
        // The age of the last message that each report has heard: a token request makes it short, and a stall makes it long.
        for ages in [[0.1, 0.1, 0.0], [0.1, 0.05, 0.0], [0.1, 0.2, 0.0], [0.05, 0.1, 0.05]] {
            let mut account = LeaseAccount::new(0.0).adopt(&report(0.0, 0.0));
            let mut refunded = 0.0;
            for (index, age) in (0..).zip(ages) {
                let now = f64::from(index + 1) * REPORT_INTERVAL;
                // The bucket is full and the lease is idle in the first interval. Then the node uses its whole lease.
                let surplus = if index == 0 { 1.0 } else { 0.0 };
                account.accrue(now, REPORT_INTERVAL, surplus);
                refunded += account.settle(now, &report(f64::from(index), now - age)).unused;
            }
            assert!(refunded < SETTLED, "{refunded} tokens after reports with the ages {ages:?}");
        }
    }
}
