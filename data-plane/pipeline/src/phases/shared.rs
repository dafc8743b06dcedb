//! Features that span several phases: the stage cache, Lambda functions, HTTP APIs, mappings, content codings and
//! binary payloads.

pub(crate) mod acme;
pub(crate) mod cache;
pub(crate) mod content_coding;
pub(crate) mod function;
pub(crate) mod http_api;
pub(crate) mod mapping;
pub(crate) mod payload;
