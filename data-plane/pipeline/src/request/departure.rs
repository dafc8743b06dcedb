//! The signal that a client has closed its connection, its sending side or its stream before the response.

use std::cell::Cell;
use std::rc::Rc;

use tokio::sync::Notify;

/// Tells a request that its client has left, or may have. The request continues unless it is a stream. Clones share the state.
#[derive(Debug, Clone, Default)]
pub struct ClientDeparture(Rc<State>);

#[derive(Debug, Default)]
struct State {
    has_happened: Cell<bool>,
    happened: Notify,
}

impl ClientDeparture {
    /// Records the departure.
    pub fn signal(&self) {
        self.0.has_happened.set(true);
        self.0.happened.notify_waiters();
    }

    /// Returns whether the client has left.
    #[inline]
    pub fn has_happened(&self) -> bool {
        self.0.has_happened.get()
    }

    /// Waits until the client has left. Cancel-safe.
    pub async fn wait(&self) {
        // One thread: the signal cannot come between the check and the wait.
        if !self.has_happened() {
            self.0.happened.notified().await;
        }
    }
}
