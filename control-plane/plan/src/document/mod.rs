//! Typed access to stored documents: resource kinds, reads, schemas, patches and IDs.

pub(crate) mod canary;
pub(crate) mod change;
pub mod code;
pub mod code_check;
pub mod ids;
pub(crate) mod lost_fields;
pub mod patch;
pub mod read;
mod rejection;
pub mod resource_kind;
pub mod schema;
