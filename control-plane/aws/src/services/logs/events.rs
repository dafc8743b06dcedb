//! Log streams and their events.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    errors::{checked_limit, client_error, constraint, invalid_parameter, invalid_token},
    filter_pattern::FilterPattern,
    function_reader::FunctionReader,
    groups::{PAGE_SIZE_MAX, group_arn, group_name},
    reader::{self, Event, Position, Query},
    streams::{Stream, StreamFilter, streams_of},
};
use crate::{
    client::AdminClient,
    error::{AwsError, Result},
    operation::{Call, Operation, operations},
    services::listing::{self, Order},
};

pub(super) const OPERATIONS: &[Operation] = operations! {
    FilterLogEvents => filter;
    GetLogEvents => get;
    DescribeLogStreams => describe_streams;
};

/// The maximum number of log events per page, as on AWS.
const EVENTS_MAX: usize = 10_000;

/// The members of `FilterLogEvents` and `GetLogEvents`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct EventsInput {
    log_stream_name: Option<String>,
    log_stream_names: Option<Vec<String>>,
    log_stream_name_prefix: Option<String>,
    start_time: Option<u64>,
    end_time: Option<u64>,
    filter_pattern: Option<String>,
    start_from_head: Option<bool>,
    limit: Option<i64>,
    next_token: Option<String>,
}

impl EventsInput {
    /// Builds the log query for this request. `end_time` is exclusive, and the sort order in a pagination token overrides the requested
    /// one.
    fn query(&self, default_order: Order, streams: StreamFilter) -> Result<Query, AwsError> {
        let token = self.next_token.as_deref().map(|token| parse_token(token).ok_or_else(invalid_token)).transpose()?;
        let requested = self.start_from_head.map(|head| if head { Order::Ascending } else { Order::Descending });
        let pattern = self.filter_pattern.as_deref().filter(|pattern| !pattern.trim().is_empty());
        let invalid_pattern = |problem| invalid_parameter(format!("Invalid filter pattern: {problem}"));
        Ok(Query {
            range: self.start_time.unwrap_or(0)..self.end_time.unwrap_or(u64::MAX),
            order: token.map(|(order, _)| order).or(requested).unwrap_or(default_order),
            start: token.map(|(_, position)| position),
            streams,
            pattern: pattern.map(FilterPattern::parse).transpose().map_err(invalid_pattern)?,
            limit: checked_limit(self.limit, EVENTS_MAX)?,
        })
    }
}

fn token(order: Order, position: Position) -> String {
    let direction = if order == Order::Ascending { 'f' } else { 'b' };
    format!("{direction}/{}/{}", position.time_ms, position.index)
}

fn parse_token(token: &str) -> Option<(Order, Position)> {
    let (order, position) = match token.split_once('/')? {
        ("f", position) => (Order::Ascending, position),
        ("b", position) => (Order::Descending, position),
        _ => return None,
    };
    let (time_ms, index) = position.split_once('/')?;
    Some((order, Position { time_ms: time_ms.parse().ok()?, index: index.parse().ok()? }))
}

fn render(event: &Event) -> Value {
    let time_ms = event.position.time_ms;
    json!({"timestamp": time_ms, "message": event.message, "ingestionTime": time_ms})
}

async fn filter(call: Call) -> Result<Value> {
    let input: EventsInput = call.input.members()?;
    let by_prefix = || StreamFilter::from_prefix(input.log_stream_name_prefix.clone());
    let selected = input.log_stream_names.clone().map_or_else(by_prefix, StreamFilter::Names);
    let mut query = input.query(Order::Ascending, selected)?;
    // This operation includes the end time.
    query.range.end = query.range.end.saturating_add(1);
    if input.log_stream_names.is_some() && input.log_stream_name_prefix.is_some() {
        return Err(invalid_parameter("logStreamNames and logStreamNamePrefix are mutually exclusive.").into());
    }
    let streams = streams_of(&call.admin, &group_name(&call)?).await?;
    let page = reader::read(&call.admin, &streams, &query).await?;
    let events = page.events.iter().map(|event| {
        let mut rendered = render(event);
        rendered["logStreamName"] = event.stream.as_str().into();
        rendered["eventId"] = event.id().into();
        rendered
    });
    let next_token = page.next.map(|position| token(query.order, position));
    Ok(json!({"events": events.collect::<Vec<_>>(), "searchedLogStreams": [], "nextToken": next_token}))
}

/// Handles `GetLogEvents`. As on AWS, events are in time order, and the request's token is returned unchanged at the end of the stream.
async fn get(call: Call) -> Result<Value> {
    let input: EventsInput = call.input.members()?;
    let name = input.log_stream_name.clone().ok_or_else(|| invalid_parameter("logStreamName is required."))?;
    let query = input.query(Order::Descending, StreamFilter::Names(vec![name.clone()]))?;
    let streams = streams_of(&call.admin, &group_name(&call)?).await?;
    let mut events = reader::read(&call.admin, &streams, &query).await?.events;
    let is_known = !events.is_empty() || streams.iter().any(|stream| stream.name() == name);
    if !is_known && time_spans(&call.admin, &streams, &query.streams).await?.is_empty() {
        return Err(client_error("ResourceNotFoundException", "The specified log stream does not exist.").into());
    }
    events.sort_by_key(|event| event.position);
    let start = query.start.unwrap_or(Position { time_ms: query.range.start, index: 0 });
    let first = events.first().map_or(start, |event| event.position);
    let after_last =
        events.last().map_or(start, |event| Position { index: event.position.index + 1, ..event.position });
    Ok(json!({
        "events": events.iter().map(render).collect::<Vec<_>>(),
        "nextForwardToken": token(Order::Ascending, after_last),
        "nextBackwardToken": token(Order::Descending, first),
    }))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DescribeStreamsInput {
    log_stream_name_prefix: Option<String>,
    order_by: Option<String>,
    descending: Option<bool>,
    limit: Option<i64>,
    next_token: Option<String>,
}

/// Returns the time of a stream's first event in `order`.
async fn first_time_ms(admin: &AdminClient, stream: &Stream, order: Order) -> Result<Option<u64>> {
    let query = Query { range: 0..u64::MAX, order, start: None, streams: StreamFilter::All, pattern: None, limit: 1 };
    let page = reader::read(admin, &BTreeSet::from([stream.clone()]), &query).await?;
    Ok(page.events.first().map(|event| event.position.time_ms))
}

/// Returns the times of the first and last event of each stream that `filter` selects.
///
/// The stream that combines a function's processes is included only if the filter names it, so that a client that reads every stream gets
/// each event once.
async fn time_spans(
    admin: &AdminClient,
    streams: &BTreeSet<Stream>,
    filter: &StreamFilter,
) -> Result<BTreeMap<String, (u64, u64)>> {
    let mut spans = BTreeMap::new();
    for stream in streams {
        let name = stream.name();
        if let Stream::Function { group, .. } | Stream::DeletedFunctions { group } = stream {
            let is_combined = !matches!(filter, StreamFilter::All) && filter.matches(&name);
            for order in [Order::Ascending, Order::Descending] {
                let reader = match stream {
                    Stream::Function { name: function, .. } => FunctionReader::new(admin, function, group, filter),
                    _ => FunctionReader::for_deleted(admin, group, filter),
                };
                for event in reader.stream_starts(order).await? {
                    let name = if is_combined { name.clone() } else { event.stream };
                    let time_ms = event.position.time_ms;
                    let span = spans.entry(name).or_insert((time_ms, time_ms));
                    *span = (time_ms.min(span.0), time_ms.max(span.1));
                }
            }
        } else if filter.matches(&name)
            && let Some(first_ms) = first_time_ms(admin, stream, Order::Ascending).await?
        {
            let last_ms = first_time_ms(admin, stream, Order::Descending).await?.unwrap_or(first_ms);
            spans.insert(name, (first_ms, last_ms));
        }
    }
    Ok(spans)
}

/// Lists only streams that have events, because AWS creates a stream with its first event.
async fn describe_streams(call: Call) -> Result<Value> {
    let input: DescribeStreamsInput = call.input.members()?;
    let limit = checked_limit(input.limit, PAGE_SIZE_MAX)?;
    let is_by_time = match input.order_by.as_deref() {
        None | Some("LogStreamName") => false,
        Some("LastEventTime") if input.log_stream_name_prefix.is_none() => true,
        Some("LastEventTime") => {
            return Err(invalid_parameter("Cannot order by LastEventTime with a logStreamNamePrefix.").into());
        }
        Some(other) => {
            return Err(constraint("orderBy", other, "satisfy enum value set: [LogStreamName, LastEventTime]").into());
        }
    };
    let group = group_name(&call)?;
    let arn = group_arn(&call.admin.account().await?, &group);
    let mut streams = BTreeMap::new();
    let all = streams_of(&call.admin, &group).await?;
    let filter = StreamFilter::from_prefix(input.log_stream_name_prefix);
    for (name, (first_ms, last_ms)) in time_spans(&call.admin, &all, &filter).await? {
        let rendered = json!({
            "logStreamName": name,
            "creationTime": first_ms,
            "firstEventTimestamp": first_ms,
            "lastEventTimestamp": last_ms,
            "lastIngestionTime": last_ms,
            "arn": format!("{arn}:log-stream:{name}"),
            "storedBytes": 0,
        });
        streams.insert(if is_by_time { format!("{last_ms:020}{name}") } else { name }, rendered);
    }
    let order = if input.descending == Some(true) { Order::Descending } else { Order::Ascending };
    let (page, next_token) =
        listing::page(streams, order, limit, input.next_token.as_deref()).ok_or_else(invalid_token)?;
    Ok(json!({"logStreams": page, "nextToken": next_token}))
}
