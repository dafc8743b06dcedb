//! Commands for logs, metrics and alarms.

pub(crate) mod alarm;
pub(crate) mod logs;
pub(crate) mod metrics;
pub(crate) mod top;
