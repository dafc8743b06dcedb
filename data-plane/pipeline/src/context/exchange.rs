//! The state of one request, from its arrival to the last byte of its response.
//!
//! The phases record their results here. `reporting` reads them when the request ends.

mod caller;
mod calls;
mod endpoint;
mod logs;
mod metrics;
mod protection;
mod protocol_metrics;
mod redaction;
mod span;
mod steps;
mod web_acl;

use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::{HeaderMap, HeaderValue, StatusCode};
use sluice_authorize::Decision;
use sluice_compile::{
    CallerIdentity, CompiledMethod, CompiledPlan, Cors, ExecutionLog, KeyId, Profile, Signatory, Verb,
};
use sluice_integrate::{Body, Upstreams};
use sluice_model::protocol::Protocol;
use sluice_model::strictness::Strictness;

use crate::context::domain::DomainRequest;
use crate::context::per_core::Core;
use crate::context::request_span::RequestSpan;
use crate::context::snapshot::StageState;
use crate::context::upgrade::Upgrade;
use crate::context::values::{RetainedRequest, Variant};
use crate::context::web_acl::Inspection;
use crate::context::web_socket::WebSocketEvent;
use crate::fault::Fault;
use crate::limits::headers::RateLimitStatus;
use crate::limits::protection::in_flight::InFlightPermit;
use crate::request::departure::ClientDeparture;
use crate::request::id::RequestId;
use crate::request::tls::CipherSuite;
use crate::telemetry::counters::{CacheResult, ThrottledBy};
use crate::telemetry::events::MethodState;
use crate::telemetry::phase_name;
use crate::telemetry::spans::TracedCall;
use crate::telemetry::step_recorder::Trace;

/// The state of one request.
#[derive(Debug)]
pub(crate) struct Exchange {
    id: RequestId,
    pub(crate) started: Instant,
    client: IpAddr,
    /// `None` if the server cancels the request by dropping it.
    pub(crate) departure: Option<ClientDeparture>,
    /// The negotiated TLS cipher suite, if this node terminates TLS for the connection.
    cipher_suite: Option<CipherSuite>,
    core: Rc<Core>,
    stage_state: Option<Rc<StageState>>,
    variant: Variant,
    /// The checks of the deployment that serves the request.
    pub(crate) strictness: Strictness,
    /// Whether a URL authorizer of that deployment sets headers for the backend.
    pub(crate) has_authorizer_headers: bool,
    /// The profile of the request's route, or of its API until it has been routed.
    pub(crate) profile: Profile,
    /// The type of the API: REST, HTTP or WebSocket. Defaults to REST until the request is matched to an API.
    protocol: Protocol,
    /// The API method that the request matched. Set only if per-request metrics or detailed metrics are collected.
    method: Option<Rc<MethodState>>,
    /// The HTTP method with which the request matched `method`.
    verb: Verb,
    /// The ID of the API key that authenticated the request.
    key_id: Option<KeyId>,
    status: Option<StatusCode>,
    /// The server error by which the request counts, if `status` does not show that the integration has failed.
    hidden_error: Option<StatusCode>,
    /// Response body bytes sent so far.
    sent: u64,
    /// Request body bytes. Set only for requests to HTTP APIs that have a body.
    received: Option<Rc<Cell<u64>>>,
    integration_status: Option<IntegrationStatus>,
    integrated: Option<Duration>,
    /// Whether a backend responded with 401 or 403.
    is_rejected_by_backend: Cell<bool>,
    /// Whether a backend's response body may be incomplete without an error.
    has_unframed_body: Cell<bool>,
    throttled: Option<ThrottledBy>,
    /// The result of the cache lookup. Set only for methods with caching.
    looked_up: Option<CacheResult>,
    /// The authorizer's result.
    authorized: Option<AuthorizerResult>,
    /// The request's span. Set only for stages with tracing.
    traced: Option<Box<RequestSpan>>,
    /// The name of the most recently started pipeline phase, as shown in logs and spans.
    phase: &'static str,
    extras: Option<Box<Extras>>,
}

/// State that few requests need; allocated on first use.
#[derive(Debug, Default)]
struct Extras {
    /// A copy of the request data that custom gateway responses and the access log read. `None` if the stage has neither.
    facts: Option<RetainedRequest>,
    /// The values for the rate limit response headers, if the stage enables them.
    limited: Option<RateLimitStatus>,
    /// The CORS headers to add to the response, if the API has a CORS configuration.
    cors: Option<CorsHeaders>,
    /// The API's default response headers.
    default_headers: Option<Arc<HeaderMap>>,
    /// The routing result and client certificate of a request to a custom domain.
    domain: Option<DomainRequest>,
    /// The web ACL's decision, if one has inspected the request.
    inspection: Option<Inspection>,
    /// The IAM caller.
    signed: Option<Signer>,
    /// The plan by caller that applies to the request, and the caller.
    caller_plan: Option<(Arc<CompiledPlan>, Arc<CallerIdentity>)>,
    /// Records the request's processing steps, for a test invocation or the execution log.
    trace: Option<Trace>,
    /// The method's execution log settings.
    execution_log: Option<ExecutionLog>,
    /// Values of path variables that logs redact, each with its leading slash.
    in_path: Vec<String>,
    /// The reason why the request or its response body failed; for logs only.
    fault: Option<Box<Fault>>,
    /// The finished backend calls of an AGGREGATE integration. `None` unless a log or a trace needs them.
    calls: Option<RefCell<Vec<TracedCall>>>,
    /// The handler that takes over the connection after a 101 response.
    upgrade: Option<Upgrade>,
    /// The connect, message or disconnect event being processed, for a WebSocket API.
    web_socket: Option<Box<WebSocketEvent>>,
    /// Counts a streamed response towards the method's in-flight limit until it ends.
    in_flight_permit: Option<InFlightPermit>,
    /// Describes a retry or a stale response.
    protection_note: Option<String>,
    /// Whether a retry or a stale response replaced a server error of the backend.
    has_recovered: bool,
    /// Describes the backend's last response, if it was an error.
    backend_error: Option<String>,
}

/// The inputs for the CORS headers of a response.
#[derive(Debug)]
pub(crate) struct CorsHeaders {
    pub(crate) settings: Arc<Cors>,
    /// The value of `Access-Control-Allow-Origin`, if the request is allowed.
    pub(crate) origin: Option<HeaderValue>,
    /// The additional response headers for an allowed preflight request.
    pub(crate) preflight: Option<Box<HeaderMap>>,
}

/// The status that an integration returned.
#[derive(Debug, Clone, Copy)]
pub(crate) enum IntegrationStatus {
    /// The status of a backend's response.
    Response(StatusCode),
    /// The HTTP status from Lambda's Invoke API, as opposed to the `statusCode` in the function's output.
    Invocation(StatusCode),
}

/// The IAM identity and access key that signed a request.
#[derive(Debug, Clone)]
pub(crate) struct Signer {
    pub(crate) access_key_id: Box<str>,
    pub(crate) signatory: Signatory,
}

/// An authorizer's decision, which may allow or deny the request.
#[derive(Debug)]
pub(crate) struct AuthorizerResult {
    pub(crate) decision: Rc<Decision>,
    /// The authorizer's latency; zero for a cached decision.
    pub(crate) within: Duration,
}

impl Exchange {
    pub(crate) fn new(id: RequestId, started: Instant, client: IpAddr, core: Rc<Core>) -> Self {
        Self {
            id,
            started,
            client,
            departure: None,
            cipher_suite: None,
            core,
            stage_state: None,
            variant: Variant::Main,
            strictness: Strictness::default(),
            has_authorizer_headers: false,
            profile: Profile::REST,
            protocol: Protocol::Rest,
            method: None,
            verb: Verb::Get,
            key_id: None,
            status: None,
            hidden_error: None,
            sent: 0,
            received: None,
            integration_status: None,
            integrated: None,
            is_rejected_by_backend: Cell::new(false),
            has_unframed_body: Cell::new(false),
            throttled: None,
            looked_up: None,
            authorized: None,
            traced: None,
            phase: phase_name::ROUTE,
            extras: None,
        }
    }

    pub(crate) fn id(&self) -> &RequestId {
        &self.id
    }

    /// Returns this thread's HTTP client for backends.
    pub(crate) fn upstreams(&self) -> &Upstreams {
        &self.core.upstreams
    }

    /// The arrival time of the request head.
    pub(crate) fn started(&self) -> Instant {
        self.started
    }

    /// The arrival time in Common Log Format.
    pub(crate) fn arrival_time_clf(&self) -> [u8; 26] {
        self.core.clock.apache(self.started)
    }

    /// The client's address.
    pub(crate) fn client(&self) -> IpAddr {
        self.client
    }

    /// Records the API stage that the request addresses.
    pub(crate) fn set_stage(&mut self, stage_state: Rc<StageState>) {
        self.stage_state = Some(stage_state);
    }

    /// Records which deployment of the stage serves the request.
    pub(crate) fn set_variant(&mut self, variant: Variant) {
        self.variant = variant;
    }

    pub(crate) fn set_protocol(&mut self, protocol: Protocol) {
        self.protocol = protocol;
    }

    pub(crate) fn protocol(&self) -> Protocol {
        self.protocol
    }

    pub(crate) fn set_cors(&mut self, cors: CorsHeaders) {
        self.extras.get_or_insert_default().cors = Some(cors);
    }

    pub(crate) fn set_default_headers(&mut self, headers: &Arc<HeaderMap>) {
        self.extras.get_or_insert_default().default_headers = Some(Arc::clone(headers));
    }

    /// Sets the headers that the API gives every response: its default headers, and those of CORS.
    pub(crate) fn add_api_headers(&self, response: &mut HeaderMap) {
        let Some(extras) = &self.extras else { return };
        for (name, value) in extras.default_headers.iter().flat_map(|headers| headers.iter()) {
            response.insert(name, value.clone());
        }
        if let Some(CorsHeaders { settings, origin, preflight }) = &extras.cors {
            settings.apply(origin.clone(), response);
            response.extend(preflight.as_deref().cloned().unwrap_or_default());
        }
    }

    /// Records the matched method, and the request's HTTP method.
    pub(crate) fn reached_method(&mut self, method: &Arc<CompiledMethod>, verb: Verb) {
        let Some(stage_state) = &self.stage_state else { return };
        if self.core.events.is_some() || stage_state.detailed_metrics.is_some() {
            self.method = Some(stage_state.method(method));
            self.verb = verb;
        }
    }

    /// The API ID and the stage name.
    pub(crate) fn stage(&self) -> Option<&(Arc<str>, Arc<str>)> {
        self.stage_state.as_ref().map(|stage_state| stage_state.name())
    }

    /// Retains the parts of the request that a gateway response or the access log can use.
    pub(crate) fn retain_request(&mut self, facts: RetainedRequest) {
        self.extras.get_or_insert_default().facts = Some(facts);
    }

    pub(crate) fn facts(&self) -> Option<&RetainedRequest> {
        self.extras.as_ref()?.facts.as_ref()
    }

    pub(crate) fn facts_mut(&mut self) -> Option<&mut RetainedRequest> {
        self.extras.as_mut()?.facts.as_mut()
    }

    /// Sets the rate limit headers of the response.
    pub(crate) fn set_rate_limit(&mut self, limited: RateLimitStatus) {
        self.extras.get_or_insert_default().limited = Some(limited);
    }

    pub(crate) fn limited(&self) -> Option<&RateLimitStatus> {
        self.extras.as_ref()?.limited.as_ref()
    }

    /// Stores the reason why the request failed. `fault` is called only if a log or a span needs it.
    pub(crate) fn failed(&mut self, fault: impl FnOnce() -> Fault) {
        let is_logged = self.logged().is_some() || self.execution_log().is_some();
        if is_logged || self.traced().is_some_and(RequestSpan::is_recorded) {
            self.extras.get_or_insert_default().fault = Some(Box::new(fault()));
        }
    }

    pub(crate) fn fault(&self) -> Option<&Fault> {
        self.extras.as_ref()?.fault.as_deref()
    }

    /// Sets the handler that takes over the connection. The response must have the status 101.
    pub(crate) fn set_upgrade(&mut self, upgrade: Upgrade) {
        self.extras.get_or_insert_default().upgrade = Some(upgrade);
    }

    pub(crate) fn take_upgrade(&mut self) -> Option<Upgrade> {
        self.extras.as_mut()?.upgrade.take()
    }

    pub(crate) fn set_web_socket(&mut self, event: WebSocketEvent) {
        self.extras.get_or_insert_default().web_socket = Some(Box::new(event));
    }

    /// Returns the event being processed, if the request is for a WebSocket API.
    pub(crate) fn web_socket(&self) -> Option<&WebSocketEvent> {
        self.extras.as_ref()?.web_socket.as_deref()
    }

    /// Records the latency of the integration call, whether or not it succeeded.
    pub(crate) fn record_integration_latency(&mut self, time: Duration) {
        self.integrated = Some(time);
    }

    /// The integration latency, if the integration was called.
    pub(crate) fn integration_latency(&self) -> Option<Duration> {
        self.integrated
    }

    /// Records the integration's status.
    pub(crate) fn set_integration_status(&mut self, status: IntegrationStatus) {
        self.integration_status = Some(status);
    }

    /// Describes the backend's latest response, if it is an error.
    pub(crate) fn set_backend_error(&mut self, description: Option<String>) {
        if description.is_some() || self.extras.is_some() {
            self.extras.get_or_insert_default().backend_error = description;
        }
    }

    /// Records how the body of any of the request's backend calls is framed.
    pub(crate) fn note_framing(&self, body: &Body) {
        if body.ends_with_connection() {
            self.has_unframed_body.set(true);
        }
    }

    pub(crate) fn has_unframed_body(&self) -> bool {
        self.has_unframed_body.get()
    }

    pub(crate) fn backend_error(&self) -> Option<&str> {
        self.extras.as_ref()?.backend_error.as_deref()
    }

    pub(crate) fn integration_status(&self) -> Option<IntegrationStatus> {
        self.integration_status
    }

    /// Records the response status and, for tracing, the time at which the response started.
    pub(crate) fn record_response(&mut self, status: StatusCode) {
        self.status = Some(status);
        if let Some(traced) = &mut self.traced {
            traced.record_response_time(|| self.started.elapsed());
        }
    }

    /// Records that the client did not receive the response.
    pub(crate) fn discard_response(&mut self) {
        self.status = None;
        self.sent = 0;
    }

    /// The response status, once the response has started.
    pub(crate) fn status(&self) -> Option<&StatusCode> {
        self.status.as_ref()
    }

    /// Makes the request count as the server error `status`, whatever status was sent.
    pub(crate) fn count_as(&mut self, status: StatusCode) {
        self.hidden_error = Some(status);
    }

    /// The status by which the request is counted and found. It differs from the status that was sent only for a cut response
    /// or a failed gRPC call.
    pub(crate) fn outcome(&self) -> Option<StatusCode> {
        self.hidden_error.or(self.status)
    }

    /// Whether the client has been sent a part of the response body.
    pub(crate) fn has_sent_content(&self) -> bool {
        self.sent > 0
    }

    /// Counts a response body chunk as sent, and captures it if the execution log needs it.
    pub(crate) fn record_sent(&mut self, data: &[u8]) {
        self.sent += data.len() as u64;
        if let Some(trace) = self.trace() {
            trace.record_response_body(data);
        }
    }

    /// Counts bytes that a WebSocket tunnel has sent to the client. Their content is never recorded.
    pub(crate) fn count_tunnel_bytes(&mut self, bytes: usize) {
        self.sent += bytes as u64;
    }

    /// Response body bytes sent so far.
    pub(crate) fn sent(&self) -> u64 {
        self.sent
    }

    /// The state of the core that serves the request.
    pub(crate) fn core(&self) -> &Core {
        &self.core
    }
}
