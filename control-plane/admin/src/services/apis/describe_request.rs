//! `Apis.DescribeRequest`: fetches the record and function logs of a rejected or failed request from the data node that served it.

use sluice_plan::error::AdminError;
use sluice_proto::{
    admin::{DescribeRequestReply, DescribeRequestRequest, LogEvent, RequestStory},
    raft::Table,
    sync::{Test, Tested},
};
use uuid::Uuid;

use super::ask_everywhere;
use crate::{
    access::call::Call,
    node::replica::Replica,
    services::{admin::Admin, functions::logs::may_read},
};

pub(super) async fn describe_request<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    DescribeRequestRequest { request_id }: DescribeRequestRequest,
) -> Result<DescribeRequestReply, AdminError> {
    let Ok(id) = Uuid::parse_str(&request_id) else {
        let message = format!("expected a UUID, found {request_id:?}");
        return Err(AdminError::invalid("requestId", message, "copy it from the x-amzn-RequestId response header"));
    };
    let question = Test { story_of: id.to_string(), ..Test::default() };
    let answers = ask_everywhere(admin, call, &question).await;
    let mut reply = DescribeRequestReply::default();
    for (node_id, Tested { story, log_events, .. }) in answers.given {
        let events = log_events.into_iter().map(|event| LogEvent { node_id: node_id.clone(), ..event });
        reply.log_events.extend(events);
        reply.story = reply.story.or(story.map(|story| RequestStory { node_id, ..story }));
    }
    if let Some(team) = call.team() {
        let view = admin.replica.view();
        reply.story = reply.story.filter(|story| view.ownership(Table::RestApi, &story.api_id).team == team);
        reply.log_events.retain(|event| may_read(&view, call, &event.function_name, event));
    }
    if reply.story.is_some() || !reply.log_events.is_empty() {
        return Ok(reply);
    }
    let silent = match answers.missing.as_slice() {
        [] => String::new(),
        missing => format!("; these data nodes did not respond: {}", missing.join(", ")),
    };
    let message = format!(
        "no data node has a record of request {id}: either the gateway did not reject it, or its record was \
         overwritten by newer failed requests{silent}"
    );
    Err(AdminError::not_found(message))
}
