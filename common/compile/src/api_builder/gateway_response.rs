//! Compiles gateway responses: an API's replacements for the gateway's default error responses.
//!
//! AWS: "Gateway responses for REST APIs". Their templates use variable substitution, not Velocity. The defaults
//! are in `sluice-pipeline`.

use http::{HeaderName, HeaderValue};
use sluice_model::{Diagnostic, Diagnostics, codes};
use sluice_proto::model::GatewayResponse;

use crate::{
    api::gateway_response::{CompiledGatewayResponse, GatewayBody},
    expression::{
        static_template::Directive,
        substitution::{parameter, substitution},
        value_source::{ValueSource, source_diagnostic},
    },
    integration::{http_proxy::header_mapping, mapping::final_status},
};

impl CompiledGatewayResponse {
    /// Compiles a gateway response. Diagnostic paths are relative to `document`.
    pub(crate) fn compile(document: &GatewayResponse, problems: &mut Diagnostics) -> Self {
        let status = document.status_code.as_deref().filter(|text| !text.is_empty()).and_then(|text| {
            let status = final_status(text);
            if status.is_none() {
                let message = format!("expected a status code from 200 to 599, found {text:?}");
                problems.error("invalid-status", "statusCode", message);
            }
            status
        });
        let mut headers = Vec::new();
        for (destination, source) in &document.response_parameters {
            match header(destination, source) {
                Ok(header) => headers.push(header),
                Err(problem) => problems.push(problem),
            }
        }
        let mut bodies = Vec::new();
        for (content_type, text) in &document.response_templates {
            match body(content_type, text, problems) {
                Ok(body) => bodies.push(body),
                Err(problem) => problems.push(problem),
            }
        }
        Self { status, headers: headers.into(), bodies: bodies.into() }
    }
}

fn header(destination: &str, source: &str) -> Result<(HeaderName, ValueSource), Diagnostic> {
    let at = format!("responseParameters[{destination:?}]");
    let name = destination.strip_prefix("gatewayresponse.header.").ok_or_else(|| {
        Diagnostic::error(
            "invalid-mapping",
            at.as_str(),
            "the mapping target must have the form gatewayresponse.header.NAME",
        )
    })?;
    let value = match parameter(source) {
        Some(value) => value,
        None => ValueSource::parse(source, &[]).map_err(|error| source_diagnostic(&at, source, error))?,
    };
    if value.is_of_body() {
        let message = "a gateway response can map only method.request.{header|querystring}.NAME from the request, not \
             the body";
        return Err(Diagnostic::error("invalid-mapping", at, message));
    }
    let mapping = header_mapping(&at, name, value)?;
    Ok((mapping.name, mapping.value))
}

fn body(content_type: &str, text: &str, problems: &mut Diagnostics) -> Result<GatewayBody, Diagnostic> {
    let at = format!("responseTemplates[{content_type:?}]");
    let header = HeaderValue::from_bytes(content_type.as_bytes()).map_err(|_| {
        Diagnostic::error(
            "invalid-content-type",
            at.as_str(),
            "the key of a mapping template must be a content type, such as application/json",
        )
    })?;
    let (pieces, unevaluated) = substitution(text);
    if let Some(Directive { line, column, text }) = unevaluated {
        let message = format!(
            "{text} at line {line}, column {column} is sent literally, because gateway response \
                 templates only substitute variables"
        );
        let hint = "as on AWS, gateway response templates support only variable substitution: $context.NAME, \
             $stageVariables.NAME, $method.request.{path|querystring|header}.NAME";
        problems.push(Diagnostic::warning(codes::NOT_EVALUATED, at, message).hint(hint));
    }
    Ok(GatewayBody { content_type: header, pieces })
}

#[cfg(test)]
mod tests {
    use http::StatusCode;

    use super::*;
    use crate::expression::{context::ContextVariable, uri::Piece};

    #[test]
    fn a_document_becomes_status_headers_and_bodies() {
        let document = GatewayResponse {
            status_code: Some("418".into()),
            response_parameters: [("gatewayresponse.header.X-A".into(), "'a'".into())].into(),
            response_templates: [
                ("application/xml".into(), "<e>$context.error.message</e>".into()),
                ("application/json".into(), "{}".into()),
            ]
            .into(),
            ..GatewayResponse::default()
        };
        let mut problems = Diagnostics::new();
        let compiled = CompiledGatewayResponse::compile(&document, &mut problems);
        assert!(problems.is_empty(), "{problems:?}");
        assert_eq!(compiled.status, Some(StatusCode::IM_A_TEAPOT));
        assert_eq!(compiled.headers[0].1, ValueSource::Static("a".into()));
        assert_eq!(compiled.body().unwrap().content_type, "application/json");
        assert_eq!(compiled.bodies[1].pieces[1], Piece::Value(ValueSource::Context(ContextVariable::ErrorMessage)));
    }

    #[test]
    fn informational_and_invalid_statuses_are_rejected() {
        for text in ["100", "101", "199", "600", "999", "-200", "2OO", ""] {
            assert_eq!(final_status(text), None, "{text:?}");
        }
        assert_eq!(final_status("204"), Some(StatusCode::NO_CONTENT));
    }

    #[test]
    fn every_invalid_field_is_reported() {
        let document = GatewayResponse {
            status_code: Some("high".into()),
            response_parameters: [("header.X-A".into(), "'a'".into())].into(),
            response_templates: [("a\nb".into(), "{}".into())].into(),
            ..GatewayResponse::default()
        };
        let mut problems = Diagnostics::new();
        CompiledGatewayResponse::compile(&document, &mut problems);
        let found: Vec<_> = problems.iter().map(|problem| problem.at.as_str()).collect();
        assert_eq!(found, ["statusCode", "responseParameters[\"header.X-A\"]", "responseTemplates[\"a\\nb\"]"]);
    }

    #[test]
    fn velocity_directives_are_sent_literally_with_a_warning() {
        let document = GatewayResponse {
            response_templates: [("application/json".into(), "{}\n#if($context.stage)x#end".into())].into(),
            ..GatewayResponse::default()
        };
        let mut problems = Diagnostics::new();
        let compiled = CompiledGatewayResponse::compile(&document, &mut problems);
        assert!(!problems.has_errors());
        let warning = problems.iter().next().unwrap();
        assert_eq!(
            warning.message,
            "#if at line 2, column 1 is sent literally, because gateway response templates only substitute variables"
        );
        assert_eq!(compiled.bodies[0].pieces[0], Piece::Literal("{}\n#if(".into()));
    }

    #[test]
    fn parameters_of_any_path_are_found_by_name() {
        let path = "method.request.path.petId";
        assert_eq!(header("gatewayresponse.header.a", path).unwrap().1, ValueSource::PathName("petId".into()));
        let anywhere = "method.input.params.petId";
        assert_eq!(header("gatewayresponse.header.a", anywhere).unwrap().1, ValueSource::Parameter("petId".into()));
        assert!(header("gatewayresponse.header.a", "method.input.params.").is_err());
    }
}
