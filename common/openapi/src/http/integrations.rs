//! The integrations of an HTTP API: components that routes share, and those that operations define inline.

use std::collections::HashMap;

use serde_json::Value;
use sluice_model::{Diagnostics, check, codes, ids::is_integration_id};
use sluice_proto::model::{ParameterMappings, RouteIntegration, TlsConfig};

use crate::{LEVEL, aggregation, fields, integration, node::Node};

/// The prefix of the temporary ID for a shared integration whose name is not a valid ID. It cannot collide with a route key.
pub(crate) const UNNAMED_PREFIX: char = '#';
/// Pairs of an integration field's name in the stored configuration and its name in OpenAPI.
const FILE_NAMES: [(&str, &str); 4] = [
    ("integrationType", "type"),
    ("integrationMethod", "httpMethod"),
    ("integrationUri", "uri"),
    ("credentialsArn", "credentials"),
];

/// The integrations that have been read.
#[derive(Default)]
pub(super) struct Integrations {
    documents: Vec<RouteIntegration>,
    /// The IDs of shared integrations, keyed by the memory address of their JSON values. The ID is `None` if the integration was skipped.
    components: HashMap<*const Value, Option<String>>,
}

impl Integrations {
    pub(super) fn from_components(root: &Node<'_>) -> Self {
        let mut found = Self::default();
        let components = root.field("components").map(|node| node.entries_of(fields::INTEGRATIONS));
        for (name, node) in components.unwrap_or_default() {
            let Some(node) = node.resolved() else { continue };
            if !found.components.contains_key(&std::ptr::from_ref(node.value)) {
                let id = if is_integration_id(name) { name.to_owned() } else { format!("{UNNAMED_PREFIX}{name}") };
                let id = read(&node).map(|integration| found.add(id, integration));
                found.components.insert(std::ptr::from_ref(node.value), id);
            }
        }
        found
    }

    /// Returns the ID of the integration at `node`, which the route `route_key` uses.
    pub(super) fn id_for_route(&mut self, route_key: &str, node: &Node<'_>) -> Option<String> {
        match self.components.get(&std::ptr::from_ref(node.value)) {
            Some(id) => id.clone(),
            None => {
                let integration = read(node)?;
                node.document.problems.expansion.add(&integration);
                Some(self.add(route_key.to_owned(), integration))
            }
        }
    }

    /// Adds an integration and returns its ID.
    pub(super) fn add(&mut self, id: String, integration: RouteIntegration) -> String {
        self.documents.push(RouteIntegration { level: LEVEL, id: id.clone(), ..integration });
        id
    }

    pub(super) fn into_documents(self) -> Vec<RouteIntegration> {
        self.documents
    }
}

fn read(node: &Node<'_>) -> Option<RouteIntegration> {
    node.object()?;
    let integration_type = integration::kind(node)?;
    if !integration_type.ends_with("_PROXY") && integration_type != "AGGREGATE" {
        let kind = integration_type.to_ascii_lowercase();
        let message = format!(
            "an HTTP API supports only http_proxy, aws_proxy and aggregate, found {kind}; the integration is skipped"
        );
        node.warn(codes::INTEGRATION_UNSUPPORTED, message, "change the type, or import a REST API");
        return None;
    }
    fields::HTTP_INTEGRATION.check(node);
    let responses = node.entries_of("responseParameters").into_iter().map(|(status, response)| {
        let mappings = response.entries().filter_map(|(key, value)| Some((key.to_owned(), value.as_text()?)));
        (status.to_owned(), ParameterMappings { mappings: mappings.collect() })
    });
    let integration = RouteIntegration {
        integration_type,
        integration_subtype: node.non_empty_text("integrationSubtype"),
        integration_method: node.keyword("httpMethod"),
        integration_uri: node.non_empty_text("uri"),
        description: node.text("description"),
        connection_type: node.keyword("connectionType"),
        connection_id: node.non_empty_text("connectionId"),
        credentials_arn: node.non_empty_text("credentials"),
        payload_format_version: node.version("payloadFormatVersion"),
        timeout_in_millis: node.whole("timeoutInMillis"),
        request_parameters: node.text_map("requestParameters"),
        response_parameters: responses.collect(),
        tls_config: node.field("tlsConfig").map(|tls| tls_config(&tls)),
        response_transfer_mode: node.keyword("responseTransferMode"),
        web_socket_passthrough: node.flag("webSocketPassthrough"),
        backend_protocol: node.keyword("backendProtocol"),
        request_transfer_mode: node.keyword("requestTransferMode"),
        cache_key_parameters: node.texts("cacheKeyParameters"),
        aggregation: aggregation::read(node),
        ..RouteIntegration::default()
    };
    let is_lambda = integration.integration_type == "AWS_PROXY" && integration.integration_subtype.is_none();
    if is_lambda && integration.payload_format_version.is_none() {
        let message = "a Lambda integration of an HTTP API requires `payloadFormatVersion`";
        node.error("integration-invalid", message, "set it to \"2.0\" or \"1.0\"");
    }
    node.absorb(with_file_names(check::route_integration::check(&integration)));
    Some(integration)
}

fn tls_config(node: &Node<'_>) -> TlsConfig {
    fields::TLS_CONFIG.check_except(node, &["serverNameToVerify"]);
    TlsConfig {
        insecure_skip_verification: node.flag("insecureSkipVerification"),
        server_name_to_verify: node.non_empty_text("serverNameToVerify"),
    }
}

fn with_file_names(found: Diagnostics) -> Diagnostics {
    let renamed = found.into_iter().map(|mut diagnostic| {
        if let Some((_, name)) = FILE_NAMES.iter().find(|(field, _)| *field == diagnostic.at) {
            (*name).clone_into(&mut diagnostic.at);
        }
        diagnostic
    });
    renamed.collect()
}
