//! REST APIs and the objects that their methods refer to.

pub(super) mod documentation_parts;
pub(super) mod documentation_versions;
pub(super) mod export;
mod export_format;
pub(super) mod gateway_responses;
pub(super) mod import;
pub(super) mod model_schema;
pub(super) mod models;
pub(super) mod request_validators;
pub(super) mod rest_apis;
pub(super) mod sdk;
mod settings;
pub(super) mod support;
pub(super) mod tags;
