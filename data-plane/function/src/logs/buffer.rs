//! The recent log events of one function.
//!
//! Platform events have a limit of their own, so they never displace output. They are also dropped with the output that follows them, so
//! an invocation whose output is gone does not look silent.

use std::collections::VecDeque;
use std::sync::Arc;

use sluice_model::owner::OwnerId;
use sluice_proto::admin::LogEvent;

use super::level::Level;
use super::platform::{PlatformEvent, Report};
use super::source::Source;

/// Maximum bytes of output per function.
pub(super) const LOG_BYTES_MAX: usize = 256 * 1024;
/// The overhead in bytes counted for each entry, in addition to its message.
const ENTRY_BYTES: usize = 128;
/// Maximum platform events per function. An invocation has two.
const PLATFORM_EVENTS_MAX: usize = 2_048;

/// The time and origin of an event.
#[derive(Debug, Clone)]
pub(super) struct Header {
    pub(super) time_ms: u64,
    pub(super) request_id: Arc<str>,
    pub(super) owner: Option<OwnerId>,
    /// The process, or `None` for a message of the node.
    pub(super) source: Option<Arc<Source>>,
}

/// A line or record of output.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) text: Box<str>,
    pub(super) level: Option<Level>,
    /// The length of the start of `text` that becomes [`LogEvent::prefix`].
    pub(super) prefix_bytes: u8,
}

#[derive(Debug)]
struct Stored<T> {
    /// Orders the events of both queues.
    sequence: u64,
    header: Header,
    content: T,
}

/// The kinds of events that a read returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Selection {
    Output,
    All,
}

#[derive(Debug, Default)]
pub(super) struct Buffer {
    output: VecDeque<Stored<Message>>,
    output_bytes: usize,
    /// The header of the newest output that was dropped.
    last_dropped: Option<Header>,
    platform: VecDeque<Stored<PlatformEvent>>,
    sequence: u64,
}

impl Message {
    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.text.len() - usize::from(self.prefix_bytes)
    }
}

impl Header {
    fn event(&self, message: String) -> LogEvent {
        let source = self.source.as_deref();
        LogEvent {
            timestamp: self.time_ms,
            message,
            request_id: self.request_id.as_ref().to_owned(),
            owner_id: self.owner.as_ref().map(OwnerId::to_string).unwrap_or_default(),
            log_group: source.map(|source| source.group.clone()).unwrap_or_default(),
            log_stream: source.map(|source| source.stream.clone()).unwrap_or_default(),
            ..LogEvent::default()
        }
    }
}

impl Buffer {
    pub(super) fn push_output(&mut self, header: Header, content: Message) {
        self.sequence += 1;
        self.output_bytes += content.bytes();
        self.output.push_back(Stored { sequence: self.sequence, header, content });
        while self.output_bytes > LOG_BYTES_MAX
            && let Some(oldest) = self.output.pop_front()
        {
            self.output_bytes -= oldest.content.bytes();
            while self.platform.front().is_some_and(|event| event.sequence < oldest.sequence) {
                self.platform.pop_front();
            }
            self.last_dropped = Some(oldest.header);
        }
    }

    /// Returns a note that takes the place of the dropped output, if there is any.
    pub(super) fn overflow_note(&self) -> Option<LogEvent> {
        let header = self.last_dropped.as_ref()?;
        let kib = LOG_BYTES_MAX / 1024;
        let message = format!("[Sluice] Older output was dropped: a data node retains {kib} KiB for each function.");
        Some(LogEvent { request_id: String::new(), ..header.event(message) })
    }

    pub(super) fn push_platform(&mut self, header: Header, content: PlatformEvent) {
        if self.platform.len() == PLATFORM_EVENTS_MAX {
            self.platform.pop_front();
        }
        self.sequence += 1;
        self.platform.push_back(Stored { sequence: self.sequence, header, content });
    }

    /// Removes the last platform event of a process.
    pub(super) fn pop_platform(&mut self, source: &Arc<Source>) {
        let is_own = |header: &Header| header.source.as_ref().is_some_and(|own| Arc::ptr_eq(own, source));
        if let Some(index) = self.platform.iter().rposition(|event| is_own(&event.header)) {
            self.platform.remove(index);
        }
    }

    /// Returns the last failed initialization of `version`.
    pub(super) fn last_init_failure(&self, version: &str) -> Option<(Header, Report)> {
        self.platform.iter().rev().find_map(|Stored { header, content, .. }| match content {
            PlatformEvent::InitFailed(report) if header.source.as_ref()?.version == version => {
                Some((header.clone(), report.clone()))
            }
            _ => None,
        })
    }

    /// Returns whether there is a platform event of this request.
    pub(super) fn has_invocation(&self, request_id: &str) -> bool {
        self.platform.iter().any(|event| &*event.header.request_id == request_id)
    }

    /// Returns the events of one request or of all, oldest first.
    pub(super) fn events(&self, selection: Selection, request_id: Option<&str>) -> Vec<LogEvent> {
        let matches = |header: &Header| request_id.is_none_or(|id| &*header.request_id == id);
        let mut events = Vec::new();
        for Stored { sequence, header, content } in self.output.iter().filter(|event| matches(&event.header)) {
            let (prefix, message) = content.text.split_at(content.prefix_bytes.into());
            let (prefix, level) = (prefix.to_owned(), content.level.map_or("", Level::name).to_owned());
            events.push((*sequence, LogEvent { prefix, level, ..header.event(message.to_owned()) }));
        }
        let platform = self.platform.iter().filter(|event| selection == Selection::All && matches(&event.header));
        for Stored { sequence, header, content } in platform {
            let Some(source) = &header.source else { continue };
            let messages = content.render(&header.request_id, header.time_ms, source);
            events.extend(messages.into_iter().map(|message| (*sequence, header.event(message))));
        }
        events.sort_by_key(|(sequence, _)| *sequence);
        events.into_iter().map(|(_, event)| event).collect()
    }
}

#[cfg(test)]
mod tests {
    use sluice_proto::model::Function;

    use super::*;

    #[test]
    fn platform_events_are_shed_before_output() {
        let source = Some(Arc::new(Source::new(&Function::default(), "1", 0)));
        let header =
            |id: usize| Header { time_ms: 0, request_id: id.to_string().into(), owner: None, source: source.clone() };
        let message = |text: String| Message { text: text.into(), level: None, prefix_bytes: 0 };
        let mut buffer = Buffer::default();
        buffer.push_output(header(0), message("rare".to_owned()));
        (1..=10_000).for_each(|id| buffer.push_platform(header(id), PlatformEvent::Start));
        let events = buffer.events(Selection::All, None);
        assert_eq!((events.len(), events[0].message.as_str()), (1 + PLATFORM_EVENTS_MAX, "rare"));
        assert_eq!(events.last().unwrap().message, "START RequestId: 10000 Version: 1");

        (0..10).for_each(|_| buffer.push_output(header(10_000), message("x".repeat(LOG_BYTES_MAX / 5))));
        assert_eq!(buffer.events(Selection::All, None), buffer.events(Selection::Output, None));
    }
}
