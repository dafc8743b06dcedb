//! The access log: a line for each request that has reached a stage with a format for it.
//!
//! AWS: "Set up CloudWatch logging for REST APIs". Promise: a request has its line when it ends, however it does, and no value in it can
//! begin another ([`line`]). Absent: where they go.

mod ending;
mod line;
mod plain;

use std::cell::LazyCell;
use std::sync::Arc;

use http::HeaderMap;
use sluice_compile::{AccessLogFormat, CompiledStage, LogPiece, Variables};

pub(crate) use self::ending::ending;
use crate::exchange::Exchange;
use crate::lines::LineBuffer;
use crate::values::{ErrorView, Facts, RequestValues, StageView, Variant};
use crate::view::StageSeat;

/// What is logged of a stage's requests. It is kept while they are on their way, as their snapshot is not.
#[derive(Debug)]
pub(crate) struct LoggedStage {
    format: Arc<AccessLogFormat>,
    account_id: Box<str>,
    deployment_id: Box<str>,
    canary_id: Option<Box<str>>,
    /// None: no format can name them.
    variables: Variables,
}

impl LoggedStage {
    /// `None` for a stage without a format.
    pub(crate) fn of(stage: &CompiledStage) -> Option<Self> {
        Some(Self {
            format: Arc::clone(stage.access_log.as_ref()?),
            account_id: stage.account.id().into(),
            deployment_id: stage.main.deployment_id.clone(),
            canary_id: stage.canary.as_ref().map(|canary| canary.variant.deployment_id.clone()),
            variables: Variables::default(),
        })
    }

    /// Those of a request's headers that its line may name.
    pub(crate) fn headers(&self, sent: &HeaderMap) -> HeaderMap {
        if self.format.headers.is_empty() {
            return HeaderMap::new();
        }
        let named = self.format.headers.iter();
        named.filter_map(|name| Some((name.clone(), sent.get_all(name).iter().next_back()?.clone()))).collect()
    }

    fn view<'a>(&'a self, facts: &'a Facts) -> StageView<'a> {
        let canary_id = self.canary_id.as_deref().filter(|_| facts.variant == Variant::Canary);
        StageView {
            account_id: &self.account_id,
            api_id: &facts.api_id,
            name: &facts.stage,
            deployment_id: canary_id.unwrap_or(&self.deployment_id),
            variables: &self.variables,
            variant: self.canary_id.as_ref().map(|_| facts.variant),
        }
    }
}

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
    lines.add(exchange, seat, time_ms, |text| {
        let start = text.len();
        for piece in &stage.format.pieces {
            match piece {
                LogPiece::Literal(literal) => text.extend_from_slice(literal.as_bytes()),
                LogPiece::Value(source, place) if plain::put(source, *place, (exchange, facts), text) => {}
                LogPiece::Value(source, place) => line::put(values.value(source).as_deref(), *place, text),
            }
        }
        if let Some(separator) = stage.format.formula_separator {
            sluice_model::spreadsheet::escape_formulas(text, start, separator);
        }
    });
}
