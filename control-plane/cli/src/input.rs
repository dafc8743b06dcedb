//! Reads the files that commands send to the cluster.

pub(crate) mod archive;
pub(crate) mod files;
pub(crate) mod manifests;
pub(crate) mod markdown;
