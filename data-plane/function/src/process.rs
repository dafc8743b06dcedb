//! The life cycle of one function process.
//!
//! A process handles one event at a time. If it dies before reading the event, the event goes to another process. If it dies afterwards,
//! the invocation fails, because it may have had side effects. The whole process group is killed when the process ends.

mod child;

use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use http::StatusCode;
use nix::unistd::Pid;
use sluice_model::{Digest, function::arn, owner::OwnerId};
use sluice_pipeline::Outcome;
use tokio::process::Command;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use self::child::{End, Running};
use crate::code::Code;
use crate::environment::{EnvironmentSources, ProcessEnvironment};
use crate::error::error;
use crate::error_paths::with_lambda_paths;
use crate::isolation::{Isolation, peer::Session};
use crate::launch::FunctionUser;
use crate::logs::Logs;
use crate::logs::output::{Incomplete, Output};
use crate::logs::platform::Status;
use crate::logs::printed::Printed;
use crate::logs::writer::LogWriter;
use crate::pool::{Call, Installed};
use crate::runtime::hints::{self, Hints};
use crate::runtime::{Directories, clients_directory, interpreters, layers, program};
use crate::runtime_api::{Ask, Given, RuntimeApi};
use crate::warden::Warden;

/// Time allowed for initialization, in addition to the function's timeout. AWS allows 10 s, then retries with the function's timeout.
const INIT_MAX: Duration = Duration::from_secs(10);

/// A status update from a function process to the host.
#[derive(Debug)]
pub(crate) enum News {
    /// The process has initialized and awaits its first call on this channel. Dropping the sender stops the process.
    Began(oneshot::Sender<Call>),
    /// The process awaits its next call on this channel. Dropping the sender stops the process.
    Ready(oneshot::Sender<Call>),
    /// The process did not handle this call, so it must be reassigned.
    Returned(Box<Call>),
    /// The process has exited.
    Ended,
    /// The process failed before requesting its first event. Contains the error payload.
    Failed(Bytes),
}

/// Everything needed to start a function process.
#[derive(Debug)]
pub(crate) struct Start {
    pub(crate) installed: Arc<Installed>,
    /// The function's owner when the process starts.
    pub(crate) owner: OwnerId,
    pub(crate) warden: Warden,
    pub(crate) isolation: Arc<Isolation>,
    pub(crate) logs: Logs,
    /// The node's functions directory, for unpacked code and runtime scripts.
    pub(crate) folder: PathBuf,
    pub(crate) user: Option<FunctionUser>,
    pub(crate) news: mpsc::Sender<(Digest, News)>,
    pub(crate) environment: EnvironmentSources,
}

impl Start {
    /// Runs the process until it exits. Dropping the future kills it.
    pub(crate) async fn run(mut self) {
        self.logs.owner.bind(&self.installed.function, self.owner.clone());
        let environment = ProcessEnvironment::new(&self.environment, &self.installed.function).await;
        if let Some(reason) = &environment.missing_key {
            self.log(&format!("the function gets no AWS access key: {reason}"));
        }
        let last = match self.begin(&environment).await {
            Ok(process) => process.serve(&self, environment).await,
            Err(failure) => {
                self.log(&failure);
                let failure = error("Runtime.InvalidEntrypoint", &failure);
                LogWriter::new(self.logs.clone(), &self.installed.function).init_failed(&failure);
                News::Failed(self.public_error(failure))
            }
        };
        self.tell(last).await;
    }

    /// Replaces local directory paths in an error payload with Lambda's standard paths, so that callers do not see the node's paths.
    fn public_error(&self, error: Bytes) -> Bytes {
        let (clients, mut aliases) = (clients_directory(&self.folder), Vec::new());
        if let Some((code, layers)) = self.installed.code.get() {
            aliases.push((code.folder(), "/var/task"));
            aliases.extend(layers.as_ref().map(|layers| (layers.path(), "/opt")));
        }
        // The functions directory comes last, because it contains the others.
        aliases.extend([(&*clients, "/var/runtime"), (&*self.folder, "/var/runtime")]);
        with_lambda_paths(error, &aliases)
    }

    fn log(&self, message: &str) {
        self.logs.write(&self.installed.function.document.function_name, "", message);
    }

    async fn tell(&self, news: News) {
        drop(self.news.send((self.installed.function.digest, news)).await);
    }

    async fn begin(&self, environment: &ProcessEnvironment<'_>) -> Result<Process, String> {
        let failed = |failure: std::io::Error| format!("the process cannot be started: {failure}");
        let function = Arc::clone(&self.installed.function);
        let code = self.installed.code.get_or_try_init(|| async {
            let (function, folder, user) = (Arc::clone(&function), self.folder.clone(), self.user);
            let finding = tokio::task::spawn_blocking(move || {
                Ok((Code::of(&function.document, &folder, user)?, layers::install(&function.document, &folder, user)?))
            });
            finding.await.unwrap_or_else(|panic| Err(panic.to_string()))
        });
        let (code, layers) = code.await?;
        let layers = layers.as_ref().map(|layers| layers.path());
        let interpreter = interpreters::select(&function.document, layers, &self.isolation).await?;
        let hints = Hints::new(&function, interpreter.runtime, layers, &self.logs);
        let listener = RuntimeApi::listen().await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let sandbox = self.isolation.sandbox(&function.document, code, layers)?;
        let (task_root, layer_root) = (sandbox.task_root(), sandbox.layer_root());
        let directories = Directories { node: &self.folder, code: code.folder(), layers, task_root, layer_root };
        let mut program = program::build(&function, &environment.variables, directories, address, interpreter).await?;
        let log = LogWriter::new(self.logs.clone(), &function);
        program.environment.extend(log.variables());
        let mut command = sandbox.command(program, &self.owner).map_err(failed)?;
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
            log,
            request_id: String::new(),
            printed: Printed::default(),
            last_line: String::new(),
            memory_checked: Instant::now(),
        };
        Ok(Process { api, hints, program })
    }
}

/// A running function process and its Runtime API server.
#[derive(Debug)]
struct Process {
    api: RuntimeApi,
    hints: Hints,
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
    Returned(Box<Call>),
    /// The process has exited or must be stopped.
    End,
}

impl Process {
    async fn serve(mut self, start: &Start, mut environment: ProcessEnvironment<'_>) -> News {
        let until = Instant::now() + INIT_MAX + self.program.timeout();
        let mut next = match self.first(until).await {
            Ok(next) => next,
            Err(failure) => {
                self.program.init_failed(&failure);
                self.program.end().await;
                return News::Failed(start.public_error(self.hints.start_error(failure)));
            }
        };
        self.program.initialized();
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
                        start.tell(News::Returned(Box::new(call))).await;
                    }
                    None
                }
            };
            // No call means that the process is no longer needed.
            let Some(call) = call else { break };
            if environment.is_outdated().await || self.program.sandbox.is_outdated() {
                start.tell(News::Returned(Box::new(call))).await;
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
                    Some(Ask::Extension) => self.hints.add(hints::EXTENSIONS_API),
                    Some(Ask::Take { .. }) => {}
                    None => std::future::pending().await,
                }
            }
        };
        match self.program.during(asked, Some(until)).await {
            Ok(asked) => asked,
            Err(end) => {
                if matches!(end, End::TimedOut) {
                    self.hints.add_for_start_timeout();
                }
                Err(self.program.unstarted(&end))
            }
        }
    }

    /// Runs one invocation. `next` delivers the event to the process's pending Runtime API request.
    async fn answer(&mut self, start: &Start, mut call: Call, next: oneshot::Sender<Given>) -> After {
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
        // Earlier output does not belong to this event.
        self.program.read(Incomplete::Emit);
        let (unread, streams) = (self.api.unread(), self.api.streams.started());
        if !self.program.is_alive() || next.send(given).is_err() {
            return After::Returned(Box::new(call));
        }
        call.reply.start();
        let until = Instant::now() + time;
        self.program.began(&call.event);
        loop {
            let end = match self.program.during(self.api.asks.recv(), Some(until)).await {
                Ok(Some(Ask::Take { request_id, outcome, is_known })) => {
                    let is_it = request_id == self.program.request_id;
                    if is_it {
                        let status = answered(&outcome);
                        // The output comes first, because a direct invocation returns it with the result.
                        self.program.finish(Status::Success);
                        drop(call.reply.send(match outcome {
                            Outcome::Failed(error) => {
                                Outcome::Failed(start.public_error(self.hints.handler_error(error)))
                            }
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
                    self.program.finish(Status::Success);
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
                self.program.log.cancel();
                call.reply.requeue();
                return After::Returned(Box::new(call));
            }
            drop(call.reply.send(Outcome::Failed(self.hints.exit_error(self.program.failure(&end)))));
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
