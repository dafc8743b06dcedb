//! Calls the `Developers` service of any reachable control node.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use http::StatusCode;
use sluice_follow::ControlNodes;
use sluice_identity::Channel;
use sluice_rpc::portal::developers_client::DevelopersClient;
use tokio::{runtime::Handle, sync::Semaphore};
use tonic::{Code, Request, Response, Status};
use tracing::debug;

use crate::response::PortalError;

/// Limits the load that a node's visitors put on the control plane.
const CALLS_MAX: usize = 32;
/// Covers an election, or a slow identity provider.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(12);
const TOTAL_TIMEOUT: Duration = Duration::from_secs(25);

/// A data node's access to the control plane.
#[derive(Debug)]
pub struct ControlPlane {
    nodes: Option<ControlNodes>,
    configured: Vec<String>,
    /// Connections live here, off the traffic threads.
    runtime: Handle,
    /// The control node that responded last.
    current: Mutex<Option<(String, Channel)>>,
    calls: Semaphore,
}

impl ControlPlane {
    /// Uses the control nodes that the cluster advertises, then the `configured` addresses. `nodes` is `None` for a node
    /// without a cluster. Must be called within the node's main runtime.
    pub fn new(nodes: Option<ControlNodes>, configured: Vec<String>) -> Self {
        Self {
            nodes,
            configured,
            runtime: Handle::current(),
            current: Mutex::default(),
            calls: Semaphore::new(CALLS_MAX),
        }
    }

    pub(crate) async fn call<M: Clone, R, F: Future<Output = Result<Response<R>, Status>>>(
        &self,
        message: M,
        send: impl Fn(DevelopersClient<Channel>, Request<M>) -> F,
    ) -> Result<R, PortalError> {
        let attempts = async {
            let _permit = self.calls.acquire().await.map_err(|_| unavailable())?;
            for address in self.addresses() {
                let Some(channel) = self.channel(&address) else { continue };
                let mut request = Request::new(message.clone());
                request.set_timeout(ATTEMPT_TIMEOUT);
                let result = send(DevelopersClient::new(channel.clone()), request).await;
                let is_unreachable = result.as_ref().is_err_and(|status| {
                    debug!(address, code = ?status.code(), error = status.message(), "a portal's call to a control node failed");
                    matches!(status.code(), Code::Unavailable | Code::Unknown | Code::Cancelled)
                });
                *self.current.lock().unwrap_or_else(PoisonError::into_inner) =
                    (!is_unreachable).then_some((address, channel));
                if !is_unreachable {
                    return result.map(Response::into_inner).map_err(|status| public_error(&status));
                }
            }
            Err(unavailable())
        };
        tokio::time::timeout(TOTAL_TIMEOUT, attempts).await.unwrap_or_else(|_| Err(unavailable()))
    }

    fn addresses(&self) -> Vec<String> {
        let current = self.current.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut addresses: Vec<String> = current.into_iter().map(|(address, _)| address).collect();
        for address in self.nodes.iter().flat_map(ControlNodes::addresses).chain(self.configured.iter().cloned()) {
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        addresses
    }

    fn channel(&self, address: &str) -> Option<Channel> {
        let current = self.current.lock().unwrap_or_else(PoisonError::into_inner).clone();
        current.filter(|(known, _)| known == address).map(|(_, channel)| channel).or_else(|| {
            let _runtime = self.runtime.enter();
            self.nodes.as_ref()?.channel(address).ok()
        })
    }
}

/// Only two status codes have messages that are meant for the developer.
fn public_error(status: &Status) -> PortalError {
    match status.code() {
        Code::NotFound => PortalError::new(StatusCode::UNAUTHORIZED, status.message()),
        Code::FailedPrecondition => PortalError::new(StatusCode::FORBIDDEN, status.message()),
        _ => unavailable(),
    }
}

fn unavailable() -> PortalError {
    let message = "sign-in, subscriptions and keys are temporarily unavailable; existing keys keep working";
    PortalError::new(StatusCode::SERVICE_UNAVAILABLE, message)
}
