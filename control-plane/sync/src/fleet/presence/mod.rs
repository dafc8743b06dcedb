//! Records in the replicated state whether each data node is serving, stopped or missing. Needs feature level 5.
//!
//! The leader compares its sessions with the records, and proposes the differences in one command. `tracker` has the rules.

#[cfg(test)]
mod tests;
mod tracker;

use std::time::Duration;

use sluice_model::level;
use sluice_proto::raft::{Command, RecordPresence, Stamp, command, presence::State};
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

use self::tracker::PresenceTracker;
use super::Fleet;
use crate::source::{Proposer, Source};

/// The pause after each comparison, during which changes accumulate for the next command.
const BATCH_DELAY: Duration = Duration::from_millis(50);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the session of a stopped node waits for its record. It covers one election.
const STOP_RECORD_TIMEOUT: Duration = Duration::from_secs(4);

impl<S: Source> Fleet<S> {
    /// Records the presence of data nodes whenever this node is the leader, until the fleet stops.
    #[must_use]
    pub fn with_node_records(self) -> Self
    where
        S: Proposer,
    {
        self.inner.tasks.spawn(self.inner.stop.clone().run_until_cancelled_owned(run(self.for_task())));
        self
    }

    /// Waits briefly until a data node's shutdown is recorded. Its session must last that long, because an ended one is not reported.
    pub(crate) async fn wait_for_stop_record(&self, node_id: &str) {
        let is_outstanding = || {
            let view = self.inner.source.view();
            let node = view.node(node_id).filter(|_| view.level() >= level::FIFTH);
            node.is_some_and(|node| node.presence.unwrap_or_default().state() != State::Stopped)
        };
        let deadline = Instant::now() + STOP_RECORD_TIMEOUT;
        while is_outstanding() && Instant::now() < deadline {
            sleep(BATCH_DELAY / 2).await;
        }
    }
}

async fn run<S: Proposer>(fleet: Fleet<S>) {
    let mut reports = fleet.inner.changed.subscribe();
    let mut tracker = PresenceTracker::new(0, Instant::now());
    // A leader also reports to itself every second, so the timeouts need no timer of their own.
    while reports.changed().await.is_ok() {
        if let Some(record) = next_record(&fleet, &mut tracker) {
            propose(&fleet.inner.source, record).await;
        }
        sleep(BATCH_DELAY).await;
    }
}

fn next_record<S: Proposer>(fleet: &Fleet<S>, tracker: &mut PresenceTracker) -> Option<RecordPresence> {
    let source = &fleet.inner.source;
    let leadership = *source.leadership().borrow();
    let has_quorum = source.confirmed().is_some_and(|ago| ago < tracker::INTERRUPTION_MIN);
    let view = source.view();
    if !leadership.this || !has_quorum || view.level() < level::FIFTH {
        return None;
    }
    let now_ms = source.agreed_ms()?;
    let nodes = view.nodes();
    let merged = fleet.merged(leadership.term);
    tracker.advance(leadership.term, Instant::now());
    tracker.changes(&nodes, &merged, now_ms)
}

/// Proposes once. After a failure, the next comparison finds the same differences.
async fn propose<S: Proposer>(source: &S, record: RecordPresence) {
    // The stamp has no time, so that a wrong clock cannot advance the state's time without an operator's change.
    let stamp = Stamp { actor: "local".to_owned(), ..Stamp::default() };
    let command =
        Command { kind: Some(command::Kind::RecordPresence(RecordPresence { stamp: Some(stamp), ..record })) };
    let deadline = Instant::now() + COMMIT_TIMEOUT;
    if let Ok(Err(error)) = timeout(COMMIT_TIMEOUT, source.propose(command, deadline.into_std())).await {
        debug!(%error, "could not record the presence of data nodes");
    }
}
