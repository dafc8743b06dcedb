//! One request from its arrival to the last byte of its response, and what is counted about it.
//!
//! Promise: it is counted exactly once, and has its line in the access log, when it is dropped: after the last byte, or when the client
//! has hung up.

mod redaction;

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::{StatusCode, request};
use sluice_authorize::Decision;
use sluice_compile::{CompiledMethod, ExecutionLog, KeyId, Signatory};
use sluice_integrate::Upstreams;

use crate::context::logged_stage::LoggedStage;
use crate::context::per_core::Core;
use crate::context::request_span::Traced;
use crate::context::snapshot::StageSeat;
use crate::context::values::{Facts, Variant};
use crate::fault::Fault;
use crate::limits::headers::Limited;
use crate::request::id::RequestId;
use crate::telemetry::counters::{CacheResult, Ending, ThrottledBy};
use crate::telemetry::events::{Event, MethodSeat, Reached};
use crate::telemetry::log_buffer::{LineBuffer, LineOrigin};
use crate::telemetry::resource_limit::Bound;
use crate::telemetry::step_recorder::{Because, Depth, Trace, for_execution_log};

/// One request on its way.
#[derive(Debug)]
pub(crate) struct Exchange {
    id: RequestId,
    started: Instant,
    client: IpAddr,
    core: Rc<Core>,
    seat: Option<Rc<StageSeat>>,
    variant: Variant,
    /// The method that it has reached; only for who counts events, as is the key.
    method: Option<Rc<MethodSeat>>,
    /// The key by which it may call.
    key_id: Option<KeyId>,
    status: Option<StatusCode>,
    /// Bytes of the answer's body so far.
    sent: u64,
    integration_status: Option<IntegrationStatus>,
    integrated: Option<Duration>,
    throttled: Option<ThrottledBy>,
    /// Only of methods whose answers are kept.
    looked_up: Option<CacheResult>,
    /// What an authorizer says of the caller.
    authorized: Option<Authorized>,
    /// Only of stages with tracing.
    traced: Option<Box<Traced>>,
    aside: Option<Box<Aside>>,
}

/// What few requests keep for their answer.
#[derive(Debug, Default)]
struct Aside {
    /// What customised gateway responses and the access log may name; only kept for stages that have some, or one.
    facts: Option<Facts>,
    /// What is left of a limit; only for stages that say so.
    limited: Option<Limited>,
    /// Who has signed it.
    signed: Option<Signed>,
    /// What a test is shown, or the execution log.
    trace: Option<Trace>,
    /// What is logged of how it is answered.
    execution_log: Option<ExecutionLog>,
    /// Variables of its path that logs do not show, with the slash before them.
    in_path: Vec<String>,
    /// Why it has no answer of its integration's, or not a whole one; only for logs.
    fault: Option<Box<Fault>>,
}

/// The status that an integration answered with.
#[derive(Debug, Clone, Copy)]
pub(crate) enum IntegrationStatus {
    /// That of the answer.
    Answer(StatusCode),
    /// That of a function's invocation; its code returns another, which the client is sent.
    Invocation(StatusCode),
}

/// Who has signed a request, and with which access key.
#[derive(Debug)]
pub(crate) struct Signed {
    pub(crate) access_key_id: Box<str>,
    pub(crate) signatory: Signatory,
}

/// The decision by which a caller may call, or may not.
#[derive(Debug)]
pub(crate) struct Authorized {
    pub(crate) decision: Rc<Decision>,
    /// How long the authorizer took for it; nothing where it was not asked.
    pub(crate) within: Duration,
}

impl Exchange {
    pub(crate) fn new(id: RequestId, started: Instant, client: IpAddr, core: Rc<Core>) -> Self {
        Self {
            id,
            started,
            client,
            core,
            seat: None,
            variant: Variant::Main,
            method: None,
            key_id: None,
            status: None,
            sent: 0,
            integration_status: None,
            integrated: None,
            throttled: None,
            looked_up: None,
            authorized: None,
            traced: None,
            aside: None,
        }
    }

    pub(crate) fn id(&self) -> &RequestId {
        &self.id
    }

    /// The core's way to backends, and where bodies are held.
    pub(crate) fn upstreams(&self) -> &Upstreams {
        &self.core.upstreams
    }

    /// When its head had arrived.
    pub(crate) fn started(&self) -> Instant {
        self.started
    }

    /// The same as access logs have it.
    pub(crate) fn arrived_as_apache_writes(&self) -> [u8; 26] {
        self.core.clock.apache(self.started)
    }

    /// Who sent it.
    pub(crate) fn client(&self) -> IpAddr {
        self.client
    }

    /// It has reached a stage.
    pub(crate) fn reached(&mut self, seat: Rc<StageSeat>) {
        self.seat = Some(seat);
    }

    /// Records which deployment of the stage serves the request.
    pub(crate) fn set_variant(&mut self, variant: Variant) {
        self.variant = variant;
    }

    /// It has reached a method of that stage.
    pub(crate) fn reached_method(&mut self, method: &Arc<CompiledMethod>) {
        if self.core.events.is_some() {
            self.method = self.seat.as_ref().map(|seat| seat.method(method));
        }
    }

    /// The API and the stage that it has reached.
    pub(crate) fn stage(&self) -> Option<&(Arc<str>, Arc<str>)> {
        self.seat.as_ref().map(|seat| seat.name())
    }

    /// What its stage wants to be logged of it, if this node keeps a log.
    pub(crate) fn logged(&self) -> Option<&LoggedStage> {
        self.seat.as_ref()?.logged()
    }

    /// Keeps what a gateway response or the access log may name.
    pub(crate) fn keep(&mut self, facts: Facts) {
        self.aside.get_or_insert_default().facts = Some(facts);
    }

    pub(crate) fn facts(&self) -> Option<&Facts> {
        self.aside.as_ref()?.facts.as_ref()
    }

    pub(crate) fn facts_mut(&mut self) -> Option<&mut Facts> {
        self.aside.as_mut()?.facts.as_mut()
    }

    /// Its answer says what is left of a limit.
    pub(crate) fn tell(&mut self, limited: Limited) {
        self.aside.get_or_insert_default().limited = Some(limited);
    }

    pub(crate) fn limited(&self) -> Option<&Limited> {
        self.aside.as_ref()?.limited.as_ref()
    }

    /// An authorizer has decided.
    pub(crate) fn authorized_by(&mut self, authorized: Authorized) {
        self.authorized = Some(authorized);
    }

    pub(crate) fn authorized(&self) -> Option<&Authorized> {
        self.authorized.as_ref()
    }

    /// It is known who has signed it.
    pub(crate) fn signed_by(&mut self, signed: Signed) {
        self.aside.get_or_insert_default().signed = Some(signed);
    }

    pub(crate) fn signed(&self) -> Option<&Signed> {
        self.aside.as_ref()?.signed.as_ref()
    }

    /// An API key lets it in.
    pub(crate) fn let_in_by(&mut self, key_id: KeyId) {
        self.key_id = Some(key_id);
    }

    pub(crate) fn key_id(&self) -> Option<&str> {
        self.key_id.as_ref().map(KeyId::as_str)
    }

    /// It cannot go on, or its answer cannot.
    pub(crate) fn failed(&mut self, fault: impl FnOnce() -> Fault) {
        if self.logged().is_some() || self.execution_log().is_some() || self.traced().is_some_and(Traced::is_recorded) {
            self.aside.get_or_insert_default().fault = Some(Box::new(fault()));
        }
    }

    pub(crate) fn fault(&self) -> Option<&Fault> {
        self.aside.as_ref()?.fault.as_deref()
    }

    /// Has what phases note kept.
    pub(crate) fn watch(&mut self, trace: Trace) {
        self.aside.get_or_insert_default().trace = Some(trace);
    }

    /// Whether somebody watches who is shown so much.
    pub(crate) fn shows(&self, depth: Depth) -> bool {
        self.trace().is_some_and(|trace| trace.shows(depth))
    }

    /// Notes what a phase saw or made, if somebody is shown it.
    pub(crate) fn note(&self, phase: &'static str, what: &'static str, text: impl FnOnce() -> String) {
        if self.shows(Depth::Data) {
            self.explain(phase, what, || Because::new(text()));
        }
    }

    /// Notes what a phase decided, and why, if somebody watches.
    pub(crate) fn explain(&self, phase: &'static str, what: &'static str, because: impl FnOnce() -> Because) {
        if let Some(trace) = self.trace() {
            trace.note(phase, what, because(), self.started.elapsed());
        }
    }

    pub(crate) fn trace(&self) -> Option<&Trace> {
        self.aside.as_ref()?.trace.as_ref()
    }

    /// Its stage has tracing.
    pub(crate) fn trace_as(&mut self, traced: Traced) {
        self.traced = Some(Box::new(traced));
    }

    pub(crate) fn traced(&self) -> Option<&Traced> {
        self.traced.as_deref()
    }

    pub(crate) fn traced_mut(&mut self) -> Option<&mut Traced> {
        self.traced.as_deref_mut()
    }

    /// It goes on to a phase.
    pub(crate) fn enter(&mut self, phase: &'static str) {
        if let Some(traced) = &mut self.traced {
            traced.enter(phase, || self.started.elapsed());
        }
    }

    /// How it is answered is to be logged, if this node keeps a log.
    pub(crate) fn log_execution(&mut self, log: ExecutionLog, parts: &request::Parts) {
        if self.core.execution_log.is_some() {
            let trace = for_execution_log(log, parts, &self.redacted());
            let aside = self.aside.get_or_insert_default();
            aside.trace = trace;
            aside.execution_log = Some(log);
        }
    }

    /// Where its lines of the execution log go, and of which stage they are.
    pub(crate) fn execution_lines(&self) -> Option<(&LineBuffer, &StageSeat)> {
        self.core.execution_log.as_ref().zip(self.seat.as_deref())
    }

    pub(crate) fn execution_log(&self) -> Option<ExecutionLog> {
        self.aside.as_ref()?.execution_log
    }

    /// A limit refused it.
    pub(crate) fn throttled(&mut self, by: ThrottledBy) {
        self.throttled = Some(by);
    }

    /// Its answer was looked for among those that are kept.
    pub(crate) fn looked_up(&mut self, result: CacheResult) {
        self.looked_up = Some(result);
    }

    /// Its integration answered, or failed, `time` after it was asked.
    pub(crate) fn integrated(&mut self, time: Duration) {
        self.integrated = Some(time);
    }

    /// How long its integration took, if that was asked.
    pub(crate) fn integrated_within(&self) -> Option<Duration> {
        self.integrated
    }

    /// Its integration has answered.
    pub(crate) fn integration_answered(&mut self, status: IntegrationStatus) {
        self.integration_status = Some(status);
    }

    pub(crate) fn integration_status(&self) -> Option<IntegrationStatus> {
        self.integration_status
    }

    /// It met a bound of the node.
    pub(crate) fn hit(&self, bound: Bound) {
        self.core.tally.hit(bound);
    }

    /// Its response begins.
    pub(crate) fn answered(&mut self, status: StatusCode) {
        self.status = Some(status);
        if let Some(traced) = &mut self.traced {
            traced.answer(|| self.started.elapsed());
        }
    }

    /// The status of its response, once that has begun.
    pub(crate) fn status(&self) -> Option<&StatusCode> {
        self.status.as_ref()
    }

    /// More of the response's body is on its way.
    pub(crate) fn passed(&mut self, data: &[u8]) {
        self.sent += data.len() as u64;
        if let Some(trace) = self.trace() {
            trace.answer(data);
        }
    }

    /// Bytes of the response's body so far.
    pub(crate) fn sent(&self) -> u64 {
        self.sent
    }

    /// Identifies the request in a log line; `seat` is its stage.
    #[inline]
    pub(crate) fn line_origin<'a>(&self, seat: &'a StageSeat) -> LineOrigin<'a> {
        let request_id = self.id.uuid().as_u128();
        LineOrigin { request_id, status: self.status, stage: seat.name(), stage_indexes: &seat.in_lines }
    }

    /// The state of the core that serves the request.
    pub(crate) fn core(&self) -> &Core {
        &self.core
    }

    /// Where its access log line goes, and the stage that it belongs to.
    pub(crate) fn access_lines(&self) -> Option<(&LineBuffer, &StageSeat)> {
        self.core.access_log.as_ref().zip(self.seat.as_deref())
    }

    /// Exports the spans of a request that has ended, if it was sampled.
    #[inline]
    pub(crate) fn finish_span(&mut self) {
        if let Some((traced, sink)) = self.traced.take().zip(self.core.spans.as_ref()) {
            traced.finish(&**sink, self);
        }
    }

    /// Updates the counters and adds the event of a request that has ended.
    #[inline]
    pub(crate) fn count(&self, ended: Instant) {
        let tally = self.seat.as_ref().map_or(&*self.core.tally.unrouted, |seat| seat.tally());
        let latency = ended.saturating_duration_since(self.started);
        tally.end(self.status.map_or(Ending::HungUp, Ending::Answered), latency);
        if let Some(time) = self.integrated {
            tally.integrated(time);
        }
        if let Some(result) = self.looked_up {
            tally.looked_up(result);
        }
        if let Some(by) = self.throttled {
            self.core.tally.throttled(by);
        }
        if let Some(events) = &self.core.events {
            let reached = match (&self.seat, &self.method) {
                (Some(seat), Some(method)) => Reached::Method(seat.name(), method),
                (Some(seat), None) => Reached::Stage(seat.name(), &seat.in_events),
                (None, _) => Reached::Nothing,
            };
            events.note(reached, self.event(latency));
        }
    }

    fn event(&self, latency: Duration) -> Event {
        let Self { status, throttled, looked_up, key_id, integrated: integration_latency, .. } = *self;
        let is_canary = self.variant == Variant::Canary;
        Event { series: 0, is_canary, status, throttled, looked_up, key_id, latency, integration_latency }
    }
}
