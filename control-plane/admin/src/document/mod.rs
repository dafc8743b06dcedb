//! Typed access to stored documents: resource kinds, reads, schemas, patches, IDs and secrets.

pub(crate) mod ids;
pub(crate) mod patch;
pub(crate) mod read;
mod rejection;
pub(crate) mod resource_kind;
pub(crate) mod schema;
pub(crate) mod secrets;
