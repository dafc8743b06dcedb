//! Admission and accounting of asynchronous events.
//!
//! An [`AsyncEvent`] reports its own fate when it is dropped, so no code path can lose one silently. Its file is removed only after it has
//! succeeded or was discarded.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use sluice_compile::LocalFunction;
use sluice_model::owner::OwnerId;
use sluice_pipeline::{LocalEvent, NotQueued};
use sluice_telemetry::{Counter, Gauge, Metrics, metric};
use tracing::warn;

use super::store::EventFile;
use super::usage::Usage;
use crate::logs::Logs;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The asynchronous events that a node has accepted and not finished. Clones share the state.
#[derive(Debug, Clone)]
pub struct Backlog(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    usage: Mutex<Usage>,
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
    state: State,
    file: Option<EventFile>,
    backlog: Backlog,
}

#[derive(Debug, Clone, Copy)]
enum State {
    /// The event is not on disk yet.
    Admitted,
    Accepted,
    Succeeded,
    Discarded(&'static str),
    /// The event was discarded because its owner no longer has the function.
    Orphaned,
}

impl Backlog {
    pub(crate) fn new(logs: Logs, metrics: &Metrics) -> Self {
        let counter = |outcome: &'static str| metrics.counter(&metric::FUNCTION_ASYNC_EVENTS, &[outcome]);
        Self(Arc::new(Shared {
            usage: Mutex::default(),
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
        let (function, backlog) = (Arc::clone(function), self.clone());
        Ok(AsyncEvent { function, owner, event, failures: 0, state: State::Admitted, file: None, backlog })
    }

    /// Counts and logs an accepted event that will never run.
    pub(super) fn report_dropped(&self, function: &str, request_id: &str, reason: &str) {
        self.0.logs.write(function, request_id, &format!("asynchronous event dropped: {reason}"));
        self.count_dropped(function, request_id, reason);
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

    fn usage(&self) -> MutexGuard<'_, Usage> {
        self.0.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AsyncEvent {
    pub(crate) fn function_name(&self) -> &str {
        &self.function.document.function_name
    }

    /// Marks the event as accepted, now that it is durable in `file`.
    pub(super) fn accept(&mut self, file: EventFile) {
        (self.state, self.file) = (State::Accepted, Some(file));
        self.backlog.0.accepted.increment(1);
    }

    pub(super) fn succeed(self) {
        self.finish(State::Succeeded);
    }

    pub(super) fn discard(self, reason: &'static str) {
        self.finish(State::Discarded(reason));
    }

    pub(super) fn discard_orphaned(self) {
        self.finish(State::Orphaned);
    }

    fn finish(mut self, state: State) {
        self.state = state;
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
        let (shared, function, request_id) = (&self.backlog.0, self.function_name(), &self.event.request_id);
        match self.state {
            State::Admitted => shared.rejected.increment(1),
            State::Accepted => {
                warn!(%function, %request_id, "asynchronous event postponed until the node starts again")
            }
            State::Succeeded => shared.succeeded.increment(1),
            State::Discarded(reason) => self.backlog.report_dropped(function, request_id, reason),
            State::Orphaned => self.backlog.report_orphaned(function, request_id),
        }
        let mut usage = self.backlog.usage();
        usage.remove(&self.owner, function, self.event.payload.len());
        shared.pending.set(usage.events() as f64);
    }
}
