//! Admission and accounting of asynchronous events.
//!
//! An [`AsyncEvent`] that is dropped unfinished resumes at the next start, so no code path can lose one. Its file is removed only after it has
//! succeeded or was discarded, and its delivery has ended.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use sluice_compile::LocalFunction;
use sluice_model::{
    function::{FUNCTIONS_WITH_EVENTS_MAX, LATEST},
    owner::OwnerId,
};
use sluice_pipeline::{LocalEvent, NotQueued};
use sluice_telemetry::{Counter, Gauge, Metrics, metric};
use tracing::warn;

use super::completion::{Completion, Condition};
use super::record::{self, unix_time};
use super::store::EventFile;
use super::usage::{BYTES_MAX, Usage};
use crate::logs::Logs;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The asynchronous events that a node has accepted and not finished. Clones share the state.
#[derive(Debug, Clone)]
pub struct Backlog(Arc<BacklogState>);

#[derive(Debug)]
struct BacklogState {
    usage: Mutex<Usage>,
    /// The events whose delivery keeps failing. They get half of each limit, so that they cannot block new events.
    failing: Mutex<Usage>,
    /// The total size of the responses that await their delivery.
    response_bytes: AtomicUsize,
    is_draining: AtomicBool,
    /// Each batch from a queue holds a clone.
    drain_guard: Arc<()>,
    logs: Logs,
    pending: Gauge,
    accepted: Counter,
    rejected: Counter,
    retried: Counter,
    succeeded: Counter,
    dropped: Counter,
}

/// An asynchronous invocation. It counts against the backlog limits until it is dropped.
#[derive(Debug)]
pub(crate) struct AsyncEvent {
    /// The function as it was when the event was accepted.
    pub(crate) function: Arc<LocalFunction>,
    /// The function's owner at that time. The event runs for no other.
    pub(crate) owner: OwnerId,
    pub(crate) event: LocalEvent,
    /// Attempts that have failed.
    pub(crate) failures: usize,
    /// The size of the response in its [`Completion`].
    response_bytes: usize,
    state: State,
    file: Option<EventFile>,
    backlog: Backlog,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The event is not on disk yet.
    Admitted,
    Accepted,
    /// The event counts among those whose delivery keeps failing.
    DeliveryFailing,
    Finished,
}

impl Backlog {
    pub(crate) fn new(logs: Logs, metrics: &Metrics) -> Self {
        let counter = |outcome: &'static str| metrics.counter(&metric::FUNCTION_ASYNC_EVENTS, &[outcome]);
        Self(Arc::new(BacklogState {
            usage: Mutex::default(),
            failing: Mutex::new(Usage::divided_by(2)),
            response_bytes: AtomicUsize::new(0),
            is_draining: AtomicBool::new(false),
            drain_guard: Arc::default(),
            logs,
            pending: metrics.gauge(&metric::FUNCTION_ASYNC_EVENTS_PENDING, &[]),
            accepted: counter("accepted"),
            rejected: counter("rejected"),
            retried: counter("retried"),
            succeeded: counter("succeeded"),
            dropped: counter("dropped"),
        }))
    }

    /// Sets whether the node is draining. A draining node retries failed events without the usual delay.
    pub fn set_draining(&self, is_draining: bool) {
        self.0.is_draining.store(is_draining, Ordering::Relaxed);
    }

    /// Returns the number of events that are not finished.
    pub fn pending(&self) -> usize {
        self.usage().events()
    }

    /// Returns the names of up to [`FUNCTIONS_WITH_EVENTS_MAX`] functions that have such events.
    pub fn functions(&self) -> Vec<String> {
        self.usage().functions().into_iter().take(FUNCTIONS_WITH_EVENTS_MAX).map(str::to_owned).collect()
    }

    /// Waits until no event is pending and no batch from a queue is running. Cancel-safe.
    pub async fn emptied(&self) {
        while self.usage().events() > 0 || Arc::strong_count(&self.0.drain_guard) > 1 {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Makes [`Self::emptied`] wait until the result is dropped.
    pub(crate) fn delay_drain(&self) -> Arc<()> {
        Arc::clone(&self.0.drain_guard)
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.0.is_draining.load(Ordering::Relaxed)
    }

    /// Sets the number of teams, which determines each owner's share.
    pub(crate) fn set_teams(&self, count: usize) {
        self.usage().set_teams(count);
        self.failing().set_teams(count);
    }

    /// Reserves capacity for an event unless a limit is reached.
    pub(crate) fn admit(
        &self,
        owner: OwnerId,
        function: &Arc<LocalFunction>,
        event: LocalEvent,
    ) -> Result<AsyncEvent, NotQueued> {
        let mut usage = self.usage();
        if !usage.try_add(&owner, &function.document.function_name, event.payload.len()) {
            return Err(NotQueued::Full);
        }
        self.0.pending.set(usage.events() as f64);
        drop(usage);
        // Copy the payload: the original counts against the memory budget for buffered bodies, which a long queue must not exhaust.
        let event = LocalEvent { payload: Bytes::copy_from_slice(&event.payload), ..event };
        let function = Arc::clone(function);
        let backlog = self.clone();
        Ok(AsyncEvent {
            function,
            owner,
            event,
            failures: 0,
            response_bytes: 0,
            state: State::Admitted,
            file: None,
            backlog,
        })
    }

    /// Reports an event whose function is gone. The function's log is left alone, because the name may now be another owner's.
    pub(super) fn report_orphaned(&self, function: &str, request_id: &str) {
        self.count_dropped(function, request_id, "its function was deleted or has another owner");
    }

    fn count_dropped(&self, function: &str, request_id: &str, reason: &str) {
        self.0.dropped.increment(1);
        warn!(%function, %request_id, reason, "asynchronous event dropped");
    }

    /// Counts an event that is not accepted.
    pub(crate) fn reject(&self, reason: NotQueued) -> NotQueued {
        self.0.rejected.increment(1);
        reason
    }

    fn failing(&self) -> MutexGuard<'_, Usage> {
        self.0.failing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn usage(&self) -> MutexGuard<'_, Usage> {
        self.0.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AsyncEvent {
    pub(crate) fn function_name(&self) -> &str {
        &self.function.document.function_name
    }

    /// Distinguishes the event's function from others of its name.
    pub(super) fn incarnation(&self) -> u64 {
        self.function.document.incarnation
    }

    /// Marks the event as accepted, now that it is durable in `file`.
    pub(super) fn accept(&mut self, file: EventFile) {
        self.state = State::Accepted;
        self.file = Some(file);
        self.backlog.0.accepted.increment(1);
    }

    /// Returns the definition that applies now. A published version uses that of the last attempt.
    pub(super) fn version<'a>(&'a self, latest: &'a LocalFunction) -> &'a LocalFunction {
        if &*self.function.version == LATEST { latest } else { &self.function }
    }

    /// Writes a line to the function's log, which only the event's owner can read.
    pub(super) fn log(&self, message: &str) {
        self.backlog.0.logs.write_for(Some(self.owner.clone()), self.function_name(), &self.event.request_id, message);
    }

    /// Reports that the event will not run again. `reason` explains a failure.
    pub(super) fn report(&self, condition: Condition, reason: &str) {
        match condition {
            Condition::Success => self.backlog.0.succeeded.increment(1),
            _ => {
                self.log(&format!("asynchronous event dropped: {reason}"));
                self.backlog.count_dropped(self.function_name(), &self.event.request_id, reason);
            }
        }
    }

    /// Nothing is lost, so the event does not count as dropped.
    pub(super) fn discard_finished_request(self) {
        self.log("asynchronous event discarded: its stack no longer awaits a response");
        self.finish();
    }

    pub(super) fn discard_orphaned(self) {
        self.backlog.report_orphaned(self.function_name(), &self.event.request_id);
        self.finish();
    }

    /// Returns whether the node can buffer another response until its delivery.
    pub(super) fn can_buffer_response(&self) -> bool {
        self.backlog.0.response_bytes.load(Ordering::Relaxed) < BYTES_MAX
    }

    pub(super) fn count_response(&mut self, bytes: usize) {
        self.response_bytes += bytes;
        self.backlog.0.response_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Stores `completion`, so that a restart resumes the delivery instead of running the function again.
    pub(super) async fn save(&self, completion: &Completion) {
        let content = record::encode(&self.owner, &self.function, &self.event, Some(completion), unix_time());
        if let (Some(file), Ok(content)) = (&self.file, content) {
            file.replace(content).await;
        }
    }

    /// Counts the event among those whose delivery keeps failing. Returns false if there are too many.
    pub(super) fn try_mark_failing(&mut self) -> bool {
        if self.state == State::Accepted
            && self.backlog.failing().try_add(&self.owner, self.function_name(), self.bytes())
        {
            self.state = State::DeliveryFailing;
        }
        self.state == State::DeliveryFailing
    }

    fn bytes(&self) -> usize {
        self.event.payload.len() + self.response_bytes
    }

    /// Removes the event and its file. The caller has reported its fate.
    pub(super) fn finish(mut self) {
        if self.state == State::DeliveryFailing {
            self.backlog.failing().remove(&self.owner, self.function_name(), self.bytes());
        }
        self.state = State::Finished;
        if let Some(file) = self.file.take() {
            file.remove();
        }
    }

    /// Records a failed attempt that will be retried after `delay`.
    pub(super) fn record_failure(&mut self, delay: Duration) {
        self.failures += 1;
        self.backlog.0.retried.increment(1);
        if let Some(file) = &mut self.file {
            file.record_failure(self.failures, delay);
        }
    }
}

impl Drop for AsyncEvent {
    fn drop(&mut self) {
        let shared = &self.backlog.0;
        let function = self.function_name();
        let request_id = &self.event.request_id;
        match self.state {
            State::Admitted => shared.rejected.increment(1),
            State::Accepted | State::DeliveryFailing => {
                warn!(%function, %request_id, "asynchronous event postponed until the node starts again")
            }
            State::Finished => {}
        }
        shared.response_bytes.fetch_sub(self.response_bytes, Ordering::Relaxed);
        let mut usage = self.backlog.usage();
        usage.remove(&self.owner, function, self.event.payload.len());
        shared.pending.set(usage.events() as f64);
    }
}
