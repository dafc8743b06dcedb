//! `apigatewayv2`: HTTP and WebSocket APIs.
//!
//! An update changes only the members that it has, and an empty string clears a member. Any change can be deployed
//! automatically, so every write waits for the data nodes.

pub(super) mod apis;
pub(super) mod authorizers;
pub(super) mod deployments;
pub(super) mod endpoint;
pub(super) mod errors;
pub(super) mod integration_responses;
pub(super) mod integrations;
pub(super) mod members;
pub(super) mod models;
pub(super) mod openapi;
pub(super) mod pagination;
mod quick_create;
pub(super) mod route_responses;
pub(super) mod routes;
pub(super) mod stages;
mod store;
pub(super) mod vpc_links;
