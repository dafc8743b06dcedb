//! Access: whether the API's policy and an authorizer let a caller call a method.
//!
//! AWS: "How API Gateway resource policies affect authorization workflow". Beside a function an explicit deny of the API comes before it is
//! asked; then one of the two has to allow the method, and neither to deny it. Beside a user pool the token comes first, and then the API
//! has to allow the method.

use std::rc::Rc;
use std::time::{Duration, Instant};

use futures_util::future::LocalBoxFuture;
use sluice_authorize::Refusal;
use sluice_compile::{CompiledAuthorizer, Judge, Judged, KeyNeed, KeySource, Shown, ValueSource};
use sluice_integrate::Values as _;
use sluice_policy::{Asked, Policy, Verdict};

use super::explain::Origin as From;
use super::identity::identify;
use super::policy_request::Invoking;
use super::{Caller, explain, holder, lambda, user_pool};
use crate::context::exchange::{Authorized, Exchange};
use crate::context::per_core::Core;
use crate::fault::{Fault, FaultKind, Origin, Said};
use crate::phases::route::Routed;
use crate::redact::Why;
use crate::telemetry::resource_limit::Bound;
use crate::telemetry::step_recorder::Depth;

/// What AWS adds where a statement denies.
const EXPLICITLY: &str = " with an explicit deny";

/// An authorizer that is being asked.
type Asking<'a> = LocalBoxFuture<'a, Result<(), Fault>>;

/// A call of a method with an authorizer.
struct Access<'a> {
    invoking: Invoking<'a>,
    authorizer: &'a CompiledAuthorizer,
    scopes: &'a [Box<str>],
    /// The API's policy, and what it says.
    of_api: Option<(&'a Policy, Verdict)>,
}

/// Has the API's policy and the method's authorizer judge the caller. Returns what is to be waited for, if the authorizer has to be asked:
/// the requests of other callers need no room for that.
pub(super) fn check<'a>(
    core: &'a Rc<Core>,
    routed: &'a Routed<'_>,
    exchange: &'a mut Exchange,
) -> Result<Option<Asking<'a>>, Fault> {
    let invoking = Invoking::of(routed, exchange);
    let of_api = routed.variant.api.policy.as_deref().map(|policy| (policy, policy.judge(&invoking.asked())));
    if let Some((policy, _)) = of_api {
        invoking.check_path()?;
        exchange.explain("authorize", "resource policy", || explain::of_policy(policy, &invoking.asked()));
    }
    let Some(Judged { authorizer, scopes }) = routed.route.method.judged.as_deref() else {
        return by_api_alone(of_api, &invoking).map(|()| None);
    };
    let authorizer = routed.variant.authorizer(authorizer).map_err(|why| Fault {
        origin: Origin::Gateway,
        ..Fault::new(FaultKind::AuthorizerConfigurationError, why.to_owned())
    })?;
    if matches!((of_api, &authorizer.judge), (Some((_, Verdict::Denied)), Judge::Function(..))) {
        return by_api_alone(of_api, &invoking).map(|()| None);
    }
    if matches!(authorizer.judge, Judge::Function(..)) {
        invoking.check_path()?;
    }
    let caller = presented_key(authorizer, routed, exchange);
    let identity = identify(authorizer, &routed.values(&caller, exchange))?;
    if exchange.trace().is_some() {
        hide_identity(authorizer, routed, exchange);
    }
    let access = Access { invoking, authorizer, scopes, of_api };
    let kept = core.decisions.kept(&identity, exchange.started());
    let from = if kept.is_some() { From::Kept } else { From::Asked };
    exchange.explain("authorize", "authorizer", || explain::of_authorizer(authorizer, from));
    if let Some(decision) = kept {
        return access.decide(Authorized { decision, within: Duration::ZERO }, exchange).map(|()| None);
    }
    let asking = async move {
        let began = Instant::now();
        let decision = match &authorizer.judge {
            Judge::Function(shown, _) => {
                let shown = (authorizer, shown);
                let asked = lambda::ask(core, shown, (identity, &access.invoking), (routed, &caller, exchange)).await;
                asked.map_err(|refusal| fault(refusal, exchange))?
            }
            Judge::Issuers(known) => {
                let token = identity.token().into_owned();
                let verified = user_pool::verify(core, (authorizer, known), identity).await;
                verified.map_err(|refusal| match refusal {
                    Refusal::Unauthorized => user_pool::refused(explain::of_token(known, &token), exchange),
                    refusal => fault(refusal, exchange),
                })?
            }
        };
        access.decide(Authorized { decision, within: began.elapsed() }, exchange)
    };
    Ok(Some(Box::pin(asking)))
}

/// Returns the API key that a REQUEST authorizer sees: the one in the header, if the method requires a key and this one is valid.
fn presented_key<'v>(authorizer: &CompiledAuthorizer, routed: &Routed<'v>, exchange: &Exchange) -> Caller<'v> {
    let is_visible = matches!(authorizer.judge, Judge::Function(Shown::Request(_), _))
        && authorizer.key_source == KeySource::Header
        && routed.route.method.api_key == KeyNeed::Required;
    if is_visible { holder(routed, exchange).unwrap_or(Caller::Anyone) } else { Caller::Anyone }
}

/// Whoever knows by what a caller is known could be taken for it: that is not shown, whatever it is called.
fn hide_identity(authorizer: &CompiledAuthorizer, routed: &Routed<'_>, exchange: &Exchange) {
    let values = routed.values(&Caller::Anyone, exchange);
    let is_sent = |source: &&ValueSource| matches!(source, ValueSource::MultiHeader(_) | ValueSource::MultiQuery(_));
    for source in authorizer.sources.iter().filter(is_sent) {
        values.each(source, &mut |value| exchange.hide(value, Why::Credential));
    }
}

impl Access<'_> {
    /// Whether the caller may call the method, now that the authorizer has decided.
    fn decide(&self, authorized: Authorized, exchange: &mut Exchange) -> Result<(), Fault> {
        let decision = &authorized.decision;
        let is_function = matches!(self.authorizer.judge, Judge::Function(..));
        if !is_function {
            user_pool::suits(decision, self.scopes, exchange)?;
        }
        let of_caller = decision.judge(&self.invoking.asked());
        if exchange.shows(Depth::Data) {
            // Mappings may pass on what it says of the caller.
            exchange.hide_fields(&serde_json::to_vec(decision.context()).unwrap_or_default());
            decision.usage_key().into_iter().for_each(|key| exchange.hide(key, Why::Credential));
        }
        exchange.explain("authorize", "decision", || explain::of_decision(decision, &self.invoking));
        let why = || {
            let ruled = decision.policy().map(|policy| explain::of_policy(policy, &self.invoking.asked()).text);
            format!("the authorizer's policy: {}", ruled.unwrap_or_default())
        };
        let refused = match (of_caller, self.of_api) {
            _ if !is_function => by_api_alone(self.of_api, &self.invoking),
            (Verdict::Allowed, _) | (Verdict::Silent, Some((_, Verdict::Allowed))) => Ok(()),
            (Verdict::Silent, _) => Err(Fault::new(FaultKind::AccessDenied, why())),
            (Verdict::Denied, _) => {
                Err(denied(why(), format!("User is not authorized to access this resource{EXPLICITLY}")))
            }
        };
        exchange.authorized_by(authorized);
        refused
    }
}

/// What the API's policy says where no other is looked at: its mere presence keeps out whom it does not allow.
fn by_api_alone(of_api: Option<(&Policy, Verdict)>, invoking: &Invoking<'_>) -> Result<(), Fault> {
    match of_api {
        None | Some((_, Verdict::Allowed)) => Ok(()),
        Some((policy, verdict)) => {
            let why = format!("the resource policy: {}", explain::of_policy(policy, &invoking.asked()).text);
            Err(refused("anonymous", &invoking.asked(), verdict, why))
        }
    }
}

/// What a caller is told whom no policy lets in, or one keeps out; `why` is for operators.
pub(super) fn refused(caller: &str, asked: &Asked<'_>, verdict: Verdict, why: String) -> Fault {
    let explicitly = if verdict == Verdict::Denied { EXPLICITLY } else { "" };
    // Of the account AWS shows the end.
    let mut parts: Vec<&str> = asked.resource.splitn(6, ':').collect();
    let account = format!("********{}", parts[4].get(8..).unwrap_or_default());
    parts[4] = &account;
    let resource = parts.join(":");
    let action = asked.action;
    let message = format!("User: {caller} is not authorized to perform: {action} on resource: {resource}{explicitly}");
    denied(why, message)
}

fn denied(detail: String, message: String) -> Fault {
    Fault::new(FaultKind::AccessDenied, detail).saying(Said { message: Some(message), ..Said::default() })
}

/// Why an authorizer has not decided, as its caller is told.
fn fault(refusal: Refusal, exchange: &Exchange) -> Fault {
    match refusal {
        Refusal::Unauthorized => {
            Fault::new(FaultKind::Unauthorized, "the authorizer rejected the caller as unauthorized")
        }
        Refusal::Expired => {
            let message = Some("The incoming token has expired".to_owned());
            Fault::new(FaultKind::Unauthorized, "the token has expired").saying(Said { message, ..Said::default() })
        }
        Refusal::Undecided(why) => Fault::new(FaultKind::AuthorizerConfigurationError, why.to_string()),
        Refusal::Crowded => {
            exchange.hit(Bound::AuthorizerCalls);
            Fault::new(FaultKind::AuthorizerFailure, "the authorizer has reached its limit of concurrent invocations")
        }
    }
}
