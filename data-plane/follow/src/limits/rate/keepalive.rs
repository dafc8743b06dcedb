//! Replaces a data node's periodic calls to the leader with fields of the messages on its rate limit stream.
//!
//! A call costs the leader several times as much as a heartbeat, and its response rarely changes. After a call, a task therefore sends
//! keepalives, and calls again as soon as one is not confirmed. A leader before release 0.4.0 confirms none.

use std::time::Duration;

use tokio::{sync::watch, time::timeout};

/// The time that a task waits for a confirmation. It exceeds the longest interval between heartbeats by a round trip.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The keepalives of the calls that the rate limit stream can replace. The default ones are never confirmed.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Keepalives {
    /// Replaces `Directory.Register`, with the digest of the node list.
    pub directory: Keepalive<u64>,
    /// Replaces `Health.Report` while its response is empty.
    pub health: Keepalive<()>,
}

/// Repeats one kind of call, whose last response a `T` identifies. Clones share the state.
#[derive(Debug, Clone, Default)]
pub struct Keepalive<T>(watch::Sender<Option<T>>);

impl<T: Copy> Keepalive<T> {
    /// Waits until the leader confirms that a call would still get the response `known`. Returns false if the call must be made. Cancel
    /// safe.
    pub async fn confirm(&self, known: T) -> bool {
        self.0.send_replace(Some(known));
        let mut result = self.0.subscribe();
        timeout(CONFIRMATION_TIMEOUT, result.changed()).await.is_ok() && result.borrow().is_some()
    }

    /// Returns the value to send, while a task is waiting for its confirmation.
    pub(super) fn pending(&self) -> Option<T> {
        self.0.borrow().filter(|_| !self.0.is_closed())
    }

    /// Passes on the leader's result, if its message has one.
    pub(super) fn resolve(&self, is_current: Option<bool>) {
        if let Some(is_current) = is_current {
            self.0.send_modify(|known| *known = known.filter(|_| is_current));
        }
    }
}
