//! Decides which instances leave a stack, and whether their resources are deleted.

use std::collections::BTreeSet;

use super::{Instances, order::dependencies_first};
use crate::stacks::record::{Instance, Retention, Stack, Status};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::stacks::runner) enum Removal {
    Delete,
    /// The resource remains, but no longer belongs to the stack.
    Retain,
    /// The instance is a nested stack that remains, and removes its own old resources.
    CleanUpChild,
}

/// Returns the instances that a successful update has replaced or removed. `declared` has the template's logical IDs.
pub(in crate::stacks::runner) fn after_update(
    instances: &Instances,
    declared: &BTreeSet<&String>,
) -> Vec<(Instance, Removal)> {
    let mut obsolete = Vec::new();
    for instance in instances.all() {
        let is_protected = match instances.current(&instance.logical_id) {
            Some(current) if declared.contains(&instance.logical_id) => {
                if current.id == instance.id {
                    continue;
                }
                current.settings.on_replace != Retention::Delete
            }
            _ => outlives_removal(instances, instance),
        };
        obsolete.push((instance.clone(), by_policy(instance, is_protected)));
    }
    obsolete
}

/// Returns all instances of a stack that is being deleted, or those that a failed operation has created.
pub(in crate::stacks::runner) fn in_teardown(instances: &Instances, stack: &Stack) -> Vec<(Instance, Removal)> {
    let operation = &stack.operation;
    let removal = |instance: &Instance| {
        if undoes_creation(stack) {
            let is_protected = instance.settings.on_delete == Retention::Retain && !operation.retain_except_on_create;
            by_policy(instance, is_protected)
        } else if operation.skipped.contains(&instance.logical_id) {
            Removal::Retain
        } else {
            by_policy(instance, outlives_removal(instances, instance))
        }
    };
    let leaves =
        |instance: &&Instance| stack.status == Status::DeleteInProgress || instance.created_epoch == stack.epoch;
    instances.all().filter(leaves).map(|instance| (instance.clone(), removal(instance))).collect()
}

/// Returns whether the stack deletes resources because the operation that created them has failed.
pub(in crate::stacks::runner) fn undoes_creation(stack: &Stack) -> bool {
    stack.status.is_rollback() || stack.is_deleted_on_failure()
}

/// Returns whether a policy protects an instance whose logical ID leaves the stack. A replaced one has both policies.
fn outlives_removal(instances: &Instances, instance: &Instance) -> bool {
    let replacement = instances.current_sibling(instance);
    instance.settings.on_delete != Retention::Delete
        || replacement.is_some_and(|new| new.settings.on_replace != Retention::Delete)
}

/// A policy does not protect the remains of a failed creation or deletion.
fn by_policy(instance: &Instance, is_protected: bool) -> Removal {
    if is_protected && instance.is_usable() { Removal::Retain } else { Removal::Delete }
}

/// The removals of one phase. An instance comes before those that it depends on.
pub(in crate::stacks::runner) struct RemovalQueue {
    pending: Vec<(Instance, Removal)>,
    /// The logical IDs that an instance which could not be deleted still needs.
    needed: BTreeSet<String>,
    spares_dependencies: bool,
}

impl RemovalQueue {
    /// The `waiting_children` that remain clean up in the same order, because their old resources can depend on these, or the reverse.
    pub(in crate::stacks::runner) fn new(
        status: Status,
        mut removals: Vec<(Instance, Removal)>,
        mut waiting_children: Vec<Instance>,
    ) -> Self {
        waiting_children.retain(|child| removals.iter().all(|(instance, _)| instance.id != child.id));
        removals.extend(waiting_children.into_iter().map(|child| (child, Removal::CleanUpChild)));
        let mut pending = dependencies_first(removals, |(instance, _)| &instance.settings);
        // The records of mappings go last, because they protect the resources that they name.
        pending.sort_by_key(|(instance, _)| !instance.is_mapped);
        Self {
            pending,
            needed: BTreeSet::new(),
            // A cleanup must attempt every instance, so that an obsolete one is never taken for the current one.
            spares_dependencies: matches!(status, Status::DeleteInProgress | Status::RollbackInProgress),
        }
    }

    pub(in crate::stacks::runner) fn pop(&mut self) -> Option<(Instance, Removal)> {
        loop {
            let (instance, removal) = self.pending.pop()?;
            if removal != Removal::Delete || !self.needed.contains(&instance.logical_id) {
                return Some((instance, removal));
            }
            self.needed.extend(instance.settings.dependencies);
        }
    }

    pub(in crate::stacks::runner) fn note_failure(&mut self, instance: &Instance) {
        if self.spares_dependencies {
            self.needed.extend(instance.settings.dependencies.iter().cloned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::fixtures::{EPOCH, instance, instances, stack},
        *,
    };
    use crate::stacks::record::OnFailure;
    use crate::stacks::record::Retention::{Delete, Retain, RetainExceptOnCreate};

    fn with_policies(id: &str, on_delete: Retention, on_replace: Retention) -> Instance {
        let mut instance = instance(id, Status::CreateComplete);
        instance.settings.on_delete = on_delete;
        instance.settings.on_replace = on_replace;
        instance
    }

    fn summary(removals: &[(Instance, Removal)]) -> String {
        let texts: Vec<_> = removals.iter().map(|(instance, removal)| format!("{removal:?} {}", instance.id)).collect();
        texts.join(", ")
    }

    #[test]
    fn an_update_deletes_only_unprotected_instances_that_it_replaced_or_removed() {
        let plain = |id| with_policies(id, Delete, Delete);
        // The template declares only A.
        let cases = [
            (vec![plain("A1")], ""),
            (vec![plain("A1"), plain("A2")], "Delete A1"),
            (vec![with_policies("A1", Retain, Retain), plain("A2")], "Delete A1"),
            (vec![plain("A1"), with_policies("A2", Delete, Retain)], "Retain A1"),
            (vec![with_policies("A1", Retain, Retain), instance("A2", Status::CreateFailed)], "Delete A2"),
            (vec![with_policies("B1", Delete, Retain)], "Delete B1"),
            (vec![with_policies("B1", Retain, Delete)], "Retain B1"),
            (vec![with_policies("B1", RetainExceptOnCreate, Delete)], "Retain B1"),
            (vec![plain("B1"), with_policies("B2", Delete, Retain)], "Retain B1, Delete B2"),
        ];
        let declared = "A".to_owned();
        for (index, (given, expected)) in cases.into_iter().enumerate() {
            assert_eq!(summary(&after_update(&instances(given), &[&declared].into())), expected, "case {index}");
        }
    }

    #[test]
    fn a_rollback_removes_only_new_instances_and_a_deletion_removes_all() {
        let new = |id, policy| Instance { created_epoch: EPOCH, ..with_policies(id, policy, Delete) };
        let given =
            instances([with_policies("A1", Delete, Delete), new("B2", Retain), new("C3", RetainExceptOnCreate)]);
        let rollback = Status::UpdateRollbackCompleteCleanupInProgress;
        let deletion = Status::DeleteInProgress;
        // The status, `OnFailure`, `RetainExceptOnCreate`, and the resource that the request names.
        let cases = [
            (rollback, OnFailure::Rollback, false, "", "Retain B2, Delete C3"),
            (rollback, OnFailure::Rollback, true, "", "Delete B2, Delete C3"),
            (rollback, OnFailure::Rollback, false, "C", "Retain B2, Delete C3"),
            (deletion, OnFailure::Rollback, true, "", "Delete A1, Retain B2, Retain C3"),
            (deletion, OnFailure::Rollback, false, "A", "Retain A1, Retain B2, Retain C3"),
            (deletion, OnFailure::Delete, false, "", "Delete A1, Retain B2, Delete C3"),
        ];
        for (index, (status, on_failure, retain_except_on_create, skipped, expected)) in cases.into_iter().enumerate() {
            let mut stack = stack(status);
            stack.operation.on_failure = on_failure;
            stack.operation.retain_except_on_create = retain_except_on_create;
            stack.operation.skipped.insert(skipped.to_owned());
            assert_eq!(summary(&in_teardown(&given, &stack)), expected, "case {index}");
        }
    }

    #[test]
    fn a_failed_deletion_spares_its_dependencies_except_in_a_cleanup() {
        let cases = [
            (Status::DeleteInProgress, "Delete D4, Delete A1"),
            (Status::UpdateCompleteCleanupInProgress, "Delete D4, Delete C3, Delete B2, Delete A1"),
        ];
        for (status, expected) in cases {
            let removals = [("A1", ""), ("B2", ""), ("C3", "B"), ("D4", "C")].map(|(id, dependency)| {
                let mut instance = instance(id, Status::CreateComplete);
                instance.settings.dependencies.insert(dependency.to_owned());
                (instance, Removal::Delete)
            });
            let mut queue = RemovalQueue::new(status, removals.into(), Vec::new());
            let mut attempts = vec![queue.pop().unwrap()];
            queue.note_failure(&attempts[0].0);
            attempts.extend(std::iter::from_fn(|| queue.pop()));
            assert_eq!(summary(&attempts), expected);
        }
    }
}
