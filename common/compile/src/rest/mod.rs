//! One deployment of an API, independent of the stages that serve it. The routes of HTTP and WebSocket APIs are lowered to
//! the methods of a REST API.

pub(crate) mod api;
pub(crate) mod authorizers;
pub(crate) mod cache_key;
pub(crate) mod cors;
pub(crate) mod gateway_response;
pub(crate) mod invalid_integration;
pub(crate) mod method;
pub(crate) mod part;
pub(crate) mod routes;
pub(crate) mod tls;
pub(crate) mod validator;
