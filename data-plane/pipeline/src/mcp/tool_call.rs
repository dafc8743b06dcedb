//! Builds the API request of a tool call from the caller's own request, which supplies the host and the credentials.

use std::cell::Cell;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Uri, header, request};
use percent_encoding::percent_decode_str;
use sluice_compile::{MCP_PATH, McpTool, McpToolRequest};
use sluice_integrate::RequestBody;

use crate::request::{connection::Connection, received::Received};

/// Names the tool for web ACLs and backends.
const TOOL_HEADER: &str = "x-sluice-mcp-tool";

/// The caller's headers that describe its MCP message, or that would change the tool's method.
const DROPPED_HEADERS: &str = "accept accept-encoding expect last-event-id te trailer transfer-encoding upgrade \
    x-http-method x-http-method-override x-method-override";

/// The client's own request with a `tools/call` message. The web ACL inspects it before the API request.
#[derive(Debug)]
pub(crate) struct ToolCallMessage<'a> {
    pub(crate) parts: &'a request::Parts,
    pub(crate) body: Bytes,
    /// Set if the web ACL rejects the message. The response is then the message's own, and not a tool result.
    pub(crate) is_rejected: Cell<bool>,
    /// Set once the API request has passed authorization.
    pub(crate) is_authorized: Cell<bool>,
}

impl ToolCallMessage<'_> {
    pub(crate) fn received<'v>(&'v self, connection: &'v Connection) -> Received<'v> {
        let body = RequestBody::full(self.body.clone());
        Received {
            parts: self.parts,
            body,
            has_body: true,
            verb: None,
            may_have_override: true,
            sent_head: None,
            is_sample: false,
            connection,
        }
    }
}

/// Removes a client's `x-sluice-mcp-tool`, also if it is spelled with underscores, which many backends treat as hyphens.
#[inline]
pub(crate) fn remove_tool_header(headers: &mut HeaderMap) {
    let is_tool_header = |name: &HeaderName| {
        let normalized = name.as_str().bytes().map(|byte| if byte == b'_' { b'-' } else { byte });
        normalized.len() == TOOL_HEADER.len() && normalized.eq(TOOL_HEADER.bytes())
    };
    while let Some(name) = headers.keys().find(|name| is_tool_header(name)).cloned() {
        headers.remove(name);
    }
}

/// Builds the head of a request for `tool` with placeholders as its path arguments.
pub(crate) fn sample_head(caller: &request::Parts, tool: &McpTool) -> Result<request::Parts, String> {
    let mut call = McpToolRequest::default();
    call.path = tool.sample_path();
    request_head(caller, tool, &call)
}

/// Builds the request head. `caller` must be addressed to an MCP server.
///
/// # Errors
/// A message for the caller, if an argument would replace one of the caller's own headers or query parameters.
pub(crate) fn request_head(
    caller: &request::Parts,
    tool: &McpTool,
    call: &McpToolRequest,
) -> Result<request::Parts, String> {
    let conflict = |name: &str| format!("an argument cannot set `{name}`, because the MCP client's own request has it");
    let mut head = Request::new(()).into_parts().0;
    for (name, value) in &caller.headers {
        let text = name.as_str();
        let is_forwarded = !text.starts_with("content-")
            && !text.starts_with("mcp-")
            && DROPPED_HEADERS.split(' ').all(|dropped| dropped != text);
        if is_forwarded {
            head.headers.append(name, value.clone());
        }
    }
    for (name, value) in &call.headers {
        // A proxy in front of the gateway may have set the caller's header.
        if head.headers.insert(name, value.clone()).is_some() {
            return Err(conflict(name.as_str()));
        }
    }
    if !call.body.is_empty() {
        head.headers.insert(header::CONTENT_LENGTH, call.body.len().into());
    }
    head.headers.insert(header::ACCEPT_ENCODING, HeaderValue::from_static("identity"));
    head.headers.insert(TOOL_HEADER, HeaderValue::from_bytes(tool.name.as_bytes()).map_err(|error| error.to_string())?);
    let mut query: Vec<String> =
        caller.uri.query().into_iter().filter(|own| !own.is_empty()).map(str::to_owned).collect();
    let own_names = || caller.uri.query().unwrap_or_default().split('&').filter_map(|pair| pair.split('=').next());
    for (name, value) in &call.query {
        if own_names().any(|own| percent_decode_str(own).eq(percent_decode_str(name))) {
            return Err(conflict(name));
        }
        query.push(format!("{name}={value}"));
    }
    let base = caller.uri.path().strip_suffix(MCP_PATH).unwrap_or_default();
    let separator = if query.is_empty() { "" } else { "?" };
    head.uri = with_target(&caller.uri, &format!("{base}{}{separator}{}", call.path, query.join("&")))
        .ok_or("the arguments make the URL too long")?;
    head.method = Method::from_bytes(tool.verb.as_str().as_bytes()).map_err(|error| error.to_string())?;
    head.version = caller.version;
    Ok(head)
}

/// Replaces the path and the query of `uri`.
pub(crate) fn with_target(uri: &Uri, target: &str) -> Option<Uri> {
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(target.parse().ok()?);
    Uri::from_parts(parts).ok()
}
