//! The source of a node's configuration: its cluster, which it joins if necessary, or a fixed source.
//!
//! A node that has joined needs no flags to restart: its identity, the control node addresses and the last-good
//! configuration are in its data directory. `sluice-follow` implements the configuration stream.

use std::{io, path::PathBuf, sync::Arc, time::Duration};

use sluice_follow::{
    BucketRegistry, ControlNodes, DrainState, FollowError, FollowOptions, FollowSettings, Follower, Freshness,
    Keepalives, NodeCommand, SnapshotCell, TestInvocation,
};
use sluice_function::CodeSource;
use sluice_identity::{Channel, Dialer, Identity, IdentityError, NodeRole, Plaintext, Renewal};
use sluice_pipeline::{Served, SnapshotSource};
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
        expulsion::ExpulsionWatch,
        joining::{self, control_addresses, record_removal},
        membership::Membership,
    },
    listener::Addresses,
    settings::{Options, Settings},
};

/// How long a starting node waits for its configuration before it accepts connections. Clients wait in the listen backlog until then, and
/// get error responses afterwards if the configuration is still missing.
const CONFIGURED_WITHIN: Duration = Duration::from_secs(2);
/// How long a starting node may take to receive the changes that it has missed. Its saved configuration could admit a revoked key.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(6);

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
    is_ephemeral: bool,
    admission: AdmissionState,
    expulsion: Option<ExpulsionWatch>,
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
            is_ephemeral: false,
            admission: AdmissionState::default(),
            expulsion: None,
            data_dir: PathBuf::new(),
            _lock: None,
        }
    }

    /// Starts streaming configuration from the cluster, joining it first if the node has no identity. Waits briefly for the first snapshot.
    pub(crate) async fn follow(
        options: &Options,
        addresses: &Addresses,
        peer_address: &str,
        metrics: &Metrics,
    ) -> Result<Self, ConfigurationFailure> {
        let settings = &options.settings;
        let data_dir = settings.data_dir.clone();
        // Fail before creating any files if the directory is another node's, or the node has no cluster to connect to.
        match Identity::of_folder(&data_dir, NodeRole::Data) {
            Ok(None) if settings.follow.is_empty() && settings.join.is_empty() => {
                return Err(ConfigurationFailure::NoCluster { folder: data_dir });
            }
            Ok(_) | Err(IdentityError::Removed { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        let lock = DataDirLock::take(&data_dir)?;
        let (mut follower, mut member) = start_follower(options, addresses, peer_address, metrics).await?;
        // A node that was removed while it was down must not serve its saved configuration.
        if follower.status().borrow().removed {
            follower.stop().await;
            record_removal(&data_dir);
            (follower, member) = start_follower(options, addresses, peer_address, metrics).await?;
        }
        if timeout(CONFIGURED_WITHIN, follower.configured()).await.is_err() {
            warn!("no configuration yet; responding with 503 until a control node sends one");
        }
        let is_ephemeral = Membership::read(&data_dir)?.is_ephemeral();
        let is_replaceable = is_ephemeral && joining::can_join_again(settings);
        let admission = AdmissionState::default();
        let expulsion =
            ExpulsionWatch::new(&follower, admission.found_removed.clone(), data_dir.clone(), is_replaceable);
        Ok(Self {
            source: Source(Arc::new(ClusterSnapshots(follower.cell()))),
            tests: follower.tests(),
            follower: Some(follower),
            member: Some(member),
            is_ephemeral,
            admission,
            expulsion: Some(expulsion),
            data_dir,
            _lock: Some(lock),
        })
    }

    /// Returns the follower, or `None` for a standalone node.
    pub(crate) fn follower(&self) -> Option<&Follower> {
        self.follower.as_ref()
    }

    /// Returns the node's knowledge of how current its configuration is, or `None` for a standalone node.
    pub(crate) fn freshness(&self) -> Option<Freshness> {
        self.follower.as_ref().map(Follower::freshness)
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
        let state = self.admission.clone();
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

    /// Returns whether an operator is removing the node.
    pub(crate) fn is_ordered_to_leave(&self) -> bool {
        self.follower.as_ref().is_some_and(|follower| *follower.orders().borrow() == NodeCommand::Leave)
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

    /// Watches for the node's expulsion from its cluster. Returns `None` for a standalone node.
    pub(crate) fn expulsion(&self) -> Option<ExpulsionWatch> {
        self.expulsion.clone()
    }

    /// Returns the error of a node that the cluster has removed.
    pub(crate) fn removal(&self) -> ConfigurationFailure {
        IdentityError::Removed { folder: self.data_dir.clone() }.into()
    }

    /// Returns whether the node should leave the cluster when it stops: it is ephemeral, and still a member.
    pub(crate) fn should_leave(&self) -> bool {
        let is_accepted =
            |follower: &Follower| !follower.status().borrow().removed && follower.duplicate().borrow().is_none();
        self.is_ephemeral && self.follower.as_ref().is_some_and(is_accepted)
    }

    /// Stops receiving updates. The current configuration remains in effect.
    pub(crate) async fn stop(self) {
        self.stop_with(Follower::stop).await;
    }

    /// Leaves the cluster, and stops receiving updates.
    pub(crate) async fn leave(self) {
        self.stop_with(Follower::leave_and_stop).await;
    }

    async fn stop_with(self, stop: impl AsyncFnOnce(Follower)) {
        let Some(follower) = self.follower else { return };
        let status = follower.status();
        stop(follower).await;
        if status.borrow().removed {
            record_removal(&self.data_dir);
        }
    }
}

/// Obtains the node's identity, starts its follower, and waits briefly for the changes that it has missed.
async fn start_follower(
    options: &Options,
    addresses: &Addresses,
    peer_address: &str,
    metrics: &Metrics,
) -> Result<(Follower, (Identity, Dialer)), ConfigurationFailure> {
    let settings = &options.settings;
    let address = settings.advertise.clone().unwrap_or_else(|| addresses.http.to_string());
    let identity = joining::identity(options, &address).await?;
    let dialer = Dialer::of_node(&identity, plaintext(settings))?;
    let renewal = Renewal::of(&identity, &NodeRole::Data.identity_folder(&settings.data_dir));
    let follow = FollowSettings {
        data_dir: settings.data_dir.clone(),
        control: control_addresses(settings),
        cluster_id: identity.cluster_id.clone(),
        node_id: identity.node_id.clone(),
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
    let mut follow_options = FollowOptions::default();
    follow_options.peer_address = Some(peer_address.to_owned());
    follow_options.max_age = options.max_config_age;
    info!(node_id = %follow.node_id, cluster_id = %follow.cluster_id, "receiving configuration updates from the cluster");
    let follower = Follower::start_with_options(follow, follow_options, dialer.clone(), renewal, metrics)?;
    if timeout(CATCH_UP_TIMEOUT, follower.caught_up()).await.is_err() {
        warn!("starting without the cluster's current configuration, because no control node has sent it in time");
    }
    Ok((follower, (identity, dialer)))
}

pub(crate) fn plaintext(settings: &Settings) -> Plaintext {
    if settings.insecure { Plaintext::Anywhere } else { Plaintext::LoopbackOnly }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn follow_with(settings: &Settings) -> Result<Configuration, ConfigurationFailure> {
        let http = "127.0.0.1:8080".parse().unwrap();
        let addresses = Addresses { http, https: None, private_http: None, private_https: None, operations: http };
        Configuration::follow(&settings.clone().into(), &addresses, "127.0.0.1:1", &Metrics::new()).await
    }

    #[tokio::test]
    async fn the_error_for_a_missing_cluster_suggests_the_follow_flag() {
        let directory = tempfile::tempdir().unwrap();
        let settings = Settings { data_dir: directory.path().to_owned(), ..Settings::default() };
        let refused = follow_with(&settings).await.unwrap_err().to_string();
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
        let refused = follow_with(&settings).await.unwrap_err().to_string();
        assert!(refused.contains("belongs to a control node") && refused.contains("--data-dir"), "{refused}");
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1, "nothing is written");
    }

    #[tokio::test]
    async fn a_data_directory_in_use_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        Identity::plaintext("c1", NodeRole::Data, "d1").save(directory.path()).unwrap();
        let follow = vec!["http://127.0.0.1:1".to_owned()];
        let settings = Settings { data_dir: directory.path().to_owned(), follow, ..Settings::default() };
        let start = async || follow_with(&settings).await;
        let first = start().await.unwrap();
        let refused = start().await.unwrap_err().to_string();
        assert!(refused.contains(&directory.path().display().to_string()), "{refused}");
        first.stop().await;
        start().await.unwrap().stop().await;
    }
}
