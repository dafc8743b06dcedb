//! The gateway of one core: a request in, a response out, whatever happens.
//!
//! Promise: every request is answered, also when this program has a defect: a panic costs one 500, is counted and logged.
//! Absent: sockets and HTTP framing; the server owns them.

pub(crate) mod response_body;

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use futures_util::FutureExt as _;
use http::{HeaderValue, Response, Version, header, request};
use hyper::body::Incoming;
use sluice_authorize::{Decisions, KeySets, SigningKeys};
use sluice_cache::Answers;
use sluice_compile::RedactedNames;
use sluice_integrate::{FaultKind as Failed, Guard, RequestBody, Upstreams};
use tracing::error;

use crate::context::exchange::Exchange;
use crate::context::local_functions::LocalFunctions;
use crate::context::per_core::{Core, GatewaySettings};
use crate::context::snapshot::{Pin, SnapshotSource, View};
use crate::fault::{Fault, FaultKind};
use crate::gateway::response_body::AnswerBody;
use crate::limits::Limits;
use crate::limits::address_rate::client_network;
use crate::phases::phase::{Flow, Halt, Reply};
use crate::phases::pipeline::Journey;
use crate::phases::respond::{conform, identify, respond};
use crate::reporting::completion::CompletionGuard;
use crate::reporting::failed_request;
use crate::request::connection::Connection;
use crate::request::id::RequestIds;
use crate::request::received::Received;
use crate::telemetry::counters::CoreTally;
use crate::telemetry::events::{EventLog, EventSink};
use crate::telemetry::failed_requests::Stories;
use crate::telemetry::log_buffer::{LineBuffer, LineSink, Log};
use crate::telemetry::resource_limit::Bound;
use crate::telemetry::spans::SpanSink;
use crate::telemetry::step_recorder::{Trace, message};
use crate::util::time::Clock;

/// What a core's gateway is made of.
pub struct Parts {
    /// How clients are read.
    pub settings: GatewaySettings,
    /// Where the configuration is.
    pub source: Arc<dyn SnapshotSource>,
    /// Who decides on rates.
    pub limits: Box<dyn Limits>,
    /// What runs functions on this node; `None` where nothing does.
    pub functions: Option<Arc<dyn LocalFunctions>>,
    /// The way to backends.
    pub upstreams: Upstreams,
    /// Who has the answers that stages keep; `None`: nothing is kept.
    pub answers: Option<Arc<dyn Answers>>,
    /// What this core counts.
    pub tally: Arc<CoreTally>,
    /// Where it remembers requests that were refused or have failed.
    pub stories: Arc<Stories>,
    /// Who counts its requests beside `tally`; `None`: nobody.
    pub events: Option<Arc<dyn EventSink>>,
    /// Where the lines of its access logs go, and of its execution logs, each to all of them; none: there are no lines.
    pub access_logs: Vec<Arc<dyn LineSink>>,
    /// Where the spans of recorded requests go; `None`: none is recorded.
    pub spans: Option<Arc<dyn SpanSink>>,
    /// Where request ids begin; differs by core.
    pub seed: u64,
}

impl std::fmt::Debug for Parts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Parts").field("settings", &self.settings).finish_non_exhaustive()
    }
}

/// The gateway of one core.
#[derive(Debug)]
pub struct Gateway {
    core: Rc<Core>,
    journey: Journey,
}

impl Gateway {
    /// Assembles a core's gateway.
    pub fn new(parts: Parts) -> Self {
        let has_sinks = !parts.access_logs.is_empty();
        let buffer = |log| has_sinks.then(|| LineBuffer::new(log, parts.access_logs.clone()));
        let core = Rc::new(Core {
            settings: parts.settings,
            pin: Pin::new(parts.source),
            limits: parts.limits,
            functions: parts.functions,
            upstreams: parts.upstreams,
            answers: parts.answers,
            decisions: Decisions::default(),
            key_sets: KeySets::default(),
            signing_keys: SigningKeys::default(),
            clock: Clock::new(),
            ids: RequestIds::new(parts.seed),
            tally: parts.tally,
            stories: parts.stories,
            events: parts.events.map(EventLog::new),
            access_log: buffer(Log::Access),
            execution_log: buffer(Log::Execution),
            spans: parts.spans,
        });
        let journey = Journey::new(&core);
        Self { core, journey }
    }

    /// Answers one request; `receiving` is dropped when its body is wanted no longer, which may be before or after the
    /// answer. Dropping the future counts it as hung up.
    pub fn serve<'a>(
        &'a self,
        parts: &'a mut request::Parts,
        body: Incoming,
        connection: &'a Connection,
        receiving: Option<Guard>,
    ) -> impl Future<Output = Response<AnswerBody>> + 'a {
        let bytes_max = self.core.settings.body_bytes_max;
        let body = match parts.version {
            Version::HTTP_2 => RequestBody::multiplexed(body, bytes_max, receiving),
            _ => RequestBody::stream(body, bytes_max, receiving),
        };
        self.answer(parts, body, connection)
    }

    /// Answers one request whose body is already one that integrations take. Its method becomes the one that it means.
    pub fn answer(
        &self,
        parts: &mut request::Parts,
        body: Result<RequestBody, sluice_integrate::Fault>,
        connection: &Connection,
    ) -> impl Future<Output = Response<AnswerBody>> {
        self.run(parts, body, connection, None)
    }

    /// The same of one that is watched: what each phase saw and made is in `trace`.
    pub fn test(
        &self,
        parts: &mut request::Parts,
        body: RequestBody,
        connection: &Connection,
        trace: &Trace,
    ) -> impl Future<Output = Response<AnswerBody>> {
        self.run(parts, Ok(body), connection, Some(trace))
    }

    async fn run(
        &self,
        parts: &mut request::Parts,
        body: Result<RequestBody, sluice_integrate::Fault>,
        connection: &Connection,
        trace: Option<&Trace>,
    ) -> Response<AnswerBody> {
        let asked = parts.method.clone();
        let view = self.core.pin.view();
        let client = self.core.settings.trusted_proxies.client(connection.peer, &parts.headers);
        let forwarded = self.core.settings.trusted_proxies.forwarded(connection, parts);
        let connection = forwarded.as_deref().unwrap_or(connection);
        let started = Instant::now();
        let id = self.core.ids.draw(self.core.clock.epoch_ms(started));
        let mut completion = CompletionGuard(Exchange::new(id, started, client, Rc::clone(&self.core)));
        let exchange = &mut completion.0;
        if let Some(trace) = trace {
            trace.hide_those_of(parts, &RedactedNames::default());
            exchange.watch(trace.clone());
        }
        let body = body.map(|body| body.of(client_network(client)));
        let received = Received::read(parts, body, connection);
        let outcome = match received {
            Ok(received) => {
                // Pinned where it is made: it has some 4 KiB, which `catch_unwind` and `await` would move.
                let journey = AssertUnwindSafe(pin!(self.journey.run(received, view.as_deref(), exchange)));
                journey.catch_unwind().await.unwrap_or_else(|_| Err(self.panicked().into()))
            }
            Err(fault) => {
                if fault.kind == FaultKind::RequestTooLarge {
                    self.place(parts, connection, view.as_deref(), exchange);
                }
                Err(fault.into())
            }
        };
        let (in_doubt, is_read) = match &outcome {
            Err(Halt::Fault(fault)) => (leaves_in_doubt(fault.kind), fault.kind != FaultKind::ClientGone),
            _ => (false, true),
        };
        let mut reply = match outcome {
            Ok(reply) if !reply.status().is_server_error() => reply,
            outcome => self.told(outcome, parts, exchange, view.as_deref()),
        };
        conform(&mut reply, &asked);
        if in_doubt {
            // RFC 9112, section 9.6: who will close says so. HTTP/2's engine leaves it out.
            reply.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        identify(&mut reply, exchange, &self.core.ids);
        if is_read {
            exchange.answered(reply.status());
        }
        if is_read && exchange.execution_log().is_some() {
            exchange
                .note("map_response", "answer", || message(reply.status().as_str(), reply.headers(), &Bytes::new()));
        }
        reply.map(|body| AnswerBody::new(body, completion))
    }

    /// Finds out where a request was going whose body is refused.
    #[cold]
    fn place(&self, parts: &mut request::Parts, connection: &Connection, view: Option<&View>, exchange: &mut Exchange) {
        if let Ok(received) = Received::read(parts, Ok(RequestBody::empty()), connection) {
            self.journey.place(received, view, exchange);
        }
    }

    /// The reply to a request that was refused or has failed, whose story is kept.
    #[cold]
    fn told(
        &self,
        outcome: Flow<Reply>,
        parts: &request::Parts,
        exchange: &mut Exchange,
        view: Option<&View>,
    ) -> Reply {
        let (reply, fault) = match outcome {
            Ok(reply) => (reply, None),
            Err(Halt::Reply(reply)) => return *reply,
            Err(Halt::Fault(fault)) => (respond(&fault, exchange, view), Some(fault)),
        };
        self.core.stories.keep(|| failed_request::record(parts, exchange, (reply.status(), fault.as_ref())));
        if let Some(fault) = fault {
            let redacted = exchange.redacted();
            exchange.failed(|| Fault { detail: failed_request::reason(parts, &redacted, &fault).into(), ..fault });
        }
        reply
    }

    /// Hands over what was noted of requests that have ended: events, and lines of the access log. To be called several times a second:
    /// if the process is killed, what was not handed over is lost.
    pub fn hand_over(&self) {
        if let Some(events) = &self.core.events {
            events.hand_over();
        }
        for log in [&self.core.access_log, &self.core.execution_log].into_iter().flatten() {
            log.hand_over();
        }
    }

    /// Lets go of a snapshot that has been replaced, and of limits that nobody meets, though no request came, and counts what targets of
    /// VPC links were sent; to be called every second or so.
    pub fn refresh(&self) {
        let _ = self.core.pin.view();
        self.core.clock.adjust();
        self.core.limits.forget_quiet();
        let counters = self.core.upstreams.counters();
        let tally = &self.core.tally;
        tally.upstream_opened.set(counters.opened.get());
        tally.upstream_retried.set(counters.retried.get());
        tally.targets_unresolved.set(counters.targets_unresolved.get());
        tally.set_hits(Bound::UpstreamIdle, counters.unkept.get());
        tally.set_hits(Bound::UpstreamBackends, counters.unpooled.get());
        tally.set_hits(Bound::UpstreamNames, counters.names_dropped.get());
        tally.set_hits(Bound::Remainders, counters.remainders_refused.get());
        let targets = self.core.upstreams.take_target_calls();
        tally.see_targets(&targets);
        if let Some(events) = &self.core.events {
            events.note_targets(targets);
        }
        for (kind, count) in Failed::ALL.into_iter().zip(&counters.faults_by_kind) {
            tally.set_faults(kind, count.get());
        }
    }

    /// What this core counts.
    pub fn tally(&self) -> &CoreTally {
        &self.core.tally
    }

    fn panicked(&self) -> Fault {
        self.core.tally.panics.add(1);
        error!("request handler panicked; this is a bug, see standard error for details");
        Fault::new(FaultKind::Internal, "panic")
    }
}

/// Whether where the next request begins is in doubt (RFC 9112, section 11.2), or lies behind what nobody will read.
fn leaves_in_doubt(kind: FaultKind) -> bool {
    matches!(kind, FaultKind::MalformedRequest | FaultKind::ClientGone | FaultKind::RequestTooLarge | FaultKind::NoRoom)
}
