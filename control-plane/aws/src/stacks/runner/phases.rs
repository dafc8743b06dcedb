//! The phases of an operation. Each ends by setting the stack's next status.
//!
//! An update deletes nothing until every resource is in its new state. A rollback restores the stored settings of the old
//! resources before it deletes the new ones, so traffic is served throughout.

use std::collections::{BTreeMap, BTreeSet};

use sluice_model::level;

use super::{QUEUED, run::Run, steps::Outcome};
use crate::{
    error::{OperationError, Result},
    services::Gateway,
    stacks::{
        errors::{invalid, message},
        evaluation::Evaluation,
        lifecycle::USER_INITIATED,
        outputs,
        plan::blocking,
        record::{Instance, OnFailure, Output, Retention, Settings, Stack, Status, Version},
        resource_type::StepError,
        resources::custom::is_no_echo,
        store::Transaction,
    },
};

/// Leaves room in a stack's status reason for the failure of its rollback.
const CAUSE_CHARS_MAX: usize = 800;

impl Run {
    pub(super) async fn run_phase(&mut self) -> Result<()> {
        let status = self.stack.status;
        if self.stack.operation.generation != self.state()?.generation() {
            let reason = "The operation was stopped, because the cluster was restored from a backup";
            for instance in self.waiting_children() {
                self.finish_child(&instance).await?;
            }
            return self.transition(stopped(status), Some(reason.to_owned()), unchanged).await;
        }
        if let Some(reason) = self.stack.reason.as_deref().and_then(|reason| reason.strip_prefix(QUEUED)) {
            let reason = (!["", USER_INITIATED].contains(&reason)).then(|| reason.to_owned());
            return self.transition(status, reason, unchanged).await;
        }
        if self.stack.lacks_event {
            return self.transition(status, self.stack.reason.clone(), unchanged).await;
        }
        let result = match status {
            Status::CreateInProgress | Status::UpdateInProgress => Box::pin(self.deploy()).await,
            Status::UpdateCompleteCleanupInProgress | Status::UpdateComplete => Box::pin(self.clean_up()).await,
            Status::UpdateRollbackInProgress => Box::pin(self.restore_settings()).await,
            _ => Box::pin(self.tear_down()).await,
        };
        match result {
            Err(error) if is_permanent(&error) => self.fail_phase(message(&error)).await,
            result => result,
        }
    }

    fn waiting_children(&self) -> Vec<Instance> {
        self.instances
            .values()
            .flatten()
            .filter(|one| one.is_nested() && self.has_waiting_child(one))
            .cloned()
            .collect()
    }

    async fn fail_phase(&self, reason: &str) -> Result<()> {
        let next = match (self.stack.status, self.stack.operation.on_failure) {
            (status, OnFailure::DoNothing) => stopped(status),
            (Status::CreateInProgress, OnFailure::Delete) if !self.stack.termination_protection => {
                Status::DeleteInProgress
            }
            (Status::CreateInProgress, _) => Status::RollbackInProgress,
            (Status::UpdateInProgress, _) => Status::UpdateRollbackInProgress,
            (status, _) => stopped(status),
        };
        self.transition(next, self.with_cause(Some(self.stack.version.secrets().redact(reason))), unchanged).await
    }

    /// Puts the failure that started a rollback or a deletion before `reason`, so that the stack's final status explains it.
    fn with_cause(&self, reason: Option<String>) -> Option<String> {
        let undoes = self.stack.status.is_rollback() || self.stack.status == Status::DeleteInProgress;
        let cause = self.stack.reason.clone().filter(|cause| undoes && cause != USER_INITIATED);
        cause
            .into_iter()
            .chain(reason)
            .reduce(|cause, reason| format!("{}. {reason}", cause.trim_end_matches(['.', ' '])))
    }

    /// Returns CloudFormation's error for failed resources, followed by the reason of the first.
    fn failed_to(&self, verb: &str, ids: BTreeSet<String>) -> OperationError {
        let first = self.failures.iter().find(|(id, _)| ids.contains(id));
        let cause = first.map(|(id, reason)| format!("{id}: {reason:.CAUSE_CHARS_MAX$}")).unwrap_or_default();
        invalid(format!("The following resource(s) failed to {verb}: [{}]. {cause}", Vec::from_iter(ids).join(", ")))
    }

    async fn evaluation(&self) -> Result<Evaluation> {
        let (state, stack) = (self.state()?, self.stack.clone());
        blocking(move || {
            let definition = state.definition(&stack, &stack.version.definition)?;
            let definition = definition.ok_or_else(|| invalid("The stack's template is missing"))?;
            Evaluation::new(&state, &stack, &stack.version, definition.processed)
        })
        .await
    }

    async fn deploy(&mut self) -> Result<()> {
        let mut evaluation = self.evaluation().await?;
        // A stage with `AutoDeploy` would compile its API again for each route, so it waits unless another resource needs it.
        let mut resources: Vec<_> = evaluation.template.resources().iter().collect();
        let needed: BTreeSet<_> =
            evaluation.template.resources().iter().flat_map(|resource| &resource.dependencies).collect();
        resources
            .sort_by_key(|one| one.resource_type == "AWS::ApiGatewayV2::Stage" && !needed.contains(&one.logical_id));
        for resource in resources {
            let id = &resource.logical_id;
            self.check_continues()?;
            if self.engine.is_trial {
                let physical = Box::pin(self.try_resource(&evaluation, resource)).await?;
                evaluation.values.resources.extend(physical.map(|physical| (id.clone(), physical)));
                continue;
            }
            if Box::pin(self.converge(&evaluation, resource)).await? == Outcome::Failed {
                return Err(
                    self.failed_to(if self.current(id).is_some() { "update" } else { "create" }, [id.clone()].into())
                );
            }
            let physical = self.current(id).and_then(|instance| instance.physical.clone());
            evaluation.values.resources.insert(id.clone(), physical.unwrap_or_default());
            if self.current(id).is_some_and(|one| one.is_nested() || one.physical.as_ref().is_some_and(is_no_echo)) {
                evaluation.values.mark_repeated_properties(&evaluation.template)?;
            }
            tokio::task::yield_now().await;
        }
        self.check_continues()?;
        let outputs = match self.outputs(&evaluation).await {
            Ok(outputs) => outputs,
            Err(error) => {
                return self.retry_if_transient(&error, &error.message).and(Err(invalid(error.message.clone())));
            }
        };
        self.wait_for_data_nodes().await;
        let is_new = self.stack.status == Status::CreateInProgress;
        let next = if is_new { Status::CreateComplete } else { Status::UpdateCompleteCleanupInProgress };
        let warning = if is_new { self.stale_nodes_warning().await } else { None };
        self.transition(next, warning, |transaction, stack| {
            if stack.is_run_by_parent() && !is_new {
                stack.previous_outputs.get_or_insert_with(|| stack.outputs.clone());
            } else {
                end_epoch(stack);
            }
            outputs::publish(transaction, stack, outputs.clone())
        })
        .await
    }

    /// Fails if the operation was cancelled or has timed out.
    fn check_continues(&self) -> Result<()> {
        let (state, operation) = (self.state()?, &self.stack.operation);
        self.check_unchanged(&state)?;
        let minutes = state.0.now_ms().saturating_sub(operation.started_ms) / 60_000;
        if self.stack.status == Status::CreateInProgress
            && self.stack.timeout_minutes.is_some_and(|limit| minutes >= u64::from(limit))
        {
            return Err(invalid("Stack creation time exceeded the specified timeout"));
        }
        Ok(())
    }

    async fn outputs(&self, evaluation: &Evaluation) -> Result<Vec<Output>, StepError> {
        let admin = self.context(&Instance::default())?.client(None)?;
        let gateway = Gateway::find(&admin).await?;
        let instances =
            evaluation.template.resources().iter().filter_map(|resource| self.current(&resource.logical_id));
        Ok(outputs::evaluate(&self.state()?, evaluation, instances, &gateway)?)
    }

    /// Waits briefly until data nodes serve the changes so far.
    async fn wait_for_data_nodes(&self) {
        let Some(admin) = self.context(&Instance::default()).ok().and_then(|context| context.client(None).ok()) else {
            return;
        };
        if let Ok(revision) = admin.revision().await {
            admin.wait_for_data_nodes(revision).await;
        }
    }

    async fn stale_nodes_warning(&self) -> Option<String> {
        let admin = self.context(&Instance::default()).ok()?.client(None).ok()?;
        admin.stale_nodes_warning().await
    }

    /// Deletes the resources that an update has replaced or removed, except those that the baseline of a rollout may need.
    async fn clean_up(&mut self) -> Result<()> {
        if self.stack.previous.is_some() {
            // This is a nested stack, whose root has succeeded.
            let mut stack = Stack::clone(&self.stack);
            end_epoch(&mut stack);
            return self
                .commit(|transaction| self.check_unchanged(&transaction.state).map(|()| transaction.put_stack(&stack)))
                .await;
        }
        let evaluation = self.evaluation().await?;
        let in_template: BTreeSet<_> =
            evaluation.template.resources().iter().map(|resource| &resource.logical_id).collect();
        let mut obsolete = Vec::new();
        for instance in self.instances.values().flatten() {
            let policy = match self.current(&instance.logical_id).filter(|_| in_template.contains(&instance.logical_id))
            {
                Some(current) if current.id == instance.id => continue,
                Some(current) => current.settings.on_replace,
                None => instance.settings.on_delete,
            };
            obsolete.push((instance.clone(), policy != Retention::Delete && instance.is_usable()));
        }
        let state = self.state()?;
        let mut awaited = self.declared_stages(&state, &in_template)?;
        awaited.retain(|stage| state.serves_baseline(stage));
        self.awaited.clone_from(&awaited);
        let can_resume = state.0.read(|view| view.level()) >= level::FOURTH;
        drop(state);
        let (deferred, obsolete): (Vec<_>, Vec<_>) = obsolete
            .into_iter()
            .partition(|(instance, is_retained)| !awaited.is_empty() && !is_retained && instance.may_back_deployment());
        if self.stack.status == Status::UpdateComplete {
            // Data nodes must have left the baseline.
            self.wait_for_data_nodes().await;
        }
        let failed = self.remove(obsolete).await?;
        let mut notes = Vec::new();
        if !failed.is_empty() {
            let error = self.failed_to("delete", failed);
            notes.push(format!("Update successful. One or more resources could not be deleted. {}", message(&error)));
        }
        if let Some(stage) = awaited.first().filter(|_| !deferred.is_empty()) {
            let ids: BTreeSet<_> = deferred.iter().map(|(instance, _)| instance.logical_id.as_str()).collect();
            let when = if can_resume { "after" } else { "by the first update after" };
            notes.push(format!(
                "Stage {} still serves its previous deployment. Old resources are deleted {when} a rollout is promoted: [{}]",
                stage.key[1],
                Vec::from_iter(ids).join(", ")
            ));
        }
        notes.extend(self.stale_nodes_warning().await);
        let awaited = if can_resume && !deferred.is_empty() { awaited } else { Vec::new() };
        self.transition(Status::UpdateComplete, (!notes.is_empty()).then(|| notes.join(" ")), |_, stack| {
            stack.operation.awaited.clone_from(&awaited);
            Ok(())
        })
        .await
    }

    /// Returns the resources that existed before a failed update to their former settings.
    async fn restore_settings(&mut self) -> Result<()> {
        let epoch = self.stack.epoch;
        let old = self
            .instances
            .values()
            .flatten()
            .filter(|instance| instance.created_epoch != epoch && instance.is_usable());
        let targets = old.map(|instance| {
            let previous = instance.previous.as_ref().filter(|(updated, _)| *updated == epoch);
            (instance.clone(), previous.map_or(&instance.settings, |(_, settings)| settings).clone())
        });
        let mut failed = BTreeSet::new();
        for (mut instance, target) in dependencies_first(targets.collect(), |(_, target)| target) {
            let id = instance.logical_id.clone();
            if let Some((_, sequence)) = instance.reinstated.take_if(|(reinstated, _)| *reinstated == epoch) {
                instance.sequence = sequence;
                self.save(&mut instance, None).await?;
            }
            if self.stack.operation.skipped.contains(&id) {
                self.succeed(&mut instance, Status::UpdateComplete).await?;
                continue;
            }
            let outcome = match instance.is_nested() {
                true => Box::pin(self.restore_child(instance, target)).await?,
                false => self.update(instance, target).await?,
            };
            if outcome == Outcome::Failed {
                failed.insert(id);
            }
        }
        if !failed.is_empty() {
            return Err(self.failed_to("update", failed));
        }
        self.wait_for_data_nodes().await;
        self.transition(Status::UpdateRollbackCompleteCleanupInProgress, self.with_cause(None), unchanged).await
    }

    /// Deletes all resources of a deleted stack, or those that a failed operation has created.
    async fn tear_down(&mut self) -> Result<()> {
        let status = self.stack.status;
        let all = self.instances.values().flatten();
        let doomed =
            all.filter(|instance| status == Status::DeleteInProgress || instance.created_epoch == self.stack.epoch);
        let doomed = doomed.map(|instance| (instance.clone(), self.is_retained(instance))).collect();
        let failed = self.remove(doomed).await?;
        if status == Status::UpdateRollbackCompleteCleanupInProgress {
            let reason = (!failed.is_empty()).then(|| message(&self.failed_to("delete", failed)).to_owned());
            let restore = |transaction: &mut Transaction, stack: &mut Stack| {
                stack.version = stack.previous.take().unwrap_or_else(|| stack.version.clone());
                stack.epoch += 1;
                stack.previous_outputs.take().map_or(Ok(()), |former| outputs::publish(transaction, stack, former))
            };
            return self.transition(Status::UpdateRollbackComplete, self.with_cause(reason), restore).await;
        }
        if !failed.is_empty() {
            return Err(self.failed_to("delete", failed));
        }
        let next = if status == Status::DeleteInProgress { Status::DeleteComplete } else { Status::RollbackComplete };
        let warning = if next == Status::DeleteComplete { self.stale_nodes_warning().await } else { None };
        self.transition(next, self.with_cause(warning), |transaction, stack| {
            transaction.rows.extend(transaction.state.0.release_all(&stack.key));
            stack.version.imports.clear();
            if next == Status::DeleteComplete {
                stack.version = Version { description: stack.version.description.take(), ..Version::default() };
                (stack.previous, stack.deleted_ms) = (None, Some(transaction.state.0.now_ms()));
            }
            Ok(())
        })
        .await
    }

    fn is_retained(&self, instance: &Instance) -> bool {
        let (operation, policy) = (&self.stack.operation, instance.settings.on_delete);
        if !self.stack.status.is_rollback() && operation.on_failure != OnFailure::Delete {
            let replacement = self.current(&instance.logical_id).filter(|current| current.id != instance.id);
            let is_protected = policy != Retention::Delete
                || replacement.is_some_and(|new| new.settings.on_replace != Retention::Delete);
            return operation.skipped.contains(&instance.logical_id) || (is_protected && instance.is_usable());
        }
        policy == Retention::Retain && instance.is_usable() && !operation.retain_except_on_create
    }

    /// Deletes instances, or releases those that are marked as retained. Returns the logical IDs of those that fail.
    ///
    /// The children that remain clean up in the same order, because their old resources can depend on these, or the reverse.
    async fn remove(&mut self, mut instances: Vec<(Instance, bool)>) -> Result<BTreeSet<String>> {
        let mut remaining = self.waiting_children();
        remaining.retain(|child| instances.iter().all(|(instance, _)| instance.id != child.id));
        instances.extend(remaining.iter().map(|child| (child.clone(), false)));
        let (mut failed, mut needed) = (BTreeSet::new(), BTreeSet::new());
        let mut instances = dependencies_first(instances, |(instance, _)| &instance.settings);
        while let Some((instance, is_retained)) = instances.pop() {
            self.check_unchanged(&self.state()?)?;
            let (id, dependencies) = (instance.logical_id.clone(), instance.settings.dependencies.clone());
            if is_retained {
                self.release(instance).await?;
            } else if remaining.iter().any(|child| child.id == instance.id) {
                if self.finish_child(&instance).await? == Outcome::Failed {
                    failed.insert(id);
                }
            } else if needed.contains(&id) {
                needed.extend(dependencies);
            } else if self.delete(instance).await? == Outcome::Failed {
                failed.insert(id);
                // A cleanup must attempt every instance, so that an obsolete one is never taken for the current one.
                if matches!(self.stack.status, Status::DeleteInProgress | Status::RollbackInProgress) {
                    needed.extend(dependencies);
                }
            }
        }
        self.wait_for_data_nodes().await;
        Ok(failed)
    }
}

/// Makes an update final, so that no rollback undoes it.
fn end_epoch(stack: &mut Stack) {
    (stack.previous, stack.previous_outputs, stack.epoch) = (None, None, stack.epoch + 1);
}

fn unchanged(_: &mut Transaction, _: &mut Stack) -> Result<()> {
    Ok(())
}

/// Returns whether repeating the phase would give the same error.
fn is_permanent(error: &OperationError) -> bool {
    match error {
        OperationError::Aws(_) => true,
        OperationError::Admin(error) => matches!(error.details.code.as_str(), "capacity" | "invalid"),
    }
}

/// Returns the status of a stack whose phase cannot continue.
fn stopped(status: Status) -> Status {
    match status {
        Status::CreateInProgress => Status::CreateFailed,
        Status::RollbackInProgress => Status::RollbackFailed,
        Status::UpdateInProgress | Status::UpdateCompleteCleanupInProgress => Status::UpdateFailed,
        Status::DeleteInProgress => Status::DeleteFailed,
        Status::UpdateComplete => Status::UpdateComplete,
        _ => Status::UpdateRollbackFailed,
    }
}

/// Sorts instances so that each follows its dependencies, and otherwise by age. Instances from different templates can form a
/// cycle, which is broken where the search enters it.
fn dependencies_first<T>(
    mut items: Vec<(Instance, T)>,
    settings: fn(&(Instance, T)) -> &Settings,
) -> Vec<(Instance, T)> {
    items.sort_by_key(|(instance, _)| instance.sequence);
    let mut indexes = BTreeMap::<_, Vec<_>>::new();
    for (index, (instance, _)) in items.iter().enumerate() {
        indexes.entry(&instance.logical_id).or_default().push(index);
    }
    let (mut order, mut visited) = (Vec::new(), BTreeSet::new());
    let mut pending: Vec<_> = (0..items.len()).rev().map(|index| (index, false)).collect();
    while let Some((index, is_expanded)) = pending.pop() {
        if is_expanded {
            order.push(index);
        } else if visited.insert(index) {
            pending.push((index, true));
            let dependencies = settings(&items[index]).dependencies.iter().filter_map(|id| indexes.get(id));
            pending.extend(dependencies.flatten().map(|index| (*index, false)));
        }
    }
    let mut items: Vec<_> = items.into_iter().map(Some).collect();
    order.into_iter().filter_map(|index| items[index].take()).collect()
}
