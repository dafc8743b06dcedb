//! Follows the teams that own functions, and applies a lowered limit to the processes that already run.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use sluice_compile::Snapshot;
use sluice_pipeline::SnapshotSource;

use super::Host;
use crate::pool::is_above_limit;

impl Host {
    /// Applies a changed configuration's owners and limits. Call this before anything that can start a process.
    pub(super) fn follow_teams(&mut self, source: &dyn SnapshotSource) {
        let version = Some(source.version());
        if std::mem::replace(&mut self.teams_version, version) != version
            && let Some(served) = source.load()
        {
            self.update_teams(&served.snapshot);
        }
    }

    /// Reads the current teams and their limits. The pool of a deleted function never passes to the next owner of its name.
    pub(super) fn update_teams(&mut self, snapshot: &Snapshot) {
        let teams = &snapshot.teams;
        self.backlog.set_teams(teams.count());
        self.capacity.has_teams = teams.count() > 0;
        let current: HashSet<_> = snapshot.local_functions().map(|function| function.digest).collect();
        for (digest, pool) in &mut self.pools {
            let Some(owner) = snapshot.for_function(pool.name()) else { continue };
            pool.is_displaced = !current.contains(digest) && owner.id() != pool.owner();
            if !pool.is_displaced {
                pool.team = owner.team().cloned();
            }
        }
    }

    /// Stops the idle processes above each team's limit, which may have been lowered.
    pub(super) fn trim_teams(&mut self) {
        let teams: HashMap<_, _> = self
            .pools
            .values()
            .filter_map(|pool| pool.team.clone())
            .map(|team| (Arc::clone(&team.name), team))
            .collect();
        for team in teams.values() {
            while is_above_limit(&self.pools, team)
                && let Some(pool) = self
                    .pools
                    .values_mut()
                    .filter(|pool| pool.belongs_to(team) && pool.idle_since().is_some())
                    .min_by_key(|pool| pool.idle_since())
            {
                pool.end_one();
            }
        }
    }
}
