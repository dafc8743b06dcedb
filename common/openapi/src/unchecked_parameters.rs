//! Warns about parameters that a request validator does not check.
//!
//! As on AWS, `validateRequestParameters` checks only that required path, query and header parameters are present. A method has
//! no field for anything else, so the import is the only place that can report it.

use serde_json::Value;

use crate::node::Node;

/// Keywords that restrict the value of a parameter. Nearly every parameter has a `type`, so that alone causes no warning.
const CONSTRAINTS: [&str; 13] = [
    "const",
    "enum",
    "exclusiveMaximum",
    "exclusiveMinimum",
    "maxItems",
    "maxLength",
    "maximum",
    "minItems",
    "minLength",
    "minimum",
    "multipleOf",
    "pattern",
    "uniqueItems",
];

/// Adds one warning to an operation whose validator checks parameters, if the file asks for more than their presence.
pub(crate) fn warn<'d>(item: &Node<'d>, operation: &Node<'d>) {
    let parameters = [item, operation].into_iter().flat_map(|owner| owner.items_of("parameters"));
    let unchecked: Vec<String> = parameters.filter_map(|parameter| unchecked(&parameter.resolved()?)).collect();
    if !unchecked.is_empty() {
        let message = format!("the validator does not enforce {}", unchecked.join("; "));
        let hint = "only the presence of path, query and header parameters is validated; check the rest in the backend";
        operation.warn("parameter-not-enforced", message, hint);
    }
}

/// Describes the constraints of one parameter that are not checked.
fn unchecked(parameter: &Node<'_>) -> Option<String> {
    let fields = parameter.value;
    let (name, location) = (fields.get("name")?.as_str()?, fields.get("in")?.as_str()?);
    if location == "body" {
        return None;
    }
    // Swagger 2.0 has the keywords in the parameter itself.
    let schema = fields.get("schema").unwrap_or(fields);
    let target = schema.get("$ref").and_then(Value::as_str).and_then(|target| target.strip_prefix('#'));
    let schema = target.and_then(|pointer| parameter.document.root().value.pointer(pointer)).unwrap_or(schema);
    // FastAPI wraps an optional parameter in `anyOf`.
    let alternatives = ["allOf", "anyOf", "oneOf"].into_iter().filter_map(|keyword| schema.get(keyword)?.as_array());
    let schemas: Vec<&Value> = alternatives.flatten().chain([schema]).chain(schema.get("items")).collect();
    let mut keywords: Vec<&str> =
        CONSTRAINTS.into_iter().filter(|keyword| schemas.iter().any(|schema| schema.get(keyword).is_some())).collect();
    if matches!(location, "cookie" | "formData") && fields.get("required") == Some(&Value::Bool(true)) {
        keywords.push("required");
    }
    (!keywords.is_empty()).then(|| format!("{} of the {location} parameter `{name}`", keywords.join(", ")))
}
