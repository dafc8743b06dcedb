//! Reads the stored events of functions from all control nodes.
//!
//! A page covers whole milliseconds, so that a time is all that the next page needs, and the caller can add events that are not stored yet.

use std::collections::HashMap;

use sluice_model::{
    function_log::{level_name, split_prefix},
    owner::OwnerId,
};
use sluice_proto::{
    admin::{GetLogEventsReply, GetLogEventsRequest, LogEvent},
    telemetry::{FunctionFilter, GetLinesRequest, KeptLine, Log, TeamFilter},
};
use tonic::Status;
use uuid::Uuid;

use super::{merge::LogQuery, query::read_page};
use crate::querier::ClusterQuerier;

/// With the size limit of a page's text, this many events stay below the 4 MiB that gRPC clients accept by default.
const EVENTS_MAX: u32 = 4_000;

impl ClusterQuerier {
    /// Returns a page of stored events, in the direction of reading. An empty function name selects all functions, and `owner` limits the
    /// events to those of one owner.
    ///
    /// # Errors
    /// No control node has responded.
    pub async fn function_events(
        &self,
        request: GetLogEventsRequest,
        owner: Option<OwnerId>,
    ) -> Result<GetLogEventsReply, Status> {
        let inner = &self.this().inner;
        let Some(mut request) = to_store_request(request, &inner.settings.cluster_id, owner) else {
            return Ok(GetLogEventsReply::default());
        };
        let stores = self.all().await;
        let first_ms = if request.newest_first { request.to_ms.saturating_sub(1) } else { request.from_ms };
        let query_start_ms = LogQuery::new(request.clone(), inner.now_ms()).start_ms;
        let mut lines = Vec::new();
        let (end_ms, unreachable, coverage) = loop {
            let (page, unreachable) = read_page(&stores, &LogQuery::new(request.clone(), inner.now_ms())).await?;
            lines.extend(page.lines);
            // The last millisecond may be incomplete, so the page needs another one.
            let start_ms = lines.first().map_or(first_ms, time_ms);
            let has_progress = |end_ms| if request.newest_first { end_ms < start_ms } else { end_ms > start_ms };
            if page.end_ms.is_none_or(has_progress) {
                break (page.end_ms, unreachable, page.coverage);
            }
            request.shown = page.next_cursor;
        };
        lines.retain(|line| Some(time_ms(line)) != end_ms);
        remove_unrelated_crashes(&mut lines);
        Ok(GetLogEventsReply {
            events: lines.into_iter().map(to_event).collect(),
            next_ms: end_ms.map(|end_ms| end_ms + u64::from(request.newest_first)),
            unreachable,
            incomplete_before_ms: self.with_early_removals(query_start_ms, coverage).incomplete_before_ms,
            ..GetLogEventsReply::default()
        })
    }
}

/// Retains the crash of a data node only if the page has an earlier event from that node.
fn remove_unrelated_crashes(lines: &mut Vec<KeptLine>) {
    let mut first_times = HashMap::new();
    for line in lines.iter().filter(|line| !line.killed) {
        let first_ms = first_times.entry(line.node_id.clone()).or_insert(u64::MAX);
        *first_ms = time_ms(line).min(*first_ms);
    }
    lines.retain(|line| first_times.get(&line.node_id).is_some_and(|first_ms| *first_ms <= time_ms(line)));
}

/// Returns `None` if nothing can match.
fn to_store_request(request: GetLogEventsRequest, cluster_id: &str, owner: Option<OwnerId>) -> Option<GetLinesRequest> {
    let request_id = match request.request_id.as_str() {
        "" => Vec::new(),
        text => Uuid::parse_str(text).ok()?.into_bytes().to_vec(),
    };
    let mut except_functions = request.except_functions;
    except_functions.sort_unstable();
    Some(GetLinesRequest {
        cluster_id: cluster_id.to_owned(),
        log: Log::Execution.into(),
        from_ms: request.from_ms,
        to_ms: request.to_ms.unwrap_or(u64::MAX),
        contains: request.contains,
        request_id: request_id.into(),
        newest_first: !request.oldest_first,
        lines_max: EVENTS_MAX,
        team_filter: owner.map(|owner| TeamFilter { ids: Vec::new(), owner_id: owner.to_string() }),
        function: Some(FunctionFilter {
            function_name: request.function_name,
            include_platform_events: request.include_platform_events,
            log_group: request.log_group,
            log_stream_prefixes: request.log_stream_prefixes,
            first_of_each_stream: request.first_of_each_stream,
            except_functions,
        }),
        ..GetLinesRequest::default()
    })
}

fn time_ms(line: &KeptLine) -> u64 {
    line.place.as_ref().map_or(0, |place| place.time_ms)
}

fn to_event(line: KeptLine) -> LogEvent {
    let head = line.function.unwrap_or_default();
    let (prefix, message) = split_prefix(&head, &line.text);
    let node_id = &line.node_id;
    let message = match line.lost {
        0 if line.killed => format!("[Sluice] Data node {node_id} was killed; its last log events may be missing."),
        0 => message.to_owned(),
        lost => format!("[Sluice] Data node {node_id} dropped {lost} log events."),
    };
    let request_id = Uuid::from_slice(&line.request_id).ok().filter(|id| !id.is_nil());
    LogEvent {
        timestamp: time_ms(&line),
        message,
        request_id: request_id.map(|id| id.to_string()).unwrap_or_default(),
        level: level_name(&head).to_owned(),
        prefix: prefix.to_owned(),
        sequence: head.sequence,
        node_id: line.node_id,
        function_name: line.function_name,
        owner_id: line.owner_id,
        log_group: line.log_group,
        log_stream: line.log_stream,
    }
}
