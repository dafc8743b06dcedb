//! Inspects the properties of an outside resource without a schema.

use serde_json::Value;

use crate::stacks::resource_type::Properties;

pub(super) const STATE_MACHINE: &str = "AWS::StepFunctions::StateMachine";
/// The members that can mention a role or a function without using it.
const DATA_MEMBERS: [&str; 7] =
    ["Description", "EventPattern", "GenerateSecretString", "SecretString", "Statement", "Tags", "UserPoolTags"];

/// Returns the strings that can make a resource use another one, each with the names of the members that lead to it.
pub(super) fn settings(properties: &Properties) -> Vec<(Vec<&str>, &str)> {
    let mut pending: Vec<_> = properties.iter().map(|(name, value)| (vec![name.as_str()], value)).collect();
    let mut found = Vec::new();
    while let Some((path, value)) = pending.pop() {
        match value {
            _ if path.last().is_some_and(|name| DATA_MEMBERS.contains(name)) => {}
            Value::String(text) => found.push((path, text.as_str())),
            Value::Array(items) => pending.extend(items.iter().map(|item| (path.clone(), item))),
            Value::Object(members) => {
                pending
                    .extend(members.iter().map(|(name, member)| ([&path[..], &[name.as_str()][..]].concat(), member)));
            }
            _ => {}
        }
    }
    found
}

/// Returns whether an evaluated member still contains an intrinsic function, which `Fn::FindInMap` can return.
pub(super) fn contains_intrinsic(name: &str, value: &Value) -> bool {
    match value {
        _ if name == "Ref" || name.starts_with("Fn::") => true,
        Value::Array(items) => items.iter().any(|item| contains_intrinsic("", item)),
        Value::Object(members) if members.len() == 1 && sluice_cloudformation::is_unknown(value) => false,
        Value::Object(members) => members.iter().any(|(name, member)| contains_intrinsic(name, member)),
        _ => false,
    }
}
