//! What a restore does with each table: the one place that says what is configuration and what is the cluster itself.
//!
//! A restore replaces what is served: APIs, stages, deployments, plans and keys. It keeps what makes the cluster this
//! cluster, so that its nodes stay members, its operators stay able to sign in, and what they did stays on record; as does
//! what alarms have found, so that nobody is told it twice. Beside the tables it keeps the cluster's id, CA, first operator's
//! token and feature level, and the ids of answered requests; it makes a new generation, and forgets the index of changes.
//!
//! A backup of another cluster also brings its history: see [`is_history`].

use sluice_proto::raft::Table;

/// What becomes of a table's rows in a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnRestore {
    /// Configuration: the rows of the backup take the place of the cluster's.
    Replaced,
    /// Made anew from rows that were replaced.
    Derived,
    /// The cluster's own: its rows stay, those of the backup are left aside.
    Kept,
    /// What was found of alarms: the cluster's rows stay for each alarm of which it has found something, since who was told is told no
    /// more. Of other alarms there is what the backup has; what is of no alarm goes.
    Merged,
}

impl OnRestore {
    /// Whether rows of the backup come into the cluster.
    pub fn takes_rows(self) -> bool {
        matches!(self, Self::Replaced | Self::Merged)
    }
}

/// What a restore does with `table`.
pub fn on_restore(table: Table) -> OnRestore {
    match table {
        Table::Stage
        | Table::Deployment
        | Table::Part
        | Table::Content
        | Table::Plan
        | Table::Domain
        | Table::Account
        | Table::VpcLink
        | Table::Function
        | Table::Credential
        | Table::IamPolicy
        | Table::IamUser
        | Table::IamAccessKey
        | Table::IamRole
        | Table::Setting
        | Table::RestApi
        | Table::Resource
        | Table::Method
        | Table::Model
        | Table::RequestValidator
        | Table::Authorizer
        | Table::GatewayResponse
        | Table::ApiKey
        | Table::PlanKey
        | Table::Owned
        | Table::Alarm => OnRestore::Replaced,
        Table::KeyView => OnRestore::Derived,
        Table::AlarmState | Table::AlarmTransition => OnRestore::Merged,
        Table::Unspecified
        | Table::Node
        | Table::JoinToken
        | Table::RemovedNode
        | Table::Probe
        | Table::Operator
        | Table::Audit
        | Table::RefusedCall
        // What was used stays used: an older count would let it be used again.
        | Table::Usage
        | Table::Quota
        | Table::UsageProcess
        | Table::UsageAnswer
        | Table::AlarmsJudged => OnRestore::Kept,
    }
}

/// Whether `table` holds history: usage, quota state or the audit trail.
///
/// A restore never replaces these rows. If the backup is from another cluster, its rows are merged into them. The cluster's
/// own backups hold nothing that the cluster lacks.
pub fn is_history(table: Table) -> bool {
    matches!(table, Table::Usage | Table::Quota | Table::UsageProcess | Table::Audit | Table::RefusedCall)
}

/// Every table that this release knows.
pub(crate) fn tables() -> impl Iterator<Item = Table> {
    (0..=u8::MAX).filter_map(|table| Table::try_from(i32::from(table)).ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::{VISIBLE, is_always_visible, is_visible_by_reference};

    #[test]
    fn what_data_nodes_see_is_replaced_or_made_of_what_is() {
        for table in tables().filter(|table| is_always_visible(*table) || is_visible_by_reference(*table)) {
            assert!(VISIBLE.contains(&table));
            assert_ne!(
                on_restore(table),
                OnRestore::Kept,
                "{table:?}: a new generation begins with none of the old rows"
            );
        }
    }
}
