//! Computes web ACL capacity units (WCUs) from the costs that AWS documents for each statement.

use sluice_proto::model::{RuleGroup, WafFieldToMatch, WafRule, WafStatement, WafTextTransformation};

use crate::{managed, references::id_from_arn};

/// Returns the capacity that `rules` use. A rule group that is not in `groups` counts as 0.
pub fn capacity(rules: &[WafRule], groups: &[RuleGroup]) -> u64 {
    let labels: usize = rules.iter().map(|rule| rule.rule_labels.len()).sum();
    let statements = rules.iter().filter_map(|rule| rule.statement.as_ref());
    statements.map(|statement| cost(statement, groups)).fold(labels as u64 / 5, u64::saturating_add)
}

fn cost(statement: &WafStatement, groups: &[RuleGroup]) -> u64 {
    let nested = |statement: Option<&WafStatement>| statement.map_or(0, |statement| cost(statement, groups));
    let lists = statement.and_statement.iter().chain(&statement.or_statement).flat_map(|list| &list.statements);
    let others = [
        content_cost(statement),
        statement.geo_match_statement.as_ref().map(|_| 1),
        statement.asn_match_statement.as_ref().map(|_| 1),
        statement.label_match_statement.as_ref().map(|_| 1),
        statement.ip_set_reference_statement.as_ref().map(|set| {
            if set.ip_set_forwarded_ip_config.as_ref().is_some_and(|config| config.position() == "ANY") { 5 } else { 1 }
        }),
        statement.not_statement.as_ref().map(|not| nested(not.statement.as_deref())),
        (statement.rate_based_statement.as_ref()).map(|rate| {
            nested(rate.scope_down_statement.as_deref()).saturating_add(2 + 30 * rate.custom_keys.len() as u64)
        }),
        statement.managed_rule_group_statement.as_ref().map(|group| {
            let own = managed::find(&group.vendor_name, &group.name).map_or(0, |group| group.capacity);
            own.saturating_add(nested(group.scope_down_statement.as_deref()))
        }),
        statement.rule_group_reference_statement.as_ref().and_then(|reference| {
            let group = groups.iter().find(|group| group.id == id_from_arn(&reference.arn))?;
            Some(group.capacity.map_or_else(|| capacity(&group.rules, &[]), i64::unsigned_abs))
        }),
    ];
    lists.map(|statement| cost(statement, groups)).chain(others.into_iter().flatten()).fold(0, u64::saturating_add)
}

fn content_cost(statement: &WafStatement) -> Option<u64> {
    if let Some(bytes) = &statement.byte_match_statement {
        let base = if bytes.positional_constraint.starts_with("CONTAINS") { 10 } else { 2 };
        return Some(with_field(base, bytes.field_to_match.as_ref(), &bytes.text_transformations));
    }
    if let Some(sqli) = &statement.sqli_match_statement {
        let base = if sqli.sensitivity_level() == "HIGH" { 30 } else { 20 };
        return Some(with_field(base, sqli.field_to_match.as_ref(), &sqli.text_transformations));
    }
    let found = [
        statement.size_constraint_statement.as_ref().map(|size| (1, &size.field_to_match, &size.text_transformations)),
        statement.regex_match_statement.as_ref().map(|regex| (3, &regex.field_to_match, &regex.text_transformations)),
        (statement.regex_pattern_set_reference_statement.as_ref())
            .map(|set| (25, &set.field_to_match, &set.text_transformations)),
        statement.xss_match_statement.as_ref().map(|xss| (40, &xss.field_to_match, &xss.text_transformations)),
    ];
    let (base, field, transformations) = found.into_iter().flatten().next()?;
    Some(with_field(base, field.as_ref(), transformations))
}

fn with_field(base: u64, field: Option<&WafFieldToMatch>, transformations: &[WafTextTransformation]) -> u64 {
    let cost = match field {
        Some(field) if field.json_body.is_some() => 2 * base,
        Some(field) if field.all_query_arguments.is_some() => base + 10,
        _ => base,
    };
    cost + 10 * transformations.iter().filter(|transformation| transformation.r#type != "NONE").count() as u64
}
