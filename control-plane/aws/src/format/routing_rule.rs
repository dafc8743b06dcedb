//! The routing rules of `apigatewayv2`.

use serde::Deserialize;
use serde_json::{Value, json};
use sluice_proto::model::{HeaderCondition, RoutingRule};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Rule {
    routing_rule_id: Option<String>,
    priority: i32,
    conditions: Vec<Condition>,
    actions: Vec<Action>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Condition {
    match_headers: Option<AnyOf<HeaderCondition>>,
    match_base_paths: Option<AnyOf<String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct AnyOf<T> {
    any_of: Vec<T>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Action {
    invoke_api: InvokeApi,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct InvokeApi {
    api_id: String,
    stage: String,
    strip_base_path: Option<bool>,
}

fn only<T>(items: Vec<T>, member: &str) -> Result<T, String> {
    let [item] =
        <[T; 1]>::try_from(items).map_err(|all| format!("expected one entry in {member}, found {}", all.len()))?;
    Ok(item)
}

/// Converts AWS's `RoutingRule`.
///
/// # Errors
/// The rule is malformed, or has several actions, base paths or alternatives in one condition.
pub fn from_aws(members: Value) -> Result<RoutingRule, String> {
    let source = Rule::deserialize(members).map_err(|error| format!("invalid routing rule: {error}"))?;
    let action = only(source.actions, "Actions")?.invoke_api;
    let mut rule = RoutingRule {
        id: source.routing_rule_id.unwrap_or_default(),
        priority: source.priority,
        api_id: action.api_id,
        stage: action.stage,
        strip_base_path: action.strip_base_path,
        ..RoutingRule::default()
    };
    let mut headers_before_path = None;
    for Condition { match_headers, match_base_paths } in source.conditions {
        if let Some(headers) = match_headers {
            rule.headers.push(only(headers.any_of, "MatchHeaders.AnyOf")?);
        }
        if let Some(paths) = match_base_paths {
            if rule.base_path.replace(only(paths.any_of, "MatchBasePaths.AnyOf")?).is_some() {
                return Err("a routing rule can have only one MatchBasePaths condition".to_owned());
            }
            headers_before_path = Some(rule.headers.len());
        }
    }
    rule.base_path_position =
        headers_before_path.filter(|count| *count < rule.headers.len()).and_then(|count| count.try_into().ok());
    Ok(rule)
}

pub(crate) fn to_aws(rule: &RoutingRule) -> Value {
    let mut conditions: Vec<_> =
        rule.headers.iter().map(|header| json!({"matchHeaders": {"anyOf": [header]}})).collect();
    if let Some(path) = &rule.base_path {
        let index = rule.base_path_position.map_or(usize::MAX, |index| index as usize).min(conditions.len());
        conditions.insert(index, json!({"matchBasePaths": {"anyOf": [path]}}));
    }
    json!({
        "routingRuleId": rule.id,
        "priority": rule.priority,
        "conditions": conditions,
        "actions": [{"invokeApi": {"apiId": rule.api_id, "stage": rule.stage, "stripBasePath": rule.strip_base_path}}],
    })
}
