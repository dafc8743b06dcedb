//! The source of a node's configuration: its cluster, which it joins if necessary, or a fixed source.
//!
//! A node that has joined needs no flags to restart: its identity, the control node addresses and the last-good
//! configuration are in its data directory. `sluice-follow` implements the configuration stream.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use sluice_follow::{
    BucketRegistry, ControlNodes, DrainState, FollowError, FollowSettings, Follower, Keepalives, NodeCommand,
    SnapshotCell, TestInvocation,
};
use sluice_function::CodeSource;
use sluice_identity::{
    Channel, Dialer, Identity, IdentityError, Join, JoinToken, NodeRole, Plaintext, Renewal, join, keep_removal,
    read_secret, rejoin,
};
use sluice_pipeline::{Served, SnapshotSource};
use sluice_proto::raft::Node;
use sluice_telemetry::Metrics;
use tokio::{
    sync::{mpsc, watch},
    time::timeout,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::{info, warn};

use crate::{
    cluster::{
        admission::{AdmissionState, ClusterAdmission},
        code_source::ClusterCodeSource,
        data_dir_lock::{DataDirLock, FolderFailure},
    },
    listener::Addresses,
    settings::Settings,
};

/// How long a joining node retries while no control node responds.
const JOIN_WITHIN: Duration = Duration::from_secs(120);
/// How long a rejoining node retries. It serves its saved configuration only afterwards.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a starting node waits for its configuration before it accepts connections. Clients wait in the listen backlog until then, and
/// get error responses afterwards if the configuration is still missing.
const CONFIGURED_WITHIN: Duration = Duration::from_secs(2);
/// How long a starting node may take to receive the changes that it has missed. Its saved configuration could admit a revoked key.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(6);
/// The file that lists the control node addresses from the last join, one per line.
const CONTROL_FILE: &str = "control";

/// An error while setting up the node's configuration source.
#[derive(Debug, thiserror::Error)]
pub enum ConfigurationFailure {
    /// The node has no stored identity, and no control node is configured.
    #[error(
        "this node has not joined a cluster: its data directory {} contains no node identity; set --follow or --join \
         to the URL of a control node",
        .folder.display()
    )]
    NoCluster {
        /// The data directory.
        folder: PathBuf,
    },
    /// The node's identity could not be loaded or obtained.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The list of control nodes could not be saved.
    #[error("cannot write {}: {source}", .path.display())]
    Keep {
        /// The file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The data directory is locked by another node or is unusable.
    #[error(transparent)]
    Folder(#[from] FolderFailure),
    /// Streaming the configuration from the cluster could not be started.
    #[error(transparent)]
    Follow(#[from] FollowError),
}

/// The source of a node's configuration: its cluster, or a fixed source.
#[derive(Debug)]
pub(crate) struct Configuration {
    source: Source,
    follower: Option<Follower>,
    tests: Option<mpsc::Receiver<TestInvocation>>,
    /// The node's cluster identity, and the dialer for connecting to other nodes.
    member: Option<(Identity, Dialer)>,
    data_dir: PathBuf,
    /// The data directory lock, released after the last write.
    _lock: Option<DataDirLock>,
}

/// Wraps a `SnapshotSource` to implement `Debug`.
#[derive(Clone)]
struct Source(Arc<dyn SnapshotSource>);

impl std::fmt::Debug for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Source").field(&self.0.version()).finish()
    }
}

/// Exposes the latest configuration from the cluster as a `SnapshotSource` for traffic threads.
struct ClusterSnapshots(SnapshotCell);

impl SnapshotSource for ClusterSnapshots {
    fn version(&self) -> u64 {
        self.0.version()
    }

    fn load(&self) -> Option<Served> {
        let served = self.0.load()?;
        Some(Served { snapshot: served.snapshot, lookup_key: served.lookup_key })
    }
}

impl Configuration {
    /// Uses a source that the caller supplies, without a cluster.
    pub(crate) fn fixed(source: Arc<dyn SnapshotSource>) -> Self {
        Self {
            source: Source(source),
            follower: None,
            tests: None,
            member: None,
            data_dir: PathBuf::new(),
            _lock: None,
        }
    }

    /// Starts streaming configuration from the cluster, joining it first if the node has no identity. Waits briefly for the first snapshot.
    pub(crate) async fn follow(
        settings: &Settings,
        addresses: &Addresses,
        metrics: &Metrics,
    ) -> Result<Self, ConfigurationFailure> {
        let address = settings.advertise.clone().unwrap_or_else(|| addresses.http.to_string());
        let stored_identity = || Identity::of_folder(&settings.data_dir, NodeRole::Data);
        // Fail before creating any files if the node has no cluster to connect to.
        let has_no_address = settings.follow.is_empty() && settings.join.is_empty();
        if stored_identity()?.is_none() && has_no_address {
            return Err(ConfigurationFailure::NoCluster { folder: settings.data_dir.clone() });
        }
        let lock = DataDirLock::take(&settings.data_dir)?;
        let identity = match stored_identity()? {
            Some(identity) => resume(settings, &address, identity).await?,
            None => become_node(settings, &address).await?,
        };
        let dialer = Dialer::of_node(&identity, plaintext(settings))?;
        let renewal = Renewal::of(&identity, &NodeRole::Data.identity_folder(&settings.data_dir));
        let member = Some((identity.clone(), dialer.clone()));
        let follow = FollowSettings {
            data_dir: settings.data_dir.clone(),
            control: control_addresses(settings),
            cluster_id: identity.cluster_id,
            node_id: identity.node_id,
            address,
            private_address: addresses.private_http.map(|address| address.to_string()),
            edge_location: settings.edge_location.clone(),
            runs_functions: settings.limits_functions > 0,
            waf_databases: sluice_waf::AvailableDatabases {
                country: settings.waf_country_database.is_some(),
                asn: settings.waf_asn_database.is_some(),
            },
            version: env!("CARGO_PKG_VERSION").to_owned(),
            fail_compile: settings.fail_compile.clone(),
        };
        info!(node_id = %follow.node_id, cluster_id = %follow.cluster_id, "receiving configuration updates from the \
            cluster");
        let mut follower = Follower::start(follow, dialer, renewal, metrics)?;
        if timeout(CATCH_UP_TIMEOUT, follower.caught_up()).await.is_err() {
            warn!("starting without the cluster's current configuration, because no control node has sent it in time");
        }
        if timeout(CONFIGURED_WITHIN, follower.configured()).await.is_err() {
            warn!("no configuration yet; responding with 503 until a control node sends one");
        }
        let source = Source(Arc::new(ClusterSnapshots(follower.cell())));
        let tests = follower.tests();
        let follower = Some(follower);
        let data_dir = settings.data_dir.clone();
        Ok(Self { source, follower, tests, member, data_dir, _lock: Some(lock) })
    }

    /// Returns this node's token buckets for cluster-wide rate limits, or `None` for a standalone node.
    pub(crate) fn buckets(&self) -> Option<Arc<BucketRegistry>> {
        self.follower.as_ref()?.purses()
    }

    /// Watches the connection to the leader. The value is `None` while there is no leader, and always for a standalone node.
    pub(crate) fn leader(&self) -> watch::Receiver<Option<Channel>> {
        self.follower.as_ref().map_or_else(|| watch::channel(None).1, Follower::leader)
    }

    /// Returns the keepalives that replace periodic calls to the leader.
    pub(crate) fn keepalives(&self) -> Keepalives {
        self.follower.as_ref().map(Follower::keepalives).unwrap_or_default()
    }

    /// Returns the node's cluster identity and dialer, or `None` for a standalone node.
    pub(crate) fn member(&self) -> Option<(Identity, Dialer)> {
        self.member.clone()
    }

    /// Returns the known control nodes, or `None` for a standalone node.
    pub(crate) fn control_nodes(&self) -> Option<ControlNodes> {
        self.follower.as_ref()?.control_nodes()
    }

    /// Starts checking whether the cluster rejects this node. A standalone node is never rejected.
    pub(crate) fn watch_admission(
        &self,
        settings: &Settings,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> AdmissionState {
        let state = AdmissionState::default();
        if let Some(follower) = &self.follower
            && let Some(nodes) = follower.control_nodes()
            && let Some((identity, dialer)) = self.member()
        {
            let location = settings.edge_location.clone();
            let source = ClusterAdmission::new(identity, dialer, nodes, control_addresses(settings), location);
            tasks.spawn(stop.clone().run_until_cancelled_owned(state.clone().run(source, follower.status())));
        }
        state
    }

    /// Returns the source of uploaded function code; `None` for a node that follows no cluster.
    pub(crate) fn code_source(&self, settings: &Settings) -> Option<Arc<dyn CodeSource>> {
        let configured = settings.follow.iter().chain(&settings.join).cloned().collect();
        Some(Arc::new(ClusterCodeSource { nodes: self.control_nodes()?, configured }))
    }

    /// Creates the server of developer portals, which calls the control nodes on behalf of developers.
    pub(crate) fn portals(&self, settings: &Settings) -> Arc<sluice_portal::PortalServer> {
        let configured = settings.follow.iter().chain(&settings.join).cloned().collect();
        Arc::new(sluice_portal::PortalServer::new(sluice_portal::ControlPlane::new(self.control_nodes(), configured)))
    }

    /// Returns the channels that receive the cluster's commands (such as drain) and report the node's status. `None` for a standalone node.
    pub(crate) fn orders(&self) -> Option<(watch::Receiver<NodeCommand>, watch::Sender<DrainState>)> {
        self.follower.as_ref().map(|follower| (follower.orders(), follower.standing()))
    }

    /// Reports that the node no longer takes new clients, so that a rejected node does not rely on it.
    pub(crate) fn report_draining(&self) {
        let Some(follower) = &self.follower else { return };
        follower.standing().send_modify(|state| {
            if *state == DrainState::Serving {
                *state = DrainState::Draining;
            }
        });
    }

    /// Takes the receiver of test invocations from control nodes. Returns `None` on later calls and for a standalone node.
    pub(crate) fn tests(&mut self) -> Option<mpsc::Receiver<TestInvocation>> {
        self.tests.take()
    }

    /// Returns the sender through which the node reports local problems, such as low disk space, to its cluster.
    pub(crate) fn health(&self) -> watch::Sender<sluice_proto::admin::NodeHealth> {
        self.follower.as_ref().map(Follower::health).unwrap_or_default()
    }

    /// Returns the source from which traffic threads load configuration snapshots.
    pub(crate) fn source(&self) -> Arc<dyn SnapshotSource> {
        Arc::clone(&self.source.0)
    }

    /// Waits until the cluster has removed this node or ordered it to leave. Never resolves for a node without a cluster.
    pub(crate) fn removed(&self) -> impl Future<Output = ConfigurationFailure> + use<> {
        let following = self.follower.as_ref().map(|follower| (follower.status(), follower.orders()));
        let data_dir = self.data_dir.clone();
        async move {
            let Some((mut status, mut orders)) = following else { return std::future::pending().await };
            let removed = async { status.wait_for(|status| status.removed).await.is_ok() };
            let leaving = async { orders.wait_for(|order| *order == NodeCommand::Leave).await.is_ok() };
            // Both branches only wait. The removal of a leaving node is recorded by `stop`, once the cluster confirms it.
            tokio::select! {
                true = removed => record_removal(&data_dir),
                true = leaving => {}
                else => return std::future::pending().await,
            }
            IdentityError::Removed { folder: data_dir }.into()
        }
    }

    /// Stops receiving updates. The current configuration remains in effect.
    pub(crate) async fn stop(self) {
        if let Some(follower) = self.follower {
            let status = follower.status();
            follower.stop().await;
            if status.borrow().removed {
                record_removal(&self.data_dir);
            }
        }
    }
}

/// Records in the data directory that the cluster has removed this node, which prevents a restart with the same identity.
fn record_removal(directory: &Path) {
    if let Err(failure) = keep_removal(directory, NodeRole::Data) {
        warn!(%failure, "cannot record in the data directory that this node was removed from the cluster; the control \
                         nodes will reject it if it restarts");
    }
}

/// Joins the cluster, with a join token over TLS, or without one for a plaintext cluster on this machine.
async fn become_node(settings: &Settings, address: &str) -> Result<Identity, ConfigurationFailure> {
    let directory = settings.data_dir.as_path();
    let control = if settings.join.is_empty() { &settings.follow } else { &settings.join };
    let token = match &settings.join_token_file {
        Some(path) => Some(JoinToken::parse(read_secret(path)?.expose())?),
        None => None,
    };
    let joined = join(join_request(settings, address, control, token.as_ref()), |_| Ok(())).await?;
    save_control_addresses(directory, &joined.control_addresses)?;
    Ok(joined.identity)
}

/// Returns the identity of a member. If the cluster no longer accepts its certificate, first rejoins with the join token.
async fn resume(settings: &Settings, address: &str, identity: Identity) -> Result<Identity, ConfigurationFailure> {
    let directory = settings.data_dir.as_path();
    let token_file = settings.join_token_file.as_deref();
    let token = token_file.and_then(|path| JoinToken::parse(read_secret(path).ok()?.expose()).ok());
    let Some(token) = token.filter(|token| identity.should_rejoin(directory, token)) else {
        identity.check_unused_token(directory, token_file)?;
        return Ok(identity);
    };
    let control = control_addresses(settings);
    let request = Join { patience: REJOIN_TIMEOUT, ..join_request(settings, address, &control, Some(&token)) };
    match rejoin(request, &identity).await {
        Ok(joined) => {
            save_control_addresses(directory, &joined.control_addresses)?;
            Ok(joined.identity)
        }
        Err(error) => {
            tracing::error!(%error, "cannot rejoin the cluster; serving the saved configuration");
            Ok(identity)
        }
    }
}

fn join_request<'a>(
    settings: &'a Settings,
    address: &str,
    control: &'a [String],
    token: Option<&'a JoinToken>,
) -> Join<'a> {
    Join {
        control,
        token,
        role: NodeRole::Data,
        node: Node {
            role: NodeRole::Data.as_str().to_owned(),
            public_address: address.to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            level: sluice_model::LEVEL,
            ..Node::default()
        },
        folder: &settings.data_dir,
        plaintext: plaintext(settings),
        patience: JOIN_WITHIN,
    }
}

fn save_control_addresses(directory: &Path, addresses: &[String]) -> Result<(), ConfigurationFailure> {
    let path = directory.join(CONTROL_FILE);
    std::fs::write(&path, addresses.join("\n")).map_err(|source| ConfigurationFailure::Keep { path, source })
}

/// Returns the initial control node addresses: those in the settings, or else those saved when the node joined.
fn control_addresses(settings: &Settings) -> Vec<String> {
    let configured: Vec<String> = settings.follow.iter().chain(&settings.join).cloned().collect();
    if !configured.is_empty() {
        return configured;
    }
    let path = settings.data_dir.join(CONTROL_FILE);
    match std::fs::read_to_string(&path) {
        Ok(text) => text.lines().map(str::to_owned).collect(),
        Err(error) => {
            warn!(%error, path = %path.display(), "cannot read the saved list of control nodes");
            Vec::new()
        }
    }
}

pub(crate) fn plaintext(settings: &Settings) -> Plaintext {
    if settings.insecure { Plaintext::Anywhere } else { Plaintext::LoopbackOnly }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses() -> Addresses {
        let http = "127.0.0.1:8080".parse().unwrap();
        Addresses { http, https: None, private_http: None, private_https: None, operations: http }
    }

    #[tokio::test]
    async fn the_error_for_a_missing_cluster_suggests_the_follow_flag() {
        let directory = tempfile::tempdir().unwrap();
        let settings = Settings { data_dir: directory.path().to_owned(), ..Settings::default() };
        let refused = Configuration::follow(&settings, &addresses(), &Metrics::new()).await.unwrap_err().to_string();
        assert!(refused.contains("--follow"), "{refused}");
        assert!(refused.contains(&directory.path().display().to_string()), "{refused}");
    }

    #[tokio::test]
    async fn a_control_node_directory_is_rejected_and_left_unchanged() {
        let directory = tempfile::tempdir().unwrap();
        let identity = NodeRole::Control.identity_folder(directory.path());
        Identity::plaintext("c1", NodeRole::Control, "n1").save(&identity).unwrap();
        let follow = vec!["http://127.0.0.1:1".to_owned()];
        let settings = Settings { data_dir: directory.path().to_owned(), follow, ..Settings::default() };
        let refused = Configuration::follow(&settings, &addresses(), &Metrics::new()).await.unwrap_err().to_string();
        assert!(refused.contains("belongs to a control node") && refused.contains("--data-dir"), "{refused}");
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1, "nothing is written");
    }

    #[tokio::test]
    async fn a_data_directory_in_use_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        Identity::plaintext("c1", NodeRole::Data, "d1").save(directory.path()).unwrap();
        let follow = vec!["http://127.0.0.1:1".to_owned()];
        let settings = Settings { data_dir: directory.path().to_owned(), follow, ..Settings::default() };
        let start = async || Configuration::follow(&settings, &addresses(), &Metrics::new()).await;
        let first = start().await.unwrap();
        let refused = start().await.unwrap_err().to_string();
        assert!(refused.contains(&directory.path().display().to_string()), "{refused}");
        first.stop().await;
        start().await.unwrap().stop().await;
    }

    #[test]
    fn control_nodes_of_a_join_are_known_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let settings = Settings { data_dir: directory.path().to_owned(), ..Settings::default() };
        save_control_addresses(directory.path(), &["10.0.0.1:7100".to_owned(), "10.0.0.2:7100".to_owned()]).unwrap();
        assert_eq!(control_addresses(&settings), ["10.0.0.1:7100", "10.0.0.2:7100"]);
        let settings = Settings { follow: vec!["127.0.0.1:7100".to_owned()], ..settings };
        assert_eq!(control_addresses(&settings), ["127.0.0.1:7100"]);
    }
}
