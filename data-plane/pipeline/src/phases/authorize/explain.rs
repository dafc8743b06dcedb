//! Why a caller is let in or not: for who tests a request, and for logs.
//!
//! Promise: nothing here runs for a request that is let in while nobody watches. Who adds a kind of caller adds its reasons here.

use std::borrow::Cow;
use std::time::SystemTime;

use sluice_authorize::{Decision, Flaw, Token};
use sluice_compile::{CompiledAuthorizer, Judge, Shown, Signatory, TokenIssuers, ValueSource};
use sluice_policy::{Asked, Policy, Ruling, Verdict};

use super::policy_request::Invoking;
use super::user_pool::{is_audience, issuer_of};
use crate::telemetry::step_recorder::Because;

/// Where a decision comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// The authorizer was asked for this request.
    Asked,
    /// It was asked before.
    Kept,
}

/// What a policy says of a call, and by which statement.
pub(super) fn of_policy(policy: &Policy, asked: &Asked<'_>) -> Because {
    of_ruling(&policy.rule(asked), asked)
}

fn of_ruling(ruling: &Ruling<'_>, asked: &Asked<'_>) -> Because {
    let because = Because::new(format!("{ruling}: {}", asked.resource));
    let because = because.with("verdict", ruling.verdict.as_str()).with("resource", asked.resource);
    let because = ruling.statement().into_iter().fold(because, |because, number| because.with("statement", number));
    ruling.sid().into_iter().fold(because, |because, sid| because.with("sid", sid))
}

/// Who judges a caller.
pub(super) fn of_authorizer(authorizer: &CompiledAuthorizer, origin: Origin) -> Because {
    let kind = match &authorizer.judge {
        Judge::Function(Shown::Token(_), _) => "TOKEN",
        Judge::Function(Shown::Request(_), _) => "REQUEST",
        Judge::Issuers(_) => "COGNITO_USER_POOLS",
    };
    let (word, text) = match origin {
        Origin::Asked => ("asked", "is invoked"),
        Origin::Kept => ("kept", "is not invoked: its decision is cached"),
    };
    let because = Because::new(format!("{} ({kind}) {text}", authorizer.name));
    because.with("authorizer", &authorizer.name).with("type", kind).with("decision", word)
}

/// What an authorizer says of a caller.
pub(super) fn of_decision(decision: &Decision, invoking: &Invoking<'_>) -> Because {
    let caller = decision.value("principalId").or_else(|| decision.value("claims.sub")).unwrap_or_default();
    let because = match decision.policy() {
        Some(policy) => of_policy(policy, &invoking.asked()),
        None => Because::new("allowed by a valid token").with("verdict", "allowed"),
    };
    Because { text: format!("the caller is {caller:?}, {}", because.text), ..because }.with("caller", caller)
}

/// What the policies of who has signed a request say of it.
pub(super) fn of_signatory(signatory: &Signatory, asked: &Asked<'_>) -> Because {
    let (verdict, by) = signatory.identity.rule(asked);
    let (arn, resource) = (signatory.arn(), asked.resource);
    let because = match by {
        Some((policy, ruling)) => {
            let because = of_ruling(&ruling, asked);
            Because { text: format!("policy {policy} of {arn} applies: {}", because.text), ..because }
                .with("policy", policy)
        }
        None if verdict == Verdict::Denied => {
            Because::new(format!("a policy of {arn} cannot be parsed, so all its requests are denied"))
        }
        None => Because::new(format!("no policy of {arn} applies to {resource}")),
    };
    because.with("caller", arn)
}

/// What is wrong with a token that was refused.
pub(super) fn of_token(known: &TokenIssuers, token: &str) -> Because {
    let Some(token) = Token::read(token) else {
        return Because::new("the token is not a JSON Web Token signed with RS256");
    };
    let of_claim = |name, text: &str| Because::new(format!("the token's {name} claim {text}")).with("claim", name);
    if issuer_of(known, &token).is_none() {
        let urls: Vec<&str> = known.issuers.iter().map(|issuer| &*issuer.url).collect();
        return of_claim("iss", &format!("is not {}", urls.join(" or ")));
    }
    match token.time_left(SystemTime::now(), |found| is_audience(known, found)) {
        Err(Flaw::Claim(name)) => of_claim(name, "is missing or invalid"),
        Ok(_) | Err(Flaw::Expired) => Because::new("the token is not signed by any key that its issuer publishes"),
    }
}

/// That a caller does not say who it is.
pub(super) fn of_missing(source: &ValueSource) -> Cow<'static, str> {
    match source {
        ValueSource::MultiHeader(name) => format!("the header {name}, an identity source, is missing or empty").into(),
        ValueSource::MultiQuery(name) => {
            format!("the query parameter {name}, an identity source, is missing or empty").into()
        }
        _ => "an identity source is missing or empty".into(),
    }
}
