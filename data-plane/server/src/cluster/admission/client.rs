//! Sends admission checks to one control node after another.

use std::time::Duration;

use sluice_follow::ControlNodes;
use sluice_identity::{Channel, Dialer, Identity, NodeRole, Purpose, status_text};
use sluice_proto::sync::{AdmissionReply, AdmissionRequest};
use sluice_rpc::sync::admission_client::AdmissionClient;
use tokio::time::timeout;
use tonic::Request;
use tracing::debug;

use super::AdmissionSource;

/// The timeout of one query, including its connection.
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// The client of the cluster's `Admission` service.
pub(crate) struct ClusterAdmission {
    identity: Identity,
    dialer: Dialer,
    nodes: ControlNodes,
    /// The control node addresses from the settings, or from the last join.
    configured: Vec<String>,
    edge_location: Option<String>,
    /// Selects the control node for the next connection.
    cursor: usize,
    /// The connection that delivered the last rejection.
    channel: Option<Channel>,
}

impl ClusterAdmission {
    pub(crate) fn new(
        identity: Identity,
        dialer: Dialer,
        nodes: ControlNodes,
        configured: Vec<String>,
        edge_location: Option<String>,
    ) -> Self {
        let cursor = rand::random::<u16>().into();
        Self { identity, dialer, nodes, configured, edge_location, cursor, channel: None }
    }

    fn next_channel(&mut self) -> Option<Channel> {
        let mut addresses = self.nodes.addresses();
        addresses.extend(self.configured.iter().cloned());
        self.cursor = (self.cursor + 1).checked_rem(addresses.len())?;
        let dialer = self.dialer.for_admission_check(&self.identity).ok()?;
        dialer.channel(&addresses[self.cursor], NodeRole::Control, Purpose::Admin).ok()
    }
}

impl AdmissionSource for ClusterAdmission {
    async fn check(&mut self) -> Option<AdmissionReply> {
        // Without TLS, a control node cannot prove its cluster.
        let certificate = self.identity.credentials()?.certificate_der();
        let channel = self.channel.take().or_else(|| self.next_channel())?;
        let mut request = Request::new(AdmissionRequest {
            certificate: certificate.into(),
            edge_location: self.edge_location.clone(),
        });
        request.set_timeout(CHECK_TIMEOUT);
        let response = timeout(CHECK_TIMEOUT, AdmissionClient::new(channel.clone()).check(request)).await.ok()?;
        let response = response.inspect_err(|status| debug!(reason = status_text(status), "admission check failed"));
        let reply = response.ok()?.into_inner();
        self.channel = reply.rejection.is_some().then_some(channel);
        Some(reply)
    }
}
