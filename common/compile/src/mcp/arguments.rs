//! Turns the arguments of a tool call into the parts of an HTTP request.
//!
//! Arguments are data: each is encoded for its position, and sets only the parameter that the API declares for it.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, header};
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};

use crate::{
    mcp::{
        declared_type::DeclaredType,
        json::Json,
        style::{Pairs, QueryStyle, encode},
        tool::{Argument, BodyEncoding, McpTool, Target, canonical_query_name},
    },
    routing::dot_segment::has_dot_segment,
};

/// The arguments of a tool call, with numbers as the client wrote them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct McpArguments(Vec<(String, Json)>);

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

impl McpArguments {
    /// Reads `params.arguments` from a `tools/call` message. Returns `None` if the message is not JSON, or they are not an object.
    pub fn from_message(message: &[u8]) -> Option<Self> {
        let params = Json::parse(std::str::from_utf8(message).ok()?)?.into_member("params");
        Self::from_json(params.and_then(|params| params.into_member("arguments")).unwrap_or(Json::Null))
    }

    fn from_json(arguments: Json) -> Option<Self> {
        match arguments {
            Json::Null => Some(Self::default()),
            Json::Object(members) => Some(Self(members)),
            _ => None,
        }
    }
}

impl McpTool {
    /// Like [`build_request`](Self::build_request), for arguments whose numbers are already limited to 64 bits.
    ///
    /// # Errors
    /// Also if an argument is a number that has been rounded, and would identify something else.
    pub fn request(&self, values: &Map<String, Value>) -> Result<McpToolRequest, String> {
        let is_rounded =
            |value: &Value| value.is_f64() && value.as_f64().is_some_and(|number| number.abs() >= 2_f64.powi(63));
        if let Some((name, _)) = values.iter().find(|(_, value)| is_rounded(value)) {
            return Err(format!("the argument `{name:.64}` is too large for a JSON number; pass it as a string"));
        }
        let arguments = Json::parse(&Value::from(values.clone()).to_string()).and_then(McpArguments::from_json);
        self.build_request(&arguments.ok_or("the arguments are nested too deeply")?)
    }

    /// Builds the request for a call. A null argument counts as absent.
    ///
    /// # Errors
    /// A message for the caller, if an argument is unknown, missing or unfit for its position.
    pub fn build_request(&self, McpArguments(values): &McpArguments) -> Result<McpToolRequest, String> {
        if let Some((name, _)) = values.iter().find(|(name, _)| self.arguments.iter().all(|known| known.name != *name))
        {
            let known: Vec<_> = self.arguments.iter().map(|known| known.name.as_str()).collect();
            return Err(format!(
                "unknown argument `{name:.64}`; the arguments of this tool are [{}]",
                known.join(", ")
            ));
        }
        let mut request = McpToolRequest { path: self.path.clone(), ..McpToolRequest::default() };
        for Argument { name, target, is_required } in &self.arguments {
            match values.iter().rfind(|(own, _)| own == name).filter(|(_, value)| *value != Json::Null) {
                Some((_, value)) => self
                    .converted(name, target, value.clone())
                    .and_then(|value| request.set(target, &value))
                    .map_err(|problem| format!("the argument `{name}` {problem}"))?,
                None if *is_required => return Err(format!("the argument `{name}` is required")),
                None => {}
            }
        }
        let path = percent_decode_str(&request.path).decode_utf8_lossy().to_lowercase();
        if self.excluded_paths.iter().any(|excluded| excluded.matches(&path)) {
            return Err("the arguments would select a path that this server does not offer".to_owned());
        }
        if let Ok(accept) = HeaderValue::from_bytes(self.accept.as_bytes()) {
            request.headers.insert(header::ACCEPT, accept);
        }
        Ok(request)
    }

    /// Converts an argument to its declared type.
    fn converted(&self, name: &str, target: &Target, value: Json) -> Result<Json, String> {
        let declared = DeclaredType::of_argument(self.input_schema(), name);
        let is_structured = match target {
            Target::Body(_, encoding) => matches!(encoding, BodyEncoding::Json | BodyEncoding::Form),
            _ => declared.is_object() || declared.is_array(),
        };
        let mut value = if is_structured { declared.unquote(value)? } else { value };
        declared.normalize_integers(&mut value)?;
        let Json::Object(members) = &value else { return Ok(value) };
        match target {
            Target::Body(..) | Target::Query(_, QueryStyle::DeepObject) => {}
            // A parameter that OpenAPI describes by a media type has no schema.
            _ if !declared.is_object() => return Ok(Json::String(value.to_string())),
            // Each property becomes a parameter of its own.
            Target::Query(_, QueryStyle::Exploded) => {
                for (property, _) in members {
                    if self.reserved_query_names.contains(&canonical_query_name(property)) {
                        return Err(format!("cannot set the query parameter `{property:.64}`"));
                    }
                    if !declared.has_property(property) {
                        return Err(format!("has the undeclared property `{property:.64}`"));
                    }
                }
            }
            Target::Query(..) | Target::Path(..) | Target::Header(..) => {}
        }
        Ok(value)
    }
}

impl McpToolRequest {
    fn set(&mut self, target: &Target, value: &Json) -> Result<(), String> {
        match target {
            Target::Path(variable, style) => {
                let text = style.write(value, str::to_owned);
                if text.contains('\\') || (text.contains('/') && !variable.ends_with("+}")) {
                    return Err("cannot contain a slash or a backslash".to_owned());
                }
                if text.split('/').any(str::is_empty) || has_dot_segment(text.as_bytes()) {
                    return Err("cannot be empty, or have an empty, `.` or `..` path segment".to_owned());
                }
                let encoded = style.write(value, |text| text.split('/').map(encode).collect::<Vec<_>>().join("/"));
                self.path = self.path.replacen(variable, &encoded, 1);
            }
            Target::Query(name, style) => {
                let mut pairs = Pairs::default();
                pairs.add(name, *style, value)?;
                self.query.extend(pairs.all);
            }
            Target::Header(name, style) => {
                let value = HeaderValue::from_bytes(style.write(value, str::to_owned).as_bytes());
                self.headers.insert(name, value.map_err(|_| "cannot contain control characters")?);
            }
            Target::Body(media_type, encoding) => {
                self.body = body(*encoding, value)?.into();
                let media_type =
                    HeaderValue::from_bytes(media_type.as_bytes()).map_err(|_| "has an invalid media type")?;
                self.headers.insert(header::CONTENT_TYPE, media_type);
            }
        }
        Ok(())
    }
}

fn body(encoding: BodyEncoding, value: &Json) -> Result<String, String> {
    Ok(match (encoding, value) {
        (BodyEncoding::Json, _) => value.to_string(),
        (_, Json::String(text)) => text.clone(),
        (BodyEncoding::JsonLines, Json::Array(lines)) => lines.iter().map(|line| line.to_string() + "\n").collect(),
        (BodyEncoding::JsonLines, _) => value.to_string() + "\n",
        (BodyEncoding::Form, Json::Object(fields)) => {
            let mut pairs = Pairs::default();
            fields.iter().try_for_each(|(name, value)| pairs.add(name, QueryStyle::DeepObject, value))?;
            pairs.all.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
        }
        (BodyEncoding::Form, _) => return Err("must be an object with the form's fields".to_owned()),
        (BodyEncoding::Text, _) => return Err("must be a string, because the method does not accept JSON".to_owned()),
    })
}
