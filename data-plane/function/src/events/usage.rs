//! Divides the capacity of the event queue among owners.
//!
//! Half of each limit is reserved for the owners in equal parts, so that none can be locked out. Any owner can use the other half, so that
//! a large event fits however many teams there are. Without teams, the platform therefore has the whole queue.

use std::collections::HashMap;

use sluice_model::owner::OwnerId;

/// Maximum pending asynchronous events across all functions.
pub(crate) const EVENTS_MAX: usize = 10_000;
/// Maximum pending asynchronous events per function.
const FUNCTION_EVENTS_MAX: usize = 1_000;
/// Maximum total payload bytes of pending asynchronous events.
pub(super) const BYTES_MAX: usize = 64 * 1024 * 1024;

/// The count and size of the pending events.
#[derive(Debug, Default)]
pub(super) struct Usage {
    /// The number of teams in the cluster.
    pub(super) teams: usize,
    by_owner: HashMap<OwnerId, OwnerUsage>,
}

#[derive(Debug, Default)]
struct OwnerUsage {
    by_function: HashMap<String, usize>,
    events: usize,
    bytes: usize,
}

impl Usage {
    pub(super) fn events(&self) -> usize {
        self.by_owner.values().map(|usage| usage.events).sum()
    }

    /// Counts an event and returns true, unless it would exceed a limit.
    pub(super) fn try_add(&mut self, owner: &OwnerId, function: &str, bytes: usize) -> bool {
        let of_function = self.by_owner.get(owner).and_then(|usage| usage.by_function.get(function));
        let fits = of_function.is_none_or(|count| *count < FUNCTION_EVENTS_MAX)
            && self.fits(owner, 1, EVENTS_MAX, |usage| usage.events)
            && self.fits(owner, bytes, BYTES_MAX, |usage| usage.bytes);
        if fits {
            let usage = self.by_owner.entry(owner.clone()).or_default();
            *usage.by_function.entry(function.to_owned()).or_default() += 1;
            (usage.events, usage.bytes) = (usage.events + 1, usage.bytes + bytes);
        }
        fits
    }

    pub(super) fn remove(&mut self, owner: &OwnerId, function: &str, bytes: usize) {
        let Some(usage) = self.by_owner.get_mut(owner) else { return };
        (usage.events, usage.bytes) = (usage.events - 1, usage.bytes - bytes);
        match usage.by_function.get_mut(function) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(usage.by_function.remove(function)),
        }
        if usage.events == 0 {
            self.by_owner.remove(owner);
        }
    }

    fn fits(&self, owner: &OwnerId, added: usize, max: usize, used: fn(&OwnerUsage) -> usize) -> bool {
        let reserved = max / 2 / (self.teams + 1);
        let own = self.by_owner.get(owner).map_or(0, used) + added;
        let others = self.by_owner.iter().filter(|(other, _)| *other != owner).map(|(_, usage)| used(usage));
        let amounts = others.chain([own]);
        let unreserved: usize = amounts.clone().map(|amount| amount.saturating_sub(reserved)).sum();
        amounts.sum::<usize>() <= max && (own <= reserved || unreserved <= max / 2)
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
            let mut usage = Usage { teams, ..Usage::default() };
            assert_eq!(["a", "b", "c", "d"].map(|team| fill(&mut usage, team, bytes)), expected, "{teams} {bytes}");
        }
    }

    #[test]
    fn a_finished_event_frees_the_unreserved_half_for_any_owner() {
        let mut usage = Usage { teams: 3, ..Usage::default() };
        assert_eq!(["a", "b"].map(|team| fill(&mut usage, team, MIB)), [40, 8]);
        usage.remove(&OwnerId::for_new_team("a", "1"), "0", MIB);
        assert_eq!((fill(&mut usage, "b", MIB), usage.events()), (1, 48));
    }
}
