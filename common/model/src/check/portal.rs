//! Developer portals and their subscriptions.

mod content;

use std::collections::{BTreeMap, BTreeSet};

use sluice_proto::model::{Portal, PortalSignIn, PortalSubscription};

use super::{
    alarm::signing_key,
    checker::{Checker, at_key},
    integration::http_uri,
};
use crate::{
    Diagnostics,
    credential::sealed_text,
    ids::{StageName, is_id},
    limits,
    portal::{
        BaseUrl, ENTRIES_MAX, KEYS_MAX, MESSAGE_CHARS_MAX, STATUSES,
        visibility::{AUDIENCES_MAX, PUBLIC, SIGNED_IN, audience, is_public},
    },
};

const DESCRIPTION_CHARS_MAX: usize = 10_000;
const SESSION_MINUTES_MIN: i32 = 5;
const SESSION_MINUTES_MAX: i32 = 7 * 24 * 60;

/// Checks a portal.
pub fn check(portal: &Portal) -> Diagnostics {
    let mut checker = Checker::of_level(portal.level);
    name("name", &portal.name, &mut checker);
    let domain = &portal.domain_name;
    let is_domain_byte = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte);
    if domain.is_empty() || domain.len() > 253 || !domain.bytes().all(is_domain_byte) {
        let message = format!("expected a domain name in lower case, without a wildcard or port, found {domain:?}");
        checker.error("invalid-name", "domainName", message);
    }
    if let Some(title) = &portal.title {
        checker.name("title", title);
    }
    checker.optional_text("description", portal.description.as_ref(), DESCRIPTION_CHARS_MAX);
    if let Some(url) = &portal.url {
        let parsed = BaseUrl::parse(url).filter(|url| url.host == domain && url.path.is_empty());
        if parsed.is_none() {
            let message = format!(
                "expected a URL of the portal's domain without a path, such as https://{domain}:8443, found {url:?}"
            );
            checker.error("invalid-uri", "url", message);
        } else if portal.sign_in.is_some() && parsed.is_some_and(|url| !url.is_secure()) {
            let message = format!("a portal with sign-in needs an https URL, except on localhost; found {url:?}");
            checker.error("invalid-uri", "url", message);
        }
    }
    stages(portal, &mut checker);
    visibility(portal, &mut checker);
    plans(portal, &mut checker);
    content::check(portal, &mut checker);
    webhook(portal, &mut checker);
    if let Some(settings) = &portal.sign_in {
        sign_in(settings, &mut checker);
    }
    checker.tags(&portal.tags);
    checker.finish()
}

fn is_slug(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=64).contains(&text.len()) && text.bytes().all(is_allowed)
}

fn name(at: &str, name: &str, checker: &mut Checker) {
    if !is_slug(name) {
        let message = format!("a portal's name must have 1 to 64 characters of a-z, 0-9 and -, found {name:?}");
        checker.error("invalid-name", at, message);
    }
}

fn id(at: &str, id: &str, checker: &mut Checker) {
    if !is_id(id) {
        checker.error("invalid-id", at, format!("expected an ID of a-z and 0-9, found {id:?}"));
    }
}

fn count(at: &str, found: usize, checker: &mut Checker) {
    if found > ENTRIES_MAX {
        checker.error("too-many", at, format!("expected at most {ENTRIES_MAX} entries, found {found}"));
    }
}

fn stages(portal: &Portal, checker: &mut Checker) {
    count("stages", portal.stages.len(), checker);
    let mut seen = BTreeSet::new();
    for (index, stage) in portal.stages.iter().enumerate() {
        let at = format!("stages[{index}]");
        id(&format!("{at}.apiId"), &stage.api_id, checker);
        if let Err(error) = StageName::parse(&stage.stage) {
            checker.error("invalid-name", format!("{at}.stage"), error.to_string());
        }
        if !seen.insert((&stage.api_id, &stage.stage)) {
            checker.error("duplicate", &at, format!("stage {} of API {} is listed twice", stage.stage, stage.api_id));
        }
        let is_valid = |url: &str| url.len() <= limits::NAME_CHARS_MAX && BaseUrl::parse(url).is_some();
        if let Some(url) = stage.url.as_deref().filter(|url| !is_valid(url)) {
            let message = format!("expected an http or https URL without credentials or a query, found {url:?}");
            checker.error("invalid-uri", format!("{at}.url"), message);
        }
    }
}

fn visibility(portal: &Portal, checker: &mut Checker) {
    for (index, stage) in portal.stages.iter().enumerate() {
        let at = format!("stages[{index}].visibility");
        checker.optional_one_of(&at, stage.visibility.as_ref(), &[PUBLIC, SIGNED_IN]);
        claims(&format!("stages[{index}].requiredClaims"), &stage.required_claims, checker);
        if stage.visibility() == PUBLIC && !is_public(stage) {
            checker.error("invalid", &at, "a public stage cannot require claims; use SIGNED_IN");
        } else if !is_public(stage) && portal.sign_in.is_none() {
            checker.error(
                "required",
                &at,
                "only signed-in developers can see this stage, but the portal has no sign-in",
            );
        }
    }
    let found = portal.stages.iter().filter_map(audience).collect::<BTreeSet<_>>().len();
    if found > AUDIENCES_MAX {
        let message = format!("expected at most {AUDIENCES_MAX} different sets of required claims, found {found}");
        checker.error("too-many", "stages", message);
    }
}

fn claims(at: &str, claims: &BTreeMap<String, String>, checker: &mut Checker) {
    checker.map_size(at, claims);
    for (claim, value) in claims {
        let at = at_key(at, claim);
        checker.name(&at, claim);
        checker.text(&at, value, limits::NAME_CHARS_MAX);
    }
}

fn webhook(portal: &Portal, checker: &mut Checker) {
    if let Some(url) = &portal.webhook_url {
        checker.absorb("webhookUrl", http_uri(url));
        if url.contains(['{', '}']) {
            checker.error("invalid-uri", "webhookUrl", "a webhook URL must not contain placeholders");
        }
    }
    let is_valid = |secret: &str| sealed_text(secret).is_some() || signing_key(secret).is_some();
    if !portal.signing_secret.as_deref().map_or(portal.webhook_url.is_none(), is_valid) {
        let (least, most) = limits::SIGNING_SECRET_BYTES.into_inner();
        let message =
            format!("a webhook requires a signing secret: whsec_ followed by {least} to {most} bytes in Base64");
        checker.error("invalid-secret", "signingSecret", message);
    }
}

fn plans(portal: &Portal, checker: &mut Checker) {
    count("plans", portal.plans.len(), checker);
    let mut seen = BTreeSet::new();
    for (index, plan) in portal.plans.iter().enumerate() {
        let at = format!("plans[{index}]");
        id(&format!("{at}.planId"), &plan.plan_id, checker);
        if !seen.insert(&plan.plan_id) {
            checker.error("duplicate", &at, format!("usage plan {} is listed twice", plan.plan_id));
        }
        checker.range(&format!("{at}.maxKeys"), plan.max_keys, 1, KEYS_MAX);
    }
}

fn sign_in(settings: &PortalSignIn, checker: &mut Checker) {
    let issuer = &settings.issuer;
    if issuer.len() > limits::NAME_CHARS_MAX || !BaseUrl::parse(issuer).is_some_and(|url| url.is_secure()) {
        let message = format!("expected the provider's issuer URL, with https except on localhost, found {issuer:?}");
        checker.error("invalid-uri", "signIn.issuer", message);
    }
    checker.name("signIn.clientId", &settings.client_id);
    if let Some(secret) = &settings.client_secret {
        checker.required("signIn.clientSecret", secret);
        checker.text("signIn.clientSecret", secret, 4 * limits::NAME_CHARS_MAX);
    }
    checker.list_size("signIn.scopes", &settings.scopes);
    for (index, scope) in settings.scopes.iter().enumerate() {
        if !(1..=256).contains(&scope.len()) || !scope.bytes().all(|byte| byte.is_ascii_graphic()) {
            let message = format!("expected one scope without spaces, found {scope:?}");
            checker.error("invalid-name", format!("signIn.scopes[{index}]"), message);
        }
    }
    checker.list_size("signIn.allowedEmailDomains", &settings.allowed_email_domains);
    for (index, domain) in settings.allowed_email_domains.iter().enumerate() {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-.".contains(&byte);
        if !(1..=253).contains(&domain.len()) || !domain.bytes().all(is_allowed) {
            let message = format!("expected a domain such as example.com, without @ or a wildcard, found {domain:?}");
            checker.error("invalid-name", format!("signIn.allowedEmailDomains[{index}]"), message);
        }
    }
    claims("signIn.requiredClaims", &settings.required_claims, checker);
    checker.range("signIn.sessionMinutes", settings.session_minutes, SESSION_MINUTES_MIN, SESSION_MINUTES_MAX);
}

/// Checks a subscription.
pub fn subscription(subscription: &PortalSubscription) -> Diagnostics {
    let mut checker = Checker::of_level(subscription.level);
    name("portalName", &subscription.portal_name, &mut checker);
    id("planId", &subscription.plan_id, &mut checker);
    checker.name("issuer", &subscription.issuer);
    checker.name("subject", &subscription.subject);
    checker.optional_text("email", subscription.email.as_ref(), limits::NAME_CHARS_MAX);
    checker.optional_text("developerName", subscription.developer_name.as_ref(), limits::NAME_CHARS_MAX);
    checker.one_of("status", &subscription.status, &STATUSES);
    checker.optional_text("requestMessage", subscription.request_message.as_ref(), MESSAGE_CHARS_MAX);
    checker.optional_text("statusMessage", subscription.status_message.as_ref(), MESSAGE_CHARS_MAX);
    checker.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(portal: serde_json::Value) -> Vec<String> {
        check(&serde_json::from_value(portal).unwrap()).into_iter().map(|found| found.at).collect()
    }

    #[test]
    fn every_problem_is_reported_at_its_field() {
        let valid =
            serde_json::json!({"name": "dev", "domainName": "dev.example.com", "url": "https://dev.example.com:8443"});
        assert!(problems(valid).is_empty());
        let invalid = serde_json::json!({
            "name": "Dev", "domainName": "dev.example.com", "url": "http://dev.example.com",
            "stages": [{"apiId": "a", "stage": "prod"}, {"apiId": "a", "stage": "prod", "url": "javascript:x"}],
            "plans": [{"planId": "p", "maxKeys": 11}],
            "signIn": {"issuer": "http://id.example.com", "clientId": "c", "allowedEmailDomains": ["@a"]},
        });
        let expected = [
            "name",
            "url",
            "stages[1]",
            "stages[1].url",
            "plans[0].maxKeys",
            "signIn.issuer",
            "signIn.allowedEmailDomains[0]",
        ];
        assert_eq!(problems(invalid), expected);
    }
}
