//! Waits until the nodes of a `dev` cluster are ready.

use std::{net::Ipv4Addr, time::Duration};

use sluice_proto::{admin::ListNodesRequest, model::Revision};
use tokio::time::{sleep, timeout};

use super::layout::Layout;
use crate::{
    client::{readiness::is_ready, rollout::node_states, session::Session},
    commands::admin::{cluster::cluster_status, node::list_nodes},
    error::CliError,
};

/// The timeout for cluster startup. It is generous to allow for a busy machine.
const START: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(20);

/// Waits until the cluster has `voters` control nodes.
pub(super) async fn control(session: &Session, voters: usize) -> Result<(), CliError> {
    until("all control nodes have joined", async || has_voters(session, voters).await).await
}

/// Waits until every node is ready and the leader sees every data node serving.
pub(super) async fn all(session: &Session, layout: &Layout) -> Result<(), CliError> {
    let (voters, data_nodes) = layout.counts();
    for port in layout.readiness_ports() {
        until(&format!("the node with port {port} is ready"), async || {
            is_ready((Ipv4Addr::LOCALHOST, port).into()).await
        })
        .await?;
    }
    control(session, voters).await?;
    until("all data nodes are serving", async || has_serving(session, data_nodes).await).await
}

/// Waits until the data nodes have applied `revision`.
pub(super) async fn applied(session: &Session, revision: Option<Revision>) -> Result<(), CliError> {
    until("all data nodes have the configuration", async || {
        node_states(session, revision.clone()).await.is_ok_and(|nodes| nodes.iter().all(|node| node.state != "waiting"))
    })
    .await
}

async fn until(what: &str, condition: impl AsyncFn() -> bool) -> Result<(), CliError> {
    let reached = timeout(START, async {
        while !condition().await {
            sleep(POLL).await;
        }
    });
    reached.await.map_err(|_| CliError::failed(format!("timed out after {} s waiting until {what}", START.as_secs())))
}

async fn has_voters(session: &Session, voters: usize) -> bool {
    let Ok(status) = cluster_status(session).await else { return false };
    let found = status.members.iter().filter(|member| member.state == "voter" || member.state == "leader").count();
    found >= voters
}

/// Returns whether the leader lists at least `data_nodes` data nodes as serving.
async fn has_serving(session: &Session, data_nodes: usize) -> bool {
    let message =
        ListNodesRequest { role: Some("data".to_owned()), page_size: Some(500), ..ListNodesRequest::default() };
    let Ok(reply) = list_nodes(session, message).await else { return false };
    reply.items.iter().filter(|node| node.state == "serving").count() >= data_nodes
}
