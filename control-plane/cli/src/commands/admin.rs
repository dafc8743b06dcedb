//! Commands that administer the cluster: nodes, backups, operators and the audit trail.

pub(crate) mod audit;
pub(crate) mod cluster;
mod membership;
pub(crate) mod node;
pub(crate) mod operator;
