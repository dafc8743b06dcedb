//! Closes the TLS connections of clients that their domain no longer trusts.
//!
//! The pipeline rejects their requests at once. Closing also ends their WebSocket connections and streamed responses.

use std::{
    cell::RefCell,
    rc::{Rc, Weak},
    sync::Arc,
    time::Duration,
};

use sluice_pipeline::{SnapshotSource, TlsSession};
use tracing::debug;

use crate::connection::watchdog::{Order, Watchdog};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Without a configuration change, connections are checked every this many polls, because certificates expire.
const POLLS_PER_CHECK: u64 = 60;
/// Connections that are checked before the core serves requests again.
const BATCH: usize = 16;

/// The connections of one core whose server name is a custom domain.
#[derive(Debug, Default)]
pub(super) struct DomainConnections(RefCell<Vec<(Weak<Watchdog>, std::sync::Weak<TlsSession>)>>);

impl DomainConnections {
    /// Registers a connection if it was opened for a custom domain.
    pub(super) fn add(&self, watch: &Rc<Watchdog>, session: &Arc<TlsSession>, source: &dyn SnapshotSource) {
        let named = session.server_name.as_deref().zip(source.load());
        if named.is_some_and(|(name, served)| served.snapshot.domains.find(name).is_some()) {
            self.0.borrow_mut().push((Rc::downgrade(watch), Arc::downgrade(session)));
        }
    }

    /// Checks the connections after every configuration change. Never returns.
    pub(super) async fn supervise(&self, source: &dyn SnapshotSource) {
        let mut ticks = tokio::time::interval(POLL_INTERVAL);
        let mut version = source.version();
        for poll in 1_u64.. {
            ticks.tick().await;
            self.0.borrow_mut().retain(|(watch, _)| watch.strong_count() > 0);
            let previous = std::mem::replace(&mut version, source.version());
            if previous != version || poll % POLLS_PER_CHECK == 0 {
                self.check(source).await;
            }
        }
    }

    async fn check(&self, source: &dyn SnapshotSource) {
        let connections = self.0.borrow().clone();
        for batch in connections.chunks(BATCH) {
            let Some(served) = source.load() else { return };
            let domains = &served.snapshot.domains;
            for (watch, session) in batch.iter().filter_map(|(watch, session)| watch.upgrade().zip(session.upgrade())) {
                let domain = session.server_name.as_deref().and_then(|name| domains.find(name));
                if let Some(Err(error)) = domain.map(|domain| session.verify_client(domain, domains)) {
                    debug!(%error, "closing the connection of a client that its domain does not trust");
                    watch.tell(Order::Drop);
                }
            }
            tokio::task::yield_now().await;
        }
    }
}
