//! Fuzzes MCP tools: any schema gives a tool, and any arguments give a request or an error.
//!
//! The input is a schema, a `----` line and the value of an argument.

use serde_json::{Value, json};
use sluice_compile::{McpArguments, McpTool};

use crate::Target;

const BETWEEN: &str = "\n----\n";

/// The `mcp_arguments` fuzz target, with its seeds and mutation dictionary.
pub const TARGET: Target = Target {
    name: "mcp_arguments",
    run,
    seeds: || {
        let schema = r#"{"properties": {"a": {"type": "integer"}, "b": {"pattern": "[\\w-.]"}}, "required": ["a"]}"#;
        vec![format!(r#"{schema}{BETWEEN}{{"a": 4.20e1, "b": ["\u00e9\"", null, true, {{}}]}}"#).into_bytes()]
    },
    words: &[
        "\"$ref\": \"#/components/schemas/A\",",
        "\"allOf\": [{}],",
        "e-9",
        "00",
        ".0",
        "[",
        "]",
        "\\\\",
        "\"k\":0,",
    ],
};

/// Sends the value as each kind of argument.
///
/// # Panics
/// If a valid value is not read, or if it changes in a body without a schema.
pub fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let (schema, value) = text.split_once(BETWEEN).unwrap_or(("{}", &text));
    let schema: Value = serde_json::from_str(schema).unwrap_or_default();
    let parameter = |location: &str| json!({"parameters": [{"in": location, "name": "body", "schema": schema}]});
    let body = |media_type: &str| json!({"requestBody": {"content": {media_type: {"schema": schema}}}});
    let item = json!({
        "get": parameter("query"), "head": parameter("header"), "delete": parameter("path"),
        "put": body("application/json"), "patch": body("application/x-www-form-urlencoded"), "post": {},
    });
    let tools =
        McpTool::from_description(&json!({"paths": {"/{body}": item}, "components": {"schemas": {"A": schema}}}), "*");
    let message = format!(r#"{{"params": {{"arguments": {{"body": {value}}}}}}}"#);
    let arguments = McpArguments::from_message(message.as_bytes());
    let parsed = serde_json::from_str::<Value>(value).ok().filter(|_| serde_json::from_str::<Value>(&message).is_ok());
    assert!(arguments.is_some() || parsed.is_none());
    let Some(arguments) = arguments else { return };
    for tool in tools {
        let request = tool.build_request(&arguments);
        if tool.name.starts_with("post") && parsed.as_ref().is_some_and(|value| !value.is_string() && !value.is_null())
        {
            assert_eq!(serde_json::from_slice(&request.expect("any body is accepted").body).ok(), parsed);
        }
    }
}
