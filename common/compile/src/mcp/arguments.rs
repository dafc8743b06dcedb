//! Turns the arguments of a tool call into the parts of an HTTP request.
//!
//! Arguments are data: each is encoded for its position, and sets only the parameter that the API declares for it.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde_json::{Map, Value};

use crate::{
    mcp::tool::{Argument, McpTool, QueryStyle, Target},
    routing::dot_segment::has_dot_segment,
};

/// Everything except the unreserved characters of RFC 3986.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The request that a tool call stands for.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct McpToolRequest {
    /// The encoded path below the stage.
    pub path: String,
    /// The encoded names and values of the query parameters.
    pub query: Vec<(String, String)>,
    /// The header parameters, `Accept`, and the body's `Content-Type`.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
}

impl McpTool {
    /// Builds the request for a call. A null argument counts as absent.
    ///
    /// # Errors
    /// A message for the caller, if an argument is unknown, missing or unfit for its position.
    pub fn request(&self, values: &Map<String, Value>) -> Result<McpToolRequest, String> {
        if let Some(name) = values.keys().find(|name| self.arguments.iter().all(|known| known.name != **name)) {
            let known: Vec<_> = self.arguments.iter().map(|known| known.name.as_str()).collect();
            return Err(format!(
                "unknown argument `{name:.64}`; the arguments of this tool are [{}]",
                known.join(", ")
            ));
        }
        let mut request = McpToolRequest { path: self.path.clone(), ..McpToolRequest::default() };
        for Argument { name, target, is_required } in &self.arguments {
            match values.get(name).filter(|value| !value.is_null()) {
                Some(value) => {
                    request.set(target, value).map_err(|problem| format!("the argument `{name}` {problem}"))?
                }
                None if *is_required => return Err(format!("the argument `{name}` is required")),
                None => {}
            }
        }
        let path = percent_decode_str(&request.path).decode_utf8_lossy().to_lowercase();
        if self.excluded_paths.iter().any(|excluded| excluded.matches(&path)) {
            return Err("the arguments would select a path that this server does not offer".to_owned());
        }
        if let Ok(accept) = HeaderValue::from_str(&self.accept) {
            request.headers.insert(header::ACCEPT, accept);
        }
        Ok(request)
    }
}

impl McpToolRequest {
    fn set(&mut self, target: &Target, value: &Value) -> Result<(), &'static str> {
        // The JSON parser has rounded such a number, which would then identify something else.
        if value.is_f64() && value.as_f64().is_some_and(|number| number.abs() >= 2_f64.powi(63)) {
            return Err("is too large for a JSON number; pass it as a string");
        }
        match target {
            Target::Path(variable) => {
                let text = joined(value, ",");
                let segments: Vec<_> = text.split('/').collect();
                if text.contains('\\') || (segments.len() > 1 && !variable.ends_with("+}")) {
                    return Err("cannot contain a slash or a backslash");
                }
                if segments.contains(&"") || has_dot_segment(text.as_bytes()) {
                    return Err("cannot be empty, or have an empty, `.` or `..` path segment");
                }
                let segments: Vec<_> = segments.into_iter().map(encode).collect();
                self.path = self.path.replacen(variable, &segments.join("/"), 1);
            }
            Target::Query(name, style) => self.query.extend(query_pairs(name, *style, value)),
            Target::Header(name) => {
                let value =
                    HeaderValue::try_from(joined(value, ",")).map_err(|_| "cannot contain control characters")?;
                self.headers.insert(name, value);
            }
            Target::Body(media_type) => {
                self.body = match value {
                    _ if media_type.contains("json") => value.to_string(),
                    Value::Object(fields) if media_type.starts_with("application/x-www-form-urlencoded") => {
                        let pairs =
                            fields.iter().flat_map(|(name, value)| query_pairs(name, QueryStyle::DeepObject, value));
                        pairs.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
                    }
                    Value::String(text) => text.clone(),
                    _ => return Err("must be a string, because the method does not accept JSON"),
                }
                .into();
                let media_type = HeaderValue::from_str(media_type).map_err(|_| "has an invalid media type")?;
                self.headers.insert(header::CONTENT_TYPE, media_type);
            }
        }
        Ok(())
    }
}

/// Serializes a query parameter. The properties of an object never become parameters with names of their own, as in OpenAPI's `form`
/// style, because they could then set a credential.
fn query_pairs(name: &str, style: QueryStyle, value: &Value) -> Vec<(String, String)> {
    let pair = |name: &str, text: &str| (encode(name), encode(text));
    match (style, value) {
        (QueryStyle::DeepObject, Value::Object(fields)) => {
            fields.iter().map(|(field, value)| pair(&format!("{name}[{field}]"), &joined(value, ","))).collect()
        }
        (QueryStyle::Joined(separator), _) => vec![pair(name, &joined(value, separator))],
        (_, Value::Array(items)) => items.iter().map(|item| pair(name, &joined(item, ","))).collect(),
        _ => vec![pair(name, &joined(value, ","))],
    }
}

/// Returns a string as it is, a list with `separator` between its items, and any other value as JSON.
fn joined(value: &Value, separator: &str) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(|item| joined(item, separator)).collect::<Vec<_>>().join(separator),
        other => other.to_string(),
    }
}

fn encode(text: &str) -> String {
    utf8_percent_encode(text, ENCODED).to_string()
}
