//! The circuit breaker that ejects the targets of VPC links and protects the backends of methods.
//!
//! Consecutive failures open the breaker. When the open time has passed, one probe either closes the breaker or doubles that
//! time, up to a limit. A response can take long to end, so its head closes the breaker on probation. The caller supplies the clock and
//! any locking.

use std::time::Duration;

use sluice_compile::BreakerPolicy;
use tokio::time::Instant;

/// The state of a circuit breaker. The default is closed.
#[derive(Debug, Clone, Copy, Default)]
pub struct CircuitBreaker {
    /// The number of consecutive failures.
    failures: u32,
    /// Unless the breaker is closed: when the next probe is due, and the number of consecutive open periods.
    open: Option<(Instant, u32)>,
    /// On probation: the number of consecutive open periods that came before.
    earlier_periods: u32,
}

/// The role of a request in a circuit breaker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum BreakerAttempt {
    /// An ordinary request.
    Regular,
    /// The request that tests whether the backend has recovered.
    Probe,
}

impl CircuitBreaker {
    /// Returns whether the breaker is closed, as opposed to open or half-open.
    pub fn is_closed(&self) -> bool {
        self.open.is_none()
    }

    /// Returns the time until the next probe, if the breaker rejects requests at `now`.
    pub fn open_for(&self, now: Instant) -> Option<Duration> {
        self.open.filter(|(until, _)| now < *until).map(|(until, _)| until - now)
    }

    /// Starts a request, which is the probe if one is due.
    pub fn start(&mut self, policy: &BreakerPolicy, now: Instant) -> BreakerAttempt {
        let Some((until, periods)) = self.open.as_mut().filter(|(until, _)| *until <= now) else {
            return BreakerAttempt::Regular;
        };
        // The breaker stays open during the probe. That period must still end, because the probe may never finish.
        *until = now + open_time(policy, *periods);
        BreakerAttempt::Probe
    }

    /// Makes the next probe due, because the current one ended without a result.
    pub fn cancel_probe(&mut self, now: Instant) {
        if let Some((until, _)) = &mut self.open {
            *until = now;
        }
    }

    /// Admits requests again, but forgets no failure: unless a success comes first, the next failure starts a longer open period. Returns
    /// whether the breaker was open.
    pub fn close_on_probation(&mut self) -> bool {
        let Some((_, periods)) = self.open.take() else { return false };
        self.earlier_periods = periods;
        true
    }

    /// Records a success. Returns whether it closed the breaker.
    pub fn record_success(&mut self) -> bool {
        !std::mem::take(self).is_closed()
    }

    /// Records a failure. Returns whether it opened a closed breaker.
    pub fn record_failure(&mut self, policy: &BreakerPolicy, attempt: BreakerAttempt, now: Instant) -> bool {
        self.failures = self.failures.saturating_add(1);
        let periods = match self.open {
            None if self.failures >= policy.failures => self.earlier_periods.saturating_add(1),
            Some((_, periods)) if attempt == BreakerAttempt::Probe => periods.saturating_add(1),
            // Requests that were already in flight do not extend the open time.
            None | Some(_) => return false,
        };
        self.open.replace((now + open_time(policy, periods), periods)).is_none()
    }
}

/// Returns the length of the consecutive open period number `period`, counted from 1.
fn open_time(policy: &BreakerPolicy, period: u32) -> Duration {
    policy.open_min.saturating_mul(1 << period.saturating_sub(1).min(16)).min(policy.open_max)
}
