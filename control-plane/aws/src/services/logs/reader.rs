//! Reads the events of several streams in time order, one page at a time.
//!
//! Every read covers whole milliseconds. An event's position and ID depend only on the events of its millisecond, so they are
//! the same for any time range, filter and page size.

use std::{
    collections::{BTreeSet, HashMap},
    ops::Range,
    time::{SystemTime, UNIX_EPOCH},
};

use sluice_model::{Digest, limits::LOG_LINES_MAX};
use sluice_proto::admin::{LogLine, QueryLogsRequest};
use sluice_rpc::admin::logs_client::LogsClient;

use super::{
    filter_pattern::FilterPattern,
    function_reader::FunctionReader,
    streams::{Stream, StreamFilter},
};
use crate::{
    client::AdminClient,
    error::Result,
    services::{complete_read::read_complete, listing::Order},
};

/// The maximum total size of the log messages in one page, as on AWS.
const PAGE_BYTES_MAX: usize = 1 << 20;
const BATCH_LINES_MIN: usize = 100;
/// The delay before request logs become readable, so that all data nodes can deliver their lines. Without it, a client that tails the log
/// would skip late lines.
const SETTLE_MS: u64 = 1_000;

/// A pagination cursor that points just before a log event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) time_ms: u64,
    /// The number of earlier events in the same millisecond.
    pub(super) index: u32,
}

#[derive(Debug)]
pub(super) struct Event {
    pub(super) position: Position,
    pub(super) stream: String,
    pub(super) message: String,
    /// A hash of the stream, node, request and message.
    hash: u64,
    /// The number of earlier events with the same hash in the same millisecond.
    repetition: u32,
}

impl Event {
    pub(super) fn new(stream: String, time_ms: u64, node_id: &str, request_id: &str, message: String) -> Self {
        let digest = Digest::of([stream.as_str(), node_id, request_id, &message].join("\n").as_bytes());
        let hash = digest.as_bytes().iter().take(8).fold(0, |hash, byte| (hash << 8) | u64::from(*byte));
        Self { position: Position { time_ms, index: 0 }, stream, message, hash, repetition: 0 }
    }

    fn from_line(stream: &Stream, line: LogLine) -> Self {
        let LogLine { time_ms, node_id, request_id, text, lost, killed, .. } = line;
        let message = match (lost, killed) {
            (0, false) => text,
            (0, true) => format!("[Sluice] Data node {node_id} was killed; its last log lines may be missing."),
            _ => format!("[Sluice] Data node {node_id} lost {lost} log lines."),
        };
        Self::new(stream.name(), time_ms, &node_id, &request_id, message)
    }

    pub(super) fn id(&self) -> String {
        format!("{:013}{:020}{:06}", self.position.time_ms, self.hash, self.repetition)
    }
}

#[derive(Debug)]
pub(super) struct Query {
    /// The time range to read, in Unix milliseconds.
    pub(super) range: Range<u64>,
    pub(super) order: Order,
    /// Where the previous page ended.
    pub(super) start: Option<Position>,
    pub(super) streams: StreamFilter,
    pub(super) pattern: Option<FilterPattern>,
    pub(super) limit: usize,
}

#[derive(Debug)]
pub(super) struct EventPage {
    /// The page's events, in the requested order. With a filter pattern, a page can be empty although more pages follow.
    pub(super) events: Vec<Event>,
    /// The position at which the next page starts; `None` on the last page.
    pub(super) next: Option<Position>,
}

/// Returns one page of the events in `streams`.
pub(super) async fn read(admin: &AdminClient, streams: &BTreeSet<Stream>, query: &Query) -> Result<EventPage> {
    let mut range = query.range.clone();
    match (query.start, query.order) {
        (Some(start), Order::Ascending) => range.start = range.start.max(start.time_ms),
        (Some(start), Order::Descending) => range.end = range.end.min(start.time_ms.saturating_add(1)),
        (None, _) => {}
    }
    let is_selected =
        |stream: &&Stream| !matches!(stream, Stream::Stage { .. }) || query.streams.matches(&stream.name());
    let streams: Vec<_> = streams.iter().filter(is_selected).collect();
    if streams.iter().any(|stream| matches!(stream, Stream::Stage { .. })) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        range.end = range.end.min(u64::try_from(now.as_millis()).unwrap_or(u64::MAX).saturating_sub(SETTLE_MS));
    }
    let mut events = Vec::new();
    let mut next = None;
    for stream in streams {
        if range.is_empty() {
            break;
        }
        // The other streams are complete only up to the point where this one stops.
        match (read_stream(admin, stream, &range, query, &mut events).await?, query.order) {
            (Some(time_ms), Order::Ascending) => {
                range.end = time_ms;
                next = Some(time_ms);
            }
            (Some(time_ms), Order::Descending) => {
                range.start = time_ms + 1;
                next = Some(time_ms + 1);
            }
            (None, _) => {}
        }
        events.retain(|event| range.contains(&event.position.time_ms));
    }
    assign_positions(&mut events);
    Ok(select(events, query, next.map(|time_ms| Position { time_ms, index: 0 })))
}

/// Appends one batch of a log stream to `events`, oldest first. If more events remain, returns the timestamp at which the batch ended.
async fn read_stream(
    admin: &AdminClient,
    stream: &Stream,
    range: &Range<u64>,
    query: &Query,
    events: &mut Vec<Event>,
) -> Result<Option<u64>> {
    let (log, api_id, stage) = match stream {
        Stream::Stage { log, api_id, stage } => (*log, api_id.clone(), stage.clone()),
        Stream::Function { name, group } => {
            return FunctionReader::new(admin, name, group, &query.streams).read_batch(range, query, events).await;
        }
        Stream::DeletedFunctions { group } => {
            return FunctionReader::for_deleted(admin, group, &query.streams).read_batch(range, query, events).await;
        }
    };
    let lines_max = LOG_LINES_MAX as usize;
    let size = if query.pattern.is_some() { lines_max } else { (query.limit + BATCH_LINES_MIN).min(lines_max) };
    let mut request = QueryLogsRequest {
        api_id,
        stage,
        log: log.into(),
        from_ms: range.start,
        to_ms: Some(range.end),
        newest_first: query.order == Order::Descending,
        page_size: u32::try_from(size).ok(),
        ..QueryLogsRequest::default()
    };
    let client = LogsClient::new(admin.channel()).max_decoding_message_size(usize::MAX);
    let mut lines: Vec<LogLine> = Vec::new();
    let stop_ms = loop {
        let reply = read_complete(|| async { client.clone().query(request.clone()).await }).await?;
        lines.extend(reply.items);
        if !reply.more {
            break None;
        }
        // The last millisecond may be incomplete, so a batch must contain another one to make progress.
        let times = lines.iter().map(|line| line.time_ms);
        let mut unread = times.filter(|time_ms| query.start.is_none_or(|start| start.time_ms != *time_ms));
        if let (Some(first), Some(last)) = (unread.next(), unread.next_back())
            && first != last
        {
            break Some(last);
        }
        request.page_token = Some(reply.next_page_token);
    };
    if request.newest_first {
        lines.reverse();
    }
    events.extend(lines.into_iter().map(|line| Event::from_line(stream, line)));
    Ok(stop_ms)
}

/// Sorts events by time and numbers them within each millisecond.
fn assign_positions(events: &mut [Event]) {
    events.sort_by_key(|event| event.position.time_ms);
    for millisecond in events.chunk_by_mut(|left, right| left.position.time_ms == right.position.time_ms) {
        let mut repetitions = HashMap::<u64, u32>::new();
        for (index, event) in (0..).zip(millisecond) {
            let count = repetitions.entry(event.hash).or_default();
            event.position.index = index;
            event.repetition = *count;
            *count += 1;
        }
    }
}

/// Filters sorted `events` and truncates them to one page. `end` is the cursor after `events`, or `None` if the log has no more.
fn select(mut events: Vec<Event>, query: &Query, end: Option<Position>) -> EventPage {
    let is_ascending = query.order == Order::Ascending;
    if !is_ascending {
        events.reverse();
    }
    let unread =
        events.into_iter().filter(|event| query.start.is_none_or(|start| (event.position >= start) == is_ascending));
    let matching = unread.filter(|event| query.pattern.as_ref().is_none_or(|pattern| pattern.matches(&event.message)));
    let mut events = Vec::new();
    let mut bytes = 0;
    for event in matching {
        bytes += event.message.len();
        if events.len() == query.limit || (bytes > PAGE_BYTES_MAX && !events.is_empty()) {
            let index = event.position.index + u32::from(!is_ascending);
            return EventPage { events, next: Some(Position { index, ..event.position }) };
        }
        events.push(event);
    }
    EventPage { events, next: end }
}
