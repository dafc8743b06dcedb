//! Data node sessions: in-memory state that `sluice-sync` maintains and the admin services query.

use std::{collections::BTreeSet, time::Duration};

use sluice_proto::{
    admin::{NodeLine, TargetHealthLine, WaitReply},
    model::Revision,
    raft::{SessionReport, SessionReportReply},
    sync::{Test, Tested},
};

/// The state that an operator requests for a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// Serve traffic.
    Serving,
    /// Move clients to other nodes.
    Draining,
    /// Drain and stop before removal. For data nodes only.
    Leaving,
}

/// The share of a rate limit that a data node holds, or the leader if there is no node ID.
#[derive(Debug, Clone, PartialEq)]
pub struct HeldTokens {
    /// Id of the data node.
    pub node_id: Option<String>,
    /// Its part of the rate, tokens per second.
    pub rate: f64,
    /// Tokens that it has.
    pub tokens: f64,
    /// The remaining seconds for which the share is reserved for an unreachable data node.
    pub kept_back_for: Option<f64>,
}

/// The sessions of data nodes, as this node and, on the leader, all nodes know them.
#[tonic::async_trait]
pub trait Sessions: Send + Sync + 'static {
    /// Merges the session report of another control node.
    fn take_report(&self, report: SessionReport) -> SessionReportReply;

    /// Waits until every session that is live now serves `revision`, has ended, or the timeout is over. Of broken APIs only
    /// those of `api_ids` matter; when it is empty, all.
    async fn wait(&self, revision: Revision, api_ids: Vec<String>, timeout: Duration) -> WaitReply;

    /// A line for every data node that is or was lately connected.
    fn nodes(&self) -> Vec<NodeLine>;

    /// Returns the data nodes that are connected or reconnecting, or `None` if unknown, as on a follower.
    fn here(&self) -> Option<BTreeSet<String>>;

    /// Sends the requested state to a data node. Returns false if it is not connected to this node.
    fn order(&self, node_id: &str, wanted: Wanted) -> bool;

    /// Sets the requested state of this node.
    fn order_this(&self, wanted: Wanted);

    /// Raft's number of the control node from which a data node streams, as the leader knows it.
    fn place_of(&self, node_id: &str) -> Option<u64>;

    /// Returns the shares of these limits that the leader knows. Unused limits have none.
    async fn tokens_held(&self, limits: Vec<u128>) -> Vec<Vec<HeldTokens>>;

    /// Returns the health of each target address of a VPC link, as reported to the leader.
    fn target_health(&self, vpc_link_id: &str) -> Vec<TargetHealthLine>;

    /// Control nodes that drain, by Raft's number, with how many data nodes they still have; as the leader knows it.
    fn draining(&self) -> Vec<(u64, usize)>;

    /// Has a data node that streams from this node run a test; `None` when there is none that does.
    async fn test(&self, test: Test) -> Option<Tested>;
}
