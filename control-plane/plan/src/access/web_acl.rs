//! Decides whether a web ACL may allow a request that an earlier one blocked.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use sluice_model::{Digest, waf_arn::WafKind};
use sluice_proto::model::{IpSet, RegexPatternSet, RuleGroup, WafRule, WebAcl};

use crate::{
    StateView,
    document::{read, resource_kind::ResourceKind},
};

/// What a rule does with a request that it matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Allow,
    Block,
    /// The rule adds labels, or its action depends on the overrides of a rule group.
    Unknown,
}

/// A rule that can affect the verdict.
#[derive(Debug, PartialEq)]
struct DecidingRule {
    outcome: Outcome,
    statement: Value,
    /// The action of a rule whose outcome is unknown, and its labels.
    details: Value,
}

/// Returns the evidence for a warning if `new` may allow more than `old`, with the rule groups and sets of their own states.
pub(super) fn compare(before: &StateView, old: &WebAcl, after: &StateView, new: &WebAcl) -> Option<Value> {
    let blocks_by_default = |acl: &WebAcl| acl.default_action.as_ref().is_some_and(|action| action.block.is_some());
    let old_rules = deciding_rules(before, &old.rules, Outcome::Block);
    let new_rules = deciding_rules(after, &new.rules, Outcome::Block);
    // The evidence has every finding, so that an accepted warning does not cover a further one.
    let mut evidence = Vec::new();
    if blocks_by_default(old) && !blocks_by_default(new) {
        evidence.push(json!("defaultAction"));
    }
    if let Some(rule) = first_weakened(&old_rules, &new_rules) {
        let all: Vec<&Value> = new_rules.iter().map(|rule| &rule.statement).collect();
        evidence.push(json!([rule.statement, all]));
    }
    if old.association_config.is_some() && old.association_config != new.association_config {
        evidence.push(json!(new.association_config));
    }
    let retained = new_rules.iter().filter(|rule| old_rules.contains(rule));
    evidence.extend(retained.filter_map(|rule| widened_set(before, after, &rule.statement, rule.outcome)));
    (!evidence.is_empty()).then(|| json!(evidence))
}

/// Returns a rule that has stopped blocking, or that lets requests skip one that blocked them.
fn first_weakened<'a>(old: &'a [DecidingRule], new: &'a [DecidingRule]) -> Option<&'a DecidingRule> {
    let position = |rules: &[DecidingRule], rule| rules.iter().position(|other| other == rule);
    for (was, rule) in old.iter().enumerate().filter(|(_, rule)| rule.outcome != Outcome::Allow) {
        let Some(is) = position(new, rule) else { return Some(rule) };
        let mut earlier = new[..is].iter().filter(|other| other.outcome != Outcome::Block);
        if let Some(overtaking) = earlier.find(|other| !old[..was].contains(other)) {
            return Some(overtaking);
        }
    }
    // A new rule can also add a label that a later one allows.
    let last_allow = new.iter().rposition(|rule| rule.outcome == Outcome::Allow)?;
    new[..=last_allow].iter().find(|rule| rule.outcome != Outcome::Block && !old.contains(rule))
}

/// Lists `rules` in the order of evaluation, with those of rule groups in their place. A blocking rule gets the outcome `blocking`.
fn deciding_rules(view: &StateView, rules: &[WafRule], blocking: Outcome) -> Vec<DecidingRule> {
    let mut sorted: Vec<&WafRule> = rules.iter().collect();
    sorted.sort_by_key(|rule| rule.priority);
    let mut deciding = Vec::new();
    for rule in sorted {
        let action = rule.action.clone().unwrap_or_default();
        let is_group = rule.action.is_none();
        let is_counted = rule.override_action.as_ref().is_some_and(|overriding| overriding.count.is_some());
        let outcome = match (action.allow, action.block) {
            (Some(_), _) => Outcome::Allow,
            (_, Some(_)) => blocking,
            _ if is_group && !is_counted => Outcome::Block,
            _ if is_group || !rule.rule_labels.is_empty() => Outcome::Unknown,
            _ => continue,
        };
        let details = if outcome == Outcome::Unknown { json!([is_counted, rule.rule_labels]) } else { Value::Null };
        deciding.push(DecidingRule { outcome, statement: json!(rule.statement), details });
        let reference = rule.statement.as_ref().and_then(|statement| statement.rule_group_reference_statement.as_ref());
        let Some(reference) = reference else { continue };
        let group: RuleGroup = referenced(view, WafKind::RuleGroup, &reference.arn).unwrap_or_default();
        let blocking =
            if reference.rule_action_overrides.is_empty() && !is_counted { Outcome::Block } else { Outcome::Unknown };
        deciding.extend(deciding_rules(view, &group.rules, blocking));
    }
    deciding
}

/// Finds a set in `statement` that has lost entries where a match blocks, or gained some where a match allows.
fn widened_set(before: &StateView, after: &StateView, statement: &Value, on_match: Outcome) -> Option<Value> {
    if let Value::Array(statements) = statement {
        return statements.iter().find_map(|inner| widened_set(before, after, inner, on_match));
    }
    statement.as_object()?.iter().find_map(|(name, inner)| {
        let arn = inner["ARN"].as_str().unwrap_or_default();
        let [old, new] = match (name.as_str(), on_match) {
            ("IPSetReferenceStatement", _) => [before, after].map(|view| addresses(view, arn)),
            ("RegexPatternSetReferenceStatement", _) => [before, after].map(|view| patterns(view, arn)),
            ("NotStatement", Outcome::Allow) => return widened_set(before, after, inner, Outcome::Block),
            ("NotStatement", Outcome::Block) => return widened_set(before, after, inner, Outcome::Allow),
            _ => return widened_set(before, after, inner, on_match),
        };
        let changed: Vec<&String> = match on_match {
            Outcome::Allow => new.difference(&old).collect(),
            Outcome::Block => old.difference(&new).collect(),
            Outcome::Unknown => old.symmetric_difference(&new).collect(),
        };
        // A set can have megabytes of entries.
        (!changed.is_empty()).then(|| json!(Digest::of(json!(changed).to_string().as_bytes()).as_bytes()))
    })
}

pub(super) fn addresses(view: &StateView, arn: &str) -> BTreeSet<String> {
    let set: IpSet = referenced(view, WafKind::IpSet, arn).unwrap_or_default();
    set.addresses.into_iter().collect()
}

fn patterns(view: &StateView, arn: &str) -> BTreeSet<String> {
    let set: RegexPatternSet = referenced(view, WafKind::RegexPatternSet, arn).unwrap_or_default();
    set.regular_expression_list.into_iter().map(|regex| regex.regex_string).collect()
}

fn referenced<N: ResourceKind>(view: &StateView, kind: WafKind, arn: &str) -> Option<N> {
    read::by_id(view, kind.id_from_reference(arn)?)
}
