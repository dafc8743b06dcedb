//! A control node's startup, status and shutdown.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use sluice_admin::{AdminChannel, ClientCredential, EntryPoint, Services};
use sluice_identity::{Identity, IdentityError};
use sluice_raft::Raft;
use sluice_sync::Fleet;
use tokio::time::timeout;
use tracing::{Instrument as _, info, info_span};

use crate::{
    Options, Settings, StartFailure,
    assembly::{Addresses, Ports, assemble, check},
    data_dir::DataDir,
    http::Report,
    membership::{self, AdvertisedAddresses},
    tasks::{MEMBERSHIP, ShutdownTokens, TaskSet},
};

/// The timeout of the leadership transfer during shutdown.
const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long shutdown waits for calls from other control nodes to finish, after all other tasks have stopped.
const PEER_DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
/// How long shutdown waits for the audit entries of rejected calls, which need a leader.
const AUDIT_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// The polling interval for readiness.
const READY_INTERVAL: Duration = Duration::from_millis(10);

/// A running control node. Dropping it stops it immediately, like a crash; use [`ControlNode::shutdown`] to stop gracefully.
pub struct ControlNode {
    pub(crate) raft: Raft,
    pub(crate) fleet: Fleet,
    pub(crate) services: Services,
    pub(crate) entry_point: EntryPoint,
    pub(crate) report: Arc<Report>,
    pub(crate) addresses: Addresses,
    pub(crate) identity: Identity,
    pub(crate) data_dir: PathBuf,
    pub(crate) drain_timeout: Duration,
    pub(crate) stops: ShutdownTokens,
    pub(crate) tasks: TaskSet,
}

impl std::fmt::Debug for ControlNode {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "ControlNode({})", self.identity.node_id)
    }
}

impl ControlNode {
    /// Starts a node, which bootstraps a cluster, joins one, or resumes from its data directory. Returns once the node is listening; use
    /// [`ControlNode::ready`] to wait until it can serve.
    ///
    /// Cancel safe: the next start resumes from the data directory.
    ///
    /// # Errors
    /// The reason why the node cannot start.
    pub async fn start(settings: Settings) -> Result<Self, StartFailure> {
        Self::start_with(settings.into()).await
    }

    /// Starts a node like [`ControlNode::start`], with all options.
    ///
    /// # Errors
    /// The reason why the node cannot start.
    pub async fn start_with(options: Options) -> Result<Self, StartFailure> {
        Self::boxed_start(options).await
    }

    /// Boxes the future, so that its code is compiled here and not in each program that awaits it.
    #[inline(never)]
    fn boxed_start(options: Options) -> BoxFuture<'static, Result<Self, StartFailure>> {
        Box::pin(async move {
            let settings = &options.settings;
            let data = DataDir::new(&settings.data_dir);
            let ports = Ports::take(settings).await?;
            let addresses = ports.addresses();
            let advertised =
                AdvertisedAddresses::of(settings, &addresses.peer.to_string(), &addresses.admin.to_string())?;
            check(settings, &data, &ports)?;
            let membership = membership::establish(settings, &data, &advertised).await?;
            let span = info_span!("control", node_id = %membership.identity.node_id);
            assemble(options, data, ports, advertised, membership).instrument(span).await
        })
    }

    /// Returns the URL at which operators and data nodes reach this node.
    pub fn admin_url(&self) -> String {
        self.url(self.addresses.admin)
    }

    /// Returns an in-process channel to the admin services, on behalf of the client at `address`.
    pub fn admin_channel(&self, credential: ClientCredential, address: SocketAddr) -> AdminChannel {
        AdminChannel::new(self.entry_point.clone(), credential, address)
    }

    /// Returns the base URL of `/healthz`, `/readyz` and `/metrics`.
    pub fn http_url(&self) -> String {
        self.url(self.addresses.http)
    }

    /// Returns the address on which this node listens for other control nodes.
    pub fn peer_address(&self) -> SocketAddr {
        self.addresses.peer
    }

    /// Returns this node's identity.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Returns this node's Raft handle.
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    fn url(&self, address: SocketAddr) -> String {
        let scheme = if self.identity.is_plaintext() { "http" } else { "https" };
        format!("{scheme}://{address}")
    }

    /// Waits until the node can serve linearizable calls. The caller should apply a timeout.
    pub async fn ready(&self) {
        while self.report.readiness().await.is_err() {
            tokio::time::sleep(READY_INTERVAL).await;
        }
    }

    /// Waits until one of the node's tasks stops unexpectedly. The caller must then shut the node down.
    pub async fn failed(&mut self) -> StartFailure {
        let stopped = |part, reason| StartFailure::Stopped { part, reason };
        match self.tasks.join_next().await {
            Some(Ok((MEMBERSHIP, Err(_)))) => IdentityError::Removed { folder: self.data_dir.clone() }.into(),
            Some(Ok((part, Ok(())))) => stopped(part, "it exited unexpectedly".to_owned()),
            Some(Ok((part, Err(reason)))) => stopped(part, reason),
            Some(Err(panic)) => stopped("a background task", panic.to_string()),
            None => stopped("the node", "it has no running tasks".to_owned()),
        }
    }

    /// Stops gracefully: transfers leadership, waits up to the drain timeout for calls in flight, and closes the storage.
    pub async fn shutdown(mut self) {
        // The first flush lets a batch in flight finish before its task is cancelled.
        let _ = timeout(AUDIT_FLUSH_TIMEOUT, self.services.flush_audit()).await;
        self.hand_over().await;
        self.stops.all_but_peers.cancel();
        let tasks = &mut self.tasks;
        let drained = timeout(self.drain_timeout, async {
            // Data node streams never end by themselves, so redirect them to other control nodes.
            self.fleet.stop().await;
            // The last remaining task serves the peer port.
            while tasks.len() > 1 && tasks.join_next().await.is_some() {}
            self.services.drain().await;
        });
        if drained.await.is_err() {
            info!("the shutdown timeout expired; aborted requests in flight");
        }
        let _ = timeout(AUDIT_FLUSH_TIMEOUT, self.services.flush_audit()).await;
        self.stops.peers.cancel();
        // Peers leave their connections open, so wait only long enough for their last calls to finish.
        let _ = timeout(PEER_DRAIN_TIMEOUT, async { while tasks.join_next().await.is_some() {} }).await;
        tasks.shutdown().await;
        self.raft.shutdown().await;
    }

    /// If this node is the leader, transfers leadership to the most up-to-date voter, to avoid an election timeout.
    async fn hand_over(&self) {
        if !self.raft.leadership().borrow().this {
            return;
        }
        let Some(next) = self.raft.heir(&BTreeSet::new()) else { return };
        // If the transfer fails, the other nodes hold a normal election.
        let _ = self.raft.hand_over(next, Instant::now() + LEADER_TRANSFER_TIMEOUT).await;
    }
}
