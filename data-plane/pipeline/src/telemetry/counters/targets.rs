//! What is counted of the targets of VPC links: calls by address, and whether they are called now.
//!
//! Promise: cores tell of their targets once a second, and only then is something locked.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, PoisonError};

use sluice_integrate::TargetCalls;

use super::CoreTally;
use crate::telemetry::resource_limit::Bound;

/// Targets of VPC links that a core counts by address; what comes later is not counted.
pub const TARGETS_TALLIED_MAX: usize = 1_000;

/// Names a target of a VPC link: the id of the link, where the target is.
pub type TargetName = (Arc<str>, SocketAddr);

/// What is known of a target of a VPC link.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct TargetTally {
    /// Requests that it was sent.
    pub calls: u64,
    /// Those of them that it did not answer, or with a status of 500 or more.
    pub failed: u64,
    /// Whether it is called; `None`: its link is not in use, or has it no more.
    pub is_healthy: Option<bool>,
}

impl CoreTally {
    /// Adds what was seen of targets; those that are not among them have gone.
    pub fn see_targets(&self, seen: &[TargetCalls]) {
        let mut targets = self.targets.lock().unwrap_or_else(PoisonError::into_inner);
        targets.values_mut().for_each(|target| target.is_healthy = None);
        for TargetCalls { vpc_link, address, calls, failed, is_healthy } in seen {
            let name = (Arc::clone(vpc_link), *address);
            if targets.len() >= TARGETS_TALLIED_MAX && !targets.contains_key(&name) {
                targets.retain(|_, target| target.is_healthy.is_some());
            }
            if targets.len() >= TARGETS_TALLIED_MAX && !targets.contains_key(&name) {
                self.hit(Bound::Targets);
                continue;
            }
            let target = targets.entry(name).or_default();
            target.calls += calls;
            target.failed += failed;
            target.is_healthy = Some(*is_healthy);
        }
    }
}

/// Sums up what all cores know of targets. A target is healthy when all that call it find it so.
pub fn summarise_targets<'a>(cores: impl IntoIterator<Item = &'a Arc<CoreTally>>) -> BTreeMap<TargetName, TargetTally> {
    let mut sums = BTreeMap::<_, TargetTally>::new();
    for core in cores {
        let targets = core.targets.lock().unwrap_or_else(PoisonError::into_inner);
        for (name, target) in targets.iter() {
            let sum = sums.entry(name.clone()).or_default();
            sum.calls += target.calls;
            sum.failed += target.failed;
            sum.is_healthy =
                [sum.is_healthy, target.is_healthy].into_iter().flatten().reduce(|one, other| one && other);
        }
    }
    sums
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn targets_that_have_gone_make_room_and_others_are_not_counted_when_there_is_none() {
        let core = Arc::new(CoreTally::default());
        let seen = |host: u32, is_healthy| TargetCalls {
            vpc_link: "abc123".into(),
            address: SocketAddr::from((Ipv4Addr::from(host), 80)),
            calls: 2,
            failed: 1,
            is_healthy,
        };
        let count = u32::try_from(TARGETS_TALLIED_MAX).unwrap();
        let all: Vec<_> = (0..count).map(|host| seen(host, true)).collect();
        core.see_targets(&all);
        core.see_targets(&[&all[..], &[seen(count, true)]].concat());
        assert_eq!((summarise_targets([&core]).len(), core.bounds[Bound::Targets as usize].get()), (all.len(), 1));
        core.see_targets(&[seen(0, true), seen(count, false)]);
        let sums = summarise_targets([&core, &core]);
        let told: Vec<_> = sums.values().map(|target| (target.calls, target.failed, target.is_healthy)).collect();
        assert_eq!(told, [(12, 6, Some(true)), (4, 2, Some(false))]);
    }
}
