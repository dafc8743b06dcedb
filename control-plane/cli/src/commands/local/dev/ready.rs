//! Waits until the nodes of a `dev` cluster are ready.

use std::{net::Ipv4Addr, time::Duration};

use http_body_util::Empty;
use hyper_util::rt::TokioIo;
use sluice_proto::admin::ListNodesRequest;
use tokio::{
    net::TcpStream,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::layout::Layout;
use crate::{
    client::session::Session,
    commands::admin::{cluster::cluster_status, node::list_nodes},
    error::CliError,
};

/// How long a cluster may take to serve: generous, for a machine that does other things too.
const START: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(20);
/// Timeout of one readiness probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Waits until the cluster has `voters` control nodes.
pub(super) async fn control(session: &Session, voters: usize) -> Result<(), CliError> {
    until("all control nodes have joined", async || has_voters(session, voters).await).await
}

/// Waits until every node is ready and the leader sees every data node serving.
pub(super) async fn all(session: &Session, layout: &Layout) -> Result<(), CliError> {
    let (voters, data_nodes) = layout.counts();
    for port in layout.readiness_ports() {
        until(&format!("the node with port {port} is ready"), async || is_ready(port).await).await?;
    }
    control(session, voters).await?;
    until("all data nodes are serving", async || has_serving(session, data_nodes).await).await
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

/// Queries the leader, which alone knows all data nodes.
async fn has_serving(session: &Session, data_nodes: usize) -> bool {
    let message =
        ListNodesRequest { role: Some("data".to_owned()), page_size: Some(500), ..ListNodesRequest::default() };
    let Ok(reply) = list_nodes(session, message).await else { return false };
    reply.items.iter().filter(|node| node.state == "serving").count() >= data_nodes
}

/// Whether `/readyz` on this loopback port returns 200.
async fn is_ready(port: u16) -> bool {
    timeout(PROBE_TIMEOUT, ask(port)).await.ok().flatten() == Some(http::StatusCode::OK)
}

async fn ask(port: u16) -> Option<http::StatusCode> {
    let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.ok()?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.ok()?;
    // The connection task is aborted when this probe ends.
    let mut driver = JoinSet::new();
    driver.spawn(connection);
    let request = http::Request::get("/readyz").header(http::header::HOST, "localhost");
    let request = request.body(Empty::<bytes::Bytes>::new()).ok()?;
    Some(sender.send_request(request).await.ok()?.status())
}
