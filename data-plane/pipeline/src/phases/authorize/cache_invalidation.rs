//! Authorizes requests that invalidate a cache entry.
//!
//! AWS, "Invalidate an API Gateway cache entry": this needs `execute-api:InvalidateCache`. The signer's policies, the
//! authorizer's policy or the resource policy must allow it, and none may deny it. A signer of another team needs both its own
//! policies and the resource policy.

use sluice_policy::{Asked, Facts, Verdict};

use super::access::refused;
use super::iam::Caller;
use super::policy_request::PolicyRequest;
use crate::context::exchange::Exchange;
use crate::context::routed::Routed;
use crate::fault::{Fault, FaultKind};

/// The IAM action that a caller needs to invalidate a cache entry.
const ACTION: &str = "execute-api:InvalidateCache";

/// Checks whether the caller may invalidate the method's cache entry.
///
/// # Errors
/// The fault to return if the stage rejects unauthorized invalidations.
pub(crate) fn may_invalidate(routed: &Routed<'_>, exchange: &Exchange) -> Result<(), Fault> {
    let invoking = PolicyRequest::of(routed, exchange);
    let signatory = exchange.signed().map(|signed| &signed.signatory);
    let caller = signatory.map(|signatory| Caller { signatory, invoking: &invoking });
    let facts: &dyn Facts = match &caller {
        Some(caller) => caller,
        None => &invoking,
    };
    let asked = Asked { action: ACTION, resource: &invoking.arn, facts };
    let of_signatory = signatory.map(|signatory| signatory.identity.judge(&asked));
    let decided = exchange.authorized().and_then(|authorized| authorized.decision.policy());
    let of_api = routed.variant.api.policy.as_deref();
    let of_policies = decided.into_iter().chain(of_api).map(|policy| policy.judge(&asked));
    let verdicts: Vec<Verdict> = of_signatory.into_iter().chain(of_policies).collect();
    let is_denied = verdicts.contains(&Verdict::Denied);
    let team = exchange.team().map(|team| &*team.name);
    let allows_needed = if signatory.is_some_and(|signatory| signatory.identity.is_foreign_to(team)) { 2 } else { 1 };
    if verdicts.iter().filter(|verdict| **verdict == Verdict::Allowed).count() >= allows_needed && !is_denied {
        return Ok(());
    }
    let why = "the caller is not allowed to invalidate the cache (execute-api:InvalidateCache)";
    Err(match signatory {
        // AWS's response to an anonymous caller.
        None => Fault::new(FaultKind::MissingAuthenticationToken, why),
        Some(signatory) => {
            let verdict = if is_denied { Verdict::Denied } else { Verdict::Silent };
            refused(&signatory.arn(), &asked, verdict, why.to_owned())
        }
    })
}
