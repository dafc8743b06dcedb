//! Commands for the public edge: custom domains, certificates and web ACLs.

mod acme;
pub(crate) mod certificate;
pub(crate) mod client_certificate;
pub(crate) mod domain;
pub(crate) mod flags;
mod shared;
pub(crate) mod trust_store;
pub(crate) mod waf;
