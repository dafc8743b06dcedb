//! Takes a request through the guards of the other routes that a backend may take it for.
//!
//! Each such route sees the request with its own path and HTTP method. It can only reject the request, and its identity is not forwarded.

use http::{Method, Uri, request};
use sluice_compile::Captures;
use sluice_integrate::RequestBody;

use crate::context::exchange::Exchange;
use crate::context::routed::Routed;
use crate::fault::{Fault, FaultKind};
use crate::flow::{Flow, Halt};
use crate::phases::admit::Admitted;
use crate::phases::authorize::{Authorized, IdentityCheck};
use crate::phases::guard::Guarded;
use crate::phases::phase::{enter, step};
use crate::phases::pipeline::Pipeline;
use crate::phases::pipeline::forged_values::missing_parameter;
use crate::phases::route::loose::OtherRoute;
use crate::request::received::Received;
use crate::telemetry::phase_name;

impl Pipeline {
    /// Applies the throttle, authorization, usage plans and validator of each of `others`.
    pub(super) async fn pass_other_routes(
        &self,
        own: &mut Authorized<'_>,
        others: &[OtherRoute<'_>],
        exchange: &mut Exchange,
    ) -> Flow<()> {
        for other in others {
            let method = other.route.method;
            exchange.note(phase_name::AUTHORIZE, "other route", || explanation(other));
            let throttled = self.guard.take_other_token(&own.guarded, other.route.throttle, exchange).await;
            throttled.map_err(|halt| explained(halt.into(), other))?;
            let identity = IdentityCheck::for_other(&own.guarded.routed, method);
            // The request's own route must not act on an identity that it has not asked for.
            let saved = (identity != IdentityCheck::Passed).then(|| exchange.replace_identity(Default::default()));
            self.pass_other_route(own, other, identity, exchange).await.map_err(|halt| explained(halt, other))?;
            if let Some(saved) = saved {
                exchange.replace_identity(saved);
            }
            if let Some(name) = missing_parameter(&own.guarded.routed.route, &other.route) {
                let detail = format!("the request would reach the backend without the query parameter {name}");
                return Err(explained(Fault::new(FaultKind::MalformedRequest, detail).into(), other));
            }
        }
        // The cache settings of the request's own route were not chosen for the responses of another.
        own.guarded.routed.route.caching = None;
        Ok(())
    }

    async fn pass_other_route(
        &self,
        own: &mut Authorized<'_>,
        other: &OtherRoute<'_>,
        identity: IdentityCheck,
        exchange: &mut Exchange,
    ) -> Flow<()> {
        let routed = &mut *own.guarded.routed;
        let head = head_for(other, routed)?;
        let received = Received {
            may_have_override: true,
            parts: &head,
            body: std::mem::replace(&mut routed.received.body, RequestBody::empty()),
            verb: routed.received.verb.clone(),
            sent_head: Some(routed.received.parts),
            ..routed.received
        };
        let captures = Captures::from_route(&other.route.method.resource.path, &other.path);
        let reread = Box::new(Routed { received, route: other.route, captures, buffered: None, ..*routed });
        enter(phase_name::AUTHORIZE, exchange);
        let mut authorized = self.authorize.check(Guarded { routed: reread }, identity, exchange).await?;
        self.admit.charge_other(&authorized, own.caller, identity, exchange).await?;
        if other.route.method.check.is_some() {
            authorized = step(&self.validate, Admitted { authorized }, exchange).await?.admitted.authorized;
        }
        routed.received.body = authorized.guarded.routed.received.body;
        Ok(())
    }
}

fn explanation(other: &OtherRoute<'_>) -> String {
    let method = other.route.method;
    format!("a backend may read this request as {} {}", method.verb.as_str(), method.resource.path)
}

/// Names the other route in the logged reason of a rejection, because the request's own route does not explain it.
fn explained(mut halt: Halt, other: &OtherRoute<'_>) -> Halt {
    if let Halt::Fault(fault) = &mut halt {
        fault.detail = format!("{}; {}", fault.detail, explanation(other)).into();
    }
    halt
}

/// Returns the request's head with the path and HTTP method of `other`.
fn head_for(other: &OtherRoute<'_>, routed: &Routed<'_>) -> Result<request::Parts, Fault> {
    let malformed =
        || Fault::new(FaultKind::MalformedRequest, "the request path selects another route, but is invalid for it");
    let mut head = routed.received.parts.clone();
    let mut target = [&head.uri.path()[..routed.path_start], &other.path].concat();
    if let Some(query) = head.uri.query() {
        target.extend(["?", query]);
    }
    let mut uri = head.uri.into_parts();
    uri.path_and_query = Some(target.parse().map_err(|_| malformed())?);
    head.uri = Uri::from_parts(uri).map_err(|_| malformed())?;
    head.method = Method::from_bytes(other.verb.as_str().as_bytes()).map_err(|_| malformed())?;
    Ok(head)
}
