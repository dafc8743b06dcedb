//! Clients for the metrics and log stores of all control nodes, including this one.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use prost::Message as _;
use sluice_identity::{Channel, NodeRole, TeamMembership};
use sluice_model::owner::Owner;
use sluice_proto::telemetry::{
    Asker, GetFramesReply, GetFramesRequest, GetLinesReply, GetLinesRequest, GetSumsReply, GetSumsRequest, TeamFilter,
};
use sluice_proto::{model::WebAcl, raft::Table};
use sluice_raft::Raft;
use sluice_rpc::telemetry::{kept_client::KeptClient, kept_server::Kept};
use sluice_state::{Tables, View};
use tonic::{Code, Request, Response, Status};

use crate::Observer;

/// The maximum size of another control node's response. It fits 100,000 sums or a page of log lines.
const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// The timeout for one control node's response. The client that sent the query waits for 10 s.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// The time limit for reading the store. It ends just before the requesting node's timeout.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_millis(2_800);

/// How long an unresponsive control node is skipped, so that frequent queries do not each wait for its timeout.
const FAILURE_BACKOFF: Duration = Duration::from_secs(5);

/// Runs metrics and log queries across all control nodes.
#[derive(Debug, Clone)]
pub struct ClusterQuerier {
    this: Observer,
    raft: Raft,
    failure_times: FailureTimes,
    /// Whether the queries come from operators or from alarms.
    pub(crate) origin: Asker,
}

/// When each control node last failed to respond, by Raft ID.
type FailureTimes = Arc<Mutex<BTreeMap<u64, Instant>>>;

/// A client for the store of one control node.
#[derive(Clone)]
pub(crate) struct StoreClient {
    pub(crate) node_id: String,
    pub(crate) service: Arc<dyn Kept>,
}

/// The store of another control node, reached over gRPC.
struct RemoteStore {
    raft_id: u64,
    /// `None` if the node's address is unknown or the node recently failed to respond.
    client: Option<KeptClient<Channel>>,
    failure_times: FailureTimes,
}

/// The store of this node, with the same timeout as a remote store.
struct LocalStore(Observer);

impl ClusterQuerier {
    /// Creates a querier for this node's store and those of the other Raft members.
    pub fn new(this: Observer, raft: Raft) -> Self {
        Self { this, raft, failure_times: FailureTimes::default(), origin: Asker::Operator }
    }

    /// Returns a querier for alarms. Operators' queries cannot delay it, and their timeouts do not make it skip a node.
    #[must_use]
    pub fn for_alarms(&self) -> Self {
        Self { failure_times: FailureTimes::default(), origin: Asker::Alarm, ..self.clone() }
    }

    /// Returns the observer that owns this node's store.
    pub fn this(&self) -> &Observer {
        &self.this
    }

    /// Returns the objects in `table` that the caller's team owns, if it has a team. Shared objects are omitted, because their metrics include
    /// other teams' requests.
    pub(crate) fn team_filter<T>(&self, request: &Request<T>, table: Table) -> Option<TeamFilter> {
        let team = request.extensions().get::<TeamMembership>()?.team();
        let view = self.raft.view();
        let owner_id = view.team_id(team).to_string();
        let view = view.for_owner(Owner::from_name(team));
        if table == Table::WebAcl {
            return Some(TeamFilter { ids: web_acl_metric_names(&view), owner_id });
        }
        let mut ids = view.ids_of_team(team, table);
        ids.retain(|id| view.owns(table, id));
        ids.sort_unstable();
        Some(TeamFilter { ids, owner_id })
    }

    /// Returns the control nodes that were removed after `from_ms`. Their records are not copied to other nodes.
    pub(crate) fn removed_since(&self, from_ms: u64) -> Vec<String> {
        let mut removed = self.raft.view().removed_nodes();
        removed.retain(|node| node.role == NodeRole::Control.as_str() && node.removed_ms > from_ms);
        removed.into_iter().map(|node| node.id).collect()
    }

    /// Returns a client for each control node, starting with this one.
    pub(crate) async fn all(&self) -> Vec<StoreClient> {
        let Self { this, raft, failure_times, .. } = self;
        let mut all = vec![StoreClient {
            node_id: this.inner.settings.node_id.clone(),
            service: Arc::new(LocalStore(this.clone())),
        }];
        let nodes = raft.view().nodes();
        for member in raft.members().into_iter().filter(|member| member.raft_id != raft.raft_id()) {
            let row = nodes.iter().find(|node| node.raft_id == member.raft_id);
            let node_id = row.map_or(member.address, |node| node.id.clone());
            let since = failure_times.lock().unwrap_or_else(PoisonError::into_inner).get(&member.raft_id).copied();
            let channel = match since {
                Some(since) if since.elapsed() < FAILURE_BACKOFF => None,
                _ => raft.peer_channel(member.raft_id).await,
            };
            let client = channel.map(|channel| KeptClient::new(channel).max_decoding_message_size(RESPONSE_BYTES_MAX));
            let remote = RemoteStore { raft_id: member.raft_id, client, failure_times: failure_times.clone() };
            all.push(StoreClient { node_id, service: Arc::new(remote) });
        }
        all
    }
}

/// Returns the sorted metric names that only the web ACLs of the view's owner have. Web ACLs with the same metric name share their series.
fn web_acl_metric_names<T: Tables>(view: &View<T>) -> Vec<String> {
    let mut own = BTreeSet::new();
    let mut foreign = BTreeSet::new();
    for (key, stored) in view.all_owners().list::<&str>(Table::WebAcl, &[], None, usize::MAX - 1).items {
        let Ok(acl) = WebAcl::decode(stored.bytes) else { continue };
        let configured = acl.visibility_config.map(|config| config.metric_name).filter(|name| !name.is_empty());
        let names = if view.owns(Table::WebAcl, &key.concat()) { &mut own } else { &mut foreign };
        names.insert(configured.unwrap_or(if acl.name.is_empty() { acl.id } else { acl.name }));
    }
    own.difference(&foreign).cloned().collect()
}

impl RemoteStore {
    fn client(&self) -> Result<KeptClient<Channel>, Status> {
        self.client
            .clone()
            .ok_or_else(|| Status::unavailable("the node recently failed to respond, or its address is unknown"))
    }

    async fn track_failure<R>(&self, call: impl Future<Output = Result<R, Status>>) -> Result<R, Status> {
        let result = with_timeout(call).await;
        if result.as_ref().is_err_and(|status| matches!(status.code(), Code::DeadlineExceeded | Code::Unavailable)) {
            self.failure_times.lock().unwrap_or_else(PoisonError::into_inner).insert(self.raft_id, Instant::now());
        }
        result
    }
}

async fn with_timeout<R>(call: impl Future<Output = Result<R, Status>>) -> Result<R, Status> {
    let result = tokio::time::timeout(RESPONSE_TIMEOUT, call).await;
    result.unwrap_or_else(|_| Err(Status::deadline_exceeded("the node did not respond in time")))
}

#[tonic::async_trait]
impl Kept for LocalStore {
    async fn get_frames(&self, request: Request<GetFramesRequest>) -> Result<Response<GetFramesReply>, Status> {
        with_timeout(self.0.get_frames(request)).await
    }

    async fn get_sums(&self, request: Request<GetSumsRequest>) -> Result<Response<GetSumsReply>, Status> {
        with_timeout(self.0.get_sums(request)).await
    }

    async fn get_lines(&self, request: Request<GetLinesRequest>) -> Result<Response<GetLinesReply>, Status> {
        with_timeout(self.0.get_lines(request)).await
    }
}

#[tonic::async_trait]
impl Kept for RemoteStore {
    async fn get_frames(&self, request: Request<GetFramesRequest>) -> Result<Response<GetFramesReply>, Status> {
        self.track_failure(self.client()?.get_frames(request)).await
    }

    async fn get_sums(&self, request: Request<GetSumsRequest>) -> Result<Response<GetSumsReply>, Status> {
        self.track_failure(self.client()?.get_sums(request)).await
    }

    async fn get_lines(&self, request: Request<GetLinesRequest>) -> Result<Response<GetLinesReply>, Status> {
        self.track_failure(self.client()?.get_lines(request)).await
    }
}
