//! Reads teams and the ownership of objects. These reads ignore the view's team scope.

use std::sync::Arc;

use prost::Message;
use sluice_model::network::NetworkPolicy;
use sluice_model::team::{kind_name, ownership_table, owning_object};
use sluice_proto::{
    model::{Ownership, Team},
    raft::{RowRef, Table},
};

use super::View;
use crate::{
    keys::{self, RowId},
    rows,
    tables::{Tables, prefix_end},
    team_scope::{TeamScope, Unscoped},
};

impl<T: Tables + ?Sized> View<T> {
    /// Returns the team that this view is restricted to.
    pub fn team(&self) -> Option<&str> {
        self.0.scope().map(|(team, _)| team)
    }

    /// Returns a view of all teams' rows.
    pub fn unscoped(&self) -> View<Unscoped<'_, T>> {
        View(Unscoped(&self.0))
    }

    /// Returns the state as `team` sees it.
    pub fn for_team(&self, team: Option<&str>) -> View<TeamScope<Unscoped<'_, T>>> {
        View(TeamScope::new(Unscoped(&self.0), team))
    }

    /// Returns the document of a team.
    pub fn team_settings(&self, name: &str) -> Option<Team> {
        self.unscoped_document(Table::Team, &[name])
    }

    /// Returns the teams of an object. The result is empty if it has none, or does not exist.
    pub fn ownership(&self, table: Table, id: &str) -> Ownership {
        kind_name(table)
            .and_then(|kind| self.unscoped_document(ownership_table(table), &[kind, id]))
            .unwrap_or_default()
    }

    /// Returns the team that owns a row or its parent.
    pub fn owner_of<S: AsRef<str>>(&self, table: Table, key: &[S]) -> Option<String> {
        let (table, id) = owning_object(table, key)?;
        Some(self.ownership(table, id).team).filter(|team| !team.is_empty())
    }

    /// Returns the network limits of the team that owns an object.
    pub fn network_policy(&self, table: Table, id: &str) -> Option<Arc<NetworkPolicy>> {
        Some(Arc::new(NetworkPolicy::from_team(&self.team_settings(&self.owner_of(table, &[id])?)?)))
    }

    /// Returns the sorted IDs of the objects in `table` that `team` owns or shares.
    pub fn ids_of_team(&self, team: &str, table: Table) -> Vec<String> {
        let Some(prefix) = keys::team_objects(team, table) else { return Vec::new() };
        let tables = Unscoped(&self.0);
        let index = tables.scan(&prefix, &prefix_end(&prefix));
        index.map(|(key, _)| String::from_utf8_lossy(&key[prefix.len()..]).into_owned()).collect()
    }

    /// Returns the number of objects that count towards a team's limit.
    pub fn team_object_count(&self, team: &str) -> u64 {
        self.unscoped_document(Table::TeamObjectCount, &[team]).unwrap_or_default()
    }

    /// Returns the rows that a row refers to.
    pub fn refs_from<S: AsRef<str>>(&self, table: Table, key: &[S]) -> Vec<RowRef> {
        rows::stored(&Unscoped(&self.0), &RowId::of_parts(table, key)).map(|row| row.refs).unwrap_or_default()
    }

    fn unscoped_document<M: Message + Default>(&self, table: Table, key: &[&str]) -> Option<M> {
        M::decode(rows::stored(&Unscoped(&self.0), &RowId::of_parts(table, key))?.document).ok()
    }
}
