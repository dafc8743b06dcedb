//! The execution log: what became of a request, phase by phase, where its stage wants to know.
//!
//! AWS: "CloudWatch log formats for API Gateway", whose words these are where it has some. Promise: a request of a method that logs
//! nothing pays one comparison; nobody waits for a body because it is logged; a line stays one, has at most [`LINE_BYTES_MAX`], and no
//! credential, nor what the operator has named. Absent: requests that reach no method, of which AWS logs nothing either.

mod builder;
mod message;

use std::time::Duration;

use sluice_compile::{ExecutionLog, LogLevel};

use self::builder::Told;
use crate::context::exchange::Exchange;
use crate::telemetry::step_recorder::Trace;

/// A line is of the time of what it tells, but no longer before it is written.
const BEFORE_MAX: Duration = Duration::from_secs(10);

/// The phases that look at who calls.
const CALLER_PHASES: [&str; 3] = ["guard", "authorize", "admit"];

/// Writes the lines of a request that has ended at this time.
pub(crate) fn write(log: ExecutionLog, exchange: &Exchange, ended_ms: u64) {
    let Some((lines, seat)) = exchange.execution_lines() else { return };
    if log.level == LogLevel::Error && exchange.fault().is_none() {
        return;
    }
    if let Some(trace) = exchange.trace().filter(|_| log.data_trace) {
        trace.hide_those_passed(&exchange.redacted());
    }
    let mut told = Told::new(exchange);
    let steps = exchange.trace().map(Trace::take).unwrap_or_default();
    // As on AWS an execution begins when it is known who calls.
    let (of_caller, others): (Vec<_>, Vec<_>) = steps.iter().partition(|step| CALLER_PHASES.contains(&step.phase));
    of_caller.into_iter().for_each(|step| told.step(step));
    told.begin();
    others.into_iter().for_each(|step| told.step(step));
    told.end();
    let within = exchange.started().elapsed();
    for (at, line) in told.lines {
        // Who follows the log waits for no line that is older.
        let before = within.saturating_sub(at).min(BEFORE_MAX);
        let time_ms = ended_ms.saturating_sub(u64::try_from(before.as_millis()).unwrap_or(u64::MAX));
        lines.add(exchange.line_origin(seat), time_ms, |text| text.extend_from_slice(line.as_bytes()));
    }
}
