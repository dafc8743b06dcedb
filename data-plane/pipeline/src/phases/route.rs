//! Route: which API, stage and method a request is for.
//!
//! Promise: `Routed` is the proof that a method was found in a deployment that is served.

use std::rc::Rc;
use std::sync::Arc;

use http::{HeaderMap, HeaderName};
use sluice_compile::{Captures, CompiledStage, CompiledVariant, Exposure, Verb};

use crate::context::exchange::Exchange;
use crate::context::per_core::Core;
use crate::context::request_span::Traced;
use crate::context::snapshot::View;
use crate::context::values::{Facts, HeldBody, KeptRoute, Variant};
use crate::fault::{Fault, FaultKind};
use crate::phases::authorize::no_method;
use crate::phases::phase::{Flow, Phase};
use crate::request::address;
use crate::request::address::{PathAddresses, PathForms};
use crate::request::received::Received;
use crate::telemetry::phase_name;
use crate::telemetry::step_recorder::Because;

/// Names the API in a request to a VPC endpoint. AWS: "Invoke a private API".
const API_ID: HeaderName = HeaderName::from_static("x-apigw-api-id");

/// The first phase.
#[derive(Debug)]
pub(crate) struct Route {
    pub(crate) core: Rc<Core>,
}

/// A request whose method is known.
#[derive(Debug)]
pub(crate) struct Routed<'v> {
    pub(crate) received: Received<'v>,
    pub(crate) view: &'v View,
    pub(crate) stage: &'v CompiledStage,
    pub(crate) variant: &'v CompiledVariant,
    pub(crate) route: sluice_compile::Route<'v>,
    pub(crate) captures: Captures,
    /// Where the path below the stage begins.
    pub(crate) path_start: usize,
    /// The body, where parameters are mapped from it.
    pub(crate) held: Option<Box<HeldBody>>,
}

impl<'v> Phase<'v> for Route {
    type In = (Received<'v>, Option<&'v View>);
    /// In a box: every phase passes it on by value, and it is large.
    type Out = Box<Routed<'v>>;
    const NAME: &'static str = phase_name::ROUTE;

    async fn run(&self, (received, view): Self::In, exchange: &mut Exchange) -> Flow<Box<Routed<'v>>> {
        let view = view.ok_or_else(|| Fault::new(FaultKind::NoConfiguration, "nothing is served yet"))?;
        let (stage, path_start) = self.locate(view, &received, exchange)?;
        let variant = stage.variant(|| self.core.ids.percent());
        // A canary has its own endpoint settings, and cannot be more exposed than the stage.
        check_endpoint(&stage.main, &received)?;
        check_endpoint(variant, &received)?;
        exchange.reached(view.seat(stage, &self.core));
        if stage.tracing {
            exchange.trace_as(Traced::begin(&self.core, &received, exchange));
        }
        exchange.set_variant(Variant::of(stage, variant));
        let sent = &received.parts.headers;
        let headers = match exchange.logged() {
            _ if variant.api.has_gateway_responses() => Some(sent.clone()),
            logged => logged.map(|logged| logged.headers(sent)),
        };
        if let Some(headers) = headers {
            exchange.keep(facts(&received, path_start, headers, (stage, variant)));
        }
        let unknown = || no_method(&received.parts.headers);
        let verb = Verb::parse(received.parts.method.as_str()).ok_or_else(unknown)?;
        let mut captures = Captures::new();
        let path = received.as_view(path_start).path();
        let route = stage.route(variant, verb, path, &mut captures).ok_or_else(unknown)?;
        exchange.reached_method(route.method);
        if let Some(log) = stage.execution_logs.as_ref().and_then(|logs| logs.of_method(route.method, verb)) {
            exchange.log_execution(log, received.parts);
            exchange.hide_by_name(variant.variables.iter().map(|(name, value)| (name, value.into())));
        }
        let variables = route.method.resource.variables.iter().enumerate();
        exchange.hide_variables(variables.filter_map(|(at, name)| Some((&**name, captures.text(at, path)?))));
        exchange.explain(Self::NAME, "method", || {
            let variables = route.method.resource.variables.iter().enumerate();
            let variables =
                variables.map(|(at, name)| format!("\n{name} = {}", captures.text(at, path).unwrap_or_default()));
            let text = format!("{} {}{}", verb.as_str(), route.method.resource.path, variables.collect::<String>());
            Because::new(text).with("verb", verb).with("path", path)
        });
        if let Some(traced) = exchange.traced_mut() {
            traced.found(&route.method.resource.path);
        }
        if let Some(facts) = exchange.facts_mut() {
            facts.route = Some(KeptRoute {
                method: Arc::clone(route.method),
                captured: (0..captures.len()).filter_map(|at| captures.text(at, path)).map(Box::from).collect(),
            });
        }
        Ok(Box::new(Routed { received, view, stage, variant, route, captures, path_start, held: None }))
    }
}

impl Route {
    /// Finds the stage that the request addresses, and where the path below it begins.
    fn locate<'v>(
        &self,
        view: &'v View,
        received: &Received<'_>,
        exchange: &Exchange,
    ) -> Result<(&'v Arc<CompiledStage>, usize), Fault> {
        let unknown = |detail: &'static str| Fault::new(FaultKind::UnknownApi, detail);
        let forms = match self.core.settings.path_addresses {
            PathAddresses::On => PathForms::Read,
            PathAddresses::Loopback if exchange.client().is_loopback() => PathForms::Read,
            PathAddresses::Loopback | PathAddresses::Off => PathForms::Ignored,
        };
        let address = address::locate(received.host(), api_id_header(received), received.parts.uri.path(), forms);
        let address = address.ok_or_else(|| unknown("neither host nor path names an api"))?;
        let unit = view.snapshot.stage(&address.api_id, address.stage);
        let unit = unit.ok_or_else(|| unknown("no such api or stage"))?;
        let broken = || Fault::new(FaultKind::ApiBroken, "the stage has never compiled on this node");
        let stage = unit.serving.as_ref().ok_or_else(broken)?;
        Ok((stage, address.rest.start))
    }
}

/// Returns the API ID header of a request to a private listener, if there is exactly one.
fn api_id_header<'r>(received: &'r Received<'_>) -> Option<&'r str> {
    received.connection.network.as_ref()?;
    let mut values = received.parts.headers.get_all(API_ID).iter();
    values.next().filter(|_| values.next().is_none())?.to_str().ok()
}

/// Rejects a request that arrived at an endpoint that the deployment is not served on.
fn check_endpoint(variant: &CompiledVariant, received: &Received<'_>) -> Result<(), Fault> {
    if variant.api.endpoint == sluice_compile::Endpoint::Disabled {
        return Err(Fault::new(FaultKind::UnknownApi, "the default endpoint of this api is disabled"));
    }
    if variant.api.exposure == Exposure::Private && received.connection.network.is_none() {
        return Err(Fault::new(FaultKind::UnknownApi, "this api is private, and the listener is not"));
    }
    Ok(())
}

/// Keeps what gateway responses and the access log may name while the request itself travels on.
fn facts(
    received: &Received<'_>,
    path_start: usize,
    headers: HeaderMap,
    (stage, variant): (&CompiledStage, &CompiledVariant),
) -> Facts {
    Facts {
        method: received.parts.method.clone(),
        uri: received.parts.uri.clone(),
        headers,
        version: received.parts.version,
        path_start,
        api_id: Arc::clone(&stage.api_id),
        stage: Arc::clone(&stage.name),
        variant: Variant::of(stage, variant),
        route: None,
    }
}
