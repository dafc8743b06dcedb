//! The rules for the integrations of HTTP and WebSocket APIs.

use sluice_model::{
    check::{
        expression::{Place, place, target},
        text::is_status_code,
    },
    protocol::Protocol,
};
use sluice_proto::model::{Diagnostic, RouteIntegration};

use super::unsupported;
use crate::error::fault;

/// The AWS service actions of HTTP APIs, with their required parameters. AWS: "Integration subtype reference".
const SUBTYPES: [(&str, &[&str]); 10] = [
    ("AppConfig-GetConfiguration", &["Application", "Environment", "Configuration", "ClientId"]),
    ("EventBridge-PutEvents", &["Detail", "DetailType", "Source"]),
    ("Kinesis-PutRecord", &["StreamName", "Data", "PartitionKey"]),
    ("SQS-DeleteMessage", &["ReceiptHandle", "QueueUrl"]),
    ("SQS-PurgeQueue", &["QueueUrl"]),
    ("SQS-ReceiveMessage", &["QueueUrl"]),
    ("SQS-SendMessage", &["QueueUrl", "MessageBody"]),
    ("StepFunctions-StartExecution", &["StateMachineArn"]),
    ("StepFunctions-StartSyncExecution", &["StateMachineArn"]),
    ("StepFunctions-StopExecution", &["ExecutionArn"]),
];

pub(crate) fn check_integration(integration: &RouteIntegration, protocol: Protocol) -> Vec<Diagnostic> {
    let is_lambda = integration.integration_type == "AWS_PROXY" && integration.integration_subtype.is_none();
    let has_versions = is_lambda && protocol == Protocol::Http;
    let mut errors = if protocol == Protocol::Http { check_http(integration) } else { check_web_socket(integration) };
    match integration.payload_format_version.as_deref() {
        None if has_versions => {
            let message = "a Lambda integration of an HTTP API requires a payload format version";
            errors.push(fault("required", "payloadFormatVersion", message, "use 2.0 or 1.0"));
        }
        // An `AGGREGATE` integration may use 2.0, as the format of its `AWS_PROXY` calls.
        Some("2.0") if !has_versions && integration.aggregation.is_none() => {
            let message = "only Lambda integrations of HTTP APIs support the payload format 2.0";
            errors.push(fault("invalid-combination", "payloadFormatVersion", message, "use 1.0"));
        }
        _ => {}
    }
    errors
}

fn check_http(integration: &RouteIntegration) -> Vec<Diagnostic> {
    // `passthroughBehavior` is accepted, as on AWS, because Terraform always sends it.
    let fields = [
        ("requestTemplates", !integration.request_templates.is_empty()),
        ("templateSelectionExpression", integration.template_selection_expression.is_some()),
        ("contentHandlingStrategy", integration.content_handling_strategy.is_some()),
        ("integrationResponses", !integration.integration_responses.is_empty()),
    ];
    let mut errors = unsupported(Protocol::Http, &fields);
    let kind = &integration.integration_type;
    if !kind.ends_with("_PROXY") && kind != "AGGREGATE" {
        let message = format!("an HTTP API requires the type AWS_PROXY, HTTP_PROXY or AGGREGATE, found {kind}");
        errors.push(fault("wrong-protocol", "integrationType", message, ""));
    }
    if let Some(subtype) = &integration.integration_subtype {
        errors.extend(check_subtype(integration, subtype));
    } else {
        let is_valid = |key: &str| key == "overwrite:path" || mapped_place(key).is_some();
        for key in integration.request_parameters.keys().filter(|key| !is_valid(key)) {
            let expected = "{append|overwrite|remove}:{header|querystring}.NAME or overwrite:path";
            errors.push(invalid_key("requestParameters", key, expected));
        }
    }
    for (status, parameters) in &integration.response_parameters {
        let at = format!("responseParameters[{status:?}]");
        for (key, value) in &parameters.mappings {
            if key != "overwrite:statuscode" && mapped_place(key) != Some(Place::Header) {
                errors.push(invalid_key(&at, key, "{append|overwrite|remove}:header.NAME or overwrite:statuscode"));
            } else if key == "overwrite:statuscode" && !value.contains('$') && !is_status_code(value) {
                let message = format!("expected a status code, found {value:?}");
                errors.push(fault("invalid-status", format!("{at}[{key:?}]"), message, ""));
            }
        }
    }
    errors
}

/// Returns the location that a key such as `append:header.NAME` changes: a header or the query string. Returns `None` for other keys.
fn mapped_place(key: &str) -> Option<Place> {
    let (_, location) =
        key.split_once(':').filter(|(action, _)| matches!(*action, "append" | "overwrite" | "remove"))?;
    place(location).map(|(place, _)| place).filter(|place| matches!(place, Place::Header | Place::Query))
}

fn check_subtype(integration: &RouteIntegration, subtype: &str) -> Vec<Diagnostic> {
    let Some((_, required)) = SUBTYPES.iter().find(|(name, _)| *name == subtype) else {
        let message = format!("expected one of {}, found {subtype:?}", SUBTYPES.map(|(name, _)| name).join(", "));
        return vec![fault("unknown-value", "integrationSubtype", message, "")];
    };
    let mut errors = Vec::new();
    if integration.integration_type != "AWS_PROXY" {
        let message = format!("a subtype requires the type AWS_PROXY, found {}", integration.integration_type);
        errors.push(fault("invalid-combination", "integrationSubtype", message, ""));
    }
    if integration.integration_uri.is_some() {
        let message = "an integration with a subtype cannot have a URI";
        errors.push(fault("invalid-combination", "integrationUri", message, "remove the URI"));
    }
    if integration.credentials_arn.is_none() {
        errors.push(fault("required", "credentialsArn", format!("{subtype} requires credentials"), ""));
    }
    let is_missing = |name: &&str| !integration.request_parameters.contains_key(*name);
    let missing: Vec<&str> = required.iter().copied().filter(is_missing).collect();
    if !missing.is_empty() {
        let message = format!("{subtype} requires the parameters {}", missing.join(", "));
        errors.push(fault("required", "requestParameters", message, ""));
    }
    errors
}

fn check_web_socket(integration: &RouteIntegration) -> Vec<Diagnostic> {
    let fields = [
        ("integrationSubtype", integration.integration_subtype.is_some()),
        ("responseParameters", !integration.response_parameters.is_empty()),
        ("responseTransferMode", integration.response_transfer_mode.as_deref() == Some("STREAM")),
        ("webSocketPassthrough", integration.web_socket_passthrough == Some(true)),
        ("backendProtocol", integration.backend_protocol.is_some()),
        ("requestTransferMode", integration.request_transfer_mode.is_some()),
        ("cacheKeyParameters", !integration.cache_key_parameters.is_empty()),
        ("aggregation", integration.aggregation.is_some()),
    ];
    let mut errors = unsupported(Protocol::WebSocket, &fields);
    for key in integration.request_parameters.keys().filter(|key| target(key, "integration.request").is_none()) {
        errors.push(invalid_key("requestParameters", key, "integration.request.{path|querystring|header}.NAME"));
    }
    errors
}

fn invalid_key(map: &str, key: &str, expected: &str) -> Diagnostic {
    fault("invalid-parameter", format!("{map}[{key:?}]"), format!("expected {expected}, found {key:?}"), "")
}
