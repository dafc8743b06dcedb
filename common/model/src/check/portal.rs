//! Developer portals and their subscriptions.

use std::collections::BTreeSet;

use sluice_proto::model::{Portal, PortalSignIn, PortalSubscription};

use super::checker::{Checker, at_key};
use crate::{
    Diagnostics,
    ids::{StageName, is_id},
    limits,
    portal::{BaseUrl, ENTRIES_MAX, KEYS_MAX, MESSAGE_CHARS_MAX, STATUSES},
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
    plans(portal, &mut checker);
    if let Some(settings) = &portal.sign_in {
        sign_in(settings, &mut checker);
    }
    checker.tags(&portal.tags);
    checker.finish()
}

fn name(at: &str, name: &str, checker: &mut Checker) {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    if !(1..=64).contains(&name.len()) || !name.bytes().all(is_allowed) {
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
    checker.map_size("signIn.requiredClaims", &settings.required_claims);
    for (claim, value) in &settings.required_claims {
        let at = at_key("signIn.requiredClaims", claim);
        checker.name(&at, claim);
        checker.text(&at, value, limits::NAME_CHARS_MAX);
    }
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
