//! Tracks the processes of one function and the calls waiting for them. Does no I/O and reads no clock.
//!
//! A call goes to the most recently used process, so surplus processes reach their idle timeout. The pool never exceeds the function's
//! concurrency limit. Apart from provisioned concurrency, it starts at most one process per waiting call.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use sluice_compile::{CompiledTeam, LocalFunction};
use sluice_model::{function::all_code, limits, owner::OwnerId};
use sluice_pipeline::{LocalEvent, Outcome};
use sluice_proto::model::Function;
use tempfile::TempDir;
use tokio::sync::{OnceCell, oneshot};

use crate::code::Code;

/// Maximum calls per function that may wait for a process.
const WAITING_MAX: usize = 1_000;
/// The backoff before starting provisioned processes again after a failed start.
const REST: Duration = Duration::from_secs(10);
/// How long a function with no process waits for a free slot before it takes one from a busy function.
const CLAIM_AFTER: Duration = Duration::from_secs(1);

/// The team that owns a function, according to a snapshot that contains the function. `None` is the platform.
pub(crate) type OwningTeam = Option<Arc<CompiledTeam>>;

/// A pending invocation, with the channel for its result.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) function: Arc<LocalFunction>,
    pub(crate) event: LocalEvent,
    pub(crate) reply: oneshot::Sender<Outcome>,
}

/// The configuration and code that all processes of a function share.
#[derive(Debug)]
pub(crate) struct Installed {
    pub(crate) function: Arc<LocalFunction>,
    /// The function's code and merged layers, which are located or unpacked when the first process starts.
    pub(crate) code: OnceCell<(Code, Option<TempDir>)>,
}

/// A function's processes.
#[derive(Debug)]
pub(crate) struct Pool {
    pub(crate) installed: Arc<Installed>,
    /// The function's team. A deleted function retains its last one.
    pub(crate) team: OwningTeam,
    /// Whether the name now belongs to another owner's function. A new process would get that owner's credentials.
    pub(crate) is_displaced: bool,
    /// Idle processes, longest idle first.
    idle: Vec<Idle>,
    waiting: VecDeque<Call>,
    /// The number of processes that are still initializing.
    starting: usize,
    /// The total number of processes, including those that are initializing or idle.
    pub(crate) running: usize,
    rests_until: Option<Instant>,
    /// When this function, which has no process, began waiting for a slot under the node's process limit.
    crowded_since: Option<Instant>,
}

#[derive(Debug)]
struct Idle {
    /// Sends the process its next call. Dropping the sender stops the process.
    give: oneshot::Sender<Call>,
    since: Instant,
}

impl Pool {
    pub(crate) fn new(function: Arc<LocalFunction>) -> Self {
        let installed = Arc::new(Installed { function, code: OnceCell::new() });
        let (idle, waiting) = (Vec::new(), VecDeque::new());
        Self {
            installed,
            team: None,
            is_displaced: false,
            idle,
            waiting,
            starting: 0,
            running: 0,
            rests_until: None,
            crowded_since: None,
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.installed.function.document.function_name
    }

    pub(crate) fn owner(&self) -> OwnerId {
        self.team.as_ref().map_or_else(OwnerId::platform, |team| team.id.clone())
    }

    /// Returns whether the function may not run at all.
    pub(crate) fn is_disabled(&self) -> bool {
        self.is_displaced || self.team.as_ref().is_some_and(|team| team.processes_max == Some(0))
    }

    /// Throttles all waiting calls.
    pub(crate) fn throttle_waiting(&mut self) {
        self.waiting.drain(..).for_each(|call| drop(call.reply.send(Outcome::Throttled)));
    }

    /// Assigns `call` to an idle process or queues it. Returns the call if the queue is full.
    pub(crate) fn take(&mut self, call: Call) -> Option<Call> {
        let call = self.give(call)?;
        if self.waiting.len() >= WAITING_MAX {
            return Some(call);
        }
        self.waiting.push_back(call);
        None
    }

    /// Reassigns a call that a process returned unhandled. If no process is idle, the call goes to the front of the queue.
    pub(crate) fn take_back(&mut self, call: Call) {
        if let Some(call) = self.give(call) {
            self.waiting.push_front(call);
        }
    }

    fn give(&mut self, mut call: Call) -> Option<Call> {
        while let Some(idle) = self.idle.pop() {
            // Sending fails if the process has exited in the meantime.
            match idle.give.send(call) {
                Ok(()) => return None,
                Err(returned) => call = returned,
            }
        }
        Some(call)
    }

    /// Returns the digests of the function's code and layers. The digest is empty for code that was not uploaded.
    pub(crate) fn archives(&self) -> impl Iterator<Item = &str> {
        all_code(&self.installed.function.document).map(|code| &*code.sha256)
    }

    /// Fails all waiting calls with `error`.
    pub(crate) fn fail_waiting(&mut self, error: &Bytes) {
        self.waiting.drain(..).for_each(|call| drop(call.reply.send(Outcome::Failed(error.clone()))));
    }

    /// Removes the queued calls whose callers have stopped waiting.
    pub(crate) fn remove_abandoned(&mut self) {
        self.waiting.retain(|call| !call.reply.is_closed());
    }

    /// Returns whether the pool should start another process now.
    pub(crate) fn wants_process(&self, now: Instant) -> bool {
        let of = |count: Option<i32>| count.and_then(|count| usize::try_from(count).ok());
        let document = &self.installed.function.document;
        let most = processes_max(document);
        let ahead = of(document.provisioned_concurrent_executions).unwrap_or(0);
        let is_behind = self.running < ahead && !self.rests(now);
        self.running < most && (self.is_called() || is_behind)
    }

    /// Returns whether there are more waiting calls than starting processes.
    pub(crate) fn is_called(&self) -> bool {
        self.waiting.len() > self.starting
    }

    /// Records that the node's process limit prevented this pool from starting a process.
    pub(crate) fn crowded(&mut self, now: Instant) {
        if self.running == 0 {
            self.crowded_since.get_or_insert(now);
        }
    }

    /// Returns whether this pool has waited long enough to take a process slot from another function. If so, the wait restarts.
    pub(crate) fn claims_process(&mut self, now: Instant) -> bool {
        self.forget_those_who_gave_up();
        let is_due = self.crowded_since.is_some_and(|since| now.duration_since(since) >= CLAIM_AFTER);
        let claims = is_due && self.is_called();
        if claims || self.waiting.is_empty() {
            self.crowded_since = claims.then_some(now);
        }
        claims
    }

    /// Returns the sort key for assigning free process slots: fewest processes first, then longest wait.
    pub(crate) fn turn(&self, now: Instant) -> (usize, Instant) {
        (self.running, self.crowded_since.unwrap_or(now))
    }

    /// Returns whether the pool is backing off after a failed process start.
    pub(crate) fn rests(&self, now: Instant) -> bool {
        self.rests_until.is_some_and(|until| now < until)
    }

    /// Records that a process is starting.
    pub(crate) fn started(&mut self) {
        (self.starting, self.running, self.crowded_since) = (self.starting + 1, self.running + 1, None);
    }

    /// Records that a process has initialized and is ready for its first call.
    pub(crate) fn began(&mut self, give: oneshot::Sender<Call>, now: Instant) {
        (self.starting, self.rests_until) = (self.starting - 1, None);
        self.ready(give, now);
    }

    /// Sends the oldest waiting call to a ready process, or marks the process idle.
    pub(crate) fn ready(&mut self, give: oneshot::Sender<Call>, now: Instant) {
        self.forget_those_who_gave_up();
        match self.waiting.pop_front() {
            Some(call) => {
                if let Err(call) = give.send(call) {
                    self.waiting.push_front(call);
                }
            }
            None => self.idle.push(Idle { give, since: now }),
        }
    }

    /// Drops calls from the front of the queue whose callers have stopped waiting.
    fn forget_those_who_gave_up(&mut self) {
        while self.waiting.front().is_some_and(|call| call.reply.is_closed()) {
            self.waiting.pop_front();
        }
    }

    /// Records that a process has exited.
    pub(crate) fn ended(&mut self) {
        self.running -= 1;
        // Remove a process that died while idle. Otherwise the host could evict it and wait for a second exit report.
        self.idle.retain(|idle| !idle.give.is_closed());
    }

    /// Records a failed process start, begins the backoff, and fails the oldest waiting call with `error`.
    pub(crate) fn failed(&mut self, error: Bytes, now: Instant) {
        (self.starting, self.running) = (self.starting - 1, self.running - 1);
        self.rests_until = Some(now + REST);
        if let Some(call) = self.waiting.pop_front() {
            drop(call.reply.send(Outcome::Failed(error)));
        }
    }

    /// Stops processes that have been idle for at least `long`, without going below the provisioned concurrency.
    pub(crate) fn end_idle(&mut self, long: Duration, now: Instant) {
        let ahead = self.installed.function.document.provisioned_concurrent_executions.unwrap_or(0);
        let spare = self.running.saturating_sub(usize::try_from(ahead).unwrap_or(0));
        let over = self.idle.iter().take(spare).take_while(|idle| now.duration_since(idle.since) >= long).count();
        self.idle.drain(..over);
    }

    /// Stops all idle processes after the function was changed or deleted.
    pub(crate) fn retire(&mut self) {
        self.idle.clear();
    }

    /// Returns when the longest-idle process became idle.
    pub(crate) fn idle_since(&self) -> Option<Instant> {
        self.idle.first().map(|idle| idle.since)
    }

    /// Stops the longest-idle process.
    pub(crate) fn end_one(&mut self) {
        if !self.idle.is_empty() {
            self.idle.remove(0);
        }
    }

    /// Returns whether the pool has no processes and no waiting calls.
    pub(crate) fn is_empty(&self) -> bool {
        self.running == 0 && self.waiting.is_empty()
    }
}

/// Returns how many processes a function may have on one node.
pub(crate) fn processes_max(function: &Function) -> usize {
    let reserved = function.reserved_concurrent_executions.and_then(|count| usize::try_from(count).ok());
    reserved.unwrap_or(limits::FUNCTION_PROCESSES_DEFAULT)
}

#[cfg(test)]
mod tests;
