//! Publishes the state of the rate limit stream for `sluice cluster problems`.

use std::collections::VecDeque;

use sluice_proto::admin::NodeHealth;
use tokio::sync::watch;

use super::connector::Route;
use crate::follower::FollowStatus;

/// Seconds without a message after which a node that has a control node reports a problem. An election takes less.
const PROBLEM_AFTER: f64 = 10.0;
/// A link is unstable if it causes this many fallbacks within `FALLBACK_WINDOW` seconds.
const FALLBACKS_MAX: usize = 10;
const FALLBACK_WINDOW: f64 = 60.0;
/// The least seconds between two counted fallbacks. The delayed messages of one stall arrive together.
const FALLBACK_INTERVAL_MIN: f64 = 0.5;

/// Derives the node's problems with limits from the stream's history.
pub(super) struct HealthReporter {
    status: watch::Receiver<FollowStatus>,
    health: watch::Sender<NodeHealth>,
    /// When the node last had no control node at all, which is a different problem.
    excused: f64,
    /// When the latest fallbacks ended, newest first.
    fallbacks: VecDeque<f64>,
}

impl HealthReporter {
    pub(super) fn new(status: watch::Receiver<FollowStatus>, health: watch::Sender<NodeHealth>, now: f64) -> Self {
        Self { status, health, excused: now, fallbacks: VecDeque::new() }
    }

    /// Records that the leader has responded after the node stopped waiting for it.
    pub(super) fn record_fallback(&mut self, now: f64) {
        if self.fallbacks.front().is_none_or(|last| now - last >= FALLBACK_INTERVAL_MIN) {
            self.fallbacks.push_front(now);
            self.fallbacks.truncate(FALLBACKS_MAX);
        }
    }

    pub(super) fn update(&mut self, now: f64, silence: f64, route: Option<&Route>) {
        if self.status.borrow().control.is_none() {
            self.excused = now;
        }
        let is_unshared = silence.min(now - self.excused) > PROBLEM_AFTER;
        let is_unstable = self.fallbacks.get(FALLBACKS_MAX - 1).is_some_and(|oldest| now - oldest < FALLBACK_WINDOW);
        let relay = if let Some(Route::Relayed(follower)) = route { follower.as_str() } else { "" };
        self.health.send_if_modified(|health| {
            let published = (health.limits_unshared, health.limits_unstable, health.limits_relay.as_str());
            let is_modified = published != (is_unshared, is_unstable, relay);
            health.limits_unshared = is_unshared;
            health.limits_unstable = is_unstable;
            relay.clone_into(&mut health.limits_relay);
            is_modified
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_separate_fallbacks_in_a_minute_are_a_problem() {
        for (interval, checked_at, expected) in
            [(1.3, 15.0, true), (1.3, 65.0, false), (0.01, 1.0, false), (7.0, 64.0, false)]
        {
            let (sender, health) = watch::channel(NodeHealth::default());
            let mut reporter = HealthReporter::new(watch::channel(FollowStatus::default()).1, sender, 0.0);
            (0..10).for_each(|number| reporter.record_fallback(f64::from(number) * interval));
            reporter.update(checked_at, 0.0, None);
            assert_eq!(health.borrow().limits_unstable, expected, "every {interval} s, at {checked_at} s");
        }
    }
}
