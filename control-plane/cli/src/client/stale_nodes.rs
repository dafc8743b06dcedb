//! Checks after a change which data nodes may still serve the old configuration.

use std::time::Duration;

use sluice_model::Diagnostic;
use sluice_proto::{admin::WaitRequest, model::Revision};
use sluice_rpc::admin::fleet_client::FleetClient;

use crate::{
    client::session::Session,
    output::stale_nodes::{self, StaleNodeReport},
};

/// How long data nodes get to confirm a change. Healthy ones need milliseconds.
const CONFIRM_TIMEOUT_MS: u64 = 2_000;
/// Leaves time for an election.
const CALL_TIMEOUT: Duration = Duration::from_secs(8);

impl Session {
    /// Makes the command's output name the data nodes that have not confirmed `revision`, which defaults to the latest.
    ///
    /// The change is committed, so a failed check is only a warning.
    pub(crate) async fn report_stale_nodes(&self, revision: Option<&Revision>) {
        if self.is_own_cluster {
            return;
        }
        let message = WaitRequest {
            revision: revision.cloned(),
            stale_timeout_ms: Some(CONFIRM_TIMEOUT_MS),
            ..WaitRequest::default()
        };
        let send = async |channel, request| FleetClient::new(channel).wait(request).await;
        // Boxed, because this future would otherwise enlarge that of every command.
        let report = match Box::pin(self.client.read(CALL_TIMEOUT, message, send)).await {
            Ok(reply) => reply.stale_warning.map(|warning| StaleNodeReport { nodes: reply.stale_nodes, warning }),
            // Releases up to 0.4.0 have no such check, and reject a request without a revision.
            Err(error) if error.code == "invalid" => None,
            Err(error) => {
                let message =
                    format!("the change is saved, but it is unknown which data nodes serve it: {}", error.message);
                let warning = Diagnostic::warning("stale-nodes", "", message).hint("see `sluice node list`");
                Some(StaleNodeReport { nodes: Vec::new(), warning: warning.into() })
            }
        };
        stale_nodes::set(report);
    }
}
