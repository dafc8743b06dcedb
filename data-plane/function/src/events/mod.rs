//! Asynchronous invocations: `backlog` admits an event, `store` writes it to disk, and `queue` schedules its attempts.

pub(crate) mod backlog;
pub(crate) mod queue;
pub(crate) mod record;
pub(crate) mod store;
pub(crate) mod usage;
