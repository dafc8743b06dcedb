//! Logs, metrics, traces and health endpoints of a node.

pub(crate) mod access_log;
pub(crate) mod cluster_report;
pub(crate) mod limit_counters;
pub(crate) mod operations_port;
pub(crate) mod otlp_export;
pub(crate) mod prometheus;
