//! Supervises a function's child process: its output, memory, deadline and exit.

use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use sluice_compile::LocalFunction;
use sluice_model::limits;
use sluice_pipeline::LocalEvent;
use tokio::process::Child;
use tokio::time::{Instant, sleep_until, timeout};
use tracing::warn;

use crate::error::{error, executable_memory_hint, exited, out_of_memory, timed_out};
use crate::isolation::Sandbox;
use crate::logs::Logs;
use crate::logs::output::{Incomplete, Output};
use crate::logs::platform::Status;
use crate::logs::printed::Printed;
use crate::logs::writer::LogWriter;
use crate::memory;
use crate::runtime::program;
use crate::warden::Group;

/// How often the memory of a process is checked while it initializes or handles an event.
const BUSY_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How often the memory of an idle process is checked. It can still grow, because timers and threads keep running.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait for a killed process to exit.
const GONE_WITHIN: Duration = Duration::from_secs(5);

/// The child process of a function, with its output.
#[derive(Debug)]
pub(super) struct Running {
    pub(super) child: Child,
    /// The child's process group. Dropping it kills the child and its descendants.
    pub(super) group: Option<Group>,
    pub(super) sandbox: Sandbox,
    pub(super) output: Output,
    pub(super) function: Arc<LocalFunction>,
    pub(super) logs: Logs,
    pub(super) log: LogWriter,
    /// The request ID of the current or most recent invocation.
    pub(super) request_id: String,
    /// The current invocation's output that has not been flushed yet.
    pub(super) printed: Printed,
    /// The last line that the process printed during its initialization.
    pub(super) last_line: String,
    /// The time of the last memory check. It is not reset between invocations, so that a series of short ones is checked too.
    pub(super) memory_checked: Instant,
}

/// The reason that a process ended or must be killed.
pub(super) enum End {
    Exited(ExitStatus),
    OutOfMemory,
    TimedOut,
}

impl Running {
    /// Awaits `work` while logging the process's output. Fails if the process exits, exceeds its memory limit or reaches the deadline
    /// `until`. An idle process has no deadline.
    pub(super) async fn during<T>(&mut self, work: impl Future<Output = T>, until: Option<Instant>) -> Result<T, End> {
        let mut work = std::pin::pin!(work);
        let check_interval = if until.is_some() { BUSY_CHECK_INTERVAL } else { IDLE_CHECK_INTERVAL };
        loop {
            // All branches are cancel-safe. Output comes last, so that a flood of it cannot postpone the limits.
            tokio::select! {
                biased;
                done = &mut work => return Ok(done),
                status = self.child.wait() => return Err(End::Exited(status.unwrap_or_default())),
                () = sleep_until(self.memory_checked + check_interval) => {
                    if self.exceeds_memory() {
                        if until.is_none() {
                            self.report_idle_out_of_memory();
                        }
                        return Err(End::OutOfMemory);
                    }
                }
                () = sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => return Err(End::TimedOut),
                () = self.output.readable() => self.read(Incomplete::Buffer),
            }
        }
    }

    fn exceeds_memory(&mut self) -> bool {
        self.memory_checked = Instant::now();
        let limit = u64::from(program::memory_mib(&self.function.document).unsigned_abs());
        self.measure_memory() > limit && self.child.id().is_some_and(|process| memory::exceeds(process, limit))
    }

    /// Returns the resident size in MiB, and records it for the log's reports.
    fn measure_memory(&mut self) -> u64 {
        let resident_mib = self.child.id().map_or(0, memory::resident_mib);
        self.log.observe_memory(resident_mib);
        resident_mib
    }

    /// Logs that an idle process exceeded its memory limit, since there is no caller to receive the error.
    fn report_idle_out_of_memory(&self) {
        let function = &self.function.document.function_name;
        let reason = out_of_memory(program::memory_mib(&self.function.document));
        self.logs.write(function, "", &format!("{reason} while it was idle"));
        warn!(%function, reason, "idle function process exceeded its memory limit");
    }

    pub(super) fn is_alive(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    pub(super) fn timeout(&self) -> Duration {
        let seconds = self.function.document.timeout.unwrap_or(limits::FUNCTION_TIMEOUT_S_DEFAULT);
        Duration::from_secs(seconds.unsigned_abs().into())
    }

    /// Ends the initialization. The memory is measured now, because an invocation may end before the first periodic check.
    pub(super) fn initialized(&mut self) {
        self.log.initialized();
        self.measure_memory();
    }

    /// Logs the remaining output of a failed initialization, and its report.
    pub(super) fn init_failed(&mut self, error: &[u8]) {
        self.read(Incomplete::Emit);
        self.measure_memory();
        self.log.init_failed(error);
    }

    /// Attributes further output to `event`.
    pub(super) fn began(&mut self, event: &LocalEvent) {
        // Flush output that the function wrote after its previous response.
        self.hand_over(StatusCode::OK);
        self.request_id.clone_from(&event.request_id);
        self.printed = Printed::of(event);
        self.log.start(&event.request_id);
    }

    /// Logs the remaining output of the current invocation, and its report.
    pub(super) fn finish(&mut self, status: Status) {
        self.read(Incomplete::Emit);
        self.log.finish(status);
    }

    /// Reads and logs the available output of the process.
    pub(super) fn read(&mut self, incomplete: Incomplete) {
        self.output.read(incomplete, |entry| {
            let logged = self.log.output(entry);
            if let Some((time_ms, message)) = logged {
                self.printed.add(time_ms, message);
            }
            if self.request_id.is_empty() {
                let message = logged.map_or(entry.text, |(_, message)| message);
                message.lines().next_back().unwrap_or_default().clone_into(&mut self.last_line);
            }
        });
    }

    /// Adds the current invocation's output to the next batch for the log sinks.
    pub(super) fn hand_over(&mut self, status: StatusCode) {
        self.printed.hand_over(&self.function.document.function_name, status, &self.logs);
    }

    /// Builds the error payload for an invocation whose process ended.
    pub(super) fn failure(&mut self, end: &End) -> Bytes {
        self.read(Incomplete::Emit);
        let (kind, why) = match end {
            End::Exited(status) => ("Runtime.ExitError", exited(*status)),
            End::OutOfMemory => ("Runtime.OutOfMemory", out_of_memory(program::memory_mib(&self.function.document))),
            End::TimedOut => ("Sandbox.Timedout", timed_out(self.timeout())),
        };
        let message = format!("RequestId: {} Error: {why}", self.request_id);
        self.printed.add(self.log.notice(&message), &message);
        self.log.finish(if matches!(end, End::TimedOut) { Status::Timeout } else { Status::Error(kind.into()) });
        error(kind, &message)
    }

    /// Builds the error payload for a failed initialization. The last output line usually gives the cause.
    pub(super) fn unstarted(&mut self, end: &End) -> Bytes {
        self.read(Incomplete::Emit);
        let why = match end {
            End::Exited(status) => format!("its process exited with {status}"),
            End::OutOfMemory => "its process exceeded the function's memory limit".to_owned(),
            End::TimedOut => "its process timed out before requesting the first event".to_owned(),
        };
        let hint = if matches!(end, End::Exited(_)) { executable_memory_hint() } else { "" };
        let message = format!("the function cannot start: {why}: {}{hint}", self.last_line);
        self.logs.write(&self.function.document.function_name, "", &message);
        error("Runtime.ExitError", &message)
    }

    /// Kills the process and its whole process group.
    pub(super) async fn end(mut self) {
        drop(self.group.take());
        drop(timeout(GONE_WITHIN, self.child.wait()).await);
        self.read(Incomplete::Emit);
        self.hand_over(StatusCode::OK);
        // Deleting the temporary files can take seconds.
        let sandbox = self.sandbox;
        drop(tokio::task::spawn_blocking(move || drop(sandbox)));
    }
}
