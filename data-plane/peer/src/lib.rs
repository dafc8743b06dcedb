//! Data nodes that know each other, and keep answers for each other.
//!
//! The control node that leads lists them (`sluice-sync`). Each key of a cache has an owner among them, which keeps its answer and gives
//! one node at a time the right to fetch it. Promise: a request never fails because of another data node: one that does not
//! answer is left alone for a while, and the others keep its part themselves; an answer is given out nowhere beyond its time to live, nor where a
//! flush of its cache is known; a node that was away gives out none of which others have fetched a newer one meanwhile, once they have told it. Nothing here runs on a traffic core but the look at what this node has.
//! Absent: the cache itself (`sluice-cache`), and what is kept in it (`sluice-pipeline`).

mod absence;
mod answering;
mod asking;
mod cluster_cache;
mod connections;
mod members;
mod registration;
mod rendezvous;
mod wire;

use std::{fmt, future::Future, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use sluice_cache::Cache;
use sluice_identity::{
    Channel, Dialer, Identity, Listener, Operator, OperatorCertificate, OperatorRefused, Operators, PeerLayer,
    RolesLayer, grpc_server,
};
use sluice_rpc::peer::{cache_server::CacheServer, connections_server::ConnectionsServer};
use sluice_telemetry::{Metrics, metric};
use tokio::{sync::watch, time::timeout};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::warn;

pub use cluster_cache::ClusterCache;
pub use connections::{ConnectionRouter, ForwardError, LocalConnections, NodeTag, ProcessTag};

use self::{answering::Owner, asking::Asker, cluster_cache::Meters, members::Members, registration::Registration};

/// Of the bytes of a node's cache this part holds what it has of other nodes.
const NEAR_PART: u64 = 8;
/// Asks of one other node that are under way.
const ASKS_MAX: u32 = 16 * 1024;
/// A node that vanished without a word holds rights to fetch for as long as both together.
const PING_EVERY: Duration = Duration::from_secs(1);
const PONG_MAX: Duration = Duration::from_secs(2);
/// For calls to end when the node stops.
const STOP_MAX: Duration = Duration::from_secs(2);

/// Where a data node is among the others, and how it proves who it is.
#[derive(Debug)]
pub struct Place {
    /// Who it is.
    pub identity: Identity,
    /// Calls other nodes.
    pub dialer: Dialer,
    /// Where they call it.
    pub listener: Listener,
    /// HOST:PORT of that, as they know it.
    pub address: String,
}

/// A data node among the others: what it keeps for them, and they for it.
pub struct Peers {
    cache: Arc<ClusterCache>,
    connections: Arc<ConnectionRouter>,
    tasks: TaskTracker,
    /// Ends being on the list.
    leaving: CancellationToken,
    stop: CancellationToken,
}

impl fmt::Debug for Peers {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Peers").field("cache", &self.cache).finish_non_exhaustive()
    }
}

impl Peers {
    /// Takes the place, and registers it with the control node that leads. All answers that are kept here take at most
    /// `bytes_max`. Must be called within a tokio runtime, on which connections to other nodes then live.
    pub fn start(place: Place, leader: watch::Receiver<Option<Channel>>, bytes_max: u64, metrics: &Metrics) -> Self {
        Self::start_in(None, place, leader, bytes_max, metrics)
    }

    /// Like [`Peers::start`]. With an edge location, the node shares its cache only with the nodes of that location.
    pub fn start_in(
        edge_location: Option<String>,
        place: Place,
        leader: watch::Receiver<Option<Channel>>,
        bytes_max: u64,
        metrics: &Metrics,
    ) -> Self {
        let Place { identity, dialer, listener, address } = place;
        let (tasks, leaving, stop) = (TaskTracker::new(), CancellationToken::new(), CancellationToken::new());
        let members = Arc::new(ArcSwap::<Members>::default());
        let near_bytes = bytes_max / NEAR_PART;
        let own = Cache::new(bytes_max - near_bytes);
        let owner = Owner { own: own.clone(), members: Arc::clone(&members), tasks: tasks.clone(), stop: stop.clone() };
        let connections = Arc::new(ConnectionRouter::new(&identity.node_id, dialer.clone()));
        tasks.spawn(serve(listener, &identity.cluster_id, owner, Arc::clone(&connections)));
        let registration = Registration {
            node_id: identity.node_id,
            address,
            edge_location,
            dialer,
            leader,
            members: Arc::clone(&members),
            connections: Arc::clone(&connections),
            own: own.clone(),
            count: metrics.gauge(&metric::CACHE_MEMBERS, &[]),
            known: None,
            listed: Default::default(),
        };
        tasks.spawn(registration.run(leaving.clone()));
        let asker = Arc::new(Asker::new(own.clone(), tasks.clone(), stop.clone(), metrics));
        let (near, meters) = (Cache::new(near_bytes), Meters::register(metrics));
        let cache = ClusterCache { own, near, members, asker, meters };
        Self { cache: Arc::new(cache), connections, tasks, leaving, stop }
    }

    /// Returns the cache of the cluster.
    pub fn cache(&self) -> Arc<ClusterCache> {
        Arc::clone(&self.cache)
    }

    /// Returns the router of `@connections` requests.
    pub fn connections(&self) -> Arc<ConnectionRouter> {
        Arc::clone(&self.connections)
    }

    /// Tells the cluster that the node is about to go: others find new owners for what it keeps. It answers them until it stops.
    pub fn leave(&self) {
        self.leaving.cancel();
    }

    /// Leaves the others alone. Who asks this node now does without it.
    pub async fn stop(self) {
        self.leave();
        self.stop.cancel();
        self.tasks.close();
        // A connection that does not end by itself ends with the process.
        let _ = timeout(STOP_MAX, self.tasks.wait()).await;
    }
}

/// Answers other data nodes until the owner stops.
fn serve(
    listener: Listener,
    cluster_id: &str,
    owner: Owner,
    connections: Arc<ConnectionRouter>,
) -> impl Future<Output = ()> + use<> {
    let stop = owner.stop.clone().cancelled_owned();
    let router = grpc_server()
        .http2_keepalive_interval(Some(PING_EVERY))
        .http2_keepalive_timeout(Some(PONG_MAX))
        .max_concurrent_streams(ASKS_MAX)
        .layer(PeerLayer::new(cluster_id, Arc::new(NoOperators)))
        .layer(RolesLayer)
        .add_service(CacheServer::new(owner))
        .add_service(
            ConnectionsServer::from_arc(connections).max_decoding_message_size(connections::REQUEST_BYTES_MAX),
        );
    async move {
        if let Err(error) = router.serve_with_incoming_shutdown(listener.incoming(), stop).await {
            warn!(%error, "the listener for other data nodes (--listen-peer) failed; they cannot use this node's \
                           response cache or reach its WebSocket connections");
        }
    }
}

/// Operators have nothing to ask here.
struct NoOperators;

impl Operators for NoOperators {
    fn by_token(&self, _hash: &blake3::Hash) -> Result<Operator, OperatorRefused> {
        Err(OperatorRefused::Token)
    }

    fn by_certificate(&self, certificate: &OperatorCertificate) -> Result<Operator, OperatorRefused> {
        Err(OperatorRefused::Certificate { name: certificate.name.clone() })
    }
}
