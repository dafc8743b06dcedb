//! The interface to the runtime that runs functions on this data node.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use sluice_compile::LocalFunction;

use crate::telemetry::counters::StageName;

/// An event for a function of this node.
#[derive(Debug, Clone)]
pub struct LocalEvent {
    /// The event, which is JSON.
    pub payload: Bytes,
    /// That of the request it comes from.
    pub request_id: String,
    /// What the request is traced by; empty for nothing.
    pub trace_id: String,
    /// The stage that the request has reached; `None`: what is written for it is not kept.
    pub stage: Option<StageName>,
}

/// What came of an event.
#[derive(Debug)]
pub enum Outcome {
    /// What the function has returned.
    Returned(Bytes),
    /// The error that it has ended with, as Lambda describes errors.
    Failed(Bytes),
    /// There are too many calls.
    Throttled,
}

/// A function at work. Whoever drops it takes an event back that no process has yet; one that has it ends its work all the same.
pub type Running = Pin<Box<dyn Future<Output = Outcome>>>;

/// The reason why an asynchronous event was not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NotQueued {
    /// The queue has reached a limit.
    Full,
    /// The queue accepts no events.
    Closed,
}

/// Runs functions on this node.
pub trait LocalFunctions: Send + Sync {
    /// Hands an event to a function, at once and not when the outcome is asked for.
    fn invoke(&self, function: &Arc<LocalFunction>, event: LocalEvent) -> Running;

    /// Queues an asynchronous event. The implementation runs it, retries it and reports its loss.
    ///
    /// # Errors
    /// The event was not accepted and will not run.
    fn enqueue(&self, _function: &Arc<LocalFunction>, _event: LocalEvent) -> Result<(), NotQueued> {
        Err(NotQueued::Closed)
    }
}
