//! Callers with the token of a user pool.
//!
//! AWS: "Control access to REST APIs using Amazon Cognito user pools as an authorizer": without scopes a method wants the caller's identity
//! token, with scopes an access token that has one of them. Tokens of other issuers do not say which of the two they are.

use std::rc::Rc;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use http::{HeaderMap, Method};
use serde::Deserialize;
use sluice_authorize::{Decision, Fetched, Identity, Keys, Outcome, Refusal, Token};
use sluice_compile::{CompiledAuthorizer, HttpProxy, Issuer, TokenIssuers};
use sluice_integrate::{Call, Forwarded, Passed, RequestBody};
use sluice_model::limits;

use super::lambda::Nothing;
use crate::context::exchange::Exchange;
use crate::context::per_core::Core;
use crate::fault::{Fault, FaultKind};
use crate::telemetry::step_recorder::Because;

/// What the token of a caller says, which is kept. Any number may be verified at once: they wait for nothing but the keys of their issuer, and
/// together.
pub(super) async fn verify(
    core: &Rc<Core>,
    (authorizer, known): (&CompiledAuthorizer, &TokenIssuers),
    identity: Identity,
) -> Outcome {
    let token = Token::read(&identity.token()).ok_or(Refusal::Unauthorized)?;
    let issuer = issuer_of(known, &token).ok_or(Refusal::Unauthorized)?;
    let fetch = || keys_of(Rc::clone(core), Arc::clone(issuer));
    let key = core.key_sets.find(&issuer.url, token.key_id(), Instant::now(), fetch).await;
    let key = key.map_err(Refusal::Undecided)?.ok_or(Refusal::Unauthorized)?;
    let decision = token.verify(&key, SystemTime::now(), |found| is_audience(known, found)).map(Rc::new)?;
    core.decisions.keep(identity, &decision, authorizer.ttl);
    Ok(decision)
}

/// Whether a token is one for a method that wants one of these scopes.
pub(super) fn suits(decision: &Decision, scopes: &[Box<str>], exchange: &Exchange) -> Result<(), Fault> {
    let wanted = if scopes.is_empty() { "id" } else { "access" };
    if decision.value("claims.token_use").is_some_and(|found| found != wanted) {
        let text = format!("the token's token_use claim is not {wanted}, which the method requires");
        return Err(refused(Because::new(text).with("claim", "token_use"), exchange));
    }
    if !scopes.is_empty() && !decision.has_scope(scopes) {
        let text = format!("the token's scope claim contains none of the method's scopes: {}", scopes.join(", "));
        return Err(refused(Because::new(text).with("claim", "scope"), exchange));
    }
    Ok(())
}

/// A token that is not good for the method.
pub(super) fn refused(because: Because, exchange: &Exchange) -> Fault {
    exchange.explain("authorize", "token", || because.clone());
    Fault::new(FaultKind::Unauthorized, because.text)
}

/// The issuer of the authorizer's pools that a token says to be from.
pub(super) fn issuer_of<'i>(known: &'i TokenIssuers, token: &Token) -> Option<&'i Arc<Issuer>> {
    let claimed = token.issuer().unwrap_or_default();
    known.issuers.iter().find(|issuer| issuer.is_named(claimed))
}

/// Whether tokens for this client are taken.
pub(super) fn is_audience(known: &TokenIssuers, found: &str) -> bool {
    known.audience.as_ref().is_none_or(|expression| expression.is_match(found))
}

/// Asks an issuer where its keys are, and for them.
async fn keys_of(core: Rc<Core>, issuer: Arc<Issuer>) -> Fetched {
    #[derive(Deserialize)]
    struct Discovery {
        issuer: String,
        jwks_uri: String,
    }
    let unknown =
        |why: String| Rc::<str>::from(format!("the signing keys of issuer {} cannot be fetched: {why}", issuer.url));
    let found = get(&core, &issuer.discovery).await.map_err(unknown)?;
    let found: Discovery = serde_json::from_slice(&found).map_err(|error| unknown(error.to_string()))?;
    // OpenID Connect Discovery 1.0, section 4.3.
    if !issuer.is_named(&found.issuer) {
        return Err(unknown(format!("its discovery document names a different issuer, {}", found.issuer)));
    }
    let keys = HttpProxy::get(&found.jwks_uri, issuer.discovery.timeout).map_err(unknown)?;
    let keys = get(&core, &keys).await.map_err(unknown)?;
    Keys::read(&keys).map(Rc::new).ok_or_else(|| unknown("the response is not a JSON Web Key Set".to_owned()))
}

async fn get(core: &Core, resource: &HttpProxy) -> Result<bytes::Bytes, String> {
    let began = Instant::now();
    let call = Call {
        method: &Method::GET,
        headers: &HeaderMap::new(),
        query: "",
        passed: Passed::All,
        body: RequestBody::empty(),
        values: &Nothing,
        api_id: "",
        trace_id: None,
        traceparent: None,
        forwarded: Forwarded { address: "", port: "", proto: "" },
        began,
    };
    let answer = core.upstreams.call(resource, call).await.map_err(|failed| failed.to_string())?;
    if !answer.status.is_success() {
        return Err(format!("it responded with status {}", answer.status.as_u16()));
    }
    let left = resource.timeout.saturating_sub(began.elapsed());
    let body = core.upstreams.whole(answer.body, limits::ISSUER_BYTES_MAX, left).await;
    body.map_err(|failed| failed.to_string())?.ok_or_else(|| "the response is too large".to_owned())
}
