//! Callers who want an answer to be fetched anew that their stage keeps.
//!
//! AWS, "Invalidate an API Gateway cache entry": that takes `execute-api:InvalidateCache`. Promise: some policy has to allow it, of who
//! signed the request, of what an authorizer says of the caller, or of the API; and none may deny it.

use sluice_policy::{Asked, Facts, Verdict};

use super::access::refused;
use super::iam::Caller;
use super::policy_request::Invoking;
use crate::context::exchange::Exchange;
use crate::fault::{Fault, FaultKind};
use crate::phases::route::Routed;

/// What it takes.
const ACTION: &str = "execute-api:InvalidateCache";

/// Says whether the caller of a method may have its answer fetched anew.
///
/// # Errors
/// What a caller is told who is to be refused for asking.
pub(crate) fn may_invalidate(routed: &Routed<'_>, exchange: &Exchange) -> Result<(), Fault> {
    let invoking = Invoking::of(routed, exchange);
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
    if verdicts.contains(&Verdict::Allowed) && !is_denied {
        return Ok(());
    }
    let why = "the caller is not allowed to invalidate the cache (execute-api:InvalidateCache)";
    Err(match signatory {
        // AWS says so of callers whom nobody knows.
        None => Fault::new(FaultKind::MissingAuthenticationToken, why),
        Some(signatory) => {
            let verdict = if is_denied { Verdict::Denied } else { Verdict::Silent };
            refused(&signatory.arn(), &asked, verdict, why.to_owned())
        }
    })
}
