//! Custom domains and client certificates.
//!
//! Both versions of the API see every domain. A domain's mappings and routing rules are stored in its document.

pub(super) mod api_mappings;
pub(super) mod base_paths;
pub(super) mod client_certificates;
pub(super) mod names_v1;
pub(super) mod names_v2;
pub(super) mod routing_rules;
mod store;
mod trust_stores;
