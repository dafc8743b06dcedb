//! The rules for stacks that a team's view of the state does not enforce by itself.

use sluice_proto::{model::Team, raft::Table};

use super::{
    errors::{invalid, rejection},
    record::{Export, Stack},
    store::{IDLE, RUNNING, State},
};
use crate::error::Result;

/// The stacks that the CDK and SAM find by name, with the commands that create them. All teams use the same ones.
const BOOTSTRAP_STACKS: [(&str, &str); 2] =
    [("CDKToolkit", "cdk bootstrap"), ("aws-sam-cli-managed-default", "sam package --resolve-s3")];

impl Export {
    pub(super) fn stack_key(&self) -> &str {
        self.stack_id.rsplit('/').next().unwrap_or_default()
    }
}

impl State {
    /// Returns the team to which this state is restricted.
    pub(super) fn team(&self) -> Option<Team> {
        self.0.read(|view| view.team_settings(view.team()?))
    }

    pub(super) fn team_of(&self, stack_key: &str) -> Option<String> {
        self.0.read(|view| view.owner_of(Table::Stack, &[stack_key]))
    }

    pub(super) fn is_visible(&self, export: &Export) -> bool {
        self.0.team().is_none() || self.team_of(export.stack_key()).as_deref() == self.0.team()
    }

    /// Names another stack in a message about `stack`, unless the team of `stack` may not see it.
    pub(super) fn name_for(&self, stack: &Stack, other_key: &str) -> Result<String> {
        let team = self.team_of(&stack.key);
        let other = self.stack_by_key(other_key)?.filter(|_| team.is_none() || team == self.team_of(other_key));
        Ok(other.map_or_else(|| "(outside the team)".to_owned(), |other| other.name))
    }

    /// Lifts the team restriction if `name` is a bootstrap stack. Use the result only to describe that stack.
    pub(super) fn for_describing(self, name: &str) -> Self {
        if is_bootstrap(name) { Self(self.0.for_team(None)) } else { self }
    }

    /// Checks that the caller's team, if any, may create a stack with this name.
    pub(super) fn check_team_may_create(&self, name: &str) -> Result<()> {
        let Some(team) = self.team() else { return Ok(()) };
        if let Some((_, command)) = BOOTSTRAP_STACKS.iter().find(|(known, _)| *known == name) {
            return Err(invalid(format!("All teams share the stack {name}; ask an admin to run `{command}`")));
        }
        let count = self.stack_keys(IDLE).len() + self.stack_keys(RUNNING).len();
        if team.max_objects.is_some_and(|limit| count >= limit as usize) {
            let message = format!("Team {} has {count} stacks, which is its limit; delete one first", team.name);
            return Err(rejection("LimitExceededException", message));
        }
        Ok(())
    }
}

fn is_bootstrap(name: &str) -> bool {
    BOOTSTRAP_STACKS.iter().any(|(known, _)| *known == name)
}
