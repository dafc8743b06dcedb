//! Lists the deployed routes of an API with their guards, and decides which are public.

use std::borrow::Cow;

use serde_json::Value;
use sluice_compile::Verb;
use sluice_model::{AwsAccount, protocol::HttpRouteKey};
use sluice_policy::{Asked, Attached, Facts, Policy, Verdict, document_for_account};
use sluice_proto::{
    admin::{Entrance, RouteAccess},
    model::{Stage, WafIpSetReference, WafRule},
};

use super::{
    authorization::{Authorization, issuers},
    domains,
    guards::{ApiVersion, Guards, RouteGuards},
    parts::GuardCache,
    policy::{condition_values, covers_network, patterns, statements},
    review::api_name,
    routing::Router,
    web_acl,
};
use crate::{StateView, document::read};

const INVOKE: &str = "execute-api:Invoke";
/// The value of a path variable or wildcard in a sample request.
const SAMPLE: &str = "sample";
/// Unassigned addresses, which only a network of nearly all addresses contains.
const ADDRESSES: [&str; 2] = ["253.254.253.254", "3fff:ffe::fe"];
/// The number of a policy's patterns for one header that are tried.
const HEADER_SAMPLES_MAX: usize = 8;

/// Lists the routes that `stage` and its canary serve. `view` is unscoped, because another owner's domain can serve the stage.
pub fn list_routes(view: &StateView, cache: &GuardCache, stage: &Stage, now_ms: u64) -> Vec<RouteAccess> {
    let domains: Vec<_> = domains::entrances(view, stage).collect();
    let has_open_domain = domains.iter().any(|domain| !domain.is_private && domain.trust_store.is_none());
    let has_only_private_domains = !domains.is_empty() && domains.iter().all(|domain| domain.is_private);
    let domains: Vec<Entrance> = domains
        .into_iter()
        .map(|domain| Entrance { mutual_tls: domain.trust_store.is_some(), domain_name: domain.domain_name })
        .collect();
    let mut versions = vec![(ApiVersion::served(view, stage), false)];
    versions.extend(ApiVersion::canary(view, stage).map(|canary| (canary, true)));
    let api_name = api_name(view, &stage.api_id);
    let mut routes = Vec::new();
    for (version, canary) in versions {
        let guards = Guards::derive(view, cache, &stage.api_id, &version);
        let is_closed = guards.settings.is_default_endpoint_closed;
        let default_endpoint = (!is_closed).then(Entrance::default);
        let common = RouteAccess {
            api_id: stage.api_id.clone(),
            api_name: api_name.clone(),
            stage_name: stage.stage_name.clone(),
            canary,
            entrances: default_endpoint.into_iter().chain(domains.iter().cloned()).collect(),
            private: guards.settings.is_private || (is_closed && has_only_private_domains),
            policy: guards.settings.policy.is_some(),
            web_acl: guards.web_acl.as_ref().map(|acl| acl.name.clone()).unwrap_or_default(),
            relaxed_checks: guards.settings.relaxed_checks.clone(),
            ..RouteAccess::default()
        };
        let is_reachable = !common.private && (!is_closed || has_open_domain);
        let is_open = is_reachable && !blocks_strangers(view, &guards);
        let policy = SampledPolicy::new(&read::aws_account(view), stage, &guards, now_ms);
        for (name, route) in &guards.routes {
            let is_allowed = || policy.as_ref().is_none_or(|policy| policy.allows_strangers(name));
            let public = is_open && !route.needs_credentials() && is_allowed();
            routes.push(with_route(RouteAccess { route: name.to_string(), public, ..common.clone() }, route));
        }
    }
    routes
}

fn with_route(mut access: RouteAccess, route: &RouteGuards) -> RouteAccess {
    access.api_key_required = route.needs_key;
    match &route.authorization {
        None => access.authorization = "NONE".to_owned(),
        Some(Authorization::Iam) => access.authorization = "AWS_IAM".to_owned(),
        Some(Authorization::Authorizer { authorizer, scopes }) => {
            access.authorization.clone_from(&authorizer.r#type);
            access.authorizer.clone_from(&authorizer.name);
            access.issuers = issuers(authorizer);
            access.scopes = scopes.iter().cloned().collect();
        }
    }
    access
}

/// Returns whether the web ACL admits only listed addresses. Any other rule matches what a client can choose.
fn blocks_strangers(view: &StateView, guards: &Guards) -> bool {
    let Some(acl) = &guards.web_acl else { return false };
    let admits_anyone = |rule: &WafRule| {
        let statement = rule.statement.clone().unwrap_or_default();
        let allows = rule.action.as_ref().is_some_and(|action| action.allow.is_some());
        let has_strangers = |set: &WafIpSetReference| {
            let networks = web_acl::addresses(view, &set.arn);
            // A client can put any address in a header.
            set.ip_set_forwarded_ip_config.is_some()
                || networks.iter().any(|network| ADDRESSES.iter().any(|address| covers_network(network, address)))
        };
        let matches_strangers = statement.ip_set_reference_statement.as_ref().is_none_or(has_strangers);
        (allows && matches_strangers) || statement.rule_group_reference_statement.is_some()
    };
    acl.default_action.as_ref().is_some_and(|action| action.block.is_some()) && !acl.rules.iter().any(admits_anyone)
}

/// A resource policy, with the requests on which it is tried.
struct SampledPolicy {
    policy: Policy,
    /// The ARN of the stage.
    prefix: String,
    /// The paths that `Allow` statements name, or that `Deny` statements except. One of them may be the only open one below a catch-all route.
    granted_paths: Vec<String>,
    router: Router,
    strangers: Vec<Stranger>,
}

impl SampledPolicy {
    fn new(account: &AwsAccount, stage: &Stage, guards: &Guards, now_ms: u64) -> Option<Self> {
        let document = document_for_account(guards.settings.policy.as_deref()?, account);
        let arn =
            format!("arn:{}:execute-api:{}:{}:{}", account.partition(), account.region(), account.id(), stage.api_id);
        let policy = Policy::read(&document, Attached::ToResource).ok()?.bound_to_api(&arn);
        let statements = statements(guards.settings.policy.as_deref());
        let mut granted_paths = Vec::new();
        for pattern in policy.granted_resources(INVOKE).into_iter().chain(patterns(&statements, "NotResource")) {
            // A wildcard can stand for any number of segments, so the path can start at each slash.
            let sample = pattern.replace('*', SAMPLE).replace('?', "x");
            granted_paths.extend(sample.match_indices('/').map(|(start, _)| sample[start..].to_owned()));
        }
        let strangers = strangers(account, &statements, now_ms);
        let router = Router::new(guards.settings.protocol, guards.routes.keys().map(|name| name.to_string()).collect());
        Some(Self { policy, prefix: format!("{arn}/{}", stage.stage_name), granted_paths, router, strangers })
    }

    /// Returns whether the policy allows some request for `route` from an anonymous client that it does not name.
    fn allows_strangers(&self, route: &str) -> bool {
        let Ok(HttpRouteKey::Path { path, .. }) = HttpRouteKey::parse(route) else { return true };
        let own: Vec<&str> =
            path.split('/').map(|segment| if segment.starts_with('{') { SAMPLE } else { segment }).collect();
        let own = own.join("/");
        let is_allowed = |verb: Verb, path: &String| {
            let resource = format!("{}/{}{path}", self.prefix, verb.as_str());
            let judge = |facts| self.policy.judge(&Asked { action: INVOKE, resource: &resource, facts });
            self.strangers.iter().any(|stranger| judge(stranger) == Verdict::Allowed)
        };
        let mut paths = std::iter::once(&own).chain(&self.granted_paths);
        paths.any(|path| {
            Verb::ALL.into_iter().any(|verb| self.router.route(verb, path) == Some(route) && is_allowed(verb, path))
        })
    }
}

/// The condition keys of an anonymous client's request, with their values.
#[derive(Clone)]
struct Stranger(Vec<(&'static str, String)>);

impl Facts for Stranger {
    fn fact(&self, key: &str) -> Option<Cow<'_, str>> {
        self.0.iter().find(|(own, _)| *own == key).map(|(_, value)| value.into())
    }
}

/// Returns a client for each combination of what it can choose: its IP version, TLS, and the headers that `statements` ask for.
fn strangers(account: &AwsAccount, statements: &[Value], now_ms: u64) -> Vec<Stranger> {
    let now = (now_ms / 1_000).to_string();
    let mut choices = vec![
        ("aws:currenttime", vec![now.clone()]),
        ("aws:epochtime", vec![now]),
        ("aws:requestedregion", vec![account.region().to_owned()]),
        ("aws:resourceaccount", vec![account.id().to_owned()]),
        ("aws:sourceip", ADDRESSES.map(str::to_owned).into()),
        ("aws:securetransport", vec!["true".to_owned(), "false".to_owned()]),
    ];
    for key in ["aws:useragent", "aws:referer"] {
        let named =
            condition_values(statements, key).take(HEADER_SAMPLES_MAX).map(|pattern| pattern.replace(['*', '?'], "x"));
        choices.push((key, named.chain([SAMPLE.to_owned()]).collect()));
    }
    let mut all = vec![Stranger(Vec::new())];
    for (key, values) in choices {
        let with_each = |stranger: &Stranger| -> Vec<Stranger> {
            values.iter().map(|value| Stranger([&stranger.0[..], &[(key, value.clone())]].concat())).collect()
        };
        all = all.iter().flat_map(with_each).collect();
    }
    all
}
