//! Reads the files that commands send to the cluster.

pub(crate) mod files;
pub(crate) mod manifests;
