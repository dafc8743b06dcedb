//! A data node's history, as seen from outside its process.

use std::time::Duration;

use tokio::time::Instant;

/// The events of one data node on which the guarantees depend.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    /// The number of messages on the node's rate limit streams.
    pub(super) messages: u64,
    /// When a leader last confirmed a usage batch.
    pub(super) committed_at: Option<Instant>,
    pub(super) exits: Vec<Exit>,
}

/// The end of a data node's process.
#[derive(Debug, Clone, Copy)]
pub(super) struct Exit {
    pub(super) at: Instant,
    /// The time within which the leader sees the connection close, or `None` for a silent loss.
    pub(super) noticed_after: Option<Duration>,
}

impl Activity {
    pub(crate) fn record_message(&mut self) {
        self.messages += 1;
    }

    pub(crate) fn record_commit(&mut self) {
        self.committed_at = Some(Instant::now());
    }

    pub(crate) fn record_exit(&mut self, noticed_after: Option<Duration>) {
        self.exits.push(Exit { at: Instant::now(), noticed_after });
    }
}
