//! The phases of an operation. Each ends by setting the stack's next status.
//!
//! An update deletes nothing until every resource is in its new state. A rollback restores the stored settings of the old
//! resources before it deletes the new ones, so traffic is served throughout.

use std::collections::BTreeSet;

use super::{
    QUEUED,
    decision::{
        phase::{after_failure, stopped, with_cause},
        rollback,
    },
    run::Run,
    steps::Outcome,
};
use crate::{
    error::{OperationError, Result},
    stacks::{
        errors::{invalid, message},
        evaluation::Evaluation,
        lifecycle::USER_INITIATED,
        outputs,
        plan::blocking,
        record::{Instance, Output, Stack, Status},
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
            for instance in self.waiting_children()? {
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

    async fn fail_phase(&self, reason: &str) -> Result<()> {
        let reason = self.stack.version.secrets().redact(reason);
        self.transition(after_failure(&self.stack), with_cause(&self.stack, Some(reason)), unchanged).await
    }

    /// Returns CloudFormation's error for failed resources, followed by the reason of the first.
    pub(super) fn failed_to(&self, verb: &str, ids: BTreeSet<String>) -> OperationError {
        let first = self.failures.iter().find(|(id, _)| ids.contains(id));
        let cause = first.map(|(id, reason)| format!("{id}: {reason:.CAUSE_CHARS_MAX$}")).unwrap_or_default();
        invalid(format!("The following resource(s) failed to {verb}: [{}]. {cause}", Vec::from_iter(ids).join(", ")))
    }

    pub(super) async fn evaluation(&self) -> Result<Evaluation> {
        let state = self.state()?;
        let stack = self.stack.clone();
        blocking(move || {
            let definition = state.definition(&stack, &stack.version.definition)?;
            let definition = definition.ok_or_else(|| invalid("The stack's template is missing"))?;
            Evaluation::new(&state, &stack, &stack.version, definition.processed)
        })
        .await
    }

    async fn deploy(&mut self) -> Result<()> {
        let mut evaluation = self.evaluation().await?;
        self.check_conditions(&evaluation)?;
        // A stage with `AutoDeploy` would compile its API again for each route, so it waits unless another resource needs it.
        let mut resources: Vec<_> = evaluation.template.resources().iter().collect();
        let needed: BTreeSet<_> =
            evaluation.template.resources().iter().flat_map(|resource| &resource.dependencies).collect();
        resources.sort_by_key(|instance| {
            instance.resource_type == "AWS::ApiGatewayV2::Stage" && !needed.contains(&instance.logical_id)
        });
        for resource in &resources {
            let id = &resource.logical_id;
            self.check_continues()?;
            if self.engine.is_trial {
                let physical = Box::pin(self.try_resource(&evaluation, resource)).await?;
                evaluation.values.resources.extend(physical.map(|physical| (id.clone(), physical)));
                continue;
            }
            if Box::pin(self.converge(&evaluation, resource)).await? == Outcome::Failed {
                return Err(self.failed_to(
                    if self.instances.current(id).is_some() { "update" } else { "create" },
                    [id.clone()].into(),
                ));
            }
            let physical = self.instances.current(id).and_then(|instance| instance.physical.clone());
            evaluation.values.resources.insert(id.clone(), physical.unwrap_or_default());
            if self
                .instances
                .current(id)
                .is_some_and(|instance| instance.is_nested() || instance.physical.as_ref().is_some_and(is_no_echo))
            {
                evaluation.values.mark_repeated_properties(&evaluation.template)?;
            }
            tokio::task::yield_now().await;
        }
        self.check_continues()?;
        let is_new = self.stack.status == Status::CreateInProgress;
        if let Some(reason) = self.failed_deployment(&resources)? {
            return Err(invalid(reason));
        }
        let outputs = match self.outputs(&evaluation).await {
            Ok(outputs) => outputs,
            Err(error) => {
                return self.retry_if_transient(&error, &error.message).and(Err(invalid(error.message.clone())));
            }
        };
        self.wait_for_data_nodes().await;
        let next = if is_new { Status::CreateComplete } else { Status::UpdateCompleteCleanupInProgress };
        let warning = if is_new { self.completion_warning().await } else { None };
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
        let state = self.state()?;
        self.check_unchanged(&state)?;
        let minutes = state.0.now_ms().saturating_sub(self.stack.operation.started_ms) / 60_000;
        if self.stack.status == Status::CreateInProgress
            && self.stack.timeout_minutes.is_some_and(|limit| minutes >= u64::from(limit))
        {
            return Err(invalid("Stack creation time exceeded the specified timeout"));
        }
        Ok(())
    }

    async fn outputs(&self, evaluation: &Evaluation) -> Result<Vec<Output>, StepError> {
        let admin = self.context(&Instance::default())?.client(None)?;
        let gateway = outputs::gateway(&admin, &self.stack.version).await?;
        let instances =
            evaluation.template.resources().iter().filter_map(|resource| self.instances.current(&resource.logical_id));
        Ok(outputs::evaluate(&self.state()?, &self.stack, evaluation, instances, &gateway)?)
    }

    /// Waits briefly until data nodes serve the changes so far.
    pub(super) async fn wait_for_data_nodes(&self) {
        let Some(admin) = self.context(&Instance::default()).ok().and_then(|context| context.client(None).ok()) else {
            return;
        };
        if let Ok(revision) = admin.revision().await {
            admin.wait_for_data_nodes(revision).await;
        }
    }

    /// Returns the warnings of a successful creation or update.
    pub(super) async fn completion_warning(&self) -> Option<String> {
        let warnings = self.stale_nodes_warning().await.into_iter().chain(self.stack.version.warning.clone());
        warnings.chain(self.missing_targets()).reduce(|first, second| format!("{first} {second}"))
    }

    pub(super) async fn stale_nodes_warning(&self) -> Option<String> {
        let admin = self.context(&Instance::default()).ok()?.client(None).ok()?;
        admin.stale_nodes_warning().await
    }

    /// Returns the resources that existed before a failed update to their former settings.
    async fn restore_settings(&mut self) -> Result<()> {
        let epoch = self.stack.epoch;
        let mut failed = BTreeSet::new();
        for (mut instance, target) in rollback::targets(&self.instances, epoch) {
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
        self.transition(Status::UpdateRollbackCompleteCleanupInProgress, with_cause(&self.stack, None), unchanged).await
    }
}

/// Makes an update final, so that no rollback undoes it.
pub(super) fn end_epoch(stack: &mut Stack) {
    stack.previous = None;
    stack.previous_outputs = None;
    stack.epoch += 1;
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
