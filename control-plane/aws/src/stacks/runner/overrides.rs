//! Applies the decisions about skips and mappings to the whole tree of a stack, and to the other stacks of the cluster.

use sluice_plan::links::address::{self, Form};

use super::{
    decision::{
        Instances, indirect, overrides,
        retention::{self, Claim, Placed},
    },
    run::Run,
};
use crate::{
    error::{OperationError, Result},
    stacks::{
        errors::invalid,
        evaluation::Evaluation,
        outside,
        record::{Instance, Settings, Stack, Status, treatment::SKIPPED_ARN},
        resources::apis::endpoint,
    },
};

impl Run {
    /// Rejects a loss of data, if the cluster's settings and not the template may have caused it. The resources that `instance` reads
    /// have been deployed before it, so their records show that.
    pub(super) fn check_loss(&self, instance: &Instance, target: &Settings, verb: &str) -> Result<()> {
        let started_ms = self.outermost_start_ms()?;
        for (stack, instances) in &self.tree()? {
            let changed = overrides::changed_override(instances, stack.epoch);
            if let Some(cause) = changed.or_else(|| overrides::added_mapping(instances, instance, started_ms)) {
                return Err(invalid(format!(
                    "This update would {verb} {}, while a skip or mapping of {cause} changes. Restore that setting. If a change of \
                     the template is the cause, deploy the two changes separately",
                    instance.physical_id()
                )));
            }
            let has_moved =
                |api: &&Instance| api.physical.iter().any(|physical| endpoint::has_moved(physical, stack.epoch));
            if let Some(api) = instances.all().find(has_moved) {
                return Err(moved_address(&api.logical_id, instance, verb));
            }
            // The outputs of a nested stack have the new addresses at once.
            let former_gateway = stack.previous.as_ref().and_then(|previous| previous.gateway.as_ref());
            let has_new_gateway = former_gateway.is_some_and(|former| stack.version.gateway.as_ref() != Some(former));
            if has_new_gateway
                && stack.parent_id.is_some()
                && stack.outputs.iter().any(|output| has_cluster_address(&output.value))
            {
                return Err(moved_address(&format!("an API of {}", stack.name), instance, verb));
            }
        }
        self.check_indirect_loss(instance, target, verb)
    }

    /// Returns the start of the outermost running operation. A nested stack can be updated without its root.
    fn outermost_start_ms(&self) -> Result<u64> {
        let ancestors = self.state()?.ancestors(&self.stack);
        let outermost = ancestors.iter().take_while(|stack| stack.status.is_running()).last();
        Ok(outermost.map_or(self.stack.operation.started_ms, |stack| stack.operation.started_ms))
    }

    /// Rejects a loss of data while a value from a parameter store or another stack changes. The origin of such a value is unknown, so
    /// any deployed mapping may be the cause.
    fn check_indirect_loss(&self, instance: &Instance, target: &Settings, verb: &str) -> Result<()> {
        let tree = self.tree()?;
        let mut outdated = indirect::outdated_references(&instance.settings, target);
        for (stack, instances) in &tree {
            outdated.extend(indirect::outdated_inputs(stack, instances));
        }
        if outdated.is_empty() {
            return Ok(());
        }
        if outdated.iter().copied().any(has_cluster_address) {
            return Err(moved_address("an API in a parameter or another stack's output", instance, verb));
        }
        let ends_skip = outdated.iter().any(|value| value.contains(SKIPPED_ARN));
        if !ends_skip && !self.state()?.stacks()?.iter().any(indirect::has_mapping) {
            return Ok(());
        }
        Err(invalid(format!(
            "This update would {verb} {}, while an SSM parameter, a secret or another stack's output has a new value, which a \
             changed skip or mapping may have caused. Restore the value. To proceed instead, set UpdateReplacePolicy: Retain for \
             a replacement, or give {} a new logical ID, which deletes it",
            instance.physical_id(),
            instance.logical_id
        )))
    }

    /// Checks the resources that a condition removes. In a nested stack, a condition can depend on the parent's resources.
    pub(super) fn check_conditions(&self, evaluation: &Evaluation) -> Result<()> {
        let declared = evaluation.document["Resources"].as_object().into_iter().flatten();
        let excluded = declared.filter(|(id, _)| evaluation.template.resource(id).is_none());
        let mut existing = excluded.filter_map(|(id, _)| self.instances.current(id));
        match existing.find(|instance| overrides::loses_data(instance, instance.settings.on_delete)) {
            Some(instance) if self.stack.is_run_by_parent() => self.check_loss(instance, &instance.settings, "delete"),
            Some(instance) => self.check_indirect_loss(instance, &instance.settings, "delete"),
            None => Ok(()),
        }
    }

    /// Returns why an outside resource must not be deleted, whatever its policy.
    pub(super) fn claim(&self, instance: &Instance) -> Result<Option<Claim>> {
        // A deletion that has begun may have reached the outside service.
        let exists = instance.is_usable() || instance.status == Status::DeleteFailed;
        if !exists || instance.is_mapped || !outside::can_map(&instance.resource_type) {
            return Ok(None);
        }
        let state = self.state()?;
        let mapped = state.settings().stack_overrides.unwrap_or_default().mapped;
        if mapped.values().any(|value| retention::is_named_by_entry(value, instance)) {
            return Ok(Some(Claim::Named));
        }
        let removed = Placed { stack: &self.stack, instance };
        let records = state.of_all_owners();
        for stack in &records.stacks()? {
            if records.instances(stack)?.iter().any(|instance| retention::names(Placed { stack, instance }, removed)) {
                return Ok(Some(Claim::Named));
            }
        }
        let started_ms = self.outermost_start_ms()?;
        for (stack, instances) in &self.tree()? {
            if instances.all().any(|instance| retention::displaces(Placed { stack, instance }, removed, started_ms)) {
                return Ok(Some(Claim::Displaced));
            }
        }
        Ok(None)
    }

    /// Returns the root, and then its descendants.
    fn tree(&self) -> Result<Vec<(Stack, Instances)>> {
        let state = self.state()?;
        let mut stacks = vec![state.ancestors(&self.stack).pop().unwrap_or_else(|| Stack::clone(&self.stack))];
        for key in state.descendant_keys(&stacks[0].key) {
            stacks.extend(state.stack_by_key(&key)?);
        }
        let mut tree = Vec::new();
        for stack in stacks {
            let instances = state.instances(&stack)?.into_iter().collect();
            tree.push((stack, instances));
        }
        Ok(tree)
    }
}

fn has_cluster_address(text: &str) -> bool {
    address::find(text).iter().any(|found| found.form != Form::Aws)
}

fn moved_address(api: &str, instance: &Instance, verb: &str) -> OperationError {
    invalid(format!(
        "This update would {verb} {}, while the address of {api} changes. Restore the account's executeApiUrl. To proceed instead, \
         set UpdateReplacePolicy: Retain for a replacement, or give {} a new logical ID, which deletes it",
        instance.physical_id(),
        instance.logical_id
    ))
}
