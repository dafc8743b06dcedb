//! Clients for the metrics and log stores of all control nodes, including this one.

use std::{
    collections::BTreeSet,
    sync::{Arc, PoisonError},
    time::{Duration, Instant},
};

use prost::Message as _;
use sluice_identity::{NodeRole, TeamMembership};
use sluice_model::limits::TELEMETRY_COPIES;
use sluice_model::owner::Owner;
use sluice_proto::raft::RemovedNode;
use sluice_proto::telemetry::{Asker, TeamFilter};
use sluice_proto::{model::WebAcl, raft::Table};
use sluice_raft::Raft;
use sluice_rpc::telemetry::{copies_server::Copies, kept_server::Kept};
use sluice_state::{Tables, View};
use tonic::Request;

use crate::{
    Observer,
    copies::{Members, ledger::Coverage},
    remote::{FailureTimes, LocalStore, RemoteStore},
};

/// The time limit for reading the store. It ends just before the requesting node's timeout.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_millis(2_800);

/// How long an unresponsive control node is skipped, so that frequent queries do not each wait for its timeout.
const FAILURE_BACKOFF: Duration = Duration::from_secs(5);
/// The timeout for a majority to confirm that this node is the leader.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs metrics and log queries across all control nodes.
#[derive(Debug, Clone)]
pub struct ClusterQuerier {
    this: Observer,
    raft: Raft,
    failure_times: FailureTimes,
    /// Whether the queries come from operators or from alarms.
    pub(crate) origin: Asker,
}

/// The services of a control node's store.
pub trait StoreService: Kept + Copies {}

impl<T: Kept + Copies> StoreService for T {}

/// A client for the store of one control node.
#[derive(Clone)]
pub struct StoreClient {
    pub(crate) node_id: String,
    pub(crate) service: Arc<dyn StoreService>,
}

impl std::fmt::Debug for StoreClient {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("StoreClient").field("node_id", &self.node_id).finish_non_exhaustive()
    }
}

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

    /// Returns the control nodes that were removed after `from_ms`, unless their records are known to have other copies.
    pub(crate) fn removed_since(&self, from_ms: u64, coverage: Coverage) -> Vec<String> {
        self.removed_without_copy(from_ms, coverage).into_iter().map(|node| node.id).collect()
    }

    /// Adds the removals from before the ledger's time, if they may have taken all copies of a record. Releases up to 0.5.0 copy nothing.
    pub(crate) fn with_early_removals(&self, from_ms: u64, mut coverage: Coverage) -> Coverage {
        let removed = self.removed_without_copy(from_ms, coverage);
        if coverage.incomplete_before_ms.is_some() || removed.is_empty() {
            return coverage;
        }
        if removed.len() >= TELEMETRY_COPIES {
            coverage.incomplete_before_ms = removed.iter().map(|node| node.removed_ms).max();
            return coverage;
        }
        // The node may have been the only one until the oldest of the others joined.
        let nodes = self.raft.view().nodes().into_iter().filter(|node| node.role == NodeRole::Control.as_str());
        let oldest = nodes.min_by_key(|node| node.joined_ms);
        let successor = oldest.filter(|node| removed[0].raft_id < node.raft_id && from_ms < node.joined_ms);
        coverage.incomplete_before_ms = successor.map(|node| node.joined_ms);
        coverage
    }

    fn removed_without_copy(&self, from_ms: u64, coverage: Coverage) -> Vec<RemovedNode> {
        let mut removed = self.raft.view().removed_nodes();
        removed.retain(|node| node.role == NodeRole::Control.as_str() && node.removed_ms > from_ms);
        removed.retain(|node| coverage.removals_safe_from_ms.is_none_or(|safe_ms| node.removed_ms < safe_ms));
        removed
    }

    /// Returns how many of these nodes were removed.
    pub(crate) fn count_removed(&self, node_ids: &BTreeSet<String>) -> u64 {
        let view = self.raft.view();
        node_ids.iter().filter(|node_id| view.is_removed(node_id)).count() as u64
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
            let remote = RemoteStore { raft_id: member.raft_id, channel, failure_times: failure_times.clone() };
            all.push(StoreClient { node_id, service: Arc::new(remote) });
        }
        all
    }
}

impl Members for ClusterQuerier {
    fn cluster_id(&self) -> &str {
        &self.this.inner.settings.cluster_id
    }

    fn now_ms(&self) -> u64 {
        self.this.inner.now_ms()
    }

    async fn stores_if_leader(&self) -> Option<Vec<StoreClient>> {
        if !self.raft.leadership().borrow().this {
            return None;
        }
        // An old state could lack a node, whose records would then count as lost.
        self.raft.read_barrier(Instant::now() + CONFIRMATION_TIMEOUT).await.ok()?;
        // A node that has just failed a query may be back.
        Some(Self { failure_times: FailureTimes::default(), ..self.clone() }.all().await)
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
