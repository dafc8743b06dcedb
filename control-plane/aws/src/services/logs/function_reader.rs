//! Reads the events that one function wrote to a log group.

use std::ops::Range;

use sluice_model::log_group::FUNCTION_GROUP_PREFIX;
use sluice_proto::admin::GetLogEventsRequest;
use sluice_rpc::admin::functions_client::FunctionsClient;
use tonic::Code;

use super::{
    reader::{Event, Query},
    streams::{Stream, StreamFilter},
};
use crate::{
    client::AdminClient,
    error::Result,
    services::{complete_read::read_complete, listing::Order},
};

/// Returns whether `group` has events of a function that no longer uses it. As on AWS, the group outlives that use.
pub(super) async fn has_function_events(admin: &AdminClient, group: &str) -> Result<bool> {
    let mut reader = match group.strip_prefix(FUNCTION_GROUP_PREFIX) {
        Some(name) => FunctionReader::new(admin, name, group, &StreamFilter::All),
        None => FunctionReader::for_deleted(admin, group, &StreamFilter::All),
    };
    loop {
        let (page, next_ms) = reader.next_page().await?;
        if !page.is_empty() || next_ms.is_none() {
            return Ok(!page.is_empty());
        }
    }
}

pub(super) struct FunctionReader<'a> {
    admin: &'a AdminClient,
    streams: StreamFilter,
    /// The request for the next page.
    request: GetLogEventsRequest,
}

impl<'a> FunctionReader<'a> {
    pub(super) fn new(admin: &'a AdminClient, name: &str, group: &str, streams: &StreamFilter) -> Self {
        // The function's own stream combines those of all its processes.
        let combined = Stream::Function { name: name.to_owned(), group: group.to_owned() };
        let streams = if streams.matches(&combined.name()) { StreamFilter::All } else { streams.clone() };
        let mut reader = Self::for_deleted(admin, group, &streams);
        name.clone_into(&mut reader.request.function_name);
        reader
    }

    /// Reads the events of all functions that no longer exist.
    pub(super) fn for_deleted(admin: &'a AdminClient, group: &str, streams: &StreamFilter) -> Self {
        let request = GetLogEventsRequest {
            include_platform_events: true,
            log_group: group.to_owned(),
            log_stream_prefixes: streams.prefixes(),
            ..GetLogEventsRequest::default()
        };
        Self { admin, streams: streams.clone(), request }
    }

    /// Appends one batch to `events`. If more events remain, returns the first millisecond that was not read.
    pub(super) async fn read_batch(
        mut self,
        range: &Range<u64>,
        query: &Query,
        events: &mut Vec<Event>,
    ) -> Result<Option<u64>> {
        self.request.from_ms = range.start;
        self.request.to_ms = Some(range.end);
        self.request.oldest_first = query.order == Order::Ascending;
        loop {
            let (page, next_ms) = self.next_page().await?;
            // Clients of `GetLogEvents` take a page without new events for the end of the stream.
            let is_new = |event: &Event| query.start.is_none_or(|start| start.time_ms != event.position.time_ms);
            let has_progress = page.iter().any(is_new);
            events.extend(page);
            if has_progress || next_ms.is_none() {
                return Ok(next_ms.map(|next_ms| if self.request.oldest_first { next_ms } else { next_ms - 1 }));
            }
        }
    }

    /// Returns events that include each stream's first one in `order`.
    pub(super) async fn stream_starts(mut self, order: Order) -> Result<Vec<Event>> {
        self.request.first_of_each_stream = true;
        self.request.oldest_first = order == Order::Ascending;
        let mut events = Vec::new();
        loop {
            let (page, next_ms) = self.next_page().await?;
            events.extend(page);
            if next_ms.is_none() {
                return Ok(events);
            }
        }
    }

    /// Returns a page, and its boundary with the next one.
    async fn next_page(&mut self) -> Result<(Vec<Event>, Option<u64>)> {
        let client = FunctionsClient::new(self.admin.channel()).max_decoding_message_size(usize::MAX);
        let query = || async { client.clone().get_log_events(self.request.clone()).await };
        let reply = match read_complete(query).await {
            // The function is deleted or remote, and has no events in this range.
            Err(status) if matches!(status.code(), Code::NotFound | Code::InvalidArgument) => {
                return Ok((Vec::new(), None));
            }
            result => result?,
        };
        match reply.next_ms {
            Some(next_ms) if self.request.oldest_first => self.request.from_ms = next_ms,
            next_ms => self.request.to_ms = next_ms,
        }
        let requested = &self.request.function_name;
        let events = reply.events.into_iter().map(|event| {
            let name = if requested.is_empty() { &event.function_name } else { requested };
            let stream = if event.log_stream.is_empty() { format!("sluice/{name}") } else { event.log_stream };
            Event::new(stream, event.timestamp, &event.node_id, &event.request_id, event.prefix + &event.message)
        });
        Ok((events.filter(|event| self.streams.matches(&event.stream)).collect(), reply.next_ms))
    }
}
