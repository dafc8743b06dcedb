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
    /// When the running process began its graceful stop.
    stopping_since: Option<Instant>,
    pub(super) exits: Vec<Exit>,
}

/// The end of a data node's process.
#[derive(Debug, Clone, Copy)]
pub(super) struct Exit {
    /// When the process stopped serving requests. A graceful stop ends the rate limit stream between this time and `at`.
    pub(super) began_at: Instant,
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

    pub(crate) fn record_stopping(&mut self) {
        self.stopping_since = Some(Instant::now());
    }

    pub(crate) fn record_exit(&mut self, noticed_after: Option<Duration>) {
        let at = Instant::now();
        let began_at = self.stopping_since.take().unwrap_or(at);
        self.exits.push(Exit { began_at, at, noticed_after });
    }
}
