//! The access log: a line for each request that has reached a stage with a format for it.
//!
//! AWS: "Set up CloudWatch logging for REST APIs". Promise: a request has its line when it ends, however it does, and no value in it can
//! begin another ([`line`]). Absent: where they go.

mod escape;
mod fast_path;

use std::cell::LazyCell;

use sluice_compile::LogPiece;

use crate::context::exchange::Exchange;
use crate::context::snapshot::StageSeat;
use crate::context::values::{ErrorView, RequestValues};
use crate::telemetry::log_buffer::LineBuffer;

/// Writes the line of a request that has ended at this time, if its stage wants one.
pub(crate) fn write(lines: &LineBuffer, exchange: &Exchange, seat: &StageSeat, time_ms: u64) {
    let Some((stage, facts)) = exchange.logged().zip(exchange.facts()) else { return };
    // Most lines have none of those that are looked for there.
    let values = LazyCell::new(|| RequestValues {
        request: facts.request(),
        stage: Some(stage.view(facts)),
        route: facts.route(),
        key_id: exchange.key_id(),
        body: None,
        error: exchange.fault().map(|fault| ErrorView { fault }),
        authorized: exchange.authorized(),
        signed: exchange.signed(),
        id: exchange.id(),
        client: exchange.client(),
        ended: Some(exchange),
        in_flight: None,
    });
    lines.add(exchange.line_origin(seat), time_ms, |text| {
        let start = text.len();
        for piece in &stage.format.pieces {
            match piece {
                LogPiece::Literal(literal) => text.extend_from_slice(literal.as_bytes()),
                LogPiece::Value(source, place) if fast_path::put(source, *place, (exchange, facts), text) => {}
                LogPiece::Value(source, place) => escape::put(values.value(source).as_deref(), *place, text),
            }
        }
        if let Some(separator) = stage.format.formula_separator {
            sluice_model::spreadsheet::escape_formulas(text, start, separator);
        }
    });
}
