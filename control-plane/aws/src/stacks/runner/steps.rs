//! Creates, updates and deletes one resource. Each step records its intent, makes its calls, and records the result.

use std::time::Duration;

use sluice_model::ids::id_from_random;

use super::{
    decision::{
        overrides::holds_data,
        resource::{unfinished_creation, update_calls},
        retention::Claim,
    },
    run::{REASON_CHARS_MAX, Run, type_of},
};
use crate::{
    error::Result,
    stacks::{
        outside,
        record::{Instance, Settings, Status},
        resource_type::{Properties, StepError},
        resources::custom,
    },
};

/// The time limit of one step. An outside table with indexes can take many minutes, and a custom resource's own timeout must end first.
const STEP_TIMEOUT: Duration = Duration::from_secs(custom::TIMEOUT_SECONDS_MAX + 120);
const INSTANCE_ID_CHARS: usize = 12;
pub(super) const LOST: &str = "The resource was deleted outside the stack";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Succeeded,
    Failed,
}

impl Run {
    pub(super) async fn create(&mut self, new: Instance, reason: Option<String>) -> Result<Outcome> {
        let mut instance = unfinished_creation(&self.instances, &new).cloned().unwrap_or(new);
        // The remains of a failed step may hold the name.
        let mut remains = self.instances.siblings(&instance.logical_id).to_vec();
        remains.retain(|other| other.id != instance.id && !other.is_usable());
        for other in remains {
            self.delete(other).await?;
        }
        if instance.status != Status::CreateInProgress {
            self.save(&mut instance, Some((Status::CreateInProgress, reason))).await?;
        }
        let context = self.context(&instance)?;
        let properties = instance.settings.properties();
        if instance.physical.is_none() {
            let created = limited(async { type_of(&instance)?.create(&context, &properties).await }).await;
            context.report_weakened_guards().await?;
            match created {
                Ok(physical) => instance.physical = Some(physical),
                Err(error) => return self.fail(&mut instance, Status::CreateFailed, &error).await,
            }
            if !self.has_receipt(&instance)? {
                self.save(&mut instance, None).await?;
            }
        }
        let completed = limited(async {
            type_of(&instance)?.complete(&context, instance.physical.get_or_insert_default(), &properties).await
        });
        let completed = completed.await;
        context.report_weakened_guards().await?;
        if instance.is_mapped
            && let Some(missing) = Box::pin(outside::missing_target(&context, instance.physical_id())).await
        {
            let reason = self.warning(&instance).map_or(missing.clone(), |other| format!("{other} {missing}"));
            return self
                .save(&mut instance, Some((Status::CreateComplete, Some(reason))))
                .await
                .map(|()| Outcome::Succeeded);
        }
        match completed {
            Ok(()) => self.succeed(&mut instance, Status::CreateComplete).await,
            Err(error) => self.fail(&mut instance, Status::CreateFailed, &error).await,
        }
    }

    /// Updates a resource in place. First undoes an unfinished update to other settings.
    pub(super) async fn update(&mut self, mut instance: Instance, target: Settings) -> Result<Outcome> {
        instance.note_rollback_target(self.stack.epoch);
        let mut calls = update_calls(&instance, &target);
        calls.applies_target |= self.needs_repair(&instance, &target);
        if instance.attempt.is_none() && !calls.applies_target {
            return self.record_settings(instance, target).await;
        }
        if self.is_lost(&instance)? {
            let error = StepError::new(format!("{LOST}; give it a new logical ID to create it again"));
            return self.fail(&mut instance, Status::UpdateFailed, &error).await;
        }
        let is_untouched = instance.attempt.is_none();
        let attempted = instance.attempt.get_or_insert_with(|| target.clone()).properties();
        let event = (instance.status != Status::UpdateInProgress).then_some((Status::UpdateInProgress, None));
        self.save(&mut instance, event).await?;
        let old = instance.settings.properties();
        let former = instance.physical.clone().filter(|_| custom::runs_function(&instance.resource_type));
        let mut result = Ok(());
        if calls.undoes_attempt {
            result = self.call_update(&mut instance, &attempted, &old).await;
        }
        if calls.applies_target && result.is_ok() {
            if instance.attempt.as_ref() != Some(&target) {
                instance.attempt = Some(target.clone());
                self.save(&mut instance, None).await?;
            }
            result = self.call_update(&mut instance, &old, &target.properties()).await;
        }
        let Err(mut error) = result else {
            if let Some(former) = former.filter(|former| former.id != instance.physical_id()) {
                return self.split(instance, former, target, new_instance_id()).await.map(|()| Outcome::Succeeded);
            }
            instance.settings = target;
            instance.attempt = None;
            return self.succeed(&mut instance, Status::UpdateComplete).await;
        };
        error.message = target.redact(&error.message);
        // An update without effect needs no rollback, which would fail as well if the caller lacks the permission.
        if is_untouched && !self.may_have_effect(&instance, &error)? {
            instance.attempt = None;
        }
        self.fail(&mut instance, Status::UpdateFailed, &error).await
    }

    /// A rollback repairs nothing, because a failed repair may be its cause.
    fn needs_repair(&self, instance: &Instance, target: &Settings) -> bool {
        let Some(physical) = instance.physical.as_ref().filter(|_| !self.stack.status.is_rollback()) else {
            return false;
        };
        type_of(instance).is_ok_and(|found| found.needs_repair(physical, target))
    }

    /// Stores settings that need no call, such as a new deletion policy.
    async fn record_settings(&mut self, mut instance: Instance, target: Settings) -> Result<Outcome> {
        let is_changed = instance.settings != target;
        let has_other_warning = instance.settings.treatment != target.treatment;
        instance.settings = target;
        if has_other_warning || !instance.is_complete() {
            return self.succeed(&mut instance, Status::UpdateComplete).await;
        }
        if is_changed {
            self.save(&mut instance, None).await?;
        }
        Ok(Outcome::Succeeded)
    }

    /// Returns whether an update that failed with `error` may have changed the resource.
    fn may_have_effect(&self, instance: &Instance, error: &StepError) -> Result<bool> {
        // Only a change in the cluster leaves a receipt.
        let acts_outside = custom::runs_function(&instance.resource_type)
            || outside::find(&instance.resource_type, &instance.logical_id).is_some();
        Ok(error.is_transient() || (acts_outside && !error.is_denied()) || self.has_receipt(instance)?)
    }

    async fn call_update(&self, instance: &mut Instance, old: &Properties, new: &Properties) -> Result<(), StepError> {
        let mut context = self.context(instance)?;
        // The outside service may replace the resource by itself.
        context.is_claimed = self.claim(instance)? == Some(Claim::Named);
        context.holds_data = holds_data(instance);
        let updated =
            limited(type_of(instance)?.update(&context, instance.physical.get_or_insert_default(), old, new)).await;
        context.report_weakened_guards().await?;
        updated
    }

    /// Deletes a resource, unless something still needs it. Every deletion and every replacement ends here.
    pub(super) async fn delete(&mut self, mut instance: Instance) -> Result<Outcome> {
        if let Some(claim) = self.claim(&instance)? {
            return Box::pin(self.release(instance, Some(claim.warning()))).await;
        }
        if instance.status != Status::DeleteInProgress {
            self.save(&mut instance, Some((Status::DeleteInProgress, None))).await?;
        }
        if let Some(error) = Box::pin(self.delete_child(&instance)).await? {
            return self.fail(&mut instance, Status::DeleteFailed, &error).await;
        }
        let is_lost = self.is_lost(&instance)?;
        if let Some(physical) = instance.physical.as_ref().filter(|_| !is_lost && !self.is_reused(&instance)) {
            let context = self.context(&instance)?;
            let properties = instance.settings.properties();
            let deleted = limited(async { type_of(&instance)?.delete(&context, physical, &properties).await }).await;
            context.report_weakened_guards().await?;
            if let Some(error) = deleted.err().filter(|error| !error.is_not_found()) {
                return self.fail(&mut instance, Status::DeleteFailed, &error).await;
            }
        }
        let reason = if instance.is_mapped {
            Some("Only the record of the skip or mapping was removed".to_owned())
        } else {
            is_lost.then(|| "The resource was already deleted".to_owned())
        };
        self.save(&mut instance, Some((Status::DeleteComplete, reason))).await.map(|()| Outcome::Succeeded)
    }

    /// Removes a resource from the stack without deleting it. This cannot fail, because it is the way out of a failed deletion.
    pub(super) async fn release(&mut self, mut instance: Instance, cause: Option<&str>) -> Result<Outcome> {
        self.detach_child(&instance).await?;
        let mut reason = None;
        if instance.is_usable() {
            let context = self.context(&instance)?;
            let properties = instance.settings.properties();
            let released = limited(async { type_of(&instance)?.release(&context, &properties).await }).await;
            context.report_weakened_guards().await?;
            reason = match released {
                Ok(note) => note,
                Err(error) => Some(self.final_reason(&instance, &error)?),
            };
        }
        let parts = cause.map(str::to_owned).into_iter().chain(reason);
        let reason = parts.reduce(|cause, note| format!("{cause}. {note}"));
        self.save(&mut instance, Some((Status::DeleteSkipped, reason))).await.map(|()| Outcome::Succeeded)
    }

    pub(super) async fn succeed(&mut self, instance: &mut Instance, status: Status) -> Result<Outcome> {
        let warning = self.warning(instance);
        self.save(instance, Some((status, warning))).await.map(|()| Outcome::Succeeded)
    }

    pub(super) async fn fail(&mut self, instance: &mut Instance, status: Status, error: &StepError) -> Result<Outcome> {
        let mut reason = self.final_reason(instance, error)?;
        // An entry has no effect on a resource that exists, so it does not help with a replacement.
        let is_first = status == Status::CreateFailed
            && self.instances.current(&instance.logical_id).is_none_or(Instance::is_skipped);
        // A name that is in use may belong to a renamed logical ID, whose resource a skip would delete.
        let may_be_unsupported = !error.is_denied() && !error.message.contains("already exists");
        if is_first && may_be_unsupported && outside::find(&instance.resource_type, &instance.logical_id).is_some() {
            let address = self.state()?.address(&self.stack).join(&instance.logical_id);
            let remedy = outside::creation_remedy(&instance.resource_type, &address);
            reason = format!("{}. {remedy}", reason.trim_end_matches('.'));
        }
        self.failures.push((instance.logical_id.clone(), reason.clone()));
        self.save(instance, Some((status, Some(reason)))).await.map(|()| Outcome::Failed)
    }

    /// Returns the text of a step's error without secrets, or interrupts the run if the step should be repeated.
    fn final_reason(&self, instance: &Instance, error: &StepError) -> Result<String> {
        let all_settings = instance.attempt.iter().chain([&instance.settings]);
        let reason = all_settings.fold(error.message.clone(), |text, settings| settings.redact(&text));
        // A function's message can contain the secrets of other resources, such as its own variables.
        let others = self.instances.all().filter(|_| custom::runs_function(&instance.resource_type));
        let reason = others.fold(reason, |text, other| other.settings.secrets.redact(&text));
        let reason: String = self.stack.version.secrets().redact(&reason).chars().take(REASON_CHARS_MAX).collect();
        self.retry_if_transient(error, &reason).map(|()| reason)
    }
}

pub(super) fn new_instance_id() -> String {
    id_from_random(uuid::Uuid::new_v4().as_bytes(), INSTANCE_ID_CHARS).to_ascii_uppercase()
}

pub(super) async fn limited<T>(step: impl Future<Output = Result<T, StepError>>) -> Result<T, StepError> {
    let result = tokio::time::timeout(STEP_TIMEOUT, step).await;
    result.unwrap_or_else(|_| Err(StepError::new("The resource did not stabilize within one hour")))
}
