//! Teams as a resource kind, and the `--team` flags.

use clap::{Args, builder::NonEmptyStringValueParser};
use sluice_model::{
    level::FIFTH,
    owner::{ACTING_TEAM_METADATA, PLATFORM},
    team::is_name,
};
use sluice_proto::{
    admin::StatusRequest,
    model::{Kind, document},
};
use sluice_rpc::admin::cluster_client::ClusterClient;

use crate::{
    client::{
        Client,
        resource_kind::ResourceKind,
        session::{Session, ShowValue},
    },
    error::{CliError, Exit},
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

/// The `--team` flag of the commands for configuration files.
#[derive(Debug, Default, Args)]
pub(crate) struct ActingTeam {
    /// Act within this team, as its members do, or `none` for the platform's own objects; for operators without a team
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    team: Option<String>,
}

impl ActingTeam {
    /// Returns the request field. An older release would ignore it, so the team must have the ID that feature level 4 gives it.
    pub(crate) async fn checked(&self, session: &Session) -> Result<String, CliError> {
        let Some(name) = &self.team else { return Ok(String::new()) };
        if name == PLATFORM {
            return Ok(name.clone());
        }
        match session.get(&TEAM, &[name], ShowValue::No).await?.document.and_then(|document| document.kind) {
            Some(document::Kind::Team(team)) if !team.id.is_empty() => Ok(team.name),
            _ => {
                let message = "--team needs release 0.4.0 on all nodes; upgrade them, or run the command as a member";
                Err(CliError::new(Exit::Failed, "level", message))
            }
        }
    }
}

impl Client {
    /// Returns a client of the same nodes that makes every call within `team`.
    pub(crate) fn for_team(&self, team: &str) -> Result<Self, CliError> {
        let mut client = Self {
            nodes: self.nodes.clone(),
            preferred: self.preferred.clone(),
            probed: self.probed.clone(),
            stale: Default::default(),
            foreign_names: Default::default(),
        };
        client.scope_to_team(team)?;
        Ok(client)
    }

    /// Makes every call within `team`, for the global `--team` flag.
    pub(super) fn scope_to_team(&mut self, team: &str) -> Result<(), CliError> {
        let value = http::HeaderValue::from_bytes(team.as_bytes()).ok().filter(|_| is_name(team) && team != PLATFORM);
        let value = value.ok_or_else(|| {
            CliError::usage(format!(
                "--team needs a team's name, found `{team}`; omit the flag to act for the platform"
            ))
        })?;
        for (_, channel) in &mut self.nodes {
            *channel = channel.clone().with_metadata(ACTING_TEAM_METADATA, value.clone());
        }
        Ok(())
    }
}

impl Session {
    /// Checks that every control node enforces the global `--team` flag. An older release would act for the platform.
    pub(crate) async fn require_team_support(&self) -> Result<(), CliError> {
        let message = StatusRequest { stale: true, ..StatusRequest::default() };
        let send = async |channel, request| ClusterClient::new(channel).status(request).await;
        if self.client.read(self.timeout, message, send).await?.level >= FIFTH {
            return Ok(());
        }
        let message = "--team needs feature level 5 for this command; finish the upgrade, or omit the flag";
        Err(CliError::new(Exit::Failed, "level", message))
    }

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
