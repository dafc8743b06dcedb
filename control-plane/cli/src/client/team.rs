//! Teams as a resource kind, and the `--team` flag of operators and grants.

use sluice_proto::model::Kind;

use crate::{
    client::{
        resource_kind::ResourceKind,
        session::{Session, ShowValue},
    },
    error::CliError,
    output::table::{column, rate},
};

pub(crate) const TEAM: ResourceKind = ResourceKind {
    kind: Kind::Team,
    word: "team",
    id_chars: None,
    columns: &[
        column("NAME", "name"),
        column("MAX OBJECTS", "maxObjects"),
        column("MAX PROCESSES", "maxFunctionProcesses"),
        rate("RATE", "rateLimit"),
        rate("MANAGEMENT RATE", "managementRateLimit"),
        column("DESCRIPTION", "description"),
    ],
    absent: &[("allowDefaultCredential", false), ("allowRelay", false)],
};

impl Session {
    /// Returns the request field for a `--team` flag, after checking that the team exists.
    ///
    /// An older release would ignore the field, and an empty value means no team. Either would grant access to the whole cluster.
    pub(crate) async fn checked_team(&self, flag: Option<String>) -> Result<String, CliError> {
        let Some(team) = flag else { return Ok(String::new()) };
        if team.is_empty() {
            return Err(CliError::usage("--team is empty; specify a team from `sluice team list`"));
        }
        self.get(&TEAM, &[&team], ShowValue::No).await?;
        Ok(team)
    }
}
