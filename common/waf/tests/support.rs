//! Builds web ACLs from JSON, and evaluates requests.

use std::{sync::Arc, time::Instant};

use http::{HeaderMap, HeaderName, HeaderValue};
use serde_json::{Value, json};
use sluice_model::AwsAccount;
use sluice_proto::model::{RuleGroup, WebAcl};
use sluice_waf::{
    ActionKind, CompiledIpSet, CompiledRegexSet, CompiledWebAcl, CrawlerOperator, Dependencies, Evaluation,
    GeoDatabases, InspectedBody, Progress, RateCounters, RequestHead, Services, compile_ip_set,
    compile_regex_pattern_set, compile_web_acl,
};

pub(crate) fn parse<T: serde::de::DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).expect("the test document is valid")
}

/// Fills in the names (`r0`, `r1`, ...) and priorities of rules, and the action Block.
pub(crate) fn rules(mut rules: Value) -> Value {
    for (index, rule) in rules.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut).enumerate() {
        rule.entry("Name").or_insert(json!(format!("r{index}")));
        rule.entry("Priority").or_insert(json!(index));
        if !rule.contains_key("OverrideAction") {
            rule.entry("Action").or_insert(json!({"Block": {}}));
        }
    }
    rules
}

pub(crate) fn document(list: Value) -> WebAcl {
    parse(json!({"id": "acl", "name": "acl", "defaultAction": {"Allow": {}}, "rules": rules(list)}))
}

/// Returns a rule that refers to a built-in group, with every rule overridden to Count.
pub(crate) fn counting_group(group: &sluice_waf::ManagedGroupInfo) -> Value {
    let excluded: Vec<_> = group.rules.iter().map(|rule| json!({"Name": rule.name})).collect();
    let statement = json!({"VendorName": group.vendor, "Name": group.name, "ExcludedRules": excluded});
    json!({"Statement": {"ManagedRuleGroupStatement": statement}, "OverrideAction": {"None": {}}})
}

struct Documents(Option<RuleGroup>);

impl Dependencies for Documents {
    fn ip_set(&mut self, _: &str) -> Option<Arc<CompiledIpSet>> {
        compile_ip_set(&parse(json!({"addresses": ["192.0.2.0/24"]}))).ok().map(Arc::new)
    }

    fn regex_pattern_set(&mut self, _: &str) -> Option<Arc<CompiledRegexSet>> {
        let set = json!({"regularExpressionList": [{"RegexString": "^/a+$"}, {"RegexString": "(?i)z"}]});
        compile_regex_pattern_set(&parse(set)).ok().map(Arc::new)
    }

    fn rule_group(&mut self, _: &str) -> Option<RuleGroup> {
        self.0.clone()
    }
}

pub(crate) struct Firewall {
    acl: CompiledWebAcl,
    rates: RateCounters,
}

#[derive(Debug, Default)]
pub(crate) struct Verdict {
    /// The deciding rule, if the request is blocked.
    pub(crate) blocked_by: Option<String>,
    pub(crate) counted: Vec<String>,
    pub(crate) labels: Vec<String>,
    pub(crate) read_body: bool,
    pub(crate) lookups: usize,
}

impl Firewall {
    pub(crate) fn new(list: Value) -> Self {
        Self::with_group(list, None)
    }

    pub(crate) fn with_group(list: Value, group: Option<RuleGroup>) -> Self {
        let acl = compile_web_acl(&document(list), &AwsAccount::default(), &mut Documents(group));
        Self { acl: acl.expect("the web ACL is valid"), rates: RateCounters::new(Instant::now()) }
    }

    /// Evaluates the web ACL for a request from 192.0.2.1. `request` has a `METHOD TARGET` line, header lines, and optionally a blank line
    /// and a body.
    pub(crate) fn inspect(&self, request: &str) -> Verdict {
        self.inspect_from("client.example", request)
    }

    /// Like [`Self::inspect`], for a client whose confirmed host name is `client`.
    pub(crate) fn inspect_from(&self, client: &str, request: &str) -> Verdict {
        let (head, body) = request.split_once("\n\n").unwrap_or((request, ""));
        let mut lines = head.lines();
        let (method, target) = lines.next().and_then(|line| line.split_once(' ')).expect("a request line");
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let headers = lines.filter_map(|line| line.split_once(": "));
        let headers: HeaderMap = headers
            .filter_map(|(name, value)| {
                Some((name.parse::<HeaderName>().ok()?, HeaderValue::from_bytes(value.as_bytes()).ok()?))
            })
            .collect();
        let host = headers.get("host").and_then(|host| host.to_str().ok()).unwrap_or("api.example.com");
        let head = RequestHead { client: [192, 0, 2, 1].into(), method, host, path, query, headers: &headers };
        let databases = GeoDatabases::default();
        let mut evaluation = Evaluation::new(
            &self.acl,
            head,
            Services { databases: &databases, rates: &self.rates, now: Instant::now() },
        );
        let mut read_body = false;
        let mut lookups = 0;
        let outcome = loop {
            let Some(progress) = evaluation.run_until_crawler() else {
                lookups += 1;
                evaluation.set_address_owner(CrawlerOperator::from_host(client));
                continue;
            };
            if let Progress::Done(outcome) = progress {
                break outcome;
            }
            assert!(!read_body, "the body is requested only once");
            read_body = true;
            let length = body.len().min(self.acl.body_bytes_max);
            let bytes = body.as_bytes()[..length].to_vec().into();
            evaluation.set_body(InspectedBody { bytes, is_truncated: length < body.len() });
        };
        let name = |index: usize| self.acl.names[index].to_string();
        Verdict {
            blocked_by: (outcome.decision.action == ActionKind::Block).then(|| name(outcome.decision.name)),
            counted: outcome.counted().map(|found| name(found.name)).collect(),
            labels: outcome.labels.iter().map(ToString::to_string).collect(),
            read_body,
            lookups,
        }
    }
}
