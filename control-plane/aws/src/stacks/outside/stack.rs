//! A resource in a stack of its own at the default credential's CloudFormation endpoint.
//!
//! That stack's name is unique to the physical resource, so a repeated call creates nothing twice.

mod change_set;
mod deletion;
mod effect;

use serde_json::{Value, json};
use sluice_model::dynamic_reference::START;
use sluice_proto::raft::Table;
use tonic::Status;

use self::effect::Reading;
use super::{
    cloudformation::{self, Elements, Request, SERVICE, failure, settle, settle_as},
    known::{Action, KnownType, TYPES},
    location::{Location, STACK_ID},
    lookup,
    mapped::MAPPING_PATH,
    properties::{STATE_MACHINE, contains_intrinsic},
    retry, rights,
    template::{self, Layout, StackTemplate, secrets::SecretStrings},
};
use crate::stacks::{
    context::Context,
    evaluation::{comparison::are_same, equivalence},
    record::Settings,
    resource_type::{Physical, Properties, ResourceType, StepError},
};

/// The state of a resource whose outside stack was not created, so that there is nothing to delete.
const REJECTED: &str = "rejected";
/// The member of any other state with the paths of the strings that are parameters. Release 0.4.0 wrote them into the template.
const SECRET_PATHS: &str = "secretPaths";
/// The member with the create-only properties, as the outside stack spells them.
const CREATE_ONLY: &str = "createOnly";
/// Part of moto's error for a stack whose resource it could not update. The resource is unchanged, but no longer in that stack.
const DETACHED: &str = "references undefined resource Resource";

pub(super) struct OutsideStack(Option<&'static KnownType>);

static KNOWN: [OutsideStack; 5] = [
    OutsideStack(Some(&TYPES[0])),
    OutsideStack(Some(&TYPES[1])),
    OutsideStack(Some(&TYPES[2])),
    OutsideStack(Some(&TYPES[3])),
    OutsideStack(Some(&TYPES[4])),
];
static GENERIC: OutsideStack = OutsideStack(None);

impl OutsideStack {
    pub(super) fn for_type(type_name: &str) -> &'static Self {
        KNOWN.iter().find(|entry| entry.0.is_some_and(|known| known.name == type_name)).unwrap_or(&GENERIC)
    }

    /// Checks that the caller could make the change directly. `old` has the properties that an update replaces. Returns the
    /// properties with the resource's name.
    fn authorize(
        &self,
        context: &Context,
        action: Action,
        old: Option<&Properties>,
        properties: &Properties,
    ) -> Result<Properties, StepError> {
        let mut properties = properties.clone();
        if let Some(known) = self.0 {
            properties = known.with_default_name(context, properties);
            let actions = known.iam_actions(action, old, &properties)?;
            context.outside()?.check_actions(context.account().region(), actions).map_err(Status::from)?;
        } else {
            rights::check_service(context)?;
        }
        if action != Action::Delete {
            rights::check_roles(context, &properties)?;
        }
        Ok(properties)
    }

    async fn create_stack(
        &self,
        context: &Context,
        physical: &mut Physical,
        template: &StackTemplate,
    ) -> Result<(), StepError> {
        let exists = format!("[{}] already exists", context.generated_name(128));
        let request = Request::new(context, "CreateStack").with_template(template).tolerating(exists);
        let mut result = request.send_once().await;
        let first = result.as_ref().err().filter(|error| error.is_transient() || retry::is_disturbance(error)).cloned();
        let may_have_effect = first.is_some();
        if let Some(first) = first {
            result = match request.send().await {
                // An emulator that has crashed leaves a broken stack, and only its first error says why.
                Err(error) if error.message.contains("already exists") && retry::is_crash(&first) => {
                    Err(StepError::new(first.message))
                }
                Err(error) if error.message.contains("already exists") => Ok(None),
                result => result,
            };
        }
        let mut error = match result {
            Ok(created) => return created.map_or(Ok(()), |stack| locate(context, &stack, physical)),
            Err(error) => error,
        };
        if !may_have_effect && !matches!(settle(context).await, Ok(Some(_))) {
            physical.state = REJECTED.into();
        }
        if self.0.is_none() && !error.is_denied() && !retry::is_disturbance(&error) {
            error.message = format!("{}. {}", error.message.trim_end_matches('.'), remedy(context));
        }
        Err(error)
    }

    fn create_only(&self) -> &'static [&'static str] {
        self.0.map(|known| known.replaced_by).unwrap_or_default()
    }

    /// Records the create-only properties that the outside stack has, unless they are known.
    fn record_spelling(&self, physical: &mut Physical, properties: &Properties) {
        if physical.state[CREATE_ONLY].is_null() {
            let present = self.create_only().iter().filter_map(|name| Some((*name, properties.get(*name)?.clone())));
            physical.state[CREATE_ONLY] = present.collect();
        }
    }

    /// Restores the recorded spelling of equivalent properties. AWS would take a default that is now written out for a replacement.
    fn respell(&self, physical: Option<&Physical>, mut properties: Properties) -> Properties {
        let Some(recorded) = physical.and_then(|physical| physical.state[CREATE_ONLY].as_object()) else {
            return properties;
        };
        for name in self.create_only() {
            match recorded.get(*name) {
                _ if !equivalence::is_equivalent(name, recorded, &properties) => None,
                Some(value) => properties.insert((*name).to_owned(), value.clone()),
                None => properties.shift_remove(*name),
            };
        }
        properties
    }
}

fn layout(context: &Context) -> Layout<'_> {
    Layout::new(context.type_name()).with_secrets(SecretStrings::new(context.settings()))
}

/// Returns the template for the result of [`OutsideStack::authorize`].
async fn template(context: &Context, properties: Properties) -> Result<StackTemplate, StepError> {
    let client = context.outside()?;
    let _wait = context.wait_outside();
    let properties = template::with_definition(&client, context.type_name(), properties).await?;
    if json!(properties).to_string().contains(START) {
        return Err(StepError::new(
            "A definition file cannot contain a dynamic reference; use DefinitionSubstitutions",
        ));
    }
    Ok(layout(context).render(properties))
}

/// Records where the outside stack in a response is.
fn locate(context: &Context, stack: &Elements, physical: &mut Physical) -> Result<(), StepError> {
    physical.state[STACK_ID] = stack.all("StackId").next().into();
    Location::current(context, SERVICE)?.record(physical);
    Ok(())
}

/// Reads the resource from the outputs of its stack.
fn read(
    context: &Context,
    stack: &Elements,
    properties: &Properties,
    physical: &mut Physical,
) -> Result<(), StepError> {
    let found = layout(context).physical(&stack.outputs(), properties).ok_or_else(|| {
        let name = context.generated_name(128);
        StepError::new(format!(
            "The outside stack {name} has no resource, or lacks its ID or an attribute. {}",
            remedy(context)
        ))
    })?;
    physical.id = found.id;
    physical.attributes = found.attributes;
    physical.state[SECRET_PATHS] = SecretStrings::new(context.settings()).paths(properties).into();
    locate(context, stack, physical)
}

fn is_detached(error: &StepError) -> bool {
    error.message.contains(DETACHED)
}

/// Returns the error for a resource that the outside CloudFormation cannot update.
fn cannot_update(context: &Context) -> Result<StepError, StepError> {
    let address = context.state()?.address(context.runner().1).join("NEW_ID");
    Ok(StepError::new(format!(
        "The outside CloudFormation cannot update {} ({}), which is unchanged. Undo the change in the template. Or change the \
         resource at its own service, choose a new logical ID for NEW_ID, have an admin run `sluice account add --map {address}={}`, \
         and only then deploy with that ID. Without the mapping, a new ID deletes the data",
        context.logical_id(),
        context.type_name(),
        context.instance.physical_id()
    )))
}

fn remedy(context: &Context) -> String {
    format!(
        "If the outside CloudFormation does not support {}, create the resource separately, and map it in {MAPPING_PATH}",
        context.type_name()
    )
}

#[tonic::async_trait]
impl ResourceType for OutsideStack {
    /// The outside service checks the other properties.
    fn check(&self, properties: &Properties) -> Vec<(String, String)> {
        let is_machine = self.0.is_some_and(|known| known.name == STATE_MACHINE);
        let problems = properties.iter().filter_map(|(name, value)| match name.as_str() {
            // It reads a bucket with the credential's rights.
            "ImportSourceSpecification" => Some((name, "import the table separately, and map it")),
            // It is sent as text.
            "Definition" if is_machine => None,
            // The outside service would evaluate a function with the credential's rights, and its result would not be authorized.
            _ => contains_intrinsic(name, value).then_some((name, "a mapping cannot contain a function")),
        });
        problems.map(|(name, problem)| (name.clone(), problem.to_owned())).collect()
    }

    fn has_attribute(&self, name: &str) -> bool {
        self.0.is_none_or(|known| known.attributes.contains(&name) || known.ref_attribute == Some(name))
    }

    fn is_replaced_by(&self, property: &str) -> bool {
        self.0.is_some_and(|known| property == known.name_property || known.replaced_by.contains(&property))
    }

    fn is_equivalent(&self, property: &str, old: &Properties, new: &Properties) -> bool {
        equivalence::is_equivalent(property, old, new)
    }

    /// Also fails early if the endpoint is unusable, so that there is nothing to roll back.
    async fn would_replace(&self, context: &Context, old: &Properties, new: &Properties) -> Result<bool, StepError> {
        let properties = self.authorize(context, Action::Update, Some(old), new)?;
        match settle_as(context, None).await {
            Err(error) if is_detached(&error) => return Err(cannot_update(context)?),
            result => result?,
        };
        if self.0.is_some() || !change_set::can_replace(context.type_name(), context.instance.physical_id(), old, new) {
            return Ok(false);
        }
        let changes = change_set::preview(context, &template(context, properties).await?).await?;
        Ok(changes.is_some_and(|changes| change_set::shows_replacement(&changes, old, new)))
    }

    /// Returns whether the outside template has a secret in plain text.
    fn needs_repair(&self, physical: &Physical, settings: &Settings) -> bool {
        let protected = physical.state[SECRET_PATHS].as_array().map(Vec::as_slice).unwrap_or_default();
        let paths = SecretStrings::new([settings]).paths(&settings.properties());
        paths.into_iter().any(|path| !protected.contains(&path.into()))
    }

    fn name_property(&self) -> Option<&'static str> {
        self.0.map(|known| known.name_property)
    }

    fn table(&self) -> Option<Table> {
        None
    }

    /// Changes nothing, so that the runner records the resource before it can exist. Fails early if the endpoint is unusable.
    async fn create(&self, context: &Context, properties: &Properties) -> Result<Physical, StepError> {
        self.authorize(context, Action::Create, None, properties)?;
        if let Some(known) = self.0
            && let Some(name) = properties.get(known.name_property).and_then(Value::as_str)
            && lookup::exists(&context.outside()?, known.arn.0, name).await == Some(true)
        {
            return Err(StepError::new(format!(
                "{name} already exists; rename the resource, or map it in {MAPPING_PATH}"
            )));
        }
        settle(context).await?;
        let mut physical = Physical::default();
        Location::current(context, SERVICE)?.record(&mut physical);
        Ok(physical)
    }

    async fn complete(
        &self,
        context: &Context,
        physical: &mut Physical,
        properties: &Properties,
    ) -> Result<(), StepError> {
        let template = template(context, self.authorize(context, Action::Create, None, properties)?).await?;
        retry::mark_started(context);
        self.record_spelling(physical, properties);
        if settle(context).await?.is_none() {
            self.create_stack(context, physical, &template).await?;
        }
        read(context, &settle_as(context, Some("CREATE_COMPLETE")).await?, properties, physical)
    }

    async fn update(
        &self,
        context: &Context,
        physical: &mut Physical,
        old: &Properties,
        new: &Properties,
    ) -> Result<(), StepError> {
        let properties = self.authorize(context, Action::Update, Some(old), new)?;
        retry::mark_started(context);
        self.record_spelling(physical, old);
        let mut template = template(context, self.respell(Some(physical), properties)).await?;
        // The outside service would delete a replaced resource at once, although the stack's update can still fail. A repair must not
        // lose data either, even at a service that takes a new parameter for a new value.
        let has_data_at_risk = context.holds_data && !change_set::is_deleted_first(context.type_name());
        let is_retained = has_data_at_risk || are_same(old, new) || context.is_claimed;
        if is_retained {
            template.retain_on_replacement();
        }
        let former_id = physical.id.clone();
        let before = Box::pin(Reading::take(context, self.0, old, new)).await?;
        let stack = match cloudformation::update(context, &template).await {
            // The resource still has the settings of its last complete step, so a rollback has nothing to do.
            Err(error) if is_detached(&error) && are_same(new, &context.instance.settings.properties()) => {
                return Ok(());
            }
            Err(error) if is_detached(&error) => return Err(cannot_update(context)?),
            result => result?,
        };
        read(context, &stack, new, physical)?;
        if physical.id != former_id {
            let fate =
                if is_retained { "It was asked to retain it, so map it or delete it there" } else { "It is deleted" };
            let warning = format!(
                "Warning: the outside service has replaced {former_id}, and a rollback cannot restore it. {fate}."
            );
            return Ok(context.report(&warning).await?);
        }
        // A rollback's changes have no effect where those of its update had none.
        if !context.is_rollback() {
            let after = Box::pin(Reading::take(context, self.0, old, new)).await?;
            for warning in before.warnings(&after, new) {
                context.report(&warning).await?;
            }
        }
        Ok(())
    }

    /// Sets `DeletionPolicy: Retain` in the outside stack. That stack is not deleted, because some emulators ignore the policy.
    async fn release(&self, context: &Context, properties: &Properties) -> Result<Option<String>, StepError> {
        let retained = async {
            let properties = self.authorize(context, Action::Update, None, properties)?;
            let mut template = template(context, self.respell(context.instance.physical.as_ref(), properties)).await?;
            template.retain_on_deletion();
            template.retain_on_replacement();
            cloudformation::update(context, &template).await
        };
        let name = context.generated_name(128);
        match retained.await {
            Err(error) if is_detached(&error) => {
                Ok(Some(format!("The outside stack {name} no longer has the resource")))
            }
            Ok(_) => Ok(Some(format!("The outside stack {name} can be deleted; it retains the resource"))),
            Err(mut error) => {
                error.message = format!(
                    "Deleting the outside stack {name} would delete the resource, because its DeletionPolicy could not be set: {}",
                    error.message
                );
                Err(error)
            }
        }
    }

    async fn delete(&self, context: &Context, physical: &Physical, properties: &Properties) -> Result<(), StepError> {
        if physical.state == REJECTED {
            return Ok(());
        }
        let mut physical = physical.clone();
        match settle(context).await {
            Ok(None) => return deletion::confirm(context, &physical).await,
            Ok(Some(stack)) => locate(context, &stack, &mut physical)?,
            Err(error) if error.is_transient() || retry::is_disturbance(&error) => return Err(error),
            // A service that cannot describe a half-created stack may still delete it.
            Err(_) => {}
        }
        self.authorize(context, Action::Delete, None, properties)?;
        Request::new(context, "DeleteStack").send().await?;
        match settle(context).await? {
            Some(stack) => return Err(failure(context, &stack).await),
            None if Location::recorded(&physical) == Some(Location::current(context, SERVICE)?) => {}
            None => deletion::confirm(context, &physical).await?,
        }
        if let Some(known) = self.0.filter(|_| !physical.id.is_empty())
            && lookup::exists(&context.outside()?, known.arn.0, &physical.id).await == Some(true)
        {
            let id = &physical.id;
            let warning =
                format!("Warning: the outside service has reported the deletion, but still has {id}. Delete it there.");
            context.report(&warning).await?;
        }
        Ok(())
    }
}
