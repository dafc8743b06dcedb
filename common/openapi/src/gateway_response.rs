//! `x-amazon-apigateway-gateway-responses`: what the gateway itself answers.

use sluice_model::check;
use sluice_proto::model::GatewayResponse;

use crate::{LEVEL, fields, integration::mappings, node::Node};

/// Where a file has them.
pub(crate) const FIELD: &str = "x-amazon-apigateway-gateway-responses";

/// The gateway responses of a file.
pub(crate) fn read(root: &Node<'_>) -> Vec<GatewayResponse> {
    let entries = root.entries_of(FIELD).into_iter();
    let found = entries.map(|(response_type, node)| {
        fields::GATEWAY_RESPONSE.check(&node);
        let response = GatewayResponse {
            level: LEVEL,
            api_id: String::new(),
            response_type: response_type.to_owned(),
            status_code: node.text("statusCode"),
            response_parameters: mappings(&node, "responseParameters"),
            response_templates: node.text_map("responseTemplates"),
        };
        node.absorb(check::gateway_response::check(&response));
        response
    });
    let mut responses = found.collect::<Vec<_>>();
    responses.sort_by(|a, b| a.response_type.cmp(&b.response_type));
    responses
}
