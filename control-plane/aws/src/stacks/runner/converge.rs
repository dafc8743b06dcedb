//! Evaluates a resource of the template, and selects the step that brings it to that state.

use sluice_cloudformation::Resource;
use sluice_model::level;

use super::{
    decision::{
        overrides,
        resource::{self, Transition},
    },
    run::{Run, type_of},
    steps::{Outcome, limited, new_instance_id},
};
use crate::{
    error::Result,
    stacks::{
        errors::template_error,
        evaluation::{Evaluation, comparison::are_same},
        outputs::addresses::{AddressRewriter, pin_references},
        outside,
        parameters::SecretParameters,
        plan,
        record::{Instance, STACK_TYPE, Settings, Status},
        references::LatestParameters,
        resource_type::StepError,
    },
};

const REPLACEMENT: &str = "Requested update requires the creation of a new physical resource; hence creating one.";
const REINSTATED: &str = "The replaced resource still exists, and is used again";

impl Run {
    /// Brings one resource to the state that the template describes.
    pub(super) async fn converge(&mut self, evaluation: &Evaluation, resource: &Resource) -> Result<Outcome> {
        let current = self.instances.current(&resource.logical_id).cloned();
        let mut new = self.new_instance(resource);
        let selected = Box::pin(async {
            self.evaluate(evaluation, resource, current.as_ref(), &mut new).await?;
            self.instance_to_update(&new).await
        });
        match (selected.await, current) {
            (Err(mut error), Some(mut current)) => {
                error.message = new.settings.redact(&error.message);
                self.fail(&mut current, Status::UpdateFailed, &error).await
            }
            (Err(error), None) => self.fail(&mut new, Status::CreateFailed, &error).await,
            (Ok(_), _) if new.is_nested() => Box::pin(self.deploy_child(new, &evaluation.marks(resource)?)).await,
            (Ok(Some(mut existing)), _) => {
                if self.instances.current_sibling(&existing).is_some() {
                    self.reinstate(&mut existing, new.sequence).await?;
                }
                self.update(existing, new.settings).await
            }
            (Ok(None), current) => self.create(new, current.map(|_| REPLACEMENT.to_owned())).await,
        }
    }

    pub(super) fn new_instance(&mut self, resource: &Resource) -> Instance {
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

    /// Evaluates and checks the settings of `new`.
    async fn evaluate(
        &self,
        evaluation: &Evaluation,
        resource: &Resource,
        current: Option<&Instance>,
        new: &mut Instance,
    ) -> Result<(), StepError> {
        let properties =
            evaluation.template.resolved_properties(resource, &evaluation.values).map_err(template_error)?;
        let declared = evaluation.settings(resource, properties)?;
        new.settings = self.addresses()?.apply(evaluation, resource, current, declared);
        // As in CloudFormation, secrets are read again only when the resource changes.
        if let Some(current) = current
            && current.is_same_kind(new)
            && are_same(&current.settings.declared, &new.settings.declared)
            && !Box::pin(self.has_outdated_parameter(current)).await?
        {
            new.settings.resolved.clone_from(&current.settings.resolved);
            new.settings.secrets.extend(current.settings.secrets.iter());
            self.inherit_parameter_secrets(&mut new.settings)?;
            return Ok(());
        }
        if self.engine.is_trial {
            new.settings.invent_references();
        } else if !new.settings.references().is_empty() {
            let context = self.context(new)?;
            let client = context.outside()?;
            let _wait = context.wait_outside();
            Box::pin(new.settings.resolve(&client)).await?;
            if let Some(current) = current {
                pin_references(current, &mut new.settings);
            }
        }
        self.inherit_parameter_secrets(&mut new.settings)?;
        check_properties(evaluation, resource, new)
    }

    /// Marks the secrets that reach a resource through an `ssm` reference to a parameter of this stack or another.
    fn inherit_parameter_secrets(&self, settings: &mut Settings) -> Result<()> {
        if settings.resolved.is_empty() {
            return Ok(());
        }
        let parameters = SecretParameters::read(&self.state()?)?;
        for (reference, value) in &settings.resolved {
            settings.secrets.extend(parameters.secrets_in(reference, value));
        }
        Ok(())
    }

    pub(super) fn addresses(&self) -> Result<AddressRewriter> {
        Ok(AddressRewriter::new(&self.state()?, &self.stack, &self.stack.version))
    }

    async fn has_outdated_parameter(&self, instance: &Instance) -> Result<bool, StepError> {
        if instance.settings.resolved.is_empty() {
            return Ok(false);
        }
        let context = self.context(instance)?;
        let client = context.outside()?;
        let _wait = context.wait_outside();
        Ok(!LatestParameters::new(&client).outdated_properties(instance).await.is_empty())
    }

    /// Returns the existing instance that can take the settings of `new`, or `None` if a resource must be created.
    async fn instance_to_update(&self, new: &Instance) -> Result<Option<Instance>, StepError> {
        let Some(current) = self.instances.current(&new.logical_id) else { return Ok(None) };
        if overrides::regenerates_secret(current, new) {
            self.check_loss(current, &new.settings, "generate another value for")?;
        }
        match self.transition_between(current, new).await? {
            Transition::InPlace => return Ok(Some(current.clone())),
            Transition::NameConflict => return Err(name_conflict(current)),
            _ if self.state()?.0.read(|view| view.level()) < level::FOURTH => return Ok(None),
            _ => {}
        }
        // A template that is reverted after a failed update or rollout needs the data and the name of the replaced resource.
        for former in resource::reusable(&self.instances, &new.logical_id) {
            if !self.is_lost(&former)? && self.transition_between(&former, new).await? == Transition::InPlace {
                return Ok(Some(former));
            }
        }
        if overrides::loses_data(current, new.settings.on_replace) {
            self.check_loss(current, &new.settings, "replace and delete")?;
        }
        Ok(None)
    }

    /// Like [`resource::transition`], but with the service's decision in place of [`Transition::ServiceDecides`].
    async fn transition_between(&self, existing: &Instance, new: &Instance) -> Result<Transition, StepError> {
        let resource_type = type_of(new)?;
        let transition = resource::transition(existing, new, resource_type);
        if transition != Transition::ServiceDecides {
            return Ok(transition);
        }
        // The step needs the secrets of both settings, as an update does.
        let context = self.context(&Instance { attempt: Some(new.settings.clone()), ..existing.clone() })?;
        let old = existing.settings.properties();
        let replaces = limited(resource_type.would_replace(&context, &old, &new.settings.properties())).await?;
        Ok(if replaces { Transition::Replace } else { Transition::InPlace })
    }

    /// Makes a replaced instance the current one again, by giving it the highest `sequence`.
    async fn reinstate(&mut self, former: &mut Instance, sequence: u64) -> Result<()> {
        if former.reinstated.is_none_or(|(epoch, _)| epoch != self.stack.epoch) {
            former.reinstated = Some((self.stack.epoch, former.sequence));
        }
        former.sequence = sequence;
        self.save(former, Some((Status::UpdateComplete, Some(REINSTATED.to_owned())))).await
    }
}

/// Repeats the checks of the plan, now that all values are known.
fn check_properties(evaluation: &Evaluation, resource: &Resource, new: &Instance) -> Result<(), StepError> {
    let resource_type = type_of(new)?;
    let mut problems = resource_type.check(&new.settings.properties());
    // An export that did not exist for the change set may be a secret, and so may the attribute of a custom resource or nested stack.
    let has_children = evaluation.template.resources().iter().any(|resource| resource.resource_type == STACK_TYPE);
    if has_children || !evaluation.template.imports().is_empty() || evaluation.values.has_no_echo() {
        let marks = evaluation.marks(resource)?;
        problems.extend(plan::property_problems(resource, resource_type, &new.settings, &marks));
    }
    if problems.is_empty() {
        return Ok(());
    }
    let problems: Vec<_> = problems.iter().map(|(path, problem)| format!("[{path}] {problem}")).collect();
    Err(StepError::new(format!("Properties validation failed: {}", problems.join("; "))))
}

fn name_conflict(current: &Instance) -> StepError {
    StepError::new(format!(
        "CloudFormation cannot update a stack when a custom-named resource requires replacing. Rename {} and update the stack \
         again.",
        current.physical_id()
    ))
}
