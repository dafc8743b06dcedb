//! Runs the calls of an AGGREGATE integration and merges their results.
//!
//! All calls are futures of the request's own task. Dropping them, because a required call failed or the client
//! disconnected, closes their backend connections.

mod call;
mod report;
mod request;
mod results;

use std::time::Instant;

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use http::{HeaderMap, HeaderValue, StatusCode, header};
use sluice_compile::{AGGREGATE_CHAIN, Aggregate};
use sluice_integrate::{BackendResponse, Body};

use self::{call::CallError, results::Results};
use super::{
    cache::{cacheability::is_private, caches_private},
    note_response,
};
use crate::{
    context::exchange::{Exchange, IntegrationStatus},
    fault::{Fault, FaultKind, Origin, integration::response_fault},
    mapping::aggregate::FAILED_CALLS,
    phases::map_request::Mapped,
};

/// The maximum nesting depth of AGGREGATE integrations that call each other. This also stops a route that calls itself.
const NESTING_MAX: usize = 2;

/// The state shared by all backend calls that an AGGREGATE integration makes for one request.
struct AggregateRequest<'a> {
    aggregate: &'a Aggregate,
    mapped: &'a Mapped<'a>,
    exchange: &'a Exchange,
    /// Whether the gateway has decompressed the client's body.
    is_decompressed: bool,
    /// The end of the integration timeout.
    deadline: Instant,
    results: Results<'a>,
}

/// Runs the backend calls of an AGGREGATE integration and merges their results.
pub(super) async fn call(
    aggregate: &Aggregate,
    mapped: &Mapped<'_>,
    (is_decompressed, began): (bool, Instant),
    exchange: &mut Exchange,
) -> Result<BackendResponse, Fault> {
    exchange.record_calls();
    let outcome = {
        let deadline = began + aggregate.plan.timeout;
        let results = Results::new(&aggregate.plan.calls);
        let exchange = &*exchange;
        AggregateRequest { aggregate, mapped, exchange, is_decompressed, deadline, results }.run().await
    };
    exchange.record_integration_latency(began.elapsed());
    let response = outcome?;
    exchange.set_integration_status(IntegrationStatus::Response(response.status));
    note_response(exchange, &response, mapped);
    Ok(response)
}

impl AggregateRequest<'_> {
    /// Starts each call, in order, once its dependencies have finished and the concurrency limit allows it.
    async fn run(&self) -> Result<BackendResponse, Fault> {
        self.check_nesting()?;
        let plan = &self.aggregate.plan;
        let mut waiting: Vec<usize> = (0..plan.calls.len()).collect();
        let mut in_flight = FuturesUnordered::new();
        loop {
            while in_flight.len() < plan.concurrency
                && let Some(position) = waiting.iter().position(|index| self.results.is_ready_for(*index))
            {
                let index = waiting.remove(position);
                in_flight.push(async move { (index, call::run(self, index).await) });
            }
            let Some((index, outcome)) = in_flight.next().await else { return self.merged() };
            let call = &plan.calls[index];
            match outcome {
                Ok(result) => self.results.set(index, Some(result)),
                Err(_) if call.is_optional => self.results.set(index, None),
                Err(CallError::Forwarded(response)) => return Ok(*response),
                Err(CallError::Failed(_, fault)) => {
                    let detail = format!("the call {} failed: {}", call.name, fault.detail).into();
                    return Err(Fault { detail, ..fault });
                }
            }
        }
    }

    fn check_nesting(&self) -> Result<(), Fault> {
        let chains = self.mapped.routed.received.parts.headers.get_all(AGGREGATE_CHAIN).into_iter();
        let ids = chains.flat_map(|chain| chain.as_bytes().split(|byte| *byte == b' ')).filter(|id| !id.is_empty());
        if ids.count() < NESTING_MAX {
            return Ok(());
        }
        let detail = format!(
            "AGGREGATE integrations are nested more than {NESTING_MAX} deep; check whether a route calls itself"
        );
        // A client can send the header, and must not be able to flood the log with warnings.
        Err(Fault { origin: Origin::Client, ..Fault::new(FaultKind::ApiConfigurationError, detail) })
    }

    fn merged(&self) -> Result<BackendResponse, Fault> {
        let body = self.exchange.upstreams().keep(self.results.to_object(|_| true)?.into()).map_err(response_fault)?;
        let mut headers = HeaderMap::from_iter([(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))]);
        let failed = self.results.failed_names().collect::<Vec<_>>().join(", ");
        if let Some(names) = HeaderValue::from_bytes(failed.as_bytes()).ok().filter(|names| !names.is_empty()) {
            headers.insert(FAILED_CALLS, names);
        }
        if self.results.headers().any(is_private) && !caches_private(self.mapped, self.exchange) {
            headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("private, no-store"));
        }
        Ok(BackendResponse { status: StatusCode::OK, headers, body: Body::of(body) })
    }
}
