//! Map the request: from the client's request to what the integration is called with.
//!
//! Promise: `Mapped` names the integration that will answer and holds all that its mappings may name. The values
//! themselves are written into the outgoing head where they belong, once, while it is made: see [`Mapped::values`].
//! Absent: templates, which `mapping` runs for integrations that are no proxies; any other body passes through.

use std::rc::Rc;
use std::time::Duration;

use http::{HeaderValue, Method};
use sluice_compile::{CompiledIntegration, HttpProxy, Mock, Signing};
use sluice_integrate::RequestBody;

use crate::context::exchange::Exchange;
use crate::context::per_core::Core;
use crate::context::request_span::trace_id;
use crate::context::values::{Captured, HeldBody, RequestValues, RouteView, StageView};
use crate::fault::integration::call_fault;
use crate::fault::{Fault, FaultKind};
use crate::phases::authorize::Caller;
use crate::phases::phase::{Flow, Phase};
use crate::phases::route::Routed;
use crate::phases::shared::function::Invoked;
use crate::phases::shared::mapping::{Callee, Prepared};
use crate::phases::shared::{function, mapping, payload};
use crate::phases::validate::Validated;
use crate::request::headers::TRACE_ID;
use crate::telemetry::phase_name;
use crate::telemetry::spans::Callee as TracedCallee;

/// The sixth phase.
#[derive(Debug)]
pub(crate) struct MapRequest {
    pub(crate) core: Rc<Core>,
}

/// A request ready for its integration.
#[derive(Debug)]
pub(crate) struct Mapped<'v> {
    pub(crate) routed: Box<Routed<'v>>,
    pub(crate) caller: Caller<'v>,
    pub(crate) target: Target<'v>,
}

/// What will answer.
#[derive(Debug)]
pub(crate) enum Target<'v> {
    /// A backend.
    HttpProxy {
        /// Where and how.
        proxy: &'v HttpProxy,
        /// For a request that came without one, or whose stage has tracing.
        trace_id: Option<HeaderValue>,
    },
    /// The gateway itself.
    Mock(&'v Mock),
    /// A function that is sent the request.
    Function(Box<Invoked<'v>>),
    /// Any of them, of a request that went through mappings.
    Prepared(Box<Prepared<'v>>),
}

impl<'v> Phase<'v> for MapRequest {
    type In = Validated<'v>;
    type Out = Mapped<'v>;
    const NAME: &'static str = phase_name::MAP_REQUEST;

    async fn run(&self, validated: Validated<'v>, exchange: &mut Exchange) -> Flow<Mapped<'v>> {
        let authorized = validated.admitted.authorized;
        let (mut routed, caller) = (authorized.guarded.routed, authorized.caller);
        if routed.route.method.maps_body {
            let held =
                Box::pin(self.core.upstreams.hold(&mut routed.received.body, mapping::HELD_BODY_BYTES_MAX)).await;
            let held = held.map_err(call_fault)?;
            exchange.note_body(Self::NAME, &held);
            routed.held = Some(Box::new(HeldBody::new(held)));
        }
        let target = match routed.route.integration {
            CompiledIntegration::HttpProxy(proxy) => {
                if let Some(conversion) = payload::of_request(&routed) {
                    let body = std::mem::replace(&mut routed.received.body, RequestBody::empty());
                    routed.received.body = Box::pin(payload::convert(&self.core, body, conversion)).await?;
                }
                let sent = &routed.received.parts.headers;
                let is_sent = exchange.traced().is_none() && sent.contains_key(&TRACE_ID);
                let trace_id = || trace_id(&self.core, sent, exchange, "integrate");
                Target::HttpProxy { proxy, trace_id: (!is_sent).then(trace_id) }
            }
            CompiledIntegration::Mock(mock) => {
                payload::check_transformable(&routed)?;
                Target::Mock(mock)
            }
            CompiledIntegration::Http(mapping, proxy) => {
                let mapping = (&**mapping, Callee::Http(proxy));
                // In a box: the journeys of other requests need no room for it.
                let prepared = Box::pin(mapping::map_request(&self.core, &mut routed, &caller, exchange, mapping));
                Target::Prepared(Box::new(prepared.await?))
            }
            CompiledIntegration::MappedMock(mapping) => {
                let mapping = (&**mapping, Callee::Mock);
                let prepared = Box::pin(mapping::map_request(&self.core, &mut routed, &caller, exchange, mapping));
                Target::Prepared(Box::new(prepared.await?))
            }
            CompiledIntegration::Function(invocation) => {
                let invoked = Box::pin(function::prepare(&self.core, &mut routed, &caller, exchange, invocation));
                Target::Function(Box::new(invoked.await?))
            }
            CompiledIntegration::MappedFunction(mapping, invocation) => {
                let mapping = (&**mapping, Callee::Function(invocation));
                let prepared = Box::pin(mapping::map_request(&self.core, &mut routed, &caller, exchange, mapping));
                Target::Prepared(Box::new(prepared.await?))
            }
            CompiledIntegration::Misconfigured(why) => {
                return Err(Fault::new(FaultKind::ApiConfigurationError, why.to_string()).into());
            }
        };
        Ok(Mapped { routed, caller, target })
    }
}

impl Target<'_> {
    /// Whether a function answers.
    pub(crate) fn is_function(&self) -> bool {
        match self {
            Self::HttpProxy { .. } | Self::Mock(_) => false,
            Self::Function(_) => true,
            Self::Prepared(prepared) => prepared.is_function(),
        }
    }

    /// The backend that is called, of a function too; `None` for the gateway itself.
    fn backend(&self) -> Option<&HttpProxy> {
        match self {
            Self::HttpProxy { proxy, .. } => Some(proxy),
            Self::Mock(_) => None,
            Self::Function(invoked) => Some(&invoked.invocation.backend),
            Self::Prepared(prepared) => prepared.backend(),
        }
    }

    /// With whose access key the call is signed.
    pub(crate) fn signing(&self) -> Option<&Signing> {
        self.backend()?.signing.as_deref()
    }

    /// How long a backend may take; nothing for the gateway itself.
    pub(crate) fn timeout(&self) -> Duration {
        self.backend().map_or(Duration::ZERO, |backend| backend.timeout)
    }

    /// Who is called, as spans say it; `asked` is the client's verb.
    pub(crate) fn callee(&self, asked: &Method) -> Option<TracedCallee> {
        let invocation = match self {
            Self::Function(invoked) => Some(invoked.invocation),
            Self::Prepared(prepared) => prepared.invocation(),
            Self::HttpProxy { .. } | Self::Mock(_) => None,
        };
        if let Some(function) = invocation.and_then(|invocation| invocation.local.as_ref()) {
            return Some(TracedCallee::Function(function.document.function_name.clone()));
        }
        self.backend().map(|backend| TracedCallee::backend(backend, asked))
    }
}

impl Mapped<'_> {
    /// Whether the client is sent what the integration answers: it has no mappings, and the API has no say in its bytes.
    pub(crate) fn is_answered_as_is(&self) -> bool {
        let is_mapped = matches!(self.target, Target::Prepared(_) | Target::Function(_));
        !is_mapped && self.routed.variant.api.payloads.is_none()
    }

    /// What the integration's mappings may name.
    pub(crate) fn values<'a>(&'a self, exchange: &'a Exchange) -> RequestValues<'a> {
        self.routed.values(&self.caller, exchange)
    }
}

impl Routed<'_> {
    /// What expressions may name of a request that `caller` sent.
    pub(crate) fn values<'a>(&'a self, caller: &'a Caller<'_>, exchange: &'a Exchange) -> RequestValues<'a> {
        let Self { received, stage, variant, route, captures, path_start, held, .. } = self;
        let request = received.as_view(*path_start);
        let key_id = match caller {
            Caller::Anyone => None,
            Caller::Key { key, .. } => Some(key.id.as_str()),
        };
        RequestValues {
            request,
            stage: Some(StageView::of(stage, variant)),
            route: Some(RouteView::of(route.method, Captured::InPath(captures, request.path()))),
            key_id,
            body: held.as_deref(),
            error: None,
            authorized: exchange.authorized(),
            signed: exchange.signed(),
            id: exchange.id(),
            client: exchange.client(),
            ended: None,
            in_flight: Some(exchange),
        }
    }
}
