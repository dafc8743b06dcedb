//! Authorize: checks the resource policy, the IAM signature or the authorizer, and the API key.
//!
//! As on AWS, the policy comes first, then the authorizer, which may supply the key. A method with `apiKeyRequired`
//! needs a valid key in a usage plan of this stage; any other case is 403 Forbidden. Other methods ignore the key.
//! Only this module can construct an `Authorized`.

mod access;
mod cache_invalidation;
mod explain;
mod iam;
mod identity;
pub(crate) mod issuer_keys;
mod jwt;
mod lambda;
mod policy_request;
mod url;
mod user_pool;
mod web_socket;

use std::rc::Rc;

use http::HeaderMap;
use sluice_compile::{AuthorizerMechanism, CompiledMethod, KeyNeed, KeySource, SignatureNeed};
use sluice_model::part::lookup_hash;

use crate::context::exchange::Exchange;
use crate::context::per_core::Core;
use crate::context::routed::{Caller, Routed};
use crate::fault::{Fault, FaultKind};
use crate::flow::Flow;
use crate::phases::guard::Guarded;
use crate::phases::phase::Phase;
use crate::request::headers::API_KEY;
use crate::telemetry::phase_name;
use crate::telemetry::step_recorder::Explanation;

pub(crate) use access::is_denied_by_policy;
pub(crate) use cache_invalidation::may_invalidate;
pub(crate) use iam::no_method;
pub(crate) use web_socket::{KeyCheck, authorize_disconnect, authorize_message};

/// The phase that authorizes the caller.
#[derive(Debug)]
pub(crate) struct Authorize {
    pub(crate) core: Rc<Core>,
}

/// A request whose caller is authorized to invoke the method.
#[derive(Debug)]
pub(crate) struct Authorized<'v> {
    pub(crate) guarded: Guarded<'v>,
    pub(crate) caller: Caller<'v>,
    /// Prevents construction outside this module.
    _proof: Proof,
}

#[derive(Debug)]
struct Proof;

impl<'v> Phase<'v> for Authorize {
    type In = Guarded<'v>;
    type Out = Authorized<'v>;
    const NAME: &'static str = phase_name::AUTHORIZE;

    #[inline(always)]
    fn run(&self, guarded: Guarded<'v>, exchange: &mut Exchange) -> impl Future<Output = Flow<Authorized<'v>>> {
        self.check(guarded, IdentityCheck::Required, exchange)
    }
}

/// Whether a route's policies, signature and authorizer are checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IdentityCheck {
    Required,
    /// The request has passed another route with the same URL or Lambda authorizer, whose decision can also depend on the method and the path.
    Repeated,
    /// The request has passed another route that requires the same identity.
    Passed,
}

impl IdentityCheck {
    /// Decides for the route `other`, once the request has passed its `own`.
    pub(crate) fn for_other(routed: &Routed<'_>, other: &CompiledMethod) -> Self {
        let own = routed.route.method;
        let adds_signature = other.signature == SignatureNeed::Required && own.signature != SignatureNeed::Required;
        let adds_authorizer = other.judged.is_some() && other.judged != own.judged;
        if adds_signature || adds_authorizer {
            return Self::Required;
        }
        let sees_route =
            routed.authorizer().is_some_and(|authorizer| matches!(authorizer.judge, AuthorizerMechanism::Function(..)));
        if sees_route && other.judged.is_some() { Self::Repeated } else { Self::Passed }
    }
}

impl Authorize {
    /// Checks the caller's identity and API key.
    pub(crate) async fn check<'v>(
        &self,
        mut guarded: Guarded<'v>,
        identity: IdentityCheck,
        exchange: &mut Exchange,
    ) -> Flow<Authorized<'v>> {
        let routed = &mut guarded.routed;
        if identity != IdentityCheck::Passed {
            if routed.route.method.signature == SignatureNeed::Required {
                // Boxed, to keep the future small for other methods.
                Box::pin(iam::check(&self.core, routed, exchange)).await?;
            } else if (routed.route.method.judged.is_some() || routed.variant.api.policy.is_some())
                && let Some(pending) = access::check(&self.core, routed, exchange)?
            {
                pending.await?;
            }
        }
        let caller = match guarded.routed.route.method.api_key {
            KeyNeed::NotRequired => Caller::Anyone,
            KeyNeed::Required => {
                holder(&guarded.routed, exchange).map_err(|detail| Fault::new(FaultKind::InvalidApiKey, detail))?
            }
        };
        if let Caller::Key { key, plan } = caller {
            exchange.set_key_id(key.id);
            exchange.explain(phase_name::AUTHORIZE, "key", || {
                let explanation = Explanation::new(format!("API key {} in usage plan {}", key.id.as_str(), plan.name));
                explanation.with("keyId", key.id.as_str()).with("usagePlanId", &plan.id).with("usagePlan", &plan.name)
            });
        }
        Ok(Authorized { guarded, caller, _proof: Proof })
    }
}

/// Finds the request's API key and its usage plan. The error is for logs only.
fn holder<'v>(routed: &Routed<'v>, exchange: &Exchange) -> Result<Caller<'v>, &'static str> {
    let value = match routed.variant.api.key_source {
        KeySource::Header => only_key(&routed.received.parts.headers)?,
        KeySource::Authorizer => {
            let named = exchange.authorized().and_then(|authorized| authorized.decision.usage_key());
            named.ok_or("the API key source is AUTHORIZER, but no authorizer returned a usageIdentifierKey")?
        }
    };
    let view = routed.view;
    let key = view.snapshot.valid_key(&lookup_hash(&view.lookup_key, value), iam::now)?;
    let plan = view.snapshot.plan_of(key, routed.stage).ok_or("the API key is not in a usage plan for this stage")?;
    Ok(Caller::Key { key, plan })
}

fn only_key(headers: &HeaderMap) -> Result<&str, &'static str> {
    let mut sent = headers.get_all(&API_KEY).iter();
    let value = sent.next().ok_or("the x-api-key header is missing")?;
    if sent.next().is_some() {
        // The backend might use a different value than the one that was checked.
        return Err("more than one x-api-key header");
    }
    value.to_str().map_err(|_| "the x-api-key header contains non-ASCII characters")
}
