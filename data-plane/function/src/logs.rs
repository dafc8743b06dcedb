//! The recent log events of a node's functions, in memory.
//!
//! `framing` splits a process's output into entries, and `writer` puts them in the function's `buffer`, with the `platform`
//! events of each invocation. The buffer is lost on restart; `printed` sends each request's output to the control nodes for storage.

mod buffer;
pub(crate) mod framing;
mod level;
pub(crate) mod owner;
pub(crate) mod platform;
pub(crate) mod printed;
mod source;
pub(crate) mod writer;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use sluice_compile::LocalFunction;
use sluice_proto::admin::LogEvent;

use self::buffer::{Buffer, Header, Message, Selection};
use self::owner::OutputOwner;
use self::platform::PlatformEvent;
use self::printed::{Sinks, lines};

/// The size of an invocation's log tail, as on AWS.
const TAIL_BYTES: usize = 4 * 1024;

/// The logs of a node's functions. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Logs {
    by_function: Arc<Mutex<BTreeMap<String, Buffer>>>,
    pub(crate) sinks: Sinks,
    /// The owner of the lines that this clone writes.
    pub(crate) owner: OutputOwner,
}

fn now_ms() -> u64 {
    unix_ms(SystemTime::now())
}

fn unix_ms(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

impl Logs {
    /// Returns the buffered output of `function`, oldest first.
    pub fn of(&self, function: &str) -> Vec<LogEvent> {
        self.lock().get(function).map(|buffer| buffer.events(Selection::Output, None)).unwrap_or_default()
    }

    /// Like [`Self::of`], with the events that describe each invocation, such as `START`, `END` and `REPORT`.
    pub fn with_platform_events(&self, function: &str) -> Vec<LogEvent> {
        self.lock().get(function).map(|buffer| buffer.events(Selection::All, None)).unwrap_or_default()
    }

    /// Returns a note that older output of `function` was dropped, with the time of the last dropped event.
    pub fn overflow_note(&self, function: &str) -> Option<LogEvent> {
        self.lock().get(function).and_then(Buffer::overflow_note)
    }

    /// Returns the output of any function for `request_id`, oldest first. It is split into lines, like the stored execution log.
    pub fn of_request(&self, request_id: &str) -> Vec<LogEvent> {
        let mut events = Vec::new();
        for (name, buffer) in self.lock().iter() {
            for event in buffer.events(Selection::Output, Some(request_id)) {
                let LogEvent { timestamp, owner_id, message, .. } = event;
                events.extend(lines(&message).map(|line| LogEvent {
                    timestamp,
                    message: line.to_owned(),
                    request_id: request_id.to_owned(),
                    function_name: name.clone(),
                    owner_id: owner_id.clone(),
                    ..LogEvent::default()
                }));
            }
        }
        events.sort_by_key(|event| event.timestamp);
        events
    }

    /// Returns the end of an invocation's events as text, or `None` if the invocation is unknown. AWS: `LogResult`.
    pub fn tail(&self, request_id: &str) -> Option<String> {
        let logs = self.lock();
        let buffer = logs.values().find(|buffer| buffer.has_invocation(request_id))?;
        let events = buffer.events(Selection::All, Some(request_id));
        drop(logs);
        let mut text: String = events.iter().flat_map(|event| [&*event.prefix, &*event.message, "\n"]).collect();
        let start = (text.len().saturating_sub(TAIL_BYTES)..text.len()).find(|index| text.is_char_boundary(*index));
        Some(text.split_off(start.unwrap_or(0)))
    }

    /// Appends a message of the node and returns its timestamp, in Unix milliseconds.
    pub(crate) fn write(&self, function: &str, request_id: &str, message: &str) -> u64 {
        let time_ms = now_ms();
        let header = Header { time_ms, request_id: request_id.into(), owner: self.owner.id(), source: None };
        let message = Message { text: message.into(), level: None, prefix_bytes: 0 };
        self.update(function, |buffer| buffer.push_output(header, message));
        time_ms
    }

    /// Logs an invocation that fails because its process did not start. As on Lambda, it has the duration of the initialization.
    pub(crate) fn report_unstarted(&self, function: &LocalFunction, request_id: &str) {
        self.update(&function.document.function_name, |buffer| {
            let Some((header, report)) = buffer.last_init_failure(&function.version) else { return };
            let header = Header { time_ms: now_ms(), request_id: request_id.into(), ..header };
            buffer.push_platform(header.clone(), PlatformEvent::Start);
            buffer.push_platform(header, PlatformEvent::Report(report));
        });
    }

    /// Flushes pending per-request output to the log sinks. Call this about once a second, and before the node stops.
    pub fn hand_over(&self) {
        self.sinks.hand_over();
    }

    /// Drops the logs of every function for which `is_there` returns false.
    pub(crate) fn keep(&self, is_there: impl Fn(&str) -> bool) {
        self.lock().retain(|function, _| is_there(function));
    }

    fn update(&self, function: &str, change: impl FnOnce(&mut Buffer)) {
        let mut logs = self.lock();
        match logs.get_mut(function) {
            Some(buffer) => change(buffer),
            None => change(logs.entry(function.to_owned()).or_default()),
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Buffer>> {
        self.by_function.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::buffer::LOG_BYTES_MAX;
    use super::*;

    #[test]
    fn the_newest_lines_of_each_function_are_kept() {
        let logs = Logs::default();
        assert!(logs.write("other", "", "one") > 0);
        let long = "x".repeat(16 * 1024);
        for number in 0..100 {
            logs.write("loud", &number.to_string(), &long);
        }
        let retained = logs.of("loud");
        assert!(retained.len() > 10 && retained.len() * long.len() <= LOG_BYTES_MAX, "{}", retained.len());
        assert_eq!(retained.last().unwrap().request_id, "99");
        assert_eq!(logs.of("other").len(), 1);
        logs.write("other", "99", "two");
        let written = logs.of_request("99").into_iter().map(|event| event.message.len());
        assert_eq!(written.collect::<Vec<_>>(), [long.len(), 3]);
        logs.keep(|function| function == "loud");
        assert!(logs.of("other").is_empty() && !logs.of("loud").is_empty());
    }
}
