//! A request that has been matched to a method, and its caller. The later phases and the integration layers both read them.

use std::sync::Arc;

use http::{Method, header};
use sluice_compile::{
    Captures, CompiledAuthorizer, CompiledIntegration, CompiledPlan, CompiledStage, CompiledVariant, KeyEntry, Verb,
};
use sluice_model::protocol::DEFAULT;
use sluice_model::strictness::Check;

use crate::context::exchange::Exchange;
use crate::context::snapshot::SnapshotView;
use crate::context::values::{BufferedBody, PathCaptures, RequestValues, RouteView, StageView};
use crate::request::received::Received;

/// A request that has been matched to a method of an API.
#[derive(Debug)]
pub(crate) struct Routed<'v> {
    pub(crate) received: Received<'v>,
    pub(crate) view: &'v SnapshotView,
    pub(crate) stage: &'v CompiledStage,
    pub(crate) variant: &'v CompiledVariant,
    pub(crate) route: sluice_compile::Route<'v>,
    pub(crate) captures: Captures,
    /// The byte offset in the request path at which the resource path starts, after the stage prefix.
    pub(crate) path_start: usize,
    /// The buffered request body. Set only if a parameter mapping, a cache key or an AGGREGATE integration reads it.
    pub(crate) buffered: Option<Box<BufferedBody>>,
}

/// The caller, as identified by an API key.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Caller<'v> {
    /// The method requires no key.
    Anyone,
    /// The caller has a valid API key in a usage plan of this stage.
    Key {
        /// The caller's API key.
        key: &'v KeyEntry,
        /// The usage plan that gives the key access to this stage.
        plan: &'v CompiledPlan,
    },
}

impl Routed<'_> {
    /// Returns the method's authorizer, if it has a valid one.
    pub(crate) fn authorizer(&self) -> Option<&Arc<CompiledAuthorizer>> {
        self.variant.authorizer(&self.route.method.judged.as_deref()?.authorizer).ok()
    }

    /// Returns whether the route has a variable or is `$default`. Any other route has named the request's spelling itself.
    pub(crate) fn has_open_path(&self) -> bool {
        !self.route.method.resource.variables.is_empty() || &*self.route.method.resource.path == DEFAULT
    }

    /// Returns the other HTTP methods whose guards the request must pass, because a backend may run their handlers; usually none.
    pub(crate) fn other_verbs(&self) -> Vec<Verb> {
        let mut verbs = Vec::new();
        if !self.has_open_path() {
            return verbs;
        }
        let head = self.received.parts;
        if head.method == Method::HEAD && self.variant.api.strictness.has(Check::HeadAsGet) {
            verbs.push(Verb::Get);
        }
        if !self.has_loose_path() {
            return verbs;
        }
        // Some gRPC servers, such as Node.js's, do not check the method.
        let mut types = head.headers.get_all(header::CONTENT_TYPE).into_iter();
        if head.method != Method::POST && types.any(|value| value.as_bytes().starts_with(b"application/grpc")) {
            verbs.push(Verb::Post);
        }
        // A route for every method can send them all as one.
        if let CompiledIntegration::HttpProxy(proxy) = self.route.integration
            && let Some(fixed) = proxy.verb.as_ref().filter(|fixed| **fixed != head.method)
            && self.route.method.verb.as_str() == "ANY"
        {
            verbs.extend(Verb::parse(fixed.as_str()));
        }
        verbs
    }

    /// Returns whether the request must also pass the guards of the other readings of its path.
    pub(crate) fn has_loose_path(&self) -> bool {
        self.has_open_path() && self.variant.api.strictness.has(Check::PathSpelling)
    }

    /// The values that expressions can use for a request from `caller`.
    pub(crate) fn values<'a>(&'a self, caller: &'a Caller<'_>, exchange: &'a Exchange) -> RequestValues<'a> {
        let Self { received, stage, variant, route, captures, path_start, buffered, .. } = self;
        let request = received.as_view(*path_start);
        let key_id = match caller {
            Caller::Anyone => None,
            Caller::Key { key, .. } => Some(key.id.as_str()),
        };
        RequestValues {
            request,
            stage: Some(StageView::new(stage, variant)),
            route: Some(RouteView::new(route.method, PathCaptures::InPath(captures, request.path()))),
            key_id,
            body: buffered.as_deref(),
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
