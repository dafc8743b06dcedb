//! The `AlarmWebhooks` service: sends test notifications.

use sluice_proto::admin::{TestWebhooksReply, TestWebhooksRequest};
use sluice_rpc::admin::alarm_webhooks_server;
use tonic::{Request, Response, Status};

use crate::{
    access::call::Call,
    node::replica::Replica,
    proposal::view::fresh_view,
    services::{admin::Admin, audit::record_done},
};

#[tonic::async_trait]
impl<R: Replica> alarm_webhooks_server::AlarmWebhooks for Admin<R> {
    async fn test(&self, request: Request<TestWebhooksRequest>) -> Result<Response<TestWebhooksReply>, Status> {
        let call = Call::from_request(&request);
        let name = request.into_inner().alarm_name;
        super::known(&fresh_view(&self.replica, &call, false).await?, &name)?;
        record_done(self, &call, format!("test the webhooks of alarm {name}")).await?;
        let items = self.alarm_progress.send_test(name, self.replica.now_ms()).await;
        Ok(Response::new(TestWebhooksReply { items }))
    }
}
