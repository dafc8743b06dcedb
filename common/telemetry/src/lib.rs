//! The names and units of all metrics and tracing fields, and the per-node metrics recorder.
//!
//! Each name is defined only here. Each node has its own recorder, so several nodes can share a process; do not use the `metrics` crate's
//! process-wide macros. Handles are registered at startup, so an update is one atomic operation.
//!
//! The HTTP endpoint and trace export are in other crates.

pub mod bound;
pub mod field;
mod function_counts;
pub mod metric;
mod protocol_counts;
mod recorder;
mod times;
mod tracing_output;

pub use metrics::{Counter, Gauge, Histogram};

pub use function_counts::{add_function_counts, highest_peaks};
pub use metric::Metric;
pub use protocol_counts::add_protocol_counts;
pub use recorder::Metrics;
pub use times::{Measured, Times};
pub use tracing_output::{LogFormat, TracingFailure, init_tracing};

/// The placeholder key ID for API keys that are counted together because the series limit was reached. Real IDs never contain parentheses.
pub const OTHER_KEYS: &str = "(other)";
