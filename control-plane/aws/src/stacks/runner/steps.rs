//! Creates, updates and deletes one resource. Each step records its intent, makes its calls, and records the result.

use std::{collections::BTreeMap, time::Duration};

use sluice_cloudformation::Resource;
use sluice_model::{ids::id_from_random, level};

use super::run::{REASON_CHARS_MAX, Run, type_of};
use crate::{
    error::Result,
    stacks::{
        errors::template_error,
        evaluation::Evaluation,
        outside, plan,
        record::{Instance, STACK_TYPE, Settings, Status},
        references::LatestParameters,
        resource_type::{Properties, ResourceType, StepError},
        resources::custom,
    },
};

/// The time limit of one step. An outside table with indexes can take many minutes, and a custom resource's own timeout must end first.
const STEP_TIMEOUT: Duration = Duration::from_secs(custom::TIMEOUT_SECONDS_MAX + 120);
const INSTANCE_ID_CHARS: usize = 12;
const REPLACEMENT: &str = "Requested update requires the creation of a new physical resource; hence creating one.";
const REINSTATED: &str = "The replaced resource still exists, and is used again";
pub(super) const LOST: &str = "The resource was deleted outside the stack";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Succeeded,
    Failed,
}

impl Run {
    /// Brings one resource to the state that the template describes.
    pub(super) async fn converge(&mut self, evaluation: &Evaluation, resource: &Resource) -> Result<Outcome> {
        let current = self.current(&resource.logical_id).cloned();
        let mut new = self.new_instance(resource);
        let prepared = self.prepare(evaluation, resource, current.as_ref(), &mut new).await;
        match (prepared, current) {
            (Err(mut error), Some(mut current)) => {
                error.message = new.settings.redact(&error.message);
                self.fail(&mut current, Status::UpdateFailed, &error).await
            }
            (Err(error), None) => self.fail(&mut new, Status::CreateFailed, &error).await,
            (Ok(_), _) if new.is_nested() => Box::pin(self.deploy_child(new, &evaluation.marks(resource)?)).await,
            (Ok(false), Some(current)) => self.update(current, new.settings).await,
            (Ok(_), current) => match Box::pin(self.reinstate(&new)).await? {
                Some(former) => self.update(former, new.settings).await,
                None => self.create(new, current.map(|_| REPLACEMENT.to_owned())).await,
            },
        }
    }

    /// Makes a replaced instance the current one again, if it awaits its deletion and can serve as `new`. A template that is reverted
    /// after a failed rollout would otherwise need the name that this instance still has.
    async fn reinstate(&mut self, new: &Instance) -> Result<Option<Instance>> {
        let fits = |former: &&Instance| {
            let differences = type_of(former).map(|found| resolved_differences(&former.settings, &new.settings, found));
            former.may_back_deployment() && differences.is_ok_and(|all| !all.values().any(|replaces| *replaces))
        };
        let former = self.instances.get(&new.logical_id).and_then(|siblings| siblings.iter().rfind(fits)).cloned();
        // The properties of a version do not identify its code.
        let Some(mut former) = former.filter(|_| new.resource_type != "AWS::Lambda::Version") else { return Ok(None) };
        if self.state()?.0.read(|view| view.level()) < level::FOURTH || self.is_lost(&former)? {
            return Ok(None);
        }
        if former.reinstated.is_none_or(|(epoch, _)| epoch != self.stack.epoch) {
            former.reinstated = Some((self.stack.epoch, former.sequence));
        }
        former.sequence = new.sequence;
        self.save(&mut former, Some((Status::UpdateComplete, Some(REINSTATED.to_owned())))).await?;
        Ok(Some(former))
    }

    fn new_instance(&mut self, resource: &Resource) -> Instance {
        self.last_sequence += 1;
        Instance {
            id: new_instance_id(),
            logical_id: resource.logical_id.clone(),
            resource_type: resource.resource_type.clone(),
            is_mapped: outside::mapping(resource).is_some(),
            sequence: self.last_sequence,
            created_epoch: self.stack.epoch,
            ..Instance::default()
        }
    }

    /// Evaluates and checks the settings of `new`. Returns whether they need a new physical resource.
    async fn prepare(
        &self,
        evaluation: &Evaluation,
        resource: &Resource,
        current: Option<&Instance>,
        new: &mut Instance,
    ) -> Result<bool, StepError> {
        let properties =
            evaluation.template.resolved_properties(resource, &evaluation.values).map_err(template_error)?;
        new.settings = evaluation.settings(resource, properties)?;
        // As in CloudFormation, secrets are read again only when the resource changes.
        if let Some(current) = current.filter(|current| current.settings.declared == new.settings.declared)
            && !Box::pin(self.has_outdated_parameter(current)).await?
        {
            let old = &current.settings;
            new.settings.resolved.clone_from(&old.resolved);
            new.settings.secrets.extend(old.secrets.iter());
            return Ok(false);
        }
        if self.engine.is_trial {
            new.settings.invent_references();
        } else if !new.settings.references().is_empty() {
            let context = self.context(new)?;
            let (client, _wait) = (context.outside()?, context.wait_outside());
            Box::pin(new.settings.resolve(&client)).await?;
        }
        let resource_type = type_of(new)?;
        let mut problems = resource_type.check(&new.settings.properties());
        // An export that did not exist for the change set may be a secret, and so may the attribute of a custom resource or nested stack.
        let has_children = evaluation.template.resources().iter().any(|one| one.resource_type == STACK_TYPE);
        if has_children || !evaluation.template.imports().is_empty() || evaluation.values.has_no_echo() {
            problems.extend(plan::property_problems(
                resource,
                resource_type,
                &new.settings,
                &evaluation.marks(resource)?,
            ));
        }
        if !problems.is_empty() {
            let problems: Vec<_> = problems.iter().map(|(path, problem)| format!("[{path}] {problem}")).collect();
            return Err(StepError::new(format!("Properties validation failed: {}", problems.join("; "))));
        }
        let Some(current) = current else { return Ok(true) };
        // A new value behind an unchanged reference must not rename the resource in place.
        let differences = resolved_differences(&current.settings, &new.settings, resource_type);
        let replaces = differences.values().any(|replaces| *replaces);
        let is_same_name = |name: &str| new.settings.declared.contains_key(name) && !differences.contains_key(name);
        if replaces && resource_type.name_property().is_some_and(is_same_name) {
            return Err(StepError::new(format!(
                "CloudFormation cannot update a stack when a custom-named resource requires replacing. Rename {} and update \
                 the stack again.",
                current.physical_id()
            )));
        }
        Ok(replaces)
    }

    async fn has_outdated_parameter(&self, instance: &Instance) -> Result<bool, StepError> {
        if instance.settings.resolved.is_empty() {
            return Ok(false);
        }
        let context = self.context(instance)?;
        let (client, _wait) = (context.outside()?, context.wait_outside());
        Ok(!LatestParameters::new(&client).outdated_properties(&instance.settings).await.is_empty())
    }

    async fn create(&mut self, mut instance: Instance, reason: Option<String>) -> Result<Outcome> {
        for other in self.instances.get(&instance.logical_id).cloned().unwrap_or_default() {
            let is_same =
                other.resource_type == instance.resource_type && other.settings.declared == instance.settings.declared;
            if other.status == Status::CreateInProgress && is_same {
                instance = other;
            } else if !other.is_usable() {
                // The remains of a failed step may hold the name.
                self.delete(other).await?;
            }
        }
        if instance.status != Status::CreateInProgress {
            self.save(&mut instance, Some((Status::CreateInProgress, reason))).await?;
        }
        let (context, properties) = (self.context(&instance)?, instance.settings.properties());
        if instance.physical.is_none() {
            match limited(async { type_of(&instance)?.create(&context, &properties).await }).await {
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
        match completed.await {
            Ok(()) => self.succeed(&mut instance, Status::CreateComplete).await,
            Err(error) => self.fail(&mut instance, Status::CreateFailed, &error).await,
        }
    }

    /// Updates a resource in place. First undoes an unfinished update to other settings.
    pub(super) async fn update(&mut self, mut instance: Instance, target: Settings) -> Result<Outcome> {
        if instance.previous.as_ref().is_none_or(|(epoch, _)| *epoch != self.stack.epoch) {
            instance.previous = Some((self.stack.epoch, instance.settings.clone()));
        }
        let (old, new) = (instance.settings.properties(), target.properties());
        if instance.attempt.is_none() && old == new {
            let is_changed = std::mem::replace(&mut instance.settings, target) != instance.settings;
            if !matches!(instance.status, Status::CreateComplete | Status::UpdateComplete) {
                return self.succeed(&mut instance, Status::UpdateComplete).await;
            } else if is_changed {
                self.save(&mut instance, None).await?;
            }
            return Ok(Outcome::Succeeded);
        }
        if self.is_lost(&instance)? {
            let error = StepError::new(format!("{LOST}; give it a new logical ID to create it again"));
            return self.fail(&mut instance, Status::UpdateFailed, &error).await;
        }
        let is_untouched = instance.attempt.is_none();
        let attempted = instance.attempt.get_or_insert_with(|| target.clone()).properties();
        let event = (instance.status != Status::UpdateInProgress).then_some((Status::UpdateInProgress, None));
        self.save(&mut instance, event).await?;
        let mut result = Ok(());
        let former = instance.physical.clone().filter(|_| custom::runs_function(&instance.resource_type));
        if attempted != new {
            // A function gets one request, which may replace its resource.
            if former.is_none() || old == new {
                result = self.call_update(&mut instance, &attempted, &old).await;
            }
            if result.is_ok() && old != new {
                instance.attempt = Some(target.clone());
                self.save(&mut instance, None).await?;
            }
        }
        if result.is_ok() && old != new {
            result = self.call_update(&mut instance, &old, &new).await;
        }
        let Err(mut error) = result else {
            if let Some(former) = former.filter(|former| former.id != instance.physical_id()) {
                return self.split(instance, former, target, new_instance_id()).await.map(|()| Outcome::Succeeded);
            }
            (instance.settings, instance.attempt) = (target, None);
            return self.succeed(&mut instance, Status::UpdateComplete).await;
        };
        error.message = target.redact(&error.message);
        // An update without effect needs no rollback, which would fail as well if the caller lacks the permission.
        let may_have_effect = error.is_transient()
            || (former.is_some() && !error.is_denied())
            || self.has_receipt(&instance)?
            || (outside::find(&instance.resource_type, &instance.logical_id).is_some() && !error.is_denied());
        if is_untouched && !may_have_effect {
            instance.attempt = None;
        }
        self.fail(&mut instance, Status::UpdateFailed, &error).await
    }

    async fn call_update(&self, instance: &mut Instance, old: &Properties, new: &Properties) -> Result<(), StepError> {
        let context = self.context(instance)?;
        limited(type_of(instance)?.update(&context, instance.physical.get_or_insert_default(), old, new)).await
    }

    pub(super) async fn delete(&mut self, mut instance: Instance) -> Result<Outcome> {
        if instance.status != Status::DeleteInProgress {
            self.save(&mut instance, Some((Status::DeleteInProgress, None))).await?;
        }
        if let Some(error) = Box::pin(self.delete_child(&instance)).await? {
            return self.fail(&mut instance, Status::DeleteFailed, &error).await;
        }
        let is_lost = self.is_lost(&instance)?;
        if let Some(physical) = instance.physical.as_ref().filter(|_| !is_lost && !self.is_reused(&instance)) {
            let (context, properties) = (self.context(&instance)?, instance.settings.properties());
            let deleted = limited(async { type_of(&instance)?.delete(&context, physical, &properties).await }).await;
            if let Some(error) = deleted.err().filter(|error| !error.is_not_found()) {
                return self.fail(&mut instance, Status::DeleteFailed, &error).await;
            }
        }
        let reason = is_lost.then(|| "The resource was already deleted".to_owned());
        self.save(&mut instance, Some((Status::DeleteComplete, reason))).await.map(|()| Outcome::Succeeded)
    }

    /// Removes a resource from the stack without deleting it. This cannot fail, because it is the way out of a failed deletion.
    pub(super) async fn release(&mut self, mut instance: Instance) -> Result<()> {
        self.detach_child(&instance).await?;
        let mut reason = None;
        if instance.is_usable() {
            let (context, properties) = (self.context(&instance)?, instance.settings.properties());
            reason = match limited(async { type_of(&instance)?.release(&context, &properties).await }).await {
                Ok(note) => note,
                Err(error) => Some(self.final_reason(&instance, &error)?),
            };
        }
        self.save(&mut instance, Some((Status::DeleteSkipped, reason))).await
    }

    pub(super) async fn succeed(&mut self, instance: &mut Instance, status: Status) -> Result<Outcome> {
        let warning = type_of(instance).ok().and_then(|found| found.warning(&instance.settings.properties()));
        let found = match instance.resource_type.as_str() {
            _ if self.engine.is_trial => Vec::new(),
            "AWS::Lambda::Function" => self.engine.store().function_obstacles(instance.physical_id()),
            "AWS::CloudWatch::Alarm" => {
                self.engine.store().alarm_obstacles(&crate::client::stored_name(instance.physical_id()))
            }
            _ => Vec::new(),
        };
        let found = found
            .iter()
            .map(|one| instance.settings.secrets.redact(&format!("Warning: {}; {}.", one.message, one.hint)));
        let warning = warning.into_iter().chain(found).reduce(|first, second| format!("{first} {second}"));
        self.save(instance, Some((status, warning))).await.map(|()| Outcome::Succeeded)
    }

    pub(super) async fn fail(&mut self, instance: &mut Instance, status: Status, error: &StepError) -> Result<Outcome> {
        let reason = self.final_reason(instance, error)?;
        self.failures.push((instance.logical_id.clone(), reason.clone()));
        self.save(instance, Some((status, Some(reason)))).await.map(|()| Outcome::Failed)
    }

    /// Returns the text of a step's error without secrets, or interrupts the run if the step should be repeated.
    fn final_reason(&self, instance: &Instance, error: &StepError) -> Result<String> {
        let all_settings = instance.attempt.iter().chain([&instance.settings]);
        let reason = all_settings.fold(error.message.clone(), |text, settings| settings.redact(&text));
        // A function's message can contain the secrets of other resources, such as its own variables.
        let others = self.instances.values().flatten().filter(|_| custom::runs_function(&instance.resource_type));
        let reason = others.fold(reason, |text, other| other.settings.secrets.redact(&text));
        let reason: String = self.stack.version.secrets().redact(&reason).chars().take(REASON_CHARS_MAX).collect();
        self.retry_if_transient(error, &reason).map(|()| reason)
    }
}

fn new_instance_id() -> String {
    id_from_random(uuid::Uuid::new_v4().as_bytes(), INSTANCE_ID_CHARS).to_ascii_uppercase()
}

/// Like [`Settings::differences`], with the values of dynamic references instead of their text.
fn resolved_differences(old: &Settings, new: &Settings, resource_type: &dyn ResourceType) -> BTreeMap<String, bool> {
    let [old, new] = [old, new].map(|one| Settings { declared: one.properties(), ..Settings::default() });
    old.differences(&new, resource_type)
}

async fn limited<T>(step: impl Future<Output = Result<T, StepError>>) -> Result<T, StepError> {
    let result = tokio::time::timeout(STEP_TIMEOUT, step).await;
    result.unwrap_or_else(|_| Err(StepError::new("The resource did not stabilize within one hour")))
}
