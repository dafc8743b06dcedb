//! Requests of stages with tracing: whether one is recorded, what its integration is told, and its spans.
//!
//! Promise: a request of another stage pays a comparison for each phase. A client's decision is followed; without one, chance decides, and
//! every node decides the same of a trace. What is recorded has no query, no header but `User-Agent`, no body, and of a backend's URL no value that
//! came from a mapping. Absent: sending spans, which is behind [`SpanSink`].

use std::num::NonZeroU128;
use std::time::{Duration, SystemTime};

use http::{HeaderMap, HeaderName, HeaderValue, header};
use sluice_integrate::Traceparent;

use crate::context::exchange::{Exchange, IntegrationStatus};
use crate::context::per_core::Core;
use crate::request::headers::TRACE_ID;
use crate::request::received::Received;
use crate::telemetry::phase_name;
use crate::telemetry::spans::{Callee, SpanSink, TracedPhase, TracedRequest};
use crate::telemetry::trace_context::{Incoming, NamedBy, SpanContext, root_text};
use crate::util::text::{beginning, lossy};
use crate::util::time::epoch_ms;

const TRACESTATE: HeaderName = HeaderName::from_static("tracestate");
/// Bytes of it that are recorded; W3C has everybody pass on so many.
const TRACESTATE_BYTES_MAX: usize = 512;

/// Bytes of a text of a client's that are recorded: its spans are sent with those of hundreds of others.
const TEXT_BYTES_MAX: usize = 1_024;

/// A request on its way through a stage with tracing.
#[derive(Debug)]
pub(crate) struct Traced {
    /// Its own span, or the client's where it is not recorded: a span that nobody knows is no parent.
    span: SpanContext,
    /// What a backend is told; `X-Amzn-Trace-Id` is made where it is sent.
    traceparent: Traceparent,
    /// `None` where the request is not recorded.
    record: Option<Box<TracedRequest>>,
}

impl Traced {
    /// Decides on a request that has reached a stage with tracing.
    pub(crate) fn begin(core: &Core, received: &Received<'_>, exchange: &Exchange) -> Self {
        let (id, now) = (exchange.id(), SystemTime::now());
        let incoming = Incoming::read(&received.parts.headers);
        let trace_id = incoming.trace_id.unwrap_or_else(|| id.trace_id(epoch_ms(now) / 1_000));
        let sampled = incoming.sampled.unwrap_or_else(|| is_sampled(trace_id, core.settings.trace_sampling));
        let span = SpanContext { trace_id, span_id: id.span_id(), sampled };
        let record = core.spans.as_ref().filter(|_| sampled).map(|_| begun(span, &incoming, received, exchange, now));
        let parent_id = incoming.parent_id.filter(|_| record.is_none());
        let span = SpanContext { span_id: parent_id.unwrap_or(span.span_id), ..span };
        let told = if record.is_some() { span.of_phase("integrate") } else { span };
        let keeps_state = incoming.named_by == NamedBy::W3c;
        Self { span, traceparent: Traceparent { value: told.traceparent(), keeps_state }, record }
    }

    /// What a backend is told.
    pub(crate) fn traceparent(&self) -> &Traceparent {
        &self.traceparent
    }

    /// The id of its trace as X-Ray writes it.
    pub(crate) fn xray_id(&self) -> String {
        String::from_utf8(root_text(self.span.trace_id).to_vec()).expect("digits are ASCII")
    }

    pub(crate) fn is_recorded(&self) -> bool {
        self.record.is_some()
    }

    /// It has found its method.
    pub(crate) fn found(&mut self, route: &str) {
        if let Some(record) = &mut self.record {
            record.route = Some(route.into());
        }
    }

    /// It goes on to a phase, `at` so long after its arrival.
    pub(crate) fn enter(&mut self, phase: &'static str, at: impl FnOnce() -> Duration) {
        // `resolve` and `route` share one span.
        if let Some(record) = &mut self.record
            && record.phases.last().is_none_or(|last| last.name != phase)
        {
            record.phases.push(self.span.phase(phase, at()));
        }
    }

    /// Its answer begins, `at` so long after its arrival.
    pub(crate) fn answer(&mut self, at: impl FnOnce() -> Duration) {
        if let Some(record) = &mut self.record {
            record.answered = Some(at());
        }
    }

    /// Its integration calls somebody.
    pub(crate) fn call(&mut self, callee: impl FnOnce() -> Option<Callee>) {
        if let Some(record) = &mut self.record {
            record.callee = callee();
        }
    }

    /// Hands over what was recorded of a request that has ended.
    pub(crate) fn finish(self, sink: &dyn SpanSink, exchange: &Exchange) {
        let Some(mut record) = self.record else { return };
        record.lasted = exchange.started().elapsed();
        record.status = exchange.status().copied();
        if let Some(Callee::Backend { status, .. }) = &mut record.callee {
            *status = exchange.integration_status().map(|status| match status {
                IntegrationStatus::Answer(status) | IntegrationStatus::Invocation(status) => status,
            });
        }
        if let Some(fault) = exchange.fault() {
            let answered = fault.kind.answered();
            record.error = Some(answered.response_type.unwrap_or(answered.error_type));
            if let Some(phase) = record.phases.iter_mut().find(|phase| phase.name == fault.phase) {
                phase.error = record.error;
            }
        }
        sink.take(record);
    }
}

impl SpanContext {
    /// The span of a phase of the request whose span this is.
    fn of_phase(self, phase: &str) -> Self {
        let place = phase_name::ALL.iter().position(|known| *known == phase).expect("it is one of the journey's");
        Self { span_id: self.span_id | (place as u64 + 1), ..self }
    }

    fn phase(self, name: &'static str, began: Duration) -> TracedPhase {
        TracedPhase { name, span_id: self.of_phase(name).span_id, began, error: None }
    }
}

/// `X-Amzn-Trace-Id` for who is called in `phase`: by a stage with tracing that of the request's trace, else the client's own, or a new one.
pub(crate) fn trace_id(core: &Core, sent: &HeaderMap, exchange: &Exchange, phase: &str) -> HeaderValue {
    match exchange.traced() {
        Some(Traced { span, record: Some(_), .. }) => span.of_phase(phase).trace_id_header(),
        Some(traced) => traced.span.trace_id_header(),
        None => sent.get(&TRACE_ID).cloned().unwrap_or_else(|| {
            let epoch_s = epoch_ms(SystemTime::now()) / 1_000;
            core.ids.render_trace(exchange.id(), epoch_s)
        }),
    }
}

/// Whether chance has a trace recorded: its last 56 bits are random (W3C, "Trace Context", level 2, "random trace id flag").
fn is_sampled(trace_id: NonZeroU128, rate: f64) -> bool {
    const ALL: u64 = 1 << 56;
    let drawn = trace_id.get() as u64 % ALL;
    (drawn as f64) < rate * ALL as f64
}

/// What is known when it begins.
fn begun(
    span: SpanContext,
    incoming: &Incoming,
    received: &Received<'_>,
    exchange: &Exchange,
    now: SystemTime,
) -> Box<TracedRequest> {
    let (parts, within) = (received.parts, exchange.started().elapsed());
    Box::new(TracedRequest {
        trace_id: span.trace_id,
        span_id: span.span_id,
        parent_id: incoming.parent_id,
        trace_state: if incoming.named_by == NamedBy::W3c { trace_state(&parts.headers) } else { String::new() },
        arrived: now.checked_sub(within).unwrap_or(now),
        answered: None,
        lasted: Duration::ZERO,
        request_id: exchange.id().uuid().to_string(),
        stage: exchange.stage().cloned().unwrap_or_default(),
        route: None,
        method: parts.method.clone(),
        scheme: received.connection.scheme.as_str(),
        host: beginning(received.host(), TEXT_BYTES_MAX).to_owned(),
        path: beginning(parts.uri.path(), TEXT_BYTES_MAX).to_owned(),
        version: parts.version,
        user_agent: parts.headers.get(header::USER_AGENT).map(agent),
        client: exchange.client(),
        status: None,
        error: None,
        // It is in the first phase that its stage is found.
        phases: vec![span.phase(phase_name::ROUTE, Duration::ZERO)],
        callee: None,
    })
}

/// What a client says it is.
fn agent(value: &HeaderValue) -> String {
    beginning(&lossy(value.as_bytes()), TEXT_BYTES_MAX).to_owned()
}

/// What a client says of the trace to others than this gateway; nothing where that is no text, or too long.
fn trace_state(headers: &HeaderMap) -> String {
    let states = headers.get_all(TRACESTATE).iter().map(HeaderValue::to_str).collect::<Result<Vec<_>, _>>();
    let state = states.map(|states| states.join(",")).unwrap_or_default();
    if state.len() > TRACESTATE_BYTES_MAX { String::new() } else { state }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chance_takes_its_share_and_the_same_one_everywhere() {
        let ids = crate::request::id::RequestIds::new(7);
        let traces: Vec<_> = (0..20_000).map(|_| ids.draw(0).trace_id(1_800_000_000)).collect();
        for (rate, share) in [(0.0, 0..=0), (0.05, 900..=1_100), (0.5, 9_700..=10_300), (1.0, 20_000..=20_000)] {
            let sampled = || traces.iter().filter(|id| is_sampled(**id, rate));
            assert!(share.contains(&sampled().count()), "{rate}: {}", sampled().count());
            assert!(sampled().eq(sampled()));
        }
    }

    #[test]
    fn the_spans_of_a_request_differ() {
        let ids = crate::request::id::RequestIds::new(7);
        for _ in 0..1_000 {
            let id = ids.draw(0);
            let span = SpanContext { trace_id: id.trace_id(1), span_id: id.span_id(), sampled: true };
            let mut all: Vec<_> = phase_name::ALL.iter().map(|phase| span.of_phase(phase).span_id).collect();
            all.push(span.span_id);
            all.sort_unstable();
            all.dedup();
            assert_eq!(all.len(), phase_name::ALL.len() + 1);
        }
    }
}
