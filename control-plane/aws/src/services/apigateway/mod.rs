//! `apigateway`: REST APIs, API keys and usage plans. `apigatewayv2` signs with the same name, so it is part of this service.

mod api;
pub(super) mod commit;
mod dispatch;
mod domains;
mod errors;
mod members;
mod pagination;
mod patch;
mod routing;
mod runtime;
mod v2;

pub(crate) use self::v2::endpoint::Gateway;
pub(super) use self::{dispatch::run, errors::rejection_message};
use crate::operation::Service;

pub(super) const SERVICE: Service = Service {
    signing_name: "apigateway",
    operations: &[
        // APIs and the objects that their methods refer to.
        api::rest_apis::OPERATIONS,
        api::import::OPERATIONS,
        api::export::OPERATIONS,
        api::sdk::OPERATIONS,
        api::models::OPERATIONS,
        api::request_validators::OPERATIONS,
        api::gateway_responses::OPERATIONS,
        api::documentation_parts::OPERATIONS,
        api::documentation_versions::OPERATIONS,
        api::tags::OPERATIONS,
        // Resources, methods and integrations.
        routing::resources::OPERATIONS,
        routing::methods::OPERATIONS,
        routing::method_responses::OPERATIONS,
        routing::integrations::OPERATIONS,
        routing::integration_responses::OPERATIONS,
        routing::authorizers::OPERATIONS,
        routing::test_invoke::OPERATIONS,
        // Deployments, stages, keys and plans.
        runtime::deployments::OPERATIONS,
        runtime::stages::OPERATIONS,
        runtime::api_keys::OPERATIONS,
        runtime::usage_plans::OPERATIONS,
        runtime::usage_plan_keys::OPERATIONS,
        runtime::usage::OPERATIONS,
        runtime::account::OPERATIONS,
        runtime::vpc_links::OPERATIONS,
        // HTTP and WebSocket APIs.
        v2::apis::OPERATIONS,
        v2::openapi::OPERATIONS,
        v2::routes::OPERATIONS,
        v2::route_responses::OPERATIONS,
        v2::integrations::OPERATIONS,
        v2::integration_responses::OPERATIONS,
        v2::authorizers::OPERATIONS,
        v2::models::OPERATIONS,
        v2::deployments::OPERATIONS,
        v2::stages::OPERATIONS,
        v2::vpc_links::OPERATIONS,
        // Custom domains and client certificates.
        domains::names_v1::OPERATIONS,
        domains::names_v2::OPERATIONS,
        domains::base_paths::OPERATIONS,
        domains::api_mappings::OPERATIONS,
        domains::routing_rules::OPERATIONS,
        domains::client_certificates::OPERATIONS,
    ],
    admin_error: errors::from_admin,
};
