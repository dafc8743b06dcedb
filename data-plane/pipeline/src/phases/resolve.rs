//! Resolve: finds the stage and the base path from the host and the path.
//!
//! This phase does not look at the API's resources, so a phase between it and `route` also sees requests that match no
//! method.

mod domain;
pub(crate) mod https_redirect;

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use http::{HeaderMap, HeaderName, request};
use sluice_compile::{ApiUnit, CompiledStage, CompiledVariant, Exposure, TlsRequirements};
use sluice_model::protocol::{DEFAULT, Protocol};
use sluice_model::strictness::Check;
use tracing::debug;

use crate::acme::acme_response;
use crate::context::exchange::Exchange;
use crate::context::per_core::Core;
use crate::context::request_span::RequestSpan;
use crate::context::snapshot::SnapshotView;
use crate::context::values::{RetainedRequest, Variant};
use crate::fault::{Fault, FaultKind};
use crate::flow::{Flow, Halt};
use crate::http_api::cors;
use crate::request::address::{Address, PathAddresses, PathForms};
use crate::request::connection::Connection;
use crate::request::headers::host;
use crate::request::received::{Received, has_ambiguous_override};
use crate::request::{address, tls};
use crate::telemetry::phase_name;

/// Names the API in a request to a VPC endpoint. AWS: "Invoke a private API".
const API_ID: HeaderName = HeaderName::from_static("x-apigw-api-id");

/// The phase that finds the stage.
#[derive(Debug)]
pub(crate) struct Resolve {
    pub(crate) core: Rc<Core>,
}

/// A request that has been matched to an API stage, but not yet to a method.
#[derive(Debug)]
pub(crate) struct Resolved<'v> {
    pub(crate) received: Received<'v>,
    pub(crate) view: &'v SnapshotView,
    pub(crate) stage: &'v CompiledStage,
    /// The main deployment or the canary.
    pub(crate) variant: &'v CompiledVariant,
    /// The length of the base path: the offset in the request's path at which the resource path starts.
    pub(crate) path_start: usize,
}

impl Resolve {
    /// Runs the phase. `view` is `None` until the node has a configuration.
    pub(crate) fn run<'v>(
        &self,
        received: Received<'v>,
        view: Option<&'v SnapshotView>,
        exchange: &mut Exchange,
    ) -> Flow<Resolved<'v>> {
        // Faults and spans report this phase as a part of `route`.
        exchange.enter(phase_name::ROUTE);
        debug!(request_id = %exchange.id().uuid(), phase = "resolve", "phase started");
        let view = view.ok_or_else(|| {
            Fault::new(FaultKind::NoConfiguration, "this data node has not loaded a configuration yet")
        })?;
        exchange.set_connection(received.connection);
        // Before any check of the domain, which may reject plain HTTP.
        if !view.snapshot.acme_challenges.is_empty()
            && let Some(reply) = acme_response(view, received.parts)
        {
            return Err(Halt::Reply(reply));
        }
        let (stage, path_start) = self.locate(view, &received, exchange)?;
        let variant = stage.variant(|| self.core.ids.percent());
        // A canary has its own endpoint settings, and cannot be more exposed than the stage.
        check_endpoint(&stage.main, &received, exchange)?;
        check_endpoint(variant, &received, exchange)?;
        if self.core.settings.is_edge && !(stage.main.api.is_edge && variant.api.is_edge) {
            let detail = "this edge node serves only APIs with the endpoint type EDGE";
            return Err(Fault::new(FaultKind::UnknownApi, detail).into());
        }
        exchange.set_stage(view.stage_state(stage, &self.core));
        if stage.tracing {
            exchange.trace_as(RequestSpan::begin(&self.core, &received, exchange));
        }
        exchange.set_variant(Variant::of(stage, variant));
        exchange.strictness = variant.api.strictness;
        exchange.has_authorizer_headers = variant.api.authorizer_headers().next().is_some();
        exchange.profile = stage.profile;
        if let Some(headers) = variant.api.default_headers.as_ref().and_then(|headers| headers.response.as_ref()) {
            exchange.set_default_headers(headers);
        }
        let sent = &received.parts.headers;
        let headers = match exchange.logged() {
            _ if variant.api.has_gateway_responses() => Some(sent.clone()),
            logged => logged.map(|logged| logged.headers(sent)),
        };
        if let Some(headers) = headers {
            exchange.retain_request(facts(&received, path_start, headers, (stage, variant)));
        }
        // With a web ACL, `inspect` responds to preflight requests.
        if let Some(cors) = variant.api.cors.as_ref().filter(|_| stage.web_acl.is_none()) {
            cors::begin(cors, received.parts, exchange)?;
        }
        let checks_override =
            variant.api.protocol == Protocol::Rest && variant.api.strictness.has(Check::MethodOverride);
        if checks_override && received.may_have_override && has_ambiguous_override(sent) {
            return Err(Fault::new(FaultKind::MalformedRequest, "X-HTTP-Method-Override must have one method").into());
        }
        Ok(Resolved { received, view, stage, variant, path_start })
    }

    /// Finds the stage that the request addresses, and the length of its base path.
    fn locate<'v>(
        &self,
        view: &'v SnapshotView,
        received: &Received<'v>,
        exchange: &mut Exchange,
    ) -> Flow<(&'v Arc<CompiledStage>, usize)> {
        let unknown = |detail: &'static str| Fault::new(FaultKind::UnknownApi, detail);
        // Only an event of a WebSocket connection has a domain at this point: that of its handshake.
        if exchange.domain().is_some() {
            return Ok((domain::stage_of_event(view, received, exchange)?, received.parts.uri.path().len()));
        }
        let domains = &view.snapshot.domains;
        let domain = if domains.is_empty() { None } else { domains.find(received.host()) };
        let address = match domain {
            Some(domain) => domain::route((domain, domains), received, exchange)?,
            None => self.address(received.parts, received.connection, exchange.client()).ok_or_else(|| {
                unknown("the host is no custom domain, and neither it nor the path contains an API ID")
            })?,
        };
        let api = view.snapshot.api(&address.api_id).ok_or_else(|| unknown("no such API or stage"))?;
        let protocol = protocol_of(api);
        exchange.set_protocol(protocol);
        let named = api.stage(address.stage).map(|unit| (unit, address.rest.start));
        let found = named.or_else(|| {
            // The URL of a WebSocket API always has the stage name, which some clients percent-encode.
            let path_start = match protocol {
                Protocol::WebSocket => (address.stage == "%24default").then_some(address.rest.start),
                Protocol::Http | Protocol::Rest => address.root,
            };
            api.stage(DEFAULT).zip(path_start)
        });
        let (unit, path_start) = found.ok_or_else(|| unknown("no such API or stage"))?;
        let not_served = || match unit.broken {
            Some(_) => Fault::new(
                FaultKind::ApiBroken,
                "this node could not load the stage's configuration, and has no earlier version to serve",
            ),
            None => unknown("the stage has no deployment"),
        };
        let stage = unit.serving.as_ref().ok_or_else(not_served)?;
        Ok((stage, path_start))
    }

    /// Returns the type of the API that a request addresses; REST if there is no such API.
    #[cold]
    pub(crate) fn protocol(
        &self,
        (parts, connection): (&request::Parts, &Connection),
        view: Option<&SnapshotView>,
        client: IpAddr,
    ) -> Protocol {
        let Some(SnapshotView { snapshot, .. }) = view else { return Protocol::default() };
        let api = match snapshot.domains.find(host(&parts.uri, &parts.headers)) {
            Some(domain) => {
                domain.routes.select(parts.uri.path(), &parts.headers).and_then(|to| snapshot.api(to.api_id))
            }
            None => self.address(parts, connection, client).and_then(|address| snapshot.api(&address.api_id)),
        };
        api.map(protocol_of).unwrap_or_default()
    }

    #[inline]
    fn address<'r>(&self, parts: &'r request::Parts, connection: &Connection, client: IpAddr) -> Option<Address<'r>> {
        let forms = match self.core.settings.path_addresses {
            PathAddresses::On => PathForms::Read,
            PathAddresses::Loopback if client.is_loopback() => PathForms::Read,
            PathAddresses::Loopback | PathAddresses::Off => PathForms::Ignored,
        };
        let header = api_id_header(&parts.headers, connection);
        address::locate(host(&parts.uri, &parts.headers), header, parts.uri.path(), forms)
    }
}

/// Returns whether `api` is a REST, HTTP or WebSocket API, based on any of its deployed stages.
fn protocol_of(api: &ApiUnit) -> Protocol {
    // Without a deployment the type is unknown, but a `$default` stage usually belongs to an HTTP API.
    let undeployed = || if api.stage(DEFAULT).is_some() { Protocol::Http } else { Protocol::Rest };
    api.stages().find_map(|(_, unit)| unit.serving.as_ref()).map_or_else(undeployed, |stage| stage.main.api.protocol)
}

/// Returns the API ID header of a request to a private listener, if there is exactly one.
fn api_id_header<'r>(headers: &'r HeaderMap, connection: &Connection) -> Option<&'r str> {
    connection.network.as_ref()?;
    let mut values = headers.get_all(API_ID).iter();
    values.next().filter(|_| values.next().is_none())?.to_str().ok()
}

/// Checks that the API may be called through the endpoint that received the request. For example, a private API requires a private
/// listener.
fn check_endpoint(variant: &CompiledVariant, received: &Received<'_>, exchange: &Exchange) -> Result<(), Fault> {
    if variant.api.endpoint == sluice_compile::Endpoint::Disabled && exchange.domain().is_none() {
        return Err(Fault::new(FaultKind::UnknownApi, "the default endpoint of this API is disabled"));
    }
    // A custom domain has its own TLS settings. Steps are recorded this early only in tests, which have no connection.
    if variant.api.tls != TlsRequirements::default() && exchange.domain().is_none() && exchange.trace().is_none() {
        tls::check_requirements(variant.api.tls, received.host(), received.connection.tls.as_deref())?;
    }
    if variant.api.exposure == Exposure::Private && received.connection.network.is_none() {
        return Err(Fault::new(
            FaultKind::UnknownApi,
            "the API is private, but the request arrived on a public listener",
        ));
    }
    Ok(())
}

/// Copies the parts of the request that gateway responses and the access log can use.
fn facts(
    received: &Received<'_>,
    path_start: usize,
    headers: HeaderMap,
    (stage, variant): (&CompiledStage, &CompiledVariant),
) -> RetainedRequest {
    RetainedRequest {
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
