//! `Functions.GetLogEvents`: reads a function's log from the control nodes' stores.
//!
//! The data nodes add the events that are not stored yet, so a caller finds the output of an invocation that has just returned. The
//! response names the nodes that did not respond.

use std::{
    collections::HashSet,
    sync::OnceLock,
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use sluice_model::{
    level::FIFTH,
    limits::TELEMETRY_COPIES,
    log_group::{function_group, row_key},
    owner::{OwnerId, ReadScope},
};
use sluice_plan::{StateView, document::read, error::AdminError};
use sluice_proto::{
    admin::{GetLogEventsReply, GetLogEventsRequest, LogEvent},
    model::{Function, Kind},
    raft::Table,
    sync::Test,
};
use tonic::Status;

use super::log_retention::RetentionFilter;
use crate::{
    access::call::Call,
    node::replica::Replica,
    proposal::view::fresh_view,
    services::{admin::Admin, apis::query_data_nodes},
};

/// How long an unresponsive data node can delay the response.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);
/// The age at which an event has reached the store, if it ever will.
const DELIVERY_MS_MAX: u64 = 60_000;

/// Reads the stored events of one owner, or of all.
pub(crate) type LogSource = OnceLock<
    Box<
        dyn Fn(GetLogEventsRequest, Option<OwnerId>) -> BoxFuture<'static, Result<GetLogEventsReply, Status>>
            + Send
            + Sync,
    >,
>;

pub(super) async fn log_events<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    mut request: GetLogEventsRequest,
) -> Result<GetLogEventsReply, AdminError> {
    let name = request.function_name.clone();
    let not_found = || AdminError::not_found(format!("function {name} does not exist")).about(Kind::Function, &[&name]);
    if name.is_empty() && request.log_group.is_empty() {
        return Err(not_found());
    }
    let view = fresh_view(&admin.replica, call, false).await?;
    let function = read::find::<Function>(&view, std::slice::from_ref(&name)).map(|found| found.document);
    // Scanning the logs of all existing functions would take too long.
    request.except_functions = if name.is_empty() { functions_outside(&view, &request.log_group) } else { Vec::new() };
    drop(view);
    let stored = stored_events(admin, call, request.clone()).await;
    let is_stored = matches!(stored, Some(Ok(_)));
    let have_all_stores_failed = matches!(stored, Some(Err(_)));
    let unavailable =
        |_| GetLogEventsReply { unreachable: vec![admin.about.node_id.clone()], ..GetLogEventsReply::default() };
    let mut reply = stored.map(|result| result.unwrap_or_else(unavailable)).unwrap_or_default();
    reply.lacks_stored_events = have_all_stores_failed || reply.unreachable.len() >= TELEMETRY_COPIES;
    if name.is_empty() {
        let owner_ids = permitted_owner_ids(&admin.replica.view(), call, &request.log_group);
        reply.events.retain(|event| event.owner_id.is_empty() || owner_ids.contains(&event.owner_id));
        sort_events(&mut reply.events);
        return Ok(reply);
    }
    match reply.next_ms {
        Some(next_ms) if request.oldest_first => request.to_ms = Some(next_ms),
        Some(next_ms) => request.from_ms = next_ms,
        None => {}
    }
    match function {
        Some(function) if function.code.is_some() => {
            // A search through many pages of old events does not query every data node for each.
            let delivered_ms = admin.replica.clock_ms().saturating_sub(DELIVERY_MS_MAX);
            if reply.next_ms.is_none() || request.to_ms.is_none_or(|to_ms| to_ms > delivered_ms) {
                let query = Test {
                    logs_of: name.clone(),
                    include_platform_events: request.include_platform_events,
                    stores_function_logs: is_stored,
                    ..Test::default()
                };
                let recent = recent_events(admin, call, &query, &request, &function_group(&function)).await;
                reply.missing = recent.missing;
                reply.is_from_memory = !is_stored || recent.memory_since_ms.is_some();
                reply.memory_since_ms = recent.memory_since_ms;
                add_new_events(&mut reply.events, recent.events);
            }
        }
        // As on AWS, a log outlives its function.
        _ if !reply.events.is_empty() || reply.next_ms.is_some() => {}
        _ if reply.lacks_stored_events || reply.incomplete_before_ms.is_some() => {}
        Some(_) => {
            let message = format!("function {name} runs at an external endpoint, so Sluice has no logs for it");
            return Err(AdminError::invalid(
                "functionName",
                message,
                "check the logs of the server behind its endpoint",
            ));
        }
        None => return Err(not_found()),
    }
    sort_events(&mut reply.events);
    Ok(reply)
}

/// Returns the names of the functions whose events in `group`, if they have any, are in a stream of their own.
fn functions_outside(view: &StateView, group: &str) -> Vec<String> {
    let functions = read::all::<Function>(view).into_iter();
    let outside = functions.filter(|function| !function.former_log_groups.contains_key(group));
    outside.map(|function| function.function_name).collect()
}

/// Returns the IDs of the caller and of the owners that may use a log group. Others can have chosen its name before it was created.
fn permitted_owner_ids(view: &StateView, call: &Call, group: &str) -> Vec<String> {
    let ownership = view.ownership(Table::LogGroup, &row_key(group));
    let owner = call.owner();
    let names = ownership.shared_with.iter().map(String::as_str).chain([ownership.team.as_str(), owner.name()]);
    names.map(|name| view.team_id(name).to_string()).collect()
}

/// Returns a page of the stored events that the caller may read, or `None` if the cluster stores none.
pub(crate) async fn stored_events<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    request: GetLogEventsRequest,
) -> Option<Result<GetLogEventsReply, Status>> {
    let read = admin.function_logs.get().filter(|_| admin.replica.view().level() >= FIFTH)?;
    let owner = readable_owner(&admin.replica.view(), call);
    Some(read(request, owner).await)
}

/// Returns the matching events in the data nodes' memory.
async fn recent_events<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    query: &Test,
    request: &GetLogEventsRequest,
    present_group: &str,
) -> GetLogEventsReply {
    let mut call = call.clone();
    call.deadline = call.deadline.min(Instant::now() + NODE_TIMEOUT);
    let responses = query_data_nodes(admin, &call, query).await;
    let memory_since_ms = responses.received.iter().filter_map(|(_, response)| response.memory_since_ms).max();
    let mut events: Vec<LogEvent> = Vec::new();
    for (node_id, tested) in responses.received {
        events.extend(tested.log_events.into_iter().map(|event| LogEvent { node_id: node_id.clone(), ..event }));
    }
    let view = admin.replica.view();
    let mut retention = RetentionFilter::new(&view, admin.replica.clock_ms());
    events.retain(|event| {
        let group = if event.log_group.is_empty() { present_group } else { &event.log_group };
        let is_retained = retention.retains_event(&request.function_name, event);
        is_retained
            && matches(request, group, event)
            && may_read(&view, &call, &event.owner_id, Table::Function, &request.function_name)
    });
    GetLogEventsReply { events, missing: responses.missing, memory_since_ms, ..GetLogEventsReply::default() }
}

fn matches(request: &GetLogEventsRequest, group: &str, event: &LogEvent) -> bool {
    let prefixes = &request.log_stream_prefixes;
    let has_prefix = prefixes.is_empty() || prefixes.iter().any(|prefix| event.log_stream.starts_with(prefix));
    let has_text = |text: &String| {
        [&*event.prefix, &event.message].concat().to_ascii_lowercase().contains(&text.to_ascii_lowercase())
    };
    (request.from_ms..request.to_ms.unwrap_or(u64::MAX)).contains(&event.timestamp)
        && (request.request_id.is_empty() || request.request_id.eq_ignore_ascii_case(&event.request_id))
        && (request.log_group.is_empty() || request.log_group == group)
        && (has_prefix || event.log_stream.is_empty())
        && request.contains.iter().all(has_text)
}

/// Appends the `recent` events that `stored` lacks.
pub(crate) fn add_new_events(stored: &mut Vec<LogEvent>, mut recent: Vec<LogEvent>) {
    let known: HashSet<_> = stored.iter().map(|event| (position(event), &event.message)).collect();
    recent.retain(|event| !known.contains(&(position(event), &event.message)));
    stored.extend(recent);
}

pub(crate) fn sort_events(events: &mut [LogEvent]) {
    // The stable sort preserves the order of events that have no sequence number.
    events.sort_by(|left, right| position(left).cmp(&position(right)));
}

fn position(event: &LogEvent) -> (u64, &str, u64) {
    (event.timestamp, &event.node_id, event.sequence)
}

/// Returns the ID of the only owner whose data the caller may read, or `None` if it may read all.
pub(crate) fn readable_owner(view: &StateView, call: &Call) -> Option<OwnerId> {
    (call.read_scope() != ReadScope::AllOwners).then(|| view.team_id(call.owner().name()))
}

/// Returns whether the caller may read an object's data that is stamped with `owner_id`. Unstamped data belongs to the present owner.
pub(crate) fn may_read(view: &StateView, call: &Call, owner_id: &str, table: Table, id: &str) -> bool {
    readable_owner(view, call).is_none_or(|reader| match owner_id {
        "" => view.for_owner(call.owner()).owns(table, id),
        _ => owner_id == reader.as_str(),
    })
}
