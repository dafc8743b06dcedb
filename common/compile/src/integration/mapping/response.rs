//! Compiles an integration response, which maps the backend's response to the client's.
//!
//! AWS, "Mapping template transformations" and "Parameter mapping source reference": header values are constants, or come from the
//! backend's headers and body, `$context` or stage variables.

use http::{HeaderName, HeaderValue, StatusCode};
use sluice_model::{Diagnostic, Diagnostics};
use sluice_proto::model::IntegrationResponse;
use sluice_template::json_path::JsonPath;

use super::{MappingTemplate, content, plain_media_type};
use crate::{
    expression::{
        selection::SelectionExpression,
        value_source::{self, ValueSource, source_diagnostic},
    },
    integration::{http_proxy::header_mapping, payload::ContentHandling},
};

/// One integration response.
#[derive(Debug)]
pub struct ResponseMapping {
    /// The status that the client sees.
    pub status: StatusCode,
    /// Headers that the client sees.
    pub headers: Box<[ResponseHeader]>,
    /// Whether the body becomes text or binary.
    pub content_handling: Option<ContentHandling>,
    /// The response templates, sorted by media type. Without any, the body passes through unchanged.
    pub(crate) templates: Box<[ResponseTemplate]>,
    /// The expression that selects the response template in a WebSocket API.
    pub template_selection: SelectionExpression,
}

/// The response template for one media type.
#[derive(Debug)]
pub struct ResponseTemplate {
    media_type: Box<str>,
    /// The `Content-Type` of the output, unless a header mapping overrides it.
    pub content_type: HeaderValue,
    /// The template.
    pub template: MappingTemplate,
    is_passthrough: bool,
}

/// A header of the response.
#[derive(Debug)]
pub struct ResponseHeader {
    /// The header name.
    pub name: HeaderName,
    /// The source of the header's value.
    pub value: ResponseSource,
}

/// The source of a mapped response header's value.
#[derive(Debug)]
pub enum ResponseSource {
    /// A constant, the context or the stage's variables.
    Value(ValueSource),
    /// The last value of this backend response header.
    Header(HeaderName),
    /// All values of this backend response header.
    MultiHeader(HeaderName),
    /// The backend's body.
    Body,
    /// The value at this JSON path in the backend's body.
    BodyPath(JsonPath),
}

impl ResponseTemplate {
    /// Returns the template's media type, in lower case and without parameters.
    pub fn media_type(&self) -> &str {
        &self.media_type
    }

    /// Returns whether the template is empty, so that the body passes through.
    pub fn is_passthrough(&self) -> bool {
        self.is_passthrough
    }
}

impl ResponseMapping {
    /// Returns the template for a client that accepts `media_type` (lower case, without parameters), else the JSON one, else the first.
    pub fn template(&self, media_type: &str) -> Option<&ResponseTemplate> {
        let find = |requested: &str| self.templates.iter().find(|template| *template.media_type == *requested);
        find(media_type).or_else(|| find("application/json")).or(self.templates.first())
    }

    /// Returns whether a header mapping reads the backend's body, which must then be buffered first.
    pub fn reads_body(&self) -> bool {
        self.headers.iter().any(|header| matches!(header.value, ResponseSource::Body | ResponseSource::BodyPath(_)))
    }
}

/// Compiles one integration response. Diagnostic paths are relative to it.
pub(super) fn compile(
    key: &str,
    response: &IntegrationResponse,
    problems: &mut Diagnostics,
) -> Option<ResponseMapping> {
    let text = if response.status_code.is_empty() { key } else { &response.status_code };
    let Some(status) = final_status(text) else {
        problems.error(
            "invalid-status",
            "statusCode",
            format!("expected a status code from 200 to 599, found {text:?}"),
        );
        return None;
    };
    let headers = response
        .response_parameters
        .iter()
        .filter_map(|(destination, source)| header(destination, source).map_err(|problem| problems.push(problem)).ok());
    let headers = headers.collect();
    let templates =
        response.response_templates.iter().filter_map(|(content_type, text)| template(content_type, text, problems));
    let templates = templates.collect();
    let content_handling = ContentHandling::read(response.content_handling.as_deref(), problems);
    Some(ResponseMapping {
        status,
        headers,
        content_handling,
        templates,
        template_selection: SelectionExpression::default(),
    })
}

/// Compiles a WebSocket API's response template. `key` is an arbitrary selection key, not a media type.
pub(super) fn keyed_template(key: &str, text: &str, problems: &mut Diagnostics) -> Option<ResponseTemplate> {
    let at = format!("responseTemplates[{key:?}]");
    let is_passthrough = content::is_passthrough(text);
    let template = MappingTemplate::compile(&at, if is_passthrough { "" } else { text }, problems)?;
    let content_type = HeaderValue::from_static("application/json");
    Some(ResponseTemplate { media_type: key.into(), content_type, template, is_passthrough })
}

fn template(content_type: &str, text: &str, problems: &mut Diagnostics) -> Option<ResponseTemplate> {
    let at = format!("responseTemplates[{content_type:?}]");
    let Ok(header) = HeaderValue::from_bytes(content_type.as_bytes()) else {
        problems.error(
            "invalid-content-type",
            at,
            "the key of a mapping template must be a content type, such as application/json",
        );
        return None;
    };
    let is_passthrough = content::is_passthrough(text);
    let template = MappingTemplate::compile(&at, if is_passthrough { "" } else { text }, problems)?;
    Some(ResponseTemplate {
        media_type: plain_media_type(content_type),
        content_type: header,
        template,
        is_passthrough,
    })
}

/// Compiles one entry of `responseParameters`.
fn header(destination: &str, source: &str) -> Result<ResponseHeader, Diagnostic> {
    let at = format!("responseParameters[{destination:?}]");
    let name = destination.strip_prefix("method.response.header.").ok_or_else(|| {
        Diagnostic::error(
            "invalid-mapping",
            at.as_str(),
            "the mapping target must have the form method.response.header.NAME",
        )
    })?;
    if let Some(expression) = source.strip_prefix("integration.response.") {
        let value = response_source(&at, expression)?;
        let name = value_source::header_name(name).map_err(|error| source_diagnostic(&at, name, error))?;
        return Ok(ResponseHeader { name, value });
    }
    let value = ValueSource::parse(source, &[]).map_err(|error| source_diagnostic(&at, source, error))?;
    if !matches!(
        value,
        ValueSource::Static(_) | ValueSource::Context(_) | ValueSource::Authorizer(_) | ValueSource::StageVariable(_)
    ) {
        let message = "a response parameter must be mapped from a quoted string, integration.response.*, context.* or \
             stageVariables.*";
        return Err(Diagnostic::error("invalid-mapping", at, message));
    }
    let mapping = header_mapping(&at, name, value)?;
    Ok(ResponseHeader { name: mapping.name, value: ResponseSource::Value(mapping.value) })
}

/// Parses the text after `integration.response.`: `header.X`, `multivalueheader.X`, `body` or `body.a.b[0]`.
fn response_source(at: &str, text: &str) -> Result<ResponseSource, Diagnostic> {
    let header = |name: &str| value_source::header_name(name).map_err(|error| source_diagnostic(at, name, error));
    if let Some(name) = text.strip_prefix("header.") {
        return Ok(ResponseSource::Header(header(name)?));
    }
    if let Some(name) = text.strip_prefix("multivalueheader.") {
        return Ok(ResponseSource::MultiHeader(header(name)?));
    }
    match text.strip_prefix("body") {
        Some("") => Ok(ResponseSource::Body),
        Some(path) if path.starts_with(['.', '[']) => {
            let path = JsonPath::parse(&format!("${path}"));
            path.map(ResponseSource::BodyPath).map_err(|problem| {
                Diagnostic::error("invalid-mapping", at, format!("invalid JSONPath after `body`: {}", problem.message))
            })
        }
        _ => {
            let message = "expected integration.response.{header|multivalueheader}.NAME or integration.response.body \
                 with an optional JSONPath";
            Err(Diagnostic::error("invalid-mapping", at, format!("{message}, found {text:?}")))
        }
    }
}

/// Parses a final status code, 200 to 599. A 1xx response is interim (RFC 9110, section 15.2), and codes above 599 are undefined.
pub(crate) fn final_status(text: &str) -> Option<StatusCode> {
    let code = text.parse().ok().filter(|code| (200..600).contains(code))?;
    StatusCode::from_u16(code).ok()
}
