//! A resource in a stack of its own at the default credential's CloudFormation endpoint.
//!
//! That stack's name is unique to the physical resource, so a repeated call creates nothing twice.

use serde_json::Value;
use sluice_model::dynamic_reference::START;
use sluice_proto::raft::Table;
use tonic::Status;

use super::{
    cloudformation::{call, failure, settle, settle_as, start_update},
    known::{Action, KnownType, TYPES},
    lookup,
    mapped::MAPPING_PATH,
    properties::{STATE_MACHINE, contains_intrinsic},
    rights,
    template::{self, Layout},
};
use crate::stacks::{
    context::Context,
    resource_type::{Physical, Properties, ResourceType, StepError},
};

/// The state of a resource whose outside stack was not created, so that there is nothing to delete.
const REJECTED: &str = "rejected";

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
        KNOWN.iter().find(|one| one.0.is_some_and(|known| known.name == type_name)).unwrap_or(&GENERIC)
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
            properties = known.named(context, properties);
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
}

/// Returns the template for the result of [`OutsideStack::authorize`].
async fn template(context: &Context, properties: Properties) -> Result<Value, StepError> {
    let (client, _wait) = (context.outside()?, context.wait_outside());
    let properties = template::with_definition(&client, context.type_name(), properties).await?;
    let template = Layout::new(context.type_name()).render(properties);
    if template.to_string().contains(START) {
        return Err(StepError::new(
            "A definition file cannot contain a dynamic reference; use DefinitionSubstitutions",
        ));
    }
    Ok(template)
}

/// Waits until the outside stack has the status `expected`, and reads its outputs.
async fn read(context: &Context, expected: Option<&str>, properties: &Properties) -> Result<Physical, StepError> {
    let stack = settle_as(context, expected).await?;
    Layout::new(context.type_name()).physical(&stack.outputs(), properties).ok_or_else(|| {
        let name = context.generated_name(128);
        StepError::new(format!(
            "The outside stack {name} has no resource, or lacks its ID or an attribute. {}",
            remedy(context)
        ))
    })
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
        settle(context).await.map(|_| Physical::default())
    }

    async fn complete(
        &self,
        context: &Context,
        physical: &mut Physical,
        properties: &Properties,
    ) -> Result<(), StepError> {
        let template = template(context, self.authorize(context, Action::Create, None, properties)?).await?;
        let exists = format!("[{}] already exists", context.generated_name(128));
        if settle(context).await?.is_none()
            && let Err(mut error) = call(context, "CreateStack", Some(&template.to_string()), &exists).await
        {
            if !error.is_transient() && !matches!(settle(context).await, Ok(Some(_))) {
                physical.state = REJECTED.into();
            }
            if self.0.is_none() && !error.is_denied() {
                error.message = format!("{}. {}", error.message.trim_end_matches('.'), remedy(context));
            }
            return Err(error);
        }
        *physical = read(context, Some("CREATE_COMPLETE"), properties).await?;
        Ok(())
    }

    async fn update(
        &self,
        context: &Context,
        physical: &mut Physical,
        old: &Properties,
        new: &Properties,
    ) -> Result<(), StepError> {
        let template = template(context, self.authorize(context, Action::Update, Some(old), new)?).await?;
        let expected = start_update(context, &template).await?;
        *physical = read(context, expected, new).await?;
        Ok(())
    }

    /// Sets `DeletionPolicy: Retain` in the outside stack. That stack is not deleted, because some emulators ignore the policy.
    async fn release(&self, context: &Context, properties: &Properties) -> Result<Option<String>, StepError> {
        let retained = async {
            let template = template(context, self.authorize(context, Action::Update, None, properties)?).await?;
            let expected = start_update(context, &template::retaining(template)).await?;
            settle_as(context, expected).await
        };
        let name = context.generated_name(128);
        match retained.await {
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
        // A service that cannot describe a half-created stack may still delete it.
        if physical.state == REJECTED || matches!(settle(context).await, Ok(None)) {
            return Ok(());
        }
        self.authorize(context, Action::Delete, None, properties)?;
        call(context, "DeleteStack", None, "does not exist").await?;
        match settle(context).await? {
            Some(stack) => Err(failure(context, &stack).await),
            None => Ok(()),
        }
    }
}
