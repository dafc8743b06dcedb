//! The life cycle of one function process.
//!
//! A process handles one event at a time. If it dies before reading the event, the event goes to another process. If it dies afterwards,
//! the invocation fails, because it may have had side effects. The whole process group is killed when the process ends.

use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use http::StatusCode;
use nix::unistd::Pid;
use sluice_compile::LocalFunction;
use sluice_model::{Digest, function::arn, limits};
use sluice_pipeline::{LocalEvent, Outcome};
use tokio::process::{Child, Command};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout};
use tracing::warn;

use crate::code::Code;
use crate::environment::{ExtraEnvironment, ProcessEnvironment};
use crate::error::{error, executable_memory_hint, exited, out_of_memory, timed_out};
use crate::error_paths::with_lambda_paths;
use crate::isolation::{Isolation, Sandbox, peer::Session};
use crate::launch::FunctionUser;
use crate::logs::Logs;
use crate::memory;
use crate::output::Output;
use crate::pool::{Call, Installed};
use crate::printed::Printed;
use crate::program;
use crate::runtime_api::{Ask, Given, RuntimeApi};
use crate::warden::{Group, Warden};

/// Time allowed for initialization, in addition to the function's timeout. AWS allows 10 s, then retries with the function's timeout.
const INIT_MAX: Duration = Duration::from_secs(10);
/// How often the memory of a process is checked while it initializes or handles an event.
const BUSY_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How often the memory of an idle process is checked. It can still grow, because timers and threads keep running.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait for a killed process to exit.
const GONE_WITHIN: Duration = Duration::from_secs(5);

/// A status update from a function process to the host.
#[derive(Debug)]
pub(crate) enum News {
    /// The process has initialized and awaits its first call on this channel. Dropping the sender stops the process.
    Began(oneshot::Sender<Call>),
    /// The process awaits its next call on this channel. Dropping the sender stops the process.
    Ready(oneshot::Sender<Call>),
    /// The process did not handle this call, so it must be reassigned.
    Returned(Call),
    /// The process has exited.
    Ended,
    /// The process failed before requesting its first event. Contains the error payload.
    Failed(Bytes),
}

/// Everything needed to start a function process.
#[derive(Debug)]
pub(crate) struct Start {
    pub(crate) installed: Arc<Installed>,
    pub(crate) warden: Warden,
    pub(crate) isolation: Arc<Isolation>,
    pub(crate) logs: Logs,
    /// The node's functions directory, for unpacked code and runtime scripts.
    pub(crate) folder: PathBuf,
    pub(crate) user: Option<FunctionUser>,
    pub(crate) news: mpsc::Sender<(Digest, News)>,
    pub(crate) environment: Option<Arc<dyn ExtraEnvironment>>,
}

impl Start {
    /// Runs the process until it exits. Dropping the future kills it.
    pub(crate) async fn run(self) {
        let environment = ProcessEnvironment::new(self.environment.as_deref(), &self.installed.function);
        let last = match self.begin(&environment).await {
            Ok(process) => process.serve(&self, environment).await,
            Err(failure) => {
                self.logs.write(&self.installed.function.document.function_name, "", &failure);
                News::Failed(self.public_error(error("Runtime.InvalidEntrypoint", &failure)))
            }
        };
        self.tell(last).await;
    }

    /// Replaces local directory paths in an error payload with Lambda's standard paths, so that callers do not see the node's paths.
    fn public_error(&self, error: Bytes) -> Bytes {
        with_lambda_paths(error, self.installed.code.get().map(Code::folder), &self.folder)
    }

    async fn tell(&self, news: News) {
        drop(self.news.send((self.installed.function.digest, news)).await);
    }

    async fn begin(&self, environment: &ProcessEnvironment<'_>) -> Result<Process, String> {
        let failed = |failure: std::io::Error| format!("the process cannot be started: {failure}");
        let function = Arc::clone(&self.installed.function);
        let code = self.installed.code.get_or_try_init(|| async {
            let (function, folder, user) = (Arc::clone(&function), self.folder.clone(), self.user);
            let finding = tokio::task::spawn_blocking(move || Code::of(&function.document, &folder, user));
            finding.await.unwrap_or_else(|panic| Err(panic.to_string()))
        });
        let code = code.await?;
        let listener = RuntimeApi::listen().await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let sandbox = self.isolation.sandbox(code, None)?;
        let program = program::command(&environment.function(), code.folder(), address, (&self.folder, self.user))?;
        let mut command = sandbox.command(crate::launch::program(&program, &self.folder)).map_err(failed)?;
        let (output, writer) = Output::new().map_err(failed)?;
        command.stdin(Stdio::null()).stdout(writer.try_clone().map_err(failed)?).stderr(writer);
        let child = Command::from(command).kill_on_drop(true).spawn().map_err(failed)?;
        let leader = child.id().and_then(|id| i32::try_from(id).ok()).map(Pid::from_raw);
        let group = leader.map(|leader| self.warden.watch(leader)).transpose().map_err(failed)?;
        let session = leader.filter(|_| self.isolation.is_enabled()).map(|leader| Session { leader, user: self.user });
        let api = RuntimeApi::start(listener, session);
        let program = Running {
            child,
            group,
            sandbox,
            output,
            function,
            logs: self.logs.clone(),
            request_id: String::new(),
            printed: Printed::default(),
            last_line: String::new(),
            memory_checked: Instant::now(),
        };
        Ok(Process { api, program })
    }
}

/// A running function process and its Runtime API server.
#[derive(Debug)]
struct Process {
    api: RuntimeApi,
    program: Running,
}

/// The next step after a process was given an event.
enum After {
    /// Continue with the next event.
    Next,
    /// The response stream has ended, but the handler may still be running. The process must request its next event by this deadline.
    NextBy(Instant),
    /// Continue with the next event, which the process has already requested.
    Requested(oneshot::Sender<Given>),
    /// The process did not read the event, so the call must be reassigned.
    Returned(Call),
    /// The process has exited or must be stopped.
    End,
}

impl Process {
    async fn serve(mut self, start: &Start, mut environment: ProcessEnvironment<'_>) -> News {
        let until = Instant::now() + INIT_MAX + self.program.timeout();
        let mut next = match self.first(until).await {
            Ok(next) => next,
            Err(failure) => {
                self.program.end().await;
                return News::Failed(start.public_error(failure));
            }
        };
        let mut is_ready: fn(oneshot::Sender<Call>) -> News = News::Began;
        loop {
            let (give, mut given) = oneshot::channel();
            start.tell(is_ready(give)).await;
            is_ready = News::Ready;
            let call = match self.program.during(&mut given, None).await {
                Ok(call) => call.ok(),
                Err(_) => {
                    given.close();
                    if let Ok(call) = given.try_recv() {
                        start.tell(News::Returned(call)).await;
                    }
                    None
                }
            };
            // No call means that the process is no longer needed.
            let Some(call) = call else { break };
            if environment.is_outdated() || self.program.sandbox.is_outdated() {
                start.tell(News::Returned(call)).await;
                break;
            }
            let mut deadline = None;
            match self.answer(start, call, next).await {
                After::Next => {}
                After::NextBy(until) => deadline = Some(until),
                After::Requested(requested) => {
                    next = requested;
                    continue;
                }
                After::Returned(call) => start.tell(News::Returned(call)).await,
                After::End => break,
            }
            match self.program.during(asked_for_event(&mut self.api), deadline).await {
                Ok(asked) => next = asked,
                Err(_) => break,
            }
        }
        self.program.end().await;
        News::Ended
    }

    /// Waits until the process requests its first event.
    async fn first(&mut self, until: Instant) -> Result<oneshot::Sender<Given>, Bytes> {
        let asked = async {
            loop {
                match self.api.asks.recv().await {
                    Some(Ask::Next(next)) => return Ok(next),
                    Some(Ask::InitFailed(failure)) => return Err(failure),
                    Some(Ask::Take { .. }) => {}
                    None => std::future::pending().await,
                }
            }
        };
        match self.program.during(asked, Some(until)).await {
            Ok(asked) => asked,
            Err(end) => Err(self.program.unstarted(&end)),
        }
    }

    /// Runs one invocation. `next` delivers the event to the process's pending Runtime API request.
    async fn answer(&mut self, start: &Start, call: Call, next: oneshot::Sender<Given>) -> After {
        let (function, time) = (&*call.function, self.program.timeout());
        let given = Given {
            payload: call.event.payload.clone(),
            request_id: call.event.request_id.clone(),
            deadline_ms: (SystemTime::now() + time).duration_since(UNIX_EPOCH).unwrap_or_default().as_millis(),
            function_arn: arn(&function.account, &function.document.function_name, call.event.qualifier.as_deref()),
            client_context: call.event.client_context.clone(),
            trace_id: call.event.trace_id.clone(),
            chunks: call.event.chunks.clone(),
        };
        let (unread, streams) = (self.api.unread(), self.api.streams.started());
        if !self.program.is_alive() || next.send(given).is_err() {
            return After::Returned(call);
        }
        let until = Instant::now() + time;
        self.program.began(&call.event);
        loop {
            let end = match self.program.during(self.api.asks.recv(), Some(until)).await {
                Ok(Some(Ask::Take { request_id, outcome, is_known })) => {
                    let is_it = request_id == self.program.request_id;
                    if is_it {
                        let status = answered(&outcome);
                        // The output comes first, because a direct invocation returns it with the result.
                        self.program.read();
                        drop(call.reply.send(match outcome {
                            Outcome::Failed(error) => Outcome::Failed(start.public_error(error)),
                            other => other,
                        }));
                        self.program.hand_over(status);
                        let _ = is_known.send(true);
                        return if self.api.streams.started() > streams { After::NextBy(until) } else { After::Next };
                    }
                    let _ = is_known.send(false);
                    continue;
                }
                // The caller has left, and the function has abandoned its response stream.
                Ok(Some(Ask::Next(next))) if call.reply.is_closed() && self.api.streams.started() > streams => {
                    self.program.read();
                    self.program.hand_over(StatusCode::OK);
                    return After::Requested(next);
                }
                // Reject a request for the next event while the current one has no response.
                Ok(_) => continue,
                Err(end) => end,
            };
            let is_killed = matches!(&end, End::Exited(status) if status.signal().is_some());
            if is_killed && self.api.streams.started() == streams && self.api.unread_at_end().await > unread {
                // It died before it had read the event.
                return After::Returned(call);
            }
            drop(call.reply.send(Outcome::Failed(self.program.failure(&end))));
            self.program.hand_over(StatusCode::BAD_GATEWAY);
            return After::End;
        }
    }
}

/// Returns the HTTP status that a proxy integration reports for `outcome`.
fn answered(outcome: &Outcome) -> StatusCode {
    match outcome {
        Outcome::Returned(_) => StatusCode::OK,
        Outcome::Failed(_) | Outcome::Throttled => StatusCode::BAD_GATEWAY,
    }
}

/// Waits until the process requests its next event.
async fn asked_for_event(api: &mut RuntimeApi) -> oneshot::Sender<Given> {
    loop {
        match api.asks.recv().await {
            Some(Ask::Next(next)) => return next,
            // A late result matches no current event. Dropping it sends the process an error.
            Some(_) => {}
            None => std::future::pending().await,
        }
    }
}

/// The child process of a function, with its output.
#[derive(Debug)]
struct Running {
    child: Child,
    /// The child's process group. Dropping it kills the child and its descendants.
    group: Option<Group>,
    sandbox: Sandbox,
    output: Output,
    function: Arc<LocalFunction>,
    logs: Logs,
    /// The request ID of the current or most recent invocation.
    request_id: String,
    /// The current invocation's output that has not been flushed yet.
    printed: Printed,
    /// The last line that the process printed.
    last_line: String,
    /// The time of the last memory check. It is not reset between invocations, so that a series of short ones is checked too.
    memory_checked: Instant,
}

/// The reason that a process ended or must be killed.
enum End {
    Exited(ExitStatus),
    OutOfMemory,
    TimedOut,
}

impl Running {
    /// Awaits `work` while logging the process's output. Fails if the process exits, exceeds its memory limit or reaches the deadline
    /// `until`. An idle process has no deadline.
    async fn during<T>(&mut self, work: impl Future<Output = T>, until: Option<Instant>) -> Result<T, End> {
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

    fn is_alive(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    fn timeout(&self) -> Duration {
        let seconds = self.function.document.timeout.unwrap_or(limits::FUNCTION_TIMEOUT_S_DEFAULT);
        Duration::from_secs(seconds.unsigned_abs().into())
    }

    /// Attributes further output to `event`.
    fn began(&mut self, event: &LocalEvent) {
        // Flush output that the function wrote after its previous response.
        self.hand_over(StatusCode::OK);
        self.request_id.clone_from(&event.request_id);
        self.printed = Printed::of(event);
    }

    /// Reads and logs the available output of the process.
    fn read(&mut self) {
        let function = &self.function.document.function_name;
        self.output.read(|line| {
            self.printed.add(self.logs.write(function, &self.request_id, line), line);
            line.clone_into(&mut self.last_line);
        });
    }

    /// Adds the current invocation's output to the next batch for the log sinks.
    fn hand_over(&mut self, status: StatusCode) {
        self.printed.hand_over(&self.function.document.function_name, status, &self.logs.sinks);
    }

    /// Builds the error payload for an invocation whose process ended.
    fn failure(&mut self, end: &End) -> Bytes {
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
    fn unstarted(&mut self, end: &End) -> Bytes {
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
    async fn end(mut self) {
        drop(self.group.take());
        drop(timeout(GONE_WITHIN, self.child.wait()).await);
        self.read();
        self.hand_over(StatusCode::OK);
        // Deleting the temporary files can take seconds.
        let sandbox = self.sandbox;
        drop(tokio::task::spawn_blocking(move || drop(sandbox)));
    }
}
