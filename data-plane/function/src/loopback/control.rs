//! Forwards a function's calls to a control node, over this node's authenticated connection.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::{Response, StatusCode};
use rand::seq::SliceRandom as _;
use sluice_follow::ControlNodes;
use sluice_identity::Channel;
use sluice_model::owner::OwnerId;
use sluice_proto::sync::{
    CustomResourceReceipt, CustomResourceResponse, ManagementCall, ParameterQuery, StackParameter,
};
use sluice_rpc::sync::function_calls_client::FunctionCallsClient;
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Status};

use super::call::{AwsCall, CallError, CallResult};
use super::shared_pool::SharedPool;

/// The timeout of a management call. A stack's transform or an import can take minutes.
const MANAGEMENT_TIMEOUT: Duration = Duration::from_secs(180);
/// The timeout of a read of parameters. It leaves a function with the default timeout time to use the cached result.
const PARAMETER_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout of one attempt to deliver the response of a custom resource.
const STACK_RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit on concurrent management calls, and separately on reads of parameters. Calls beyond an owner's share wait.
const CALLS_MAX: u64 = 32;
const REPLY_BYTES_MAX: usize = 32 << 20;

type Client = FunctionCallsClient<Channel>;

/// The client through which a data node's functions call the control nodes.
#[derive(Debug)]
pub struct ControlClient {
    nodes: Option<ControlNodes>,
    configured: Vec<String>,
    /// The channel to the control node that responded last.
    current: Mutex<Option<Channel>>,
    management_calls: SharedPool,
    parameter_reads: SharedPool,
}

impl ControlClient {
    /// Creates a client that tries the discovered `nodes` first, then the `configured` addresses. `nodes` is `None` on a standalone node.
    pub fn new(nodes: Option<ControlNodes>, configured: Vec<String>) -> Self {
        let [management_calls, parameter_reads] = [CALLS_MAX; 2].map(SharedPool::new);
        Self { nodes, configured, current: Mutex::default(), management_calls, parameter_reads }
    }

    /// Runs a management call as the function's role.
    pub(super) async fn manage(&self, call: &AwsCall) -> CallResult {
        // The signature's scope selects the form of CloudWatch's errors.
        let signature = call.header("authorization").map(|value| ("authorization".to_owned(), value.to_owned()));
        let headers = call
            .operation_headers()
            .filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())));
        let message = ManagementCall {
            function: Some(call.caller()),
            service: call.service.to_owned(),
            method: call.method.to_string(),
            target: call.target.clone(),
            headers: headers.chain(signature).collect(),
            body: call.body.clone(),
        };
        let send = |mut client: Client, message: ManagementCall| async move { client.manage(message).await };
        let reply = self
            .call(message, &self.management_calls, &call.owner(), MANAGEMENT_TIMEOUT, send)
            .await
            .map_err(|status| call_error(&status))?;
        let status = u16::try_from(reply.status).unwrap_or_default();
        if status == StatusCode::SERVICE_UNAVAILABLE {
            // This node may be cut off from the leader.
            self.current().take();
        }
        let builder = reply
            .headers
            .into_iter()
            .fold(Response::builder().status(status), |builder, (name, value)| builder.header(name, value.as_bytes()));
        builder
            .body(reply.body)
            .map_err(|error| CallError::unavailable(format!("The control node's response is invalid: {error}")))
    }

    pub(super) async fn read_parameters(
        &self,
        owner: &OwnerId,
        query: ParameterQuery,
    ) -> Result<Vec<StackParameter>, Status> {
        let send = |mut client: Client, query: ParameterQuery| async move { client.read_parameters(query).await };
        Ok(self.call(query, &self.parameter_reads, owner, PARAMETER_TIMEOUT, send).await?.parameters)
    }

    pub(super) fn is_standalone(&self) -> bool {
        self.nodes.is_none()
    }

    /// Sends the response of a custom resource to the leader.
    pub(super) async fn respond_to_stack(
        &self,
        response: CustomResourceResponse,
    ) -> Result<CustomResourceReceipt, Status> {
        let send = |mut client: Client, response: CustomResourceResponse| async move {
            client.respond_to_stack(response).await
        };
        self.call(response, &self.management_calls, &OwnerId::platform(), STACK_RESPONSE_TIMEOUT, send).await
    }

    /// Sends `message` to the first control node that accepts it.
    async fn call<M: Clone, R, F>(
        &self,
        message: M,
        permits: &SharedPool,
        owner: &OwnerId,
        timeout: Duration,
        send: impl Fn(Client, M) -> F,
    ) -> Result<R, Status>
    where
        F: Future<Output = Result<tonic::Response<R>, Status>>,
    {
        let deadline = Instant::now() + timeout;
        let permit = timeout_at(deadline, permits.acquire(owner)).await;
        let _permit = permit.map_err(|_| Status::unavailable("the data node has too many calls to it in flight"))?;
        let mut next = self.current().clone();
        let mut addresses = self.addresses().into_iter();
        let mut failure = Status::unavailable("no control node is reachable");
        while let Some(channel) =
            next.take().or_else(|| addresses.find_map(|address| self.nodes.as_ref()?.channel(&address).ok()))
        {
            let client = Client::new(channel.clone()).max_decoding_message_size(REPLY_BYTES_MAX);
            let result = timeout_at(deadline, send(client, message.clone())).await;
            let result =
                result.unwrap_or_else(|_| Err(Status::deadline_exceeded("the control node did not respond in time")));
            let has_responded = result.as_ref().err().is_none_or(is_rejection);
            *self.current() = has_responded.then_some(channel);
            match result {
                Err(status) if status.code() == Code::Unimplemented => failure = status,
                Err(status) if status.code() == Code::Unavailable => {}
                // Any other call may have had an effect, so it is not repeated.
                result => return result.map(tonic::Response::into_inner),
            }
        }
        Err(failure)
    }

    fn addresses(&self) -> Vec<String> {
        let mut addresses = self.nodes.as_ref().map(ControlNodes::addresses).unwrap_or_default();
        addresses.shuffle(&mut rand::rng());
        let others: Vec<_> = self.configured.iter().filter(|address| !addresses.contains(address)).cloned().collect();
        [addresses, others].concat()
    }

    fn current(&self) -> MutexGuard<'_, Option<Channel>> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether a control node has decided the call, so that no other would accept it.
pub(super) fn is_rejection(status: &Status) -> bool {
    matches!(status.code(), Code::PermissionDenied | Code::InvalidArgument)
}

pub(super) fn call_error(status: &Status) -> CallError {
    match status.code() {
        Code::PermissionDenied => CallError::denied(status.message()),
        Code::InvalidArgument => CallError::bad_request("ValidationException", status.message()),
        Code::Unimplemented => CallError::bad_request(
            "UnknownOperationException",
            "The control nodes run an older release of Sluice, which serves no management calls of functions; upgrade them",
        ),
        _ => CallError::unavailable(format!("This call needs the cluster's control plane: {}", status.message())),
    }
}
