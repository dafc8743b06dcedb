//! The module paths that the files included from `sluice-admin` expect.

pub(crate) mod resource_kind;

pub(crate) use crate::taken::{patch, schema};
