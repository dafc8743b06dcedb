//! Orders the changes to keys and plans, so that no commit takes access from a valid key or grants access that neither the old
//! nor the new state has. Each step is checked against what was really committed, so this also holds after a step has failed.

use std::collections::{BTreeMap, BTreeSet};

/// Stages, each as `API/NAME`.
pub(super) type Stages = BTreeSet<String>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct KeyAccess {
    pub(super) enabled: bool,
    pub(super) plans: BTreeSet<String>,
}

/// Keys and plans by ID. A key that is replaced by one with the same value remains under its old ID.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct AccessState {
    pub(super) keys: BTreeMap<String, KeyAccess>,
    pub(super) plans: BTreeMap<String, Stages>,
}

#[derive(Debug)]
pub(super) enum Step {
    /// Changes of keys, each of which is safe alone.
    Independent(AccessState),
    /// Changes that are safe only in one commit.
    Atomic(AccessState),
    /// Changes that must not be made, with the reason.
    Rejection(AccessState, String),
}

pub(super) struct Transition {
    current: AccessState,
    pending: AccessState,
    /// The stages that each key must reach at all times.
    required: BTreeMap<String, Stages>,
    /// The stages that each key may reach.
    allowed: BTreeMap<String, Stages>,
}

impl Transition {
    /// `on_aws` has the stages that each key reaches there.
    pub(super) fn new(current: AccessState, pending: AccessState, on_aws: &BTreeMap<String, Stages>) -> Self {
        let mut transition = Self { current, pending, required: BTreeMap::new(), allowed: BTreeMap::new() };
        for id in transition.current.keys.keys().chain(transition.pending.keys.keys()) {
            let present = transition.reach(id, &AccessState::default()).unwrap_or_default();
            let planned = transition.reach(id, &transition.pending).unwrap_or_else(|_| present.clone());
            let valid = &planned | on_aws.get(id).unwrap_or(&Stages::new());
            transition.required.insert(id.clone(), &present & &valid);
            transition.allowed.insert(id.clone(), &present | &planned);
        }
        transition
    }

    /// Rejects every change that would give the key `id` one of `stages`.
    pub(super) fn forbid(&mut self, id: &str, stages: &Stages) {
        if let Some(allowed) = self.allowed.get_mut(id) {
            allowed.retain(|stage| !stages.contains(stage));
        }
    }

    /// Removes the next step from the pending changes. The caller reports its committed parts with [`Self::confirm`].
    pub(super) fn next_step(&mut self) -> Option<Step> {
        let step = self.choose()?;
        let (Step::Independent(changes) | Step::Atomic(changes) | Step::Rejection(changes, _)) = &step;
        self.pending.keys.retain(|id, _| !changes.keys.contains_key(id));
        self.pending.plans.retain(|id, _| !changes.plans.contains_key(id));
        Some(step)
    }

    pub(super) fn confirm(&mut self, changes: AccessState) {
        self.current.keys.extend(changes.keys);
        self.current.plans.extend(changes.plans);
    }

    fn choose(&self) -> Option<Step> {
        let mut plans = self.pending.plans.keys().map(|id| self.pending.select([], [id]));
        if let Some(plan) = plans.find(|plan| self.check(plan).is_ok()) {
            return Some(Step::Atomic(plan));
        }
        let is_safe = |id: &&String| self.check_key(id, &self.pending.select([*id], [])).is_ok();
        let keys = self.pending.select(self.pending.keys.keys().filter(is_safe), []);
        if !keys.keys.is_empty() {
            return Some(Step::Independent(keys));
        }
        for id in self.pending.keys.keys() {
            if let Err(reason) = self.check_key(id, &self.pending) {
                return Some(Step::Rejection(self.pending.select([id], []), reason));
            }
        }
        let group = self.group(self.pending.plans.keys().next()?);
        Some(match self.check(&group) {
            Ok(()) => Step::Atomic(group),
            Err(reason) => Step::Rejection(group.select([], group.plans.keys()), reason),
        })
    }

    /// Returns the pending changes that are connected to a plan's through common keys.
    fn group(&self, plan_id: &String) -> AccessState {
        let mut plans = BTreeSet::from([plan_id]);
        let mut keys = BTreeSet::new();
        loop {
            let count = plans.len();
            for id in self.current.keys.keys().chain(self.pending.keys.keys()) {
                let versions = self.current.keys.get(id).into_iter().chain(self.pending.keys.get(id));
                let own: BTreeSet<_> = versions.flat_map(|key| &key.plans).collect();
                if !own.is_disjoint(&plans) {
                    keys.insert(id);
                    plans.extend(own.into_iter().filter(|id| self.pending.plans.contains_key(*id)));
                }
            }
            if plans.len() == count {
                return self.pending.select(keys, plans);
            }
        }
    }

    fn check(&self, changes: &AccessState) -> Result<(), String> {
        let is_affected = |key: &KeyAccess| key.plans.iter().any(|id| changes.plans.contains_key(id));
        let members = self.current.keys.iter().filter(|(_, key)| is_affected(key));
        members.chain(&changes.keys).try_for_each(|(id, _)| self.check_key(id, changes))
    }

    fn check_key(&self, id: &str, changes: &AccessState) -> Result<(), String> {
        let reached = self.reach(id, changes)?;
        if let Some(stage) = self.required[id].difference(&reached).next() {
            return Err(format!("key {id} is valid for stage {stage}, but would lose access to it"));
        }
        match reached.difference(&self.allowed[id]).next() {
            Some(stage) => Err(format!("key {id} would gain access to stage {stage}, which it does not have here")),
            None => Ok(()),
        }
    }

    /// Returns the stages that a key reaches after `changes`. Fails if the cluster would reject that state.
    fn reach(&self, id: &str, changes: &AccessState) -> Result<Stages, String> {
        let Some(key) = changes.keys.get(id).or(self.current.keys.get(id)) else { return Ok(Stages::new()) };
        let mut plan_by_stage = BTreeMap::new();
        for plan in &key.plans {
            for stage in changes.plans.get(plan).or(self.current.plans.get(plan)).into_iter().flatten() {
                if let Some(other) = plan_by_stage.insert(stage.clone(), plan) {
                    return Err(format!(
                        "key {id} would be in plans {other} and {plan}, which both cover stage {stage}"
                    ));
                }
            }
        }
        Ok(if key.enabled { plan_by_stage.into_keys().collect() } else { Stages::new() })
    }
}

impl AccessState {
    pub(super) fn members(&self, plan_id: &str) -> BTreeSet<&String> {
        self.keys.iter().filter(|(_, key)| key.plans.contains(plan_id)).map(|(id, _)| id).collect()
    }

    /// Returns the keys and plans with the given IDs.
    pub(super) fn select<'a>(
        &self,
        keys: impl IntoIterator<Item = &'a String>,
        plans: impl IntoIterator<Item = &'a String>,
    ) -> Self {
        Self {
            keys: keys.into_iter().filter_map(|id| Some((id.clone(), self.keys.get(id)?.clone()))).collect(),
            plans: plans.into_iter().filter_map(|id| Some((id.clone(), self.plans.get(id)?.clone()))).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    fn random_state(random: &mut StdRng) -> AccessState {
        let mut state = AccessState::default();
        for plan in ["p", "q", "r", "s"] {
            let stages = ["a", "b", "c"].into_iter().filter(|_| random.random_bool(0.4));
            state.plans.insert(plan.to_owned(), stages.map(str::to_owned).collect());
        }
        for id in ["k", "l", "m"] {
            let mut key = KeyAccess { enabled: random.random_bool(0.8), ..KeyAccess::default() };
            for (plan, stages) in &state.plans {
                if random.random_bool(0.5) && key.plans.iter().all(|other| state.plans[other].is_disjoint(stages)) {
                    key.plans.insert(plan.clone());
                }
            }
            state.keys.insert(id.to_owned(), key);
        }
        state
    }

    fn access(state: &AccessState, id: &str) -> Stages {
        let key = &state.keys[id];
        let listed: Vec<_> = key.plans.iter().flat_map(|plan| state.plans[plan].clone()).collect();
        let stages: Stages = listed.iter().cloned().collect();
        assert_eq!(listed.len(), stages.len(), "key {id} has two plans for one stage");
        if key.enabled { stages } else { Stages::new() }
    }

    #[test]
    fn no_step_takes_access_from_a_valid_key_or_grants_more() {
        for seed in 0..2_000 {
            let mut random = StdRng::seed_from_u64(seed);
            let old = random_state(&mut random);
            let new = random_state(&mut random);
            let on_aws = new.keys.keys().map(|id| (id.clone(), access(&new, id))).collect();
            let has_failures = seed % 2 == 1;
            let mut transition = Transition::new(old.clone(), new.clone(), &on_aws);
            while let Some(step) = transition.next_step() {
                if let Step::Independent(changes) | Step::Atomic(changes) = step
                    && !(has_failures && random.random_bool(0.3))
                {
                    transition.confirm(changes);
                }
                for (id, after) in &on_aws {
                    let before = access(&old, id);
                    let now = access(&transition.current, id);
                    assert!(now.is_superset(&(&before & after)), "seed {seed}: key {id} lost access");
                    assert!(now.is_subset(&(&before | after)), "seed {seed}: key {id} gained access");
                }
            }
            assert!(has_failures || transition.current == new, "seed {seed}");
        }
    }
}
