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
use crate::logs::output::Output;
use crate::logs::printed::Printed;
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
    /// The request ID of the current or most recent invocation.
    pub(super) request_id: String,
    /// The current invocation's output that has not been flushed yet.
    pub(super) printed: Printed,
    /// The last line that the process printed.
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
                () = self.output.readable() => self.read(),
            }
        }
    }

    fn exceeds_memory(&mut self) -> bool {
        self.memory_checked = Instant::now();
        let limit = u64::from(program::memory_mib(&self.function.document).unsigned_abs());
        self.child.id().is_some_and(|process| memory::exceeds(process, limit))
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

    /// Attributes further output to `event`.
    pub(super) fn began(&mut self, event: &LocalEvent) {
        // Flush output that the function wrote after its previous response.
        self.hand_over(StatusCode::OK);
        self.request_id.clone_from(&event.request_id);
        self.printed = Printed::of(event);
    }

    /// Reads and logs the available output of the process.
    pub(super) fn read(&mut self) {
        let function = &self.function.document.function_name;
        self.output.read(|line| {
            self.printed.add(self.logs.write(function, &self.request_id, line), line);
            line.clone_into(&mut self.last_line);
        });
    }

    /// Adds the current invocation's output to the next batch for the log sinks.
    pub(super) fn hand_over(&mut self, status: StatusCode) {
        self.printed.hand_over(&self.function.document.function_name, status, &self.logs);
    }

    /// Builds the error payload for an invocation whose process ended.
    pub(super) fn failure(&mut self, end: &End) -> Bytes {
        self.read();
        let (kind, why) = match end {
            End::Exited(status) => ("Runtime.ExitError", exited(*status)),
            End::OutOfMemory => ("Runtime.OutOfMemory", out_of_memory(program::memory_mib(&self.function.document))),
            End::TimedOut => ("Sandbox.Timedout", timed_out(self.timeout())),
        };
        let message = format!("RequestId: {} Error: {why}", self.request_id);
        let time_ms = self.logs.write(&self.function.document.function_name, &self.request_id, &message);
        self.printed.add(time_ms, &message);
        error(kind, &message)
    }

    /// Builds the error payload for a failed initialization. The last output line usually gives the cause.
    pub(super) fn unstarted(&mut self, end: &End) -> Bytes {
        self.read();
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
        self.read();
        self.hand_over(StatusCode::OK);
        // Deleting the temporary files can take seconds.
        let sandbox = self.sandbox;
        drop(tokio::task::spawn_blocking(move || drop(sandbox)));
    }
}
