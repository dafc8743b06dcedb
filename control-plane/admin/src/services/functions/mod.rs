//! The `Functions` service: invokes functions and reads their logs. Data nodes run them, and `Config` manages them.

mod invoke;
mod logs;
pub(crate) mod sealing;
#[cfg(test)]
mod tests;

use sluice_proto::admin::{GetLogEventsReply, GetLogEventsRequest, InvokeReply, InvokeRequest};
use sluice_rpc::admin::functions_server;
use tonic::{Request, Response, Status};

use crate::{access::call::Call, node::replica::Replica, services::admin::Admin};

#[tonic::async_trait]
impl<R: Replica> functions_server::Functions for Admin<R> {
    async fn invoke(&self, request: Request<InvokeRequest>) -> Result<Response<InvokeReply>, Status> {
        let call = Call::from_request(&request);
        Ok(Response::new(invoke::invoke(self, &call, request.into_inner()).await?))
    }

    async fn get_log_events(
        &self,
        request: Request<GetLogEventsRequest>,
    ) -> Result<Response<GetLogEventsReply>, Status> {
        let call = Call::from_request(&request);
        Ok(Response::new(logs::log_events(self, &call, request.into_inner()).await?))
    }
}
