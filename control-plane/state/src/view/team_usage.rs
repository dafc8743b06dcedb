//! Reads the counters of what a team uses. These reads ignore the view's team scope.

use sluice_proto::raft::Table;

use super::View;
use crate::{keys::RowId, rows, tables::Tables, team_scope::Unscoped};

/// A quantity that the state machine maintains for each team at feature level 4.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum TeamCounter {
    /// The size of the team's documents, API definitions and deployments.
    ConfigurationBytes,
    /// The size of the distinct code archives that the team's functions and layers use.
    CodeBytes,
    /// The number of alarms.
    Alarms,
    /// The number of targets of VPC links that have a health check.
    CheckedTargets,
    /// The number of layers that remain only to record their last version number. They do not count as objects.
    EmptiedLayers,
}

impl TeamCounter {
    /// Returns the last component of the counter's stored key.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Self::ConfigurationBytes => "configuration",
            Self::CodeBytes => "code",
            Self::Alarms => "alarms",
            Self::CheckedTargets => "checked-targets",
            Self::EmptiedLayers => "emptied-layers",
        }
    }
}

impl<T: Tables + ?Sized> View<T> {
    /// Returns the value of one of a team's counters.
    pub fn team_usage(&self, team: &str, counter: TeamCounter) -> u64 {
        let id = RowId::of_parts(Table::TeamUsage, &[team, counter.key()]);
        rows::stored(&Unscoped(&self.0), &id).map_or(0, |row| rows::decode(row.document))
    }

    /// Returns the size of a team's configuration and code.
    pub fn team_stored_bytes(&self, team: &str) -> u64 {
        self.team_usage(team, TeamCounter::ConfigurationBytes) + self.team_usage(team, TeamCounter::CodeBytes)
    }
}
