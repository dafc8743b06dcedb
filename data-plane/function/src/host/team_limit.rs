//! Limits the function processes of each team.
//!
//! At its limit, a team's functions take processes from each other, by the rules of the node's limit. They never evict another team's.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Instant;

use sluice_compile::{CompiledTeam, Snapshot};
use sluice_model::Digest;
use sluice_pipeline::SnapshotSource;
use sluice_proto::raft::Table;

use super::Host;
use crate::pool::Pool;

fn belongs_to(pool: &Pool, team: &CompiledTeam) -> bool {
    pool.team.as_ref().is_some_and(|own| own.id == team.id)
}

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
        self.has_teams = teams.count() > 0;
        let current: HashSet<_> = snapshot.local_functions().map(|function| function.digest).collect();
        for (digest, pool) in self.pools.iter_mut().filter(|(_, pool)| snapshot.has_function(pool.name())) {
            pool.is_displaced =
                !current.contains(digest) && teams.owner_id(Table::Function, pool.name()) != pool.owner();
            if !pool.is_displaced {
                pool.team = teams.function_owner(pool.name()).cloned();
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
            if self.is_above_limit(team) {
                self.evict_idle(team);
            }
        }
    }

    fn team_processes(&self, team: &CompiledTeam) -> usize {
        self.pools.values().filter(|pool| belongs_to(pool, team)).map(|pool| pool.running).sum()
    }

    fn is_above_limit(&self, team: &CompiledTeam) -> bool {
        team.processes_max.is_some_and(|max| self.team_processes(team) > max)
    }

    /// Returns a function's team if it has reached its limit.
    pub(super) fn full_team(&self, digest: Digest) -> Option<Arc<CompiledTeam>> {
        let team = self.pools.get(&digest)?.team.as_ref()?;
        (team.processes_max? <= self.team_processes(team)).then(|| Arc::clone(team))
    }

    /// Returns whether a function cannot start a process because of its team's limit. If a call waits, an idle process is stopped for it.
    pub(super) fn waits_for_team(&mut self, digest: Digest, now: Instant) -> bool {
        let Some(team) = self.full_team(digest) else { return false };
        if let Some(pool) = self.pools.get_mut(&digest).filter(|pool| pool.is_called()) {
            pool.crowded(now);
            self.evict_idle(&team);
        }
        true
    }

    fn evict_idle(&mut self, team: &CompiledTeam) {
        let idle = self.pools.iter_mut().filter(|(_, pool)| belongs_to(pool, team) && pool.idle_since().is_some());
        if !self.team_evictions.contains_key(&team.name)
            && let Some((digest, pool)) = idle.min_by_key(|(_, pool)| pool.idle_since())
        {
            pool.end_one();
            self.team_evictions.insert(Arc::clone(&team.name), *digest);
        }
    }

    /// Decides whether a process of a full team stops after its call, for another of the team's functions or because of a lowered limit.
    pub(super) fn yields_to_team(&mut self, digest: Digest, team: &CompiledTeam, now: Instant) -> bool {
        let yields = !self.team_evictions.contains_key(&team.name)
            && (self.is_above_limit(team)
                || self.pools.values_mut().any(|pool| belongs_to(pool, team) && pool.claims_process(now)));
        if yields {
            self.team_evictions.insert(Arc::clone(&team.name), digest);
        }
        yields
    }

    /// Returns whether a function that waits only because of the node's limit claims a process.
    pub(super) fn is_process_claimed(&mut self, now: Instant) -> bool {
        let waiting = self.pools.iter().filter(|(_, pool)| pool.team.is_some() && pool.is_called());
        let blocked: Vec<_> =
            waiting.map(|(digest, _)| *digest).filter(|digest| self.full_team(*digest).is_some()).collect();
        self.pools.iter_mut().any(|(digest, pool)| !blocked.contains(digest) && pool.claims_process(now))
    }
}
