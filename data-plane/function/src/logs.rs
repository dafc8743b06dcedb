//! An in-memory buffer of recent function output.
//!
//! Each line is tagged with the request that its process was handling. Only the newest [`LOG_BYTES_MAX`] bytes per function are retained.
//! The buffer is lost on restart; `printed` sends each request's output to the control nodes for storage.

pub(crate) mod output;
pub(crate) mod owner;
pub(crate) mod printed;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use sluice_proto::admin::LogEvent;

use self::owner::OutputOwner;
use self::printed::Sinks;

/// Maximum bytes of buffered log lines per function.
const LOG_BYTES_MAX: usize = 256 * 1024;
/// The overhead in bytes counted for each line, in addition to its text.
const LINE_BYTES: usize = 128;

/// The logs of a node's functions. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Logs {
    by_function: Arc<Mutex<BTreeMap<String, Log>>>,
    pub(crate) sinks: Sinks,
    /// The owner of the lines that this clone writes.
    pub(crate) owner: OutputOwner,
}

#[derive(Debug, Default)]
struct Log {
    events: VecDeque<LogEvent>,
    bytes: usize,
}

impl Logs {
    /// Returns the buffered log lines of `function`, oldest first.
    pub fn of(&self, function: &str) -> Vec<LogEvent> {
        self.lock().get(function).map(|log| log.events.iter().cloned().collect()).unwrap_or_default()
    }

    /// Returns the lines that any function logged for `request_id`, oldest first.
    pub fn of_request(&self, request_id: &str) -> Vec<LogEvent> {
        let logs = self.lock();
        let mut events = Vec::new();
        for (name, log) in logs.iter() {
            let matching = log.events.iter().filter(|event| event.request_id == request_id);
            events.extend(matching.map(|event| LogEvent { function_name: name.clone(), ..event.clone() }));
        }
        events.sort_by_key(|event| event.timestamp);
        events
    }

    /// Appends a line and returns its timestamp, in Unix milliseconds.
    pub(crate) fn write(&self, function: &str, request_id: &str, message: &str) -> u64 {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let timestamp = u64::try_from(since.as_millis()).unwrap_or(u64::MAX);
        let (message, request_id) = (message.to_owned(), request_id.to_owned());
        let owner_id = self.owner.id().map(|id| id.to_string()).unwrap_or_default();
        let mut logs = self.lock();
        let log = logs.entry(function.to_owned()).or_default();
        log.bytes += LINE_BYTES + message.len();
        log.events.push_back(LogEvent { timestamp, message, request_id, owner_id, ..LogEvent::default() });
        while log.bytes > LOG_BYTES_MAX
            && let Some(oldest) = log.events.pop_front()
        {
            log.bytes -= LINE_BYTES + oldest.message.len();
        }
        timestamp
    }

    /// Flushes pending per-request output to the log sinks. Call this about once a second, and before the node stops.
    pub fn hand_over(&self) {
        self.sinks.hand_over();
    }

    /// Drops the logs of every function for which `is_there` returns false.
    pub(crate) fn keep(&self, is_there: impl Fn(&str) -> bool) {
        self.lock().retain(|function, _| is_there(function));
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Log>> {
        self.by_function.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_lines_of_each_function_are_kept() {
        let logs = Logs::default();
        assert!(logs.write("other", "", "one") > 0);
        let long = "x".repeat(16 * 1024);
        for number in 0..100 {
            logs.write("loud", &number.to_string(), &long);
        }
        let kept = logs.of("loud");
        assert!(kept.len() > 10 && kept.len() * long.len() <= LOG_BYTES_MAX, "{}", kept.len());
        assert_eq!(kept.last().unwrap().request_id, "99");
        assert_eq!(logs.of("other").len(), 1);
        logs.write("other", "99", "two");
        let written = logs.of_request("99").into_iter().map(|event| event.message.len());
        assert_eq!(written.collect::<Vec<_>>(), [long.len(), 3]);
        logs.keep(|function| function == "loud");
        assert!(logs.of("other").is_empty() && !logs.of("loud").is_empty());
    }
}
