//! Divides the capacity of the event queue among owners.

use std::collections::{BTreeSet, HashMap};

use sluice_model::{fair_share::FairShare, owner::OwnerId};

/// Maximum pending asynchronous events across all functions.
pub(crate) const EVENTS_MAX: usize = 10_000;
/// Maximum pending asynchronous events per function.
const FUNCTION_EVENTS_MAX: usize = 1_000;
/// Maximum total payload bytes of pending asynchronous events.
pub(super) const BYTES_MAX: usize = 64 * 1024 * 1024;

/// The count and size of the pending events.
#[derive(Debug)]
pub(super) struct Usage {
    events: FairShare<OwnerId>,
    bytes: FairShare<OwnerId>,
    by_function: HashMap<(OwnerId, String), usize>,
    function_events_max: usize,
}

impl Default for Usage {
    fn default() -> Self {
        Self::divided_by(1)
    }
}

impl Usage {
    /// Creates a count whose limits are a fraction of the queue's.
    pub(super) fn divided_by(divisor: usize) -> Self {
        let mut usage = Self {
            events: FairShare::new((EVENTS_MAX / divisor) as u64),
            bytes: FairShare::new((BYTES_MAX / divisor) as u64),
            by_function: HashMap::new(),
            function_events_max: FUNCTION_EVENTS_MAX / divisor,
        };
        usage.set_teams(0);
        usage
    }

    /// Sets the number of teams in the cluster. Without any, the platform has the whole queue.
    pub(super) fn set_teams(&mut self, teams: usize) {
        self.events.set_users(Some(teams as u64 + 1));
        self.bytes.set_users(Some(teams as u64 + 1));
    }

    pub(super) fn events(&self) -> usize {
        self.events.total() as usize
    }

    /// Returns the sorted names of the functions that have events.
    pub(super) fn functions(&self) -> BTreeSet<&str> {
        self.by_function.keys().map(|(_, name)| name.as_str()).collect()
    }

    /// Counts an event and returns true, unless it would exceed a limit.
    pub(super) fn try_add(&mut self, owner: &OwnerId, function: &str, bytes: usize) -> bool {
        let key = (owner.clone(), function.to_owned());
        let fits = self.by_function.get(&key).is_none_or(|count| *count < self.function_events_max)
            && self.events.admits(owner, 1)
            && self.bytes.admits(owner, bytes as u64);
        if fits {
            *self.by_function.entry(key).or_default() += 1;
            self.events.add(owner, 1);
            self.bytes.add(owner, bytes as u64);
        }
        fits
    }

    pub(super) fn remove(&mut self, owner: &OwnerId, function: &str, bytes: usize) {
        self.events.remove(owner, 1);
        self.bytes.remove(owner, bytes as u64);
        let key = (owner.clone(), function.to_owned());
        match self.by_function.get_mut(&key) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(self.by_function.remove(&key)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1024 * 1024;

    /// Adds events for different functions until one is rejected, and returns their number.
    fn fill(usage: &mut Usage, team: &str, bytes: usize) -> usize {
        let owner = OwnerId::for_new_team(team, "1");
        (0..=EVENTS_MAX).take_while(|number| usage.try_add(&owner, &number.to_string(), bytes)).count()
    }

    #[test]
    fn every_owner_has_a_share_that_the_others_cannot_take() {
        for (teams, bytes, expected) in [
            (0, MIB, [64, 0, 0, 0]),
            (0, 0, [10_000, 0, 0, 0]),
            (3, MIB, [40, 8, 8, 8]),
            (3, 0, [6_250, 1_250, 1_250, 1_250]),
            (999, 8 * MIB, [4, 0, 0, 0]),
        ] {
            let mut usage = Usage::default();
            usage.set_teams(teams);
            assert_eq!(["a", "b", "c", "d"].map(|team| fill(&mut usage, team, bytes)), expected, "{teams} {bytes}");
        }
    }

    #[test]
    fn a_finished_event_frees_the_unreserved_half_for_any_owner() {
        let mut usage = Usage::default();
        usage.set_teams(3);
        assert_eq!(["a", "b"].map(|team| fill(&mut usage, team, MIB)), [40, 8]);
        usage.remove(&OwnerId::for_new_team("a", "1"), "0", MIB);
        assert_eq!((fill(&mut usage, "b", MIB), usage.events()), (1, 48));
    }
}
