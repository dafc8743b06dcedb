//! Coordinates a restart in which systemd holds the client ports open.
//!
//! Nothing accepts connections between the moment that this process stops doing so and the start of the next one. The node therefore keeps
//! accepting while it waits for long connections, and then waits only briefly for the rest.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use sluice_pipeline::SnapshotSource;
use tokio::time::{Instant, sleep};

/// How long the last accepted requests may take, while new connections wait in the backlog.
pub(super) const LAST_REQUESTS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a new process leaves connections in the backlog while it loads its configuration.
const CONFIGURATION_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The state that a node's workers share during a handover.
#[derive(Debug)]
pub(crate) struct Handover {
    /// For each worker, whether a connection has been open since its previous sweep.
    has_long_connection: Vec<AtomicBool>,
    /// Whether the drain timeout has passed.
    is_overdue: AtomicBool,
    has_backlog: bool,
}

impl Handover {
    /// `has_backlog` specifies whether the sockets come from a previous process.
    pub(crate) fn new(workers: usize, has_backlog: bool) -> Self {
        let has_long_connection = (0..workers).map(|_| AtomicBool::new(false)).collect();
        Self { has_long_connection, is_overdue: AtomicBool::new(false), has_backlog }
    }

    /// Waits until the clients in the backlog can be served.
    pub(super) async fn configured(&self, source: &dyn SnapshotSource) {
        let deadline = Instant::now() + CONFIGURATION_TIMEOUT;
        while self.has_backlog && source.load().is_none() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) fn set_long_connection(&self, worker: usize, is_open: bool) {
        self.has_long_connection[worker].store(is_open, Relaxed);
    }

    /// Waits until no worker has a long connection.
    pub(crate) async fn long_connections_closed(&self) {
        while self.has_long_connection.iter().any(|is_open| is_open.load(Relaxed)) {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Has the workers close their long connections when they stop accepting.
    pub(crate) fn set_overdue(&self) {
        self.is_overdue.store(true, Relaxed);
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.is_overdue.load(Relaxed)
    }
}
