//! Data node sessions: in-memory state that `sluice-sync` maintains and the admin services query.

use std::{collections::BTreeSet, time::Duration};

use sluice_proto::{
    admin::{NodeLine, TargetHealthLine, WaitReply},
    model::Revision,
    raft::{SessionReport, SessionReportReply},
    sync::{Test, Tested},
};

/// What an operator wants of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// That it serves.
    Serving,
    /// That its clients go elsewhere.
    Draining,
    /// That it drains and stops, because it is about to be removed. For data nodes only.
    Leaving,
}

/// What a data node holds of a limit; the leader where it has no id.
#[derive(Debug, Clone, PartialEq)]
pub struct HeldTokens {
    /// Id of the data node.
    pub node_id: Option<String>,
    /// Its part of the rate, tokens per second.
    pub rate: f64,
    /// Tokens that it has.
    pub tokens: f64,
    /// For how many seconds both are still kept back for a data node that is not heard.
    pub kept_back_for: Option<f64>,
}

/// The sessions of data nodes, as this node and, on the leader, all nodes know them.
#[tonic::async_trait]
pub trait Sessions: Send + Sync + 'static {
    /// Takes what another control node knows.
    fn take_report(&self, report: SessionReport) -> SessionReportReply;

    /// Waits until every session that is live now serves `revision`, has ended, or the timeout is over. Of broken APIs only
    /// those of `api_ids` matter; when it is empty, all.
    async fn wait(&self, revision: Revision, api_ids: Vec<String>, timeout: Duration) -> WaitReply;

    /// A line for every data node that is or was lately connected.
    fn nodes(&self) -> Vec<NodeLine>;

    /// The data nodes that are connected, or about to be again; `None` where that cannot be said, as on a node that does not lead.
    fn here(&self) -> Option<BTreeSet<String>>;

    /// Tells a data node that streams from this node what is wanted of it; false when it does not.
    fn order(&self, node_id: &str, wanted: Wanted) -> bool;

    /// The same for this node.
    fn order_this(&self, wanted: Wanted);

    /// Raft's number of the control node from which a data node streams, as the leader knows it.
    fn place_of(&self, node_id: &str) -> Option<u64>;

    /// Who holds what of these limits, as the leader knows it; nothing of those that are not in use.
    async fn tokens_held(&self, limits: Vec<u128>) -> Vec<Vec<HeldTokens>>;

    /// What data nodes have found of the targets of a VPC link, as the leader knows it; a line for each address.
    fn target_health(&self, vpc_link_id: &str) -> Vec<TargetHealthLine>;

    /// Control nodes that drain, by Raft's number, with how many data nodes they still have; as the leader knows it.
    fn draining(&self) -> Vec<(u64, usize)>;

    /// Has a data node that streams from this node run a test; `None` when there is none that does.
    async fn test(&self, test: Test) -> Option<Tested>;
}
