//! Writes the output and the platform events of one process to its function's log.

use std::ffi::OsString;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use serde_json::Value;
use sluice_compile::LocalFunction;

use super::buffer::{Header, Message};
use super::framing::{Entry, split_point};
use super::level::Level;
use super::platform::{PlatformEvent, Report, Status, microseconds};
use super::source::Source;
use super::{Logs, now_ms, unix_ms};

/// Maximum bytes of the error type that a process reports for its initialization.
const ERROR_TYPE_BYTES_MAX: usize = 128;

/// The log of one process.
#[derive(Debug)]
pub(crate) struct LogWriter {
    logs: Logs,
    source: Arc<Source>,
    /// The current or most recent invocation; empty during initialization.
    request_id: Arc<str>,
    /// When the initialization or the current invocation began.
    started: Instant,
    /// The duration of the initialization, until an invocation has reported it.
    init: Option<Duration>,
    memory_used_mib: u32,
}

impl LogWriter {
    pub(crate) fn new(logs: Logs, function: &LocalFunction) -> Self {
        let source = Arc::new(Source::new(&function.document, &function.version, now_ms()));
        Self { logs, source, request_id: Arc::default(), started: Instant::now(), init: None, memory_used_mib: 0 }
    }

    /// Returns the environment variables that configure the process's logging.
    pub(crate) fn variables(&self) -> Vec<(String, OsString)> {
        self.source.variables()
    }

    /// Logs an entry of the output unless its level is too low. Returns its time and its message without the prefix.
    pub(crate) fn output<'a>(&self, entry: Entry<'a>) -> Option<(u64, &'a str)> {
        if self.source.json_levels.is_some_and(|levels| !levels.application.admits(entry)) {
            return None;
        }
        let level = Level::from_frame(entry);
        let prefix_bytes = level.map_or(0, |level| level.console_prefix_bytes(entry.text));
        let time_ms = self.push(Message { text: entry.text.into(), level, prefix_bytes });
        Some((time_ms, &entry.text[usize::from(prefix_bytes)..]))
    }

    /// Logs a message of the node about the current invocation, and returns its time.
    pub(crate) fn notice(&self, text: &str) -> u64 {
        self.push(Message { text: text.into(), level: None, prefix_bytes: 0 })
    }

    /// Records a measurement of the process's memory.
    pub(crate) fn observe_memory(&mut self, used_mib: u64) {
        let used_mib = u32::try_from(used_mib).unwrap_or(u32::MAX).min(self.source.memory_mib);
        self.memory_used_mib = self.memory_used_mib.max(used_mib);
    }

    /// Records the end of a successful initialization.
    pub(crate) fn initialized(&mut self) {
        self.init = Some(self.started.elapsed());
    }

    /// Logs that the initialization failed with this error payload.
    pub(crate) fn init_failed(&self, error: &[u8]) {
        let error: Value = serde_json::from_slice(error).unwrap_or_default();
        let kind = error["errorType"].as_str().unwrap_or("Runtime.Unknown");
        let status = Status::Error(kind[..split_point(kind.as_bytes(), ERROR_TYPE_BYTES_MAX)].into());
        self.push_platform(PlatformEvent::InitFailed(self.report(status)));
    }

    /// Logs the start of an invocation, and attributes further output to it.
    pub(crate) fn start(&mut self, request_id: &str, (started, time): (Instant, SystemTime)) {
        (self.request_id, self.started) = (request_id.into(), started);
        let header = Header { time_ms: unix_ms(time), ..self.header() };
        self.logs.update(&self.source.function, |buffer| buffer.push_platform(header, PlatformEvent::Start));
    }

    /// Withdraws the start of an invocation that moves to another process.
    pub(crate) fn cancel(&self) {
        self.logs.update(&self.source.function, |buffer| buffer.pop_platform(&self.source));
    }

    /// Logs the end of the current invocation.
    pub(crate) fn finish(&mut self, status: Status) {
        self.push_platform(PlatformEvent::Report(self.report(status)));
        self.init = None;
    }

    fn report(&self, status: Status) -> Report {
        let (duration_us, init_us) = (microseconds(self.started.elapsed()), self.init.map(microseconds));
        Report { duration_us, init_us, memory_used_mib: self.memory_used_mib, status }
    }

    fn header(&self) -> Header {
        let (request_id, source) = (Arc::clone(&self.request_id), Some(Arc::clone(&self.source)));
        Header { time_ms: now_ms(), request_id, owner: self.logs.owner.id(), source }
    }

    fn push(&self, message: Message) -> u64 {
        let header = self.header();
        let time_ms = header.time_ms;
        self.logs.update(&self.source.function, |buffer| buffer.push_output(header, message));
        time_ms
    }

    fn push_platform(&self, event: PlatformEvent) {
        let header = self.header();
        self.logs.update(&self.source.function, |buffer| buffer.push_platform(header, event));
    }
}
