//! A route's authorization, and whether another one admits more callers.

use std::{collections::BTreeSet, sync::Arc};

use serde_json::{Value, json};
use sluice_proto::model::{Authorizer, JwtIssuer};

use super::weakening::Loss;

/// The cache TTL of a REST API's Lambda authorizer that sets none.
const FUNCTION_TTL_DEFAULT_S: i32 = 300;
const FIELD: &str = "authorizationType";

/// How a route identifies its callers.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Authorization {
    Iam,
    /// A token needs one of the scopes, if there are any.
    Authorizer {
        authorizer: Arc<Authorizer>,
        scopes: BTreeSet<String>,
    },
}

impl Authorization {
    pub(super) fn new(authorizer: Arc<Authorizer>, scopes: &[String]) -> Self {
        // Only its function checks the scopes of a Lambda authorizer.
        let scopes = if is_function(&authorizer) { BTreeSet::new() } else { scopes.iter().cloned().collect() };
        Self::Authorizer { authorizer, scopes }
    }

    /// Returns whether an `Allow` in the caller's policy suffices, even if the resource policy has none.
    pub(super) fn uses_policies(&self) -> bool {
        match self {
            Self::Iam => true,
            Self::Authorizer { authorizer, .. } => is_function(authorizer),
        }
    }

    fn describe(&self) -> String {
        match self {
            Self::Iam => "IAM authorization".to_owned(),
            Self::Authorizer { authorizer, .. } => format!("authorizer {}", authorizer.name),
        }
    }

    /// Returns the settings without the IDs that the cluster generates.
    fn evidence(&self) -> Value {
        let Self::Authorizer { authorizer, scopes } = self else { return json!("AWS_IAM") };
        json!([Authorizer { id: String::new(), api_id: String::new(), ..Authorizer::clone(authorizer) }, scopes])
    }
}

fn is_function(authorizer: &Authorizer) -> bool {
    matches!(authorizer.r#type.as_str(), "TOKEN" | "REQUEST")
}

/// Returns the JWT issuers or user pools that an authorizer trusts.
pub(super) fn issuers(authorizer: &Authorizer) -> Vec<String> {
    let of_tokens = jwt_issuers(authorizer).iter().map(|issuer| issuer.issuer.clone());
    of_tokens.chain(authorizer.provider_arns.iter().cloned()).collect()
}

fn jwt_issuers(authorizer: &Authorizer) -> &[JwtIssuer] {
    authorizer.jwt_configuration.as_ref().map_or(&[], |configuration| &configuration.issuers)
}

/// Describes how `new` admits callers that `old` rejects, if it may.
pub(super) fn compare(old: Option<&Authorization>, new: Option<&Authorization>) -> Option<Loss> {
    let old = old.filter(|old| Some(*old) != new)?;
    let Some(new) = new else {
        return Some(Loss::certain(FIELD, format!("removes {} from", old.describe()), old.evidence()));
    };
    let evidence = || json!([old.evidence(), new.evidence()]);
    let replaced =
        || Loss::possible(FIELD, format!("replaces {} with {} in", old.describe(), new.describe()), evidence());
    let (
        Authorization::Authorizer { authorizer: was, scopes: required },
        Authorization::Authorizer { authorizer: is, scopes },
    ) = (old, new)
    else {
        return Some(replaced());
    };
    if was.r#type != is.r#type {
        return Some(replaced());
    }
    if let Some(widening) = token_widening(was, is).or_else(|| scope_widening(required, scopes)) {
        return Some(Loss::certain(FIELD, format!("lets {} accept {widening} in", new.describe()), evidence()));
    }
    let setting = other_widening(was, is)?;
    Some(Loss::possible(FIELD, format!("edits the {setting} of {} in", new.describe()), evidence()))
}

fn scope_widening(old: &BTreeSet<String>, new: &BTreeSet<String>) -> Option<String> {
    if old.is_empty() {
        return None;
    }
    if new.is_empty() {
        return Some("tokens without a scope".to_owned());
    }
    new.difference(old).next().map(|scope| format!("the scope {scope}"))
}

fn token_widening(old: &Authorizer, new: &Authorizer) -> Option<String> {
    let trusted = issuers(old);
    if let Some(issuer) = issuers(new).into_iter().find(|issuer| !trusted.contains(issuer)) {
        return Some(format!("the issuer {issuer}"));
    }
    for issuer in jwt_issuers(new) {
        let known: Vec<&JwtIssuer> = jwt_issuers(old).iter().filter(|known| known.issuer == issuer.issuer).collect();
        let is_known = |audience: &&String| known.iter().any(|known| known.audiences.contains(audience));
        if let Some(audience) = issuer.audiences.iter().find(|audience| !is_known(audience)) {
            return Some(format!("the audience {audience}"));
        }
    }
    None
}

/// Names a changed setting whose effect cannot be decided.
fn other_widening(old: &Authorizer, new: &Authorizer) -> Option<&'static str> {
    let has_known_rules = |issuer: &JwtIssuer| jwt_issuers(old).iter().any(|known| has_claim_rules_of(issuer, known));
    let sources = |authorizer: &Authorizer| {
        authorizer.identity_source().split(',').map(|source| source.trim().to_lowercase()).collect::<BTreeSet<_>>()
    };
    let ttl = |authorizer: &Authorizer| authorizer.authorizer_result_ttl_in_seconds.unwrap_or(FUNCTION_TTL_DEFAULT_S);
    let expression = old.identity_validation_expression();
    let is_other_function =
        old.authorizer_uri != new.authorizer_uri || old.enable_simple_responses() != new.enable_simple_responses();
    if is_function(old) && is_other_function {
        Some("function")
    } else if is_function(old) && ttl(new) > ttl(old) {
        Some("cache TTL")
    } else if let Some(setting) = url_widening(old, new) {
        Some(setting)
    } else if !jwt_issuers(new).iter().all(has_known_rules) {
        Some("claim rules")
    } else if !expression.is_empty() && expression != new.identity_validation_expression() {
        Some("validation expression")
    } else if !old.identity_source().is_empty() && !sources(old).is_subset(&sources(new)) {
        // With fewer sources, a caller can get the cached decision about another one.
        Some("identity sources")
    } else {
        None
    }
}

/// Names a changed setting of a URL authorizer that may admit more callers.
fn url_widening(old: &Authorizer, new: &Authorizer) -> Option<&'static str> {
    let was = old.url_configuration.as_ref()?;
    let is = new.url_configuration.as_ref()?;
    let is_still_set = |name: &String| is.response_headers.iter().any(|other| other.eq_ignore_ascii_case(name));
    if was.url != is.url {
        Some("URL")
    } else if was.vpc_link != is.vpc_link {
        Some("VPC link")
    } else if new.authorizer_result_ttl_in_seconds() > old.authorizer_result_ttl_in_seconds() {
        // A revoked credential works for longer.
        Some("cache TTL")
    } else if !was.response_headers.iter().all(is_still_set) {
        // The backend now receives the client's copy of a header that it trusts.
        Some("response headers")
    } else {
        None
    }
}

/// Returns whether `issuer` accepts only tokens whose claims `known` accepts too.
fn has_claim_rules_of(issuer: &JwtIssuer, known: &JwtIssuer) -> bool {
    let is_enforced = |rule: &sluice_proto::model::JwtAdditionalClaim| {
        issuer.additional_claims.iter().any(|other| {
            let has_known_values = !other.expected_values.is_empty()
                && other.expected_values.iter().all(|value| rule.expected_values.contains(value));
            let is_as_strict = other.required == rule.required && (rule.expected_values.is_empty() || has_known_values);
            other.claim_name == rule.claim_name && is_as_strict
        })
    };
    let has_known_audiences = issuer.audiences.iter().all(|audience| known.audiences.contains(audience));
    known.issuer == issuer.issuer && has_known_audiences && known.additional_claims.iter().all(is_enforced)
}
