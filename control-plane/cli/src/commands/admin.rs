//! Commands that administer the cluster: nodes, backups, operators, teams and the audit trail.

pub(crate) mod audit;
pub(crate) mod cluster;
mod membership;
pub(crate) mod node;
pub(crate) mod operator;
pub(crate) mod team;
