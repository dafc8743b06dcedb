//! The errors of one mapping, for the node's health status and the function's log.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use super::sqs::QueueError;

/// An error that has not recurred for this long is over. It is logged again if it returns.
const RETENTION: Duration = Duration::from_secs(300);

#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    Poll,
    Delete,
}

#[derive(Debug, Default)]
pub(super) struct Status {
    /// The current error of each step, and when it last occurred.
    errors: [Option<(String, Instant)>; 2],
    /// When each error code last occurred. Messages may contain request IDs, so they are not compared.
    logged: HashMap<String, Instant>,
}

impl Status {
    /// Records an error, and returns its description if it should be logged.
    pub(super) fn fail(&mut self, step: Step, queue: &str, error: QueueError, now: Instant) -> Option<String> {
        let action = match step {
            Step::Poll => "poll",
            Step::Delete => "delete messages from",
        };
        let description = format!("cannot {action} the queue {queue}: {}: {}", error.code, error.message);
        self.errors[step as usize] = Some((description.clone(), now));
        self.logged.retain(|_, last| now.duration_since(*last) < RETENTION);
        self.logged.insert(error.code, now).is_none().then_some(description)
    }

    pub(super) fn succeed(&mut self, step: Step) {
        self.errors[step as usize] = None;
    }

    pub(super) fn error(&self, now: Instant) -> Option<&str> {
        let mut errors = self.errors.iter().flatten();
        errors.find(|(_, last)| now.duration_since(*last) < RETENTION).map(|(description, _)| description.as_str())
    }
}
