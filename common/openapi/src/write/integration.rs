//! A method's integration as `x-amazon-apigateway-integration`.

use std::collections::BTreeMap;

use serde_json::{Map, Value};
use sluice_proto::model::{Integration, IntegrationResponse};

use super::fields::Fields;

/// Exports an integration. Enum values are lowercase wherever AWS's exports use lowercase.
pub(super) fn integration(integration: &Integration) -> Value {
    Fields::default()
        .with("type", integration.r#type.to_ascii_lowercase())
        .with("httpMethod", &integration.http_method)
        .with("uri", &integration.uri)
        .with("connectionType", &integration.connection_type)
        .with("connectionId", &integration.connection_id)
        .with("credentials", &integration.credentials)
        .with("requestParameters", &integration.request_parameters)
        .with("requestTemplates", &integration.request_templates)
        .with("passthroughBehavior", integration.passthrough_behavior.as_ref().map(|text| text.to_ascii_lowercase()))
        .with("contentHandling", &integration.content_handling)
        .with("timeoutInMillis", integration.timeout_in_millis)
        .with("cacheNamespace", &integration.cache_namespace)
        .with("cacheKeyParameters", &integration.cache_key_parameters)
        .with("responses", responses(&integration.integration_responses))
        .with_even_empty("tlsConfig", &integration.tls_config)
        .with("responseTransferMode", &integration.response_transfer_mode)
        .with("integrationTarget", &integration.integration_target)
        .with("webSocketPassthrough", integration.web_socket_passthrough)
        .with("backendProtocol", &integration.backend_protocol)
        .with("requestTransferMode", &integration.request_transfer_mode)
        .with_even_empty("aggregation", &integration.aggregation)
        .into()
}

/// Exports integration responses, keyed by selection pattern. If several share a pattern, all but the first are left to `x-sluice-patch`.
fn responses(responses: &BTreeMap<String, IntegrationResponse>) -> Map<String, Value> {
    let mut found = Map::new();
    for response in responses.values() {
        let pattern = match response.selection_pattern.as_deref() {
            None => "default",
            // The key `default` would be imported as the response without a pattern.
            Some("default") => continue,
            Some(pattern) => pattern,
        };
        found.entry(pattern).or_insert_with(|| {
            Fields::default()
                .with("statusCode", &response.status_code)
                .with("responseParameters", &response.response_parameters)
                .with("responseTemplates", &response.response_templates)
                .with("contentHandling", &response.content_handling)
                .into()
        });
    }
    found
}
