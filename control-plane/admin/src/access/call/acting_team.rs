//! Lets an operator without a team make a call within one, as the CLI's `--team` does.

use http::Extensions;
use sluice_identity::TeamMembership;
use sluice_model::level;
use sluice_plan::{
    StateView,
    error::{AdminError, Reason},
};

use crate::access::{principal::Principal, restrictions::is_open_to_members};

/// The team that a request names in its metadata; a request extension.
#[derive(Debug, Clone)]
pub(crate) struct ActingTeam(pub(crate) String);

/// Limits a call of the method at `path` to `team`.
///
/// # Errors
/// The team does not exist, the caller is a member of another one, or the method cannot be limited to a team.
pub(crate) fn limit(
    view: &StateView,
    principal: &Principal,
    path: &str,
    team: &str,
    extensions: &mut Extensions,
) -> Result<(), AdminError> {
    if let Some(own) = principal.team() {
        return if own == team { Ok(()) } else { Err(other_team(own, team)) };
    }
    // An older leader would serve the forwarded call for the platform.
    if view.level() < level::FIFTH {
        let message = "--team needs feature level 5 for this command; finish the upgrade, or omit the flag";
        return Err(AdminError::new(Reason::Level, message));
    }
    require_exists(view, team)?;
    if !is_open_to_members(path) {
        return Err(AdminError::new(Reason::Denied, format!("{path} applies to the whole cluster; omit --team")));
    }
    extensions.insert(TeamMembership::new(team));
    extensions.insert(ActingTeam(team.to_owned()));
    Ok(())
}

pub(super) fn other_team(own: &str, team: &str) -> AdminError {
    AdminError::new(Reason::Denied, format!("a member of team {own} cannot act in team {team}"))
}

pub(super) fn require_exists(view: &StateView, team: &str) -> Result<(), AdminError> {
    view.team_settings(team).map(drop).ok_or_else(|| AdminError::not_found(format!("team {team} does not exist")))
}
