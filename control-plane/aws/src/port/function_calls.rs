//! The `FunctionCalls` service, through which data nodes forward the AWS calls of their functions.

use std::{net::SocketAddr, time::Duration};

use axum::body::Body;
use bytes::Bytes;
use http::StatusCode;
use sluice_admin::EntryPoint;
use sluice_identity::ConnectionPeer;
use sluice_proto::sync::{
    CallingFunction, CustomResourceReceipt, CustomResourceResponse, ManagementCall, ManagementReply, ParameterQuery,
    ParameterReply,
};
use sluice_rpc::sync::function_calls_server::{FunctionCalls, FunctionCallsServer};
use sluice_telemetry::{Metrics, metric};
use tonic::{Request, Response, Status, service::Routes};

use super::{
    Authentication, ClientConnection, Exchange, ManagementApi, OTHER, RequestGuard, body::RequestBody,
    stacks::find_service, target::Target,
};
use crate::{
    error::AwsError,
    stacks::{accept_response, read_parameters},
};

/// How long a read of parameters waits for the leader. It then uses this node's state, so that functions work without a quorum.
const LEADER_TIMEOUT: Duration = Duration::from_millis(500);
const OUTSIDE_HINT: &str =
    "To call the outside service instead, give the client, the function or its credential an endpoint for this service";

/// Adds the `FunctionCalls` service to the routes that the admin entry point serves.
pub fn add_function_calls_service(routes: Routes, metrics: &Metrics) -> Routes {
    // The entry point limits the size of each method's message.
    routes.add_service(
        FunctionCallsServer::new(FunctionCallService(metrics.clone())).max_decoding_message_size(usize::MAX),
    )
}

struct FunctionCallService(Metrics);

/// Returns the entry point that received `request`, and the data node's address.
fn origin<T>(request: &Request<T>) -> Result<(EntryPoint, SocketAddr), Status> {
    let entry_point = request.extensions().get::<EntryPoint>();
    let peer = request.extensions().get::<ConnectionPeer>();
    let origin = entry_point.cloned().zip(peer.map(|peer| peer.address));
    origin.ok_or_else(|| Status::internal("the call did not pass the entry point"))
}

#[tonic::async_trait]
impl FunctionCalls for FunctionCallService {
    async fn manage(&self, request: Request<ManagementCall>) -> Result<Response<ManagementReply>, Status> {
        let (entry_point, address) = origin(&request)?;
        let ManagementCall { function, service: name, method, target, headers, body } = request.into_inner();
        let function = function.unwrap_or_default();
        let service =
            find_service(&name).ok_or_else(|| Status::invalid_argument(format!("Sluice has no service {name}")))?;
        let builder = http::Request::builder().method(method.as_str()).uri(target);
        let built =
            headers.into_iter().fold(builder, |builder, (name, value)| builder.header(name, value.as_bytes())).body(());
        let mut exchange = Exchange {
            head: built.map_err(|error| Status::invalid_argument(error.to_string()))?.into_parts().0,
            body: RequestBody::new(Body::empty()),
            connection: ClientConnection { address, secure: true },
            target: Target { service: Some(name), region: Some(function.region.clone()), has_scope: true },
            service: Some(service),
            operation: None,
            has_unread_upload: false,
        };
        let api = ManagementApi::new(entry_point, Authentication::Signature, RequestGuard::new(Vec::new()), &self.0);
        let result = Box::pin(api.run_for_function(&mut exchange, &function, body)).await;
        let response = result.unwrap_or_else(|mut error| {
            if error.code == "UnknownOperationException" || error.status == StatusCode::FORBIDDEN {
                error.message = format!("{}. {OUTSIDE_HINT}", error.message.trim_end_matches('.'));
            }
            exchange.protocol().encode_error(&error)
        });
        let (head, body) = response.into_parts();
        let labels = [service.signing_name, exchange.operation.unwrap_or(OTHER), head.status.as_str()];
        self.0.counter(&metric::MANAGEMENT_REQUESTS, &labels).increment(1);
        let headers =
            head.headers.iter().filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())));
        Ok(Response::new(ManagementReply { status: head.status.as_u16().into(), headers: headers.collect(), body }))
    }

    async fn read_parameters(&self, request: Request<ParameterQuery>) -> Result<Response<ParameterReply>, Status> {
        let (entry_point, address) = origin(&request)?;
        let store = entry_point.stack_store();
        let snapshot = match tokio::time::timeout(LEADER_TIMEOUT, store.fresh_snapshot()).await {
            Ok(Ok(snapshot)) => snapshot,
            _ => store.snapshot()?,
        };
        let read = tokio::task::spawn_blocking(move || read_parameters(&snapshot, request.into_inner(), address));
        let parameters = read.await.map_err(|error| Status::internal(error.to_string()))??;
        Ok(Response::new(ParameterReply { parameters }))
    }

    async fn respond_to_stack(
        &self,
        request: Request<CustomResourceResponse>,
    ) -> Result<Response<CustomResourceReceipt>, Status> {
        let (entry_point, _) = origin(&request)?;
        accept_response(entry_point.stack_store(), request.into_inner()).await.map(Response::new)
    }
}

impl ManagementApi {
    async fn run_for_function(
        &self,
        exchange: &mut Exchange,
        function: &CallingFunction,
        body: Bytes,
    ) -> Result<http::Response<Bytes>, AwsError> {
        let identity = self.entry_point.identify_function(function, &exchange.head, exchange.connection.address).await;
        let identity = identity.map_err(|status| exchange.admin_error(status))?;
        self.execute(exchange, body, Some(identity)).await
    }
}
