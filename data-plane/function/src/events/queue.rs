//! Scheduling and retries of asynchronous events.
//!
//! AWS, "Asynchronous invocation": a failed event runs again after one minute and once more after two further minutes, and expires after
//! six hours. The invoked qualifier's current settings can lower both limits. Events are dispatched only a little ahead of the function's
//! processes, so a long queue does not block its synchronous calls. The caller supplies the time.
//!
//! An event runs only while the owner for which it was accepted has its function, and never for a later function of that name.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use sluice_compile::LocalFunction;
use sluice_model::{function::LATEST, owner::OwnerId};
use sluice_pipeline::Outcome;

use super::backlog::{AsyncEvent, Backlog};
use super::completion::{Completion, Condition, MESSAGE_BYTES_MAX, Target};
use super::delivery::Delivery;
use super::record::{Record, unix_time};
use super::store::EventStore;
use crate::pool::reservation;

const RETRY_DELAYS: [Duration; 2] = [Duration::from_secs(60), Duration::from_secs(120)];
const AGE_MAX: Duration = Duration::from_secs(6 * 3600);
/// How long a new event waits for its function. A direct invocation can reach the node before the change that creates or moves it.
const CONFIGURATION_DELAY_MAX: Duration = Duration::from_secs(60);
/// The number of events that are dispatched at once to a function without a reservation, or two for each process if that is more.
const DISPATCHED_MIN: usize = 10;
const EXHAUSTED: [&str; 3] =
    ["the function failed, and has no retries", "the function failed 2 times", "the function failed 3 times"];
const TOO_OLD: &str = "it was queued for longer than its maximum age";
const EXPIRED: &str = "it was queued for more than 6 hours";
const VERSION_DELETED: &str = "its version was deleted";
/// The largest error that is retained between attempts, in case the event expires.
const RETAINED_ERROR_BYTES_MAX: usize = 4 * 1024;

/// The state of the stack's request that an event contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RequestState {
    Open,
    Finished,
    Unknown,
}

/// An asynchronous invocation that is queued or running.
#[derive(Debug)]
pub(crate) struct QueuedEvent {
    pub(crate) accepted: AsyncEvent,
    expires: Instant,
    /// The latest start of the current attempt.
    pub(crate) deadline: Instant,
    retries_max: usize,
    /// The targets that were configured when the event was last dequeued.
    targets: Vec<Target>,
    last_response: Option<String>,
    /// Whether the leader has confirmed a stack's request for the next attempt.
    pub(crate) is_confirmed: bool,
}

/// The asynchronous events of all functions.
#[derive(Debug, Default)]
pub(crate) struct EventQueue {
    functions: HashMap<FunctionKey, FunctionQueue>,
    /// Failed events, each with the time of its next retry.
    delayed: Vec<(Instant, QueuedEvent)>,
    /// The completed events that the caller must deliver.
    pub(crate) deliveries: Vec<Delivery>,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct FunctionKey {
    owner: OwnerId,
    name: String,
    incarnation: u64,
}

#[derive(Debug, Default)]
struct FunctionQueue {
    ready: VecDeque<QueuedEvent>,
    running: usize,
    /// Whether the function has another owner now. Its events wait, in case it moves back.
    has_moved: bool,
}

impl FunctionQueue {
    fn discard_orphaned(&mut self, now: Instant) {
        let age_max = if self.has_moved { AGE_MAX } else { CONFIGURATION_DELAY_MAX };
        while self.ready.front().is_some_and(|next| next.age(now) >= age_max)
            && let Some(next) = self.ready.pop_front()
        {
            next.accepted.discard_orphaned();
        }
    }
}

impl QueuedEvent {
    fn new(accepted: AsyncEvent, expires: Instant) -> Self {
        Self {
            accepted,
            expires,
            deadline: expires,
            retries_max: RETRY_DELAYS.len(),
            targets: Vec::new(),
            last_response: None,
            is_confirmed: false,
        }
    }

    /// Applies the settings of the invoked qualifier, which are in `latest`. Returns the reason if the event must not run any more.
    fn configure(&mut self, latest: &LocalFunction, now: Instant) -> Option<(Condition, &'static str)> {
        let qualifier = self.accepted.event.qualifier.as_deref().unwrap_or(LATEST);
        let config = latest.document.event_invoke_configs.get(qualifier).cloned().unwrap_or_default();
        let age_max =
            config.maximum_event_age_in_seconds.map(|seconds| Duration::from_secs(seconds.unsigned_abs().into()));
        let retries = config.maximum_retry_attempts.and_then(|count| usize::try_from(count).ok());
        self.deadline = now + age_max.unwrap_or(AGE_MAX).saturating_sub(self.age(now));
        self.retries_max = retries.unwrap_or(usize::MAX).min(RETRY_DELAYS.len());
        self.targets = Target::ALL.into_iter().filter(|target| target.arn(&self.accepted, latest).is_some()).collect();
        if now >= self.deadline {
            return Some((Condition::EventAgeExceeded, if age_max.is_some() { TOO_OLD } else { EXPIRED }));
        }
        if self.accepted.failures > self.retries_max {
            return Some((Condition::RetriesExhausted, EXHAUSTED[self.accepted.failures.min(EXHAUSTED.len()) - 1]));
        }
        None
    }

    /// Returns the version for the next attempt, or `None` if it was deleted. `find` resolves a version or alias.
    fn next_version(
        &self,
        find: impl Fn(&str) -> Option<Arc<LocalFunction>>,
        now: Instant,
    ) -> Option<Arc<LocalFunction>> {
        let previous = &self.accepted.function;
        let by_qualifier = || find(self.accepted.event.qualifier.as_deref()?);
        if self.accepted.failures > 0 {
            // A retry follows its alias, so that a fix reaches the events that have failed.
            return by_qualifier().or_else(|| find(&previous.version));
        }
        // The first attempt has the version that the alias's weights chose, which this node may not have received yet.
        let is_new = self.age(now) < CONFIGURATION_DELAY_MAX;
        find(&previous.version).or_else(|| if is_new { Some(Arc::clone(previous)) } else { by_qualifier() })
    }

    fn retain_response(&mut self, response: &[u8], bytes_max: usize) {
        let is_retained = !self.targets.is_empty() && response.len() <= bytes_max;
        self.last_response = is_retained.then(|| String::from_utf8_lossy(response).into_owned());
    }

    /// Ends the event's attempts. Returns its delivery if a target applies.
    fn complete(mut self, condition: Condition, reason: &str) -> Option<Delivery> {
        self.accepted.report(condition, reason);
        self.targets.retain(|target| target.applies_to(condition));
        if self.targets.is_empty() {
            self.accepted.finish();
            return None;
        }
        let completion = Completion {
            condition,
            time_ms: unix_time().as_millis() as u64,
            attempts: self.accepted.failures + usize::from(condition == Condition::Success),
            response: self.last_response,
            targets: self.targets,
        };
        Some(Delivery::new(self.accepted, completion))
    }

    fn age(&self, now: Instant) -> Duration {
        AGE_MAX.saturating_sub(self.expires.saturating_duration_since(now))
    }

    fn key(&self) -> FunctionKey {
        let event = &self.accepted;
        FunctionKey {
            owner: event.owner.clone(),
            name: event.function_name().to_owned(),
            incarnation: event.incarnation(),
        }
    }
}

impl EventQueue {
    pub(crate) fn push(&mut self, accepted: AsyncEvent, now: Instant) {
        self.make_ready(QueuedEvent::new(accepted, now + AGE_MAX));
    }

    /// Queues the events of a previous run, with their attempts and age. `unix_now` is `now` on the system clock.
    ///
    /// `find` returns the function of a record's name and version, with its present owner. An event stays in `records` while the backlog is
    /// full or its own owner lacks the function: the node may have started with an old configuration.
    pub(crate) fn restore(
        &mut self,
        records: &mut Vec<Record>,
        find: impl Fn(&Record) -> Option<(OwnerId, Arc<LocalFunction>)>,
        (backlog, store): (&Backlog, &EventStore),
        (now, unix_now): (Instant, Duration),
    ) {
        for mut record in std::mem::take(records) {
            let found = find(&record);
            if record.owner.is_empty() {
                // Decided once, so that no team can receive the event by creating a function later.
                record.owner = found.as_ref().map_or_else(OwnerId::platform, |(owner, _)| owner.clone()).to_string();
            }
            let found = found.filter(|(owner, function)| {
                owner.as_str() == record.owner && function.document.incarnation == record.incarnation
            });
            let remaining = AGE_MAX.saturating_sub(unix_now.saturating_sub(record.accepted));
            // An expired event that has a function is queued too, because it may have a dead-letter queue.
            if remaining.is_zero() && found.is_none() {
                backlog.report_orphaned(&record.function, &record.event.request_id);
                store.file(record.path).remove();
            } else if let Some(Ok(mut accepted)) =
                found.map(|(owner, function)| backlog.admit(owner, &function, record.event.clone()))
            {
                accepted.failures = record.failures;
                accepted.accept(store.file(record.path));
                if let Some(completion) = record.completion {
                    self.deliveries.push(Delivery::new(accepted, completion));
                    continue;
                }
                // The clock may have been set back.
                let delay = record.retry.saturating_sub(unix_now).min(RETRY_DELAYS[1]);
                self.delayed.push((now + delay, QueuedEvent::new(accepted, now + remaining)));
            } else {
                records.push(record);
            }
        }
    }

    /// Dequeues the asynchronous events that can start now, each paired with its function. `current` looks up a version or alias of a
    /// function, with its present owner. `processes` counts a version's processes.
    pub(crate) fn start(
        &mut self,
        current: impl Fn(&str, &str) -> Option<(OwnerId, Arc<LocalFunction>)>,
        processes: impl Fn(&LocalFunction) -> usize,
        now: Instant,
    ) -> Vec<(Arc<LocalFunction>, QueuedEvent)> {
        let mut started = Vec::new();
        for (FunctionKey { owner, name, incarnation }, queue) in &mut self.functions {
            let same = current(name, LATEST).filter(|(_, latest)| latest.document.incarnation == *incarnation);
            queue.has_moved = same.as_ref().is_some_and(|(present, _)| present != owner);
            let Some((_, latest)) = same.filter(|(present, _)| present == owner) else {
                queue.discard_orphaned(now);
                continue;
            };
            while let Some(mut next) = queue.ready.pop_front() {
                let version = next.next_version(|qualifier| Some(current(name, qualifier)?.1), now);
                if let Some(version) = &version {
                    // The version also has the dead-letter queue.
                    next.accepted.function = Arc::clone(version);
                }
                if let Some((condition, reason)) = next.configure(&latest, now) {
                    self.deliveries.extend(next.complete(condition, reason));
                    continue;
                }
                let Some(function) = version else {
                    self.deliveries.extend(next.complete(Condition::RetriesExhausted, VERSION_DELETED));
                    continue;
                };
                let running_max =
                    reservation(&function).unwrap_or_else(|| DISPATCHED_MIN.max(2 * processes(&function)));
                let awaits_memory = !next.targets.is_empty() && !next.accepted.can_buffer_response();
                if queue.running >= running_max || awaits_memory {
                    queue.ready.push_front(next);
                    break;
                }
                queue.running += 1;
                started.push((function, next));
            }
        }
        self.functions.retain(|_, queue| queue.running > 0 || !queue.ready.is_empty());
        started
    }

    /// Describes the events that wait because their function has moved. Control nodes read the function's name from the start of each text.
    pub(crate) fn errors(&self) -> Vec<String> {
        let waiting = self.functions.iter().filter(|(_, queue)| queue.has_moved && !queue.ready.is_empty());
        let describe = |(key, queue): (&FunctionKey, &FunctionQueue)| {
            format!(
                "function {}: asynchronous events for its former owner wait: {}; to run them, move it back with --force \
                 within six hours",
                key.name,
                queue.ready.len()
            )
        };
        let mut errors: Vec<String> = waiting.map(describe).collect();
        errors.sort();
        errors
    }

    /// Takes back an event that [`EventQueue::start`] returned, and whose request was checked instead of running it.
    pub(crate) fn finish_check(&mut self, mut event: QueuedEvent, state: RequestState, now: Instant) {
        let Some(queue) = self.functions.get_mut(&event.key()) else { return };
        queue.running -= 1;
        match state {
            RequestState::Open => {
                event.is_confirmed = true;
                queue.ready.push_front(event);
            }
            RequestState::Finished => event.accepted.discard_finished_request(),
            RequestState::Unknown => self.delayed.push((now, event)),
        }
    }

    /// Records the outcome of an event that [`EventQueue::start`] returned.
    pub(crate) fn finish(&mut self, mut event: QueuedEvent, outcome: &Outcome, now: Instant) {
        if let Some(queue) = self.functions.get_mut(&event.key()) {
            queue.running -= 1;
        }
        event.is_confirmed = false;
        match (outcome, RETRY_DELAYS[..event.retries_max].get(event.accepted.failures)) {
            (Outcome::Returned(result), _) => {
                event.retain_response(result, MESSAGE_BYTES_MAX);
                self.deliveries.extend(event.complete(Condition::Success, ""));
            }
            // The function did not run, so this is no attempt.
            (Outcome::Throttled, _) => self.delayed.push((now, event)),
            (Outcome::Failed(error), Some(delay)) => {
                event.retain_response(error, RETAINED_ERROR_BYTES_MAX);
                event.accepted.record_failure(*delay);
                self.delayed.push((now + *delay, event));
            }
            (Outcome::Failed(error), None) => {
                let reason = EXHAUSTED[event.retries_max];
                event.accepted.failures += 1;
                event.retain_response(error, MESSAGE_BYTES_MAX);
                self.deliveries.extend(event.complete(Condition::RetriesExhausted, reason));
            }
        }
    }

    /// Requeues the failed events whose retry delay has elapsed at `now`.
    pub(crate) fn release_due(&mut self, now: Instant) {
        let due: Vec<_> = self.delayed.extract_if(.., |(at, _)| *at <= now).collect();
        due.into_iter().for_each(|(_, event)| self.make_ready(event));
    }

    /// Requeues all events that await a retry, skipping their remaining delay.
    pub(crate) fn release_all(&mut self) {
        std::mem::take(&mut self.delayed).into_iter().for_each(|(_, event)| self.make_ready(event));
    }

    fn make_ready(&mut self, event: QueuedEvent) {
        self.functions.entry(event.key()).or_default().ready.push_back(event);
    }
}

#[cfg(test)]
mod tests;
