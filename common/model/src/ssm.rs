//! The parameters that a request to SSM names, so that one about a stack's parameter never reaches the outside service.

use serde_json::Value;

/// Returns the names or ARNs of the parameters in the `input` of an operation. Paths and prefixes are not included.
pub fn named_parameters<'a>(operation: &str, input: &'a Value) -> Vec<&'a str> {
    let list = |value: &'a Value| value.as_array().into_iter().flatten();
    let values: Vec<&Value> = match operation {
        "DeleteParameters" | "GetParameters" => list(&input["Names"]).collect(),
        "DescribeParameters" => list(&input["Filters"])
            .chain(list(&input["ParameterFilters"]))
            .filter(|filter| {
                filter["Key"] == "Name" && filter["Option"].as_str().is_none_or(|option| option == "Equals")
            })
            .flat_map(|filter| list(&filter["Values"]))
            .collect(),
        "DeleteResourcePolicy" | "GetResourcePolicies" | "PutResourcePolicy" => vec![&input["ResourceArn"]],
        _ if operation.contains("Parameter") => vec![&input["Name"]],
        _ if input["ResourceType"] == "Parameter" => vec![&input["ResourceId"]],
        _ => Vec::new(),
    };
    values.into_iter().filter_map(Value::as_str).collect()
}

/// Returns the name in a parameter's name or ARN, and whether a version or label follows it.
pub fn parameter_name(requested: &str) -> (&str, bool) {
    let in_arn = requested.strip_prefix("arn:").and_then(|arn| arn.split_once(":parameter"));
    let selected = in_arn.map_or(requested.trim(), |(_, name)| name);
    selected.split_once(':').map_or((selected, false), |(name, _)| (name, true))
}

/// Returns the error message for an operation that a stack's parameter does not support.
pub fn owned_by_stack(operation: &str, name: &str) -> String {
    format!(
        "A stack owns the parameter {name}, so Sluice does not send {operation} to the outside service. Read the parameter with \
         GetParameter, and update the stack to change it"
    )
}

/// Returns the error message for an operation that a parameter does not support after its stack has retained it.
pub fn retained_by_stack(operation: &str, name: &str) -> String {
    format!(
        "A stack has retained the parameter {name}, so Sluice does not send {operation} to the outside service. Read the parameter \
         with GetParameter, or send DeleteParameter to the management port"
    )
}

/// Returns the error message for a read of a version or label of a stack's parameter.
pub fn has_no_versions(name: &str) -> String {
    format!("The parameters of stacks have no versions or labels; read {name}")
}
