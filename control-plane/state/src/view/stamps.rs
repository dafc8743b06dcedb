//! Reads and writes the owner IDs of members and artifacts, and derives the owners of rows from before feature level 5.

use sluice_model::{
    level::FIFTH,
    owner::{Owner, OwnerId},
    staging,
};
use sluice_proto::{model::Ownership, raft::Table};

use super::View;
use crate::tables::Tables;

impl<T: Tables + ?Sized> View<T> {
    /// Returns the stamp to store beside the name of `owner`. It is empty for the platform, and below level 5.
    pub fn owner_stamp(&self, owner: &Owner) -> String {
        let team = owner.team().filter(|_| self.level() >= FIFTH);
        team.map(|team| self.team_id(team).to_string()).unwrap_or_default()
    }

    /// Returns the owner of a record with a team's name and a stamp. Without a stamp, that is the present team of that name.
    pub fn stamped_owner(&self, team: &str, stamp: &str) -> OwnerId {
        OwnerId::from_stamp(stamp).unwrap_or_else(|| self.team_id(team))
    }

    /// Returns whether the owner with this ID exists.
    pub fn has_owner(&self, id: &OwnerId) -> bool {
        *id == OwnerId::platform()
            || self.team_settings(OwnerId::name_in(id.as_str())).is_some_and(|team| OwnerId::from_team(&team) == *id)
    }

    /// Returns the ownership of a [legacy row](staging): that of its stack or, if it has outlived the stack, of its last writer.
    pub(super) fn legacy_ownership(
        &self,
        table: Table,
        id: &str,
        team_of_stack: impl Fn(&str) -> String,
    ) -> Option<Ownership> {
        if !staging::TABLES.contains(&table) {
            return None;
        }
        let row = self.all_owners().get(table, &[id])?;
        let (stack, writer) = staging::legacy_origin(table, &row.name)?;
        let stack_team = team_of_stack(stack);
        let team = match self.all_owners().get(Table::Stack, &[stack]) {
            Some(stack) if stack.name != "deleted" || !stack_team.is_empty() => stack_team,
            _ if writer.is_empty() => String::new(),
            None if self.team_settings(writer).is_some() => writer.to_owned(),
            // A team's deletion releases its deleted stacks. What its members wrote must not pass to the platform or to a later team.
            _ => OwnerId::for_deleted_team(writer).to_string(),
        };
        Some(Ownership { named_by_team: !team.is_empty(), team, ..Ownership::default() })
    }
}
