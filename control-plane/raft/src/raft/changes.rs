//! Wakes background tasks when the replicated state or the leader changes, so that an idle node does not poll.

use std::time::Duration;

use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use super::{Leadership, Raft};

/// The longest wait without a change. It covers conditions outside the replicated state, such as a jump of the clock.
const FALLBACK_INTERVAL: Duration = Duration::from_secs(5);

/// A subscription to the entries that this node applies, and to changes of the leader.
///
/// A task scans the state after each wait. A change during the scan ends the next wait, so none is missed.
#[derive(Debug, Clone)]
pub struct StateChanges {
    applied: watch::Receiver<Option<u64>>,
    leadership: watch::Receiver<Leadership>,
}

impl Raft {
    /// Subscribes to applied entries and changes of the leader. The current state counts as the first change.
    pub fn changes(&self) -> StateChanges {
        StateChanges::new(self.inner.states.applied(), self.leadership())
    }
}

impl StateChanges {
    fn new(mut applied: watch::Receiver<Option<u64>>, leadership: watch::Receiver<Leadership>) -> Self {
        applied.mark_changed();
        Self { applied, leadership }
    }

    /// Waits for a change, or for a few seconds without one. Cancel-safe.
    ///
    /// The wait lasts at least `pause`, so that a burst of writes causes one scan.
    pub async fn wait(&mut self, pause: Duration) {
        self.wait_until_due(pause, FALLBACK_INTERVAL).await;
    }

    /// Like [`Self::wait`], but also returns when `due_in` has passed. Cancel-safe.
    pub async fn wait_until_due(&mut self, pause: Duration, due_in: Duration) {
        sleep(pause).await;
        // After Raft has stopped, both calls fail at once, and `pause` limits the rate of scans.
        let change = async {
            tokio::select! {
                _ = self.applied.changed() => {}
                _ = self.leadership.changed() => {}
            }
        };
        let _ = timeout(due_in.min(FALLBACK_INTERVAL).saturating_sub(pause), change).await;
        self.applied.mark_unchanged();
        self.leadership.mark_unchanged();
    }
}

/// A subscription without a Raft node, for replicas in tests. Each wait lasts exactly its pause.
impl Default for StateChanges {
    fn default() -> Self {
        Self::new(watch::channel(None).1, watch::channel(Leadership::default()).1)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    const PAUSE: Duration = Duration::from_millis(100);
    const SECOND: Duration = Duration::from_secs(1);

    /// Returns a subscription whose first wait is over, and its two senders.
    async fn subscribe() -> (StateChanges, watch::Sender<Option<u64>>, watch::Sender<Leadership>) {
        let applied = watch::Sender::new(None);
        let leadership = watch::Sender::new(Leadership::default());
        let mut changes = StateChanges::new(applied.subscribe(), leadership.subscribe());
        assert_eq!(duration_of(changes.wait(PAUSE)).await, PAUSE);
        (changes, applied, leadership)
    }

    async fn duration_of(wait: impl Future<Output = ()>) -> Duration {
        let started = Instant::now();
        wait.await;
        started.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn an_entry_or_a_new_leader_ends_the_wait_at_once() {
        let (mut changes, applied, leadership) = subscribe().await;
        let events: [&dyn Fn(); 2] =
            [&|| applied.send_modify(|index| *index = Some(1)), &|| leadership.send_modify(|now| now.this = true)];
        for event in events {
            let delayed_event = async {
                sleep(SECOND).await;
                event();
            };
            let (waited, ()) = tokio::join!(duration_of(changes.wait(PAUSE)), delayed_event);
            assert_eq!(waited, SECOND);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn changes_during_a_scan_cause_one_more_scan_even_after_a_cancelled_wait() {
        let (mut changes, applied, leadership) = subscribe().await;
        applied.send_replace(Some(1));
        applied.send_replace(Some(2));
        leadership.send_modify(|now| now.term = 2);
        assert!(timeout(PAUSE / 2, changes.wait(PAUSE)).await.is_err());
        assert_eq!(duration_of(changes.wait(PAUSE)).await, PAUSE);
        assert_eq!(duration_of(changes.wait(PAUSE)).await, FALLBACK_INTERVAL);
    }

    #[tokio::test(start_paused = true)]
    async fn a_due_date_ends_the_wait_between_the_pause_and_the_fallback() {
        let (mut changes, _applied, _leadership) = subscribe().await;
        for (due_in, expected) in [(Duration::ZERO, PAUSE), (SECOND, SECOND), (Duration::MAX, FALLBACK_INTERVAL)] {
            assert_eq!(duration_of(changes.wait_until_due(PAUSE, due_in)).await, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stopped_node_does_not_cause_a_busy_loop() {
        let (mut changes, applied, leadership) = subscribe().await;
        drop((applied, leadership));
        assert_eq!(duration_of(changes.wait(PAUSE)).await, PAUSE);
    }
}
