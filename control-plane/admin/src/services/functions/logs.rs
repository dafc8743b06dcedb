//! `Functions.GetLogEvents`: collects a function's recent log lines from the data nodes, which hold them in memory.
//!
//! The response names the nodes that did not respond and includes the lines of the others.

use std::collections::HashMap;

use sluice_model::log_group::function_group;
use sluice_plan::{StateView, document::read, error::AdminError};
use sluice_proto::{
    admin::{GetLogEventsReply, GetLogEventsRequest, LogEvent},
    model::{Function, Kind},
    raft::Table,
    sync::Test,
};

use crate::{
    access::call::Call,
    node::replica::Replica,
    proposal::view::fresh_view,
    services::{admin::Admin, apis::ask_everywhere},
};

pub(super) async fn log_events<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    GetLogEventsRequest { function_name, include_platform_events }: GetLogEventsRequest,
) -> Result<GetLogEventsReply, AdminError> {
    let view = fresh_view(&admin.replica, call, false).await?;
    let function = read::find::<Function>(&view, std::slice::from_ref(&function_name));
    let function = function.ok_or_else(|| {
        AdminError::not_found(format!("function {function_name} does not exist"))
            .about(Kind::Function, &[&function_name])
    })?;
    drop(view);
    if function.document.code.is_none() {
        let message = format!("function {function_name} runs at an external endpoint, so Sluice has no logs for it");
        return Err(AdminError::invalid("functionName", message, "check the logs of the server behind its endpoint"));
    }
    let query = Test { logs_of: function_name.clone(), include_platform_events, ..Test::default() };
    let answers = ask_everywhere(admin, call, &query).await;
    let mut events: Vec<LogEvent> = Vec::new();
    for (node_id, tested) in answers.given {
        events.extend(tested.log_events.into_iter().map(|event| LogEvent { node_id: node_id.clone(), ..event }));
    }
    let view = admin.replica.view();
    let (now_ms, present_group) = (admin.replica.clock_ms(), function_group(&function.document));
    let mut by_group = HashMap::new();
    events.retain(|event| {
        let group = if event.log_group.is_empty() { &present_group } else { &event.log_group };
        let cutoffs = by_group.entry(group.clone()).or_insert_with(|| view.log_cutoffs(group, now_ms, now_ms));
        event.timestamp >= cutoffs.for_owner(&event.owner_id) && may_read(&view, call, &function_name, event)
    });
    // The stable sort preserves each node's event order.
    events.sort_by_key(|event| event.timestamp);
    Ok(GetLogEventsReply { events, missing: answers.missing })
}

/// Returns whether the caller may read a line of `function`. A line without an owner ID belongs to the function's present owner.
pub(crate) fn may_read(view: &StateView, call: &Call, function: &str, event: &LogEvent) -> bool {
    call.team().is_none_or(|team| match event.owner_id.as_str() {
        "" => view.ownership(Table::Function, function).team == team,
        owner_id => owner_id == view.team_id(team).as_str(),
    })
}
