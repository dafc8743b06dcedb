//! Turns a request into a checked template and the list of its changes. Nothing is stored here.

mod assessment;
mod blockers;
mod function_settings;
pub(super) mod handover;
mod ineffective;
pub(super) mod nested;
mod nulls;
mod readers;
pub(super) mod remedy;
mod sam_auth;
pub(super) mod source;
pub(super) mod stack_outputs;
mod transform;
mod treatment;
mod unknown;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};
use sluice_admin::{OutsideClient, StackCaller};
use sluice_cloudformation::{self as cloudformation, Dialect, Inputs, Resource, Sensitivity, TEMPLATE_BYTES_MAX};
use sluice_model::{AwsAccount, level};
use tonic::Status;

pub(super) use self::blockers::property_problems;
use self::nested::{Parent, TreePosition};
use super::{
    errors::{invalid, rejection, reworded, template_error},
    evaluation::{self, Evaluation, find_type},
    outputs, outside,
    parameters::SecretParameters,
    preview::Preview,
    record::{
        Change, ChangeAction, Definition, Instance, ParameterValue, Settings, Stack, Version, treatment::Overrides,
    },
    resources, secrets,
    store::State,
};
use crate::{client::AdminClient, error::Result, services::Gateway};

pub(super) const SAM_TRANSFORM: &str = "AWS::Serverless-2016-10-31";
pub(super) const IAM: &str = "CAPABILITY_IAM";
pub(super) const NAMED_IAM: &str = "CAPABILITY_NAMED_IAM";
pub(super) const AUTO_EXPAND: &str = "CAPABILITY_AUTO_EXPAND";
/// The limit on the included files of a template together, and on the processed template.
const EXPANDED_BYTES_MAX: usize = 4 * TEMPLATE_BYTES_MAX;

/// A template with its settings, as a client sends it.
pub(super) struct Proposal {
    pub(super) text: String,
    pub(super) dialect: Dialect,
    pub(super) document: Value,
    pub(super) parameters: BTreeMap<String, String>,
    /// The parameters that reuse a `NoEcho` value. They stay masked even if the template drops `NoEcho`.
    pub(super) inherited_secrets: BTreeSet<String>,
    /// The patterns of the resource types that the template may have.
    pub(super) allowed_types: Option<Vec<String>>,
    /// The tags, capabilities and role.
    pub(super) version: Version,
    pub(super) position: TreePosition,
}

pub(super) struct Plan {
    pub(super) version: Version,
    pub(super) definition: Definition,
    /// The S3 objects that the resources read, as `bucket/key`.
    pub(super) artifacts: BTreeSet<String>,
    /// `None` if the stack is up to date.
    pub(super) changes: Option<Vec<Change>>,
    /// The sensitivity of each output, and its value if that refers to a skipped resource.
    outputs: BTreeMap<String, (Sensitivity, Option<String>)>,
}

/// Runs work that grows with the size of a template.
pub(super) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(|error| Status::internal(error.to_string()))?
}

/// Parses a file that is not a template, such as a state machine's definition.
pub(super) async fn parse(bytes: impl AsRef<[u8]> + Send + 'static) -> Result<Value> {
    parse_template(bytes, Dialect::Strict).await
}

pub(super) async fn parse_template(bytes: impl AsRef<[u8]> + Send + 'static, dialect: Dialect) -> Result<Value> {
    blocking(move || dialect.parse(bytes.as_ref()).map_err(template_error)).await
}

pub(super) async fn plan(admin: &AdminClient, caller: &StackCaller, stack: &Stack, proposal: Proposal) -> Result<Plan> {
    let Proposal { text, dialect, document, parameters, inherited_secrets, allowed_types, mut version, position } =
        proposal;
    let state = State::read_for(caller, stack).await?;
    let client = admin.channel().outside().in_region(Some(&stack.region)).for_owner(&state.owner());
    let account = state.account(Some(&stack.region));
    if version.overrides.is_none() && state.0.read(|view| view.level()) >= level::FIFTH {
        let all = state.settings().stack_overrides.unwrap_or_default();
        version.overrides = Some(Overrides::for_root(all, &position.address.stack));
    }
    let stores_gateway = state.0.read(|view| view.level()) >= level::FIFTH;
    let secret_parameters = SecretParameters::read(&state)?;
    drop(state);
    // A nested stack has its parent's.
    if stores_gateway && version.gateway.is_none() {
        version.gateway = Some(Gateway::find_again(admin, stack.version.gateway.as_ref()).await?);
    }
    version.resource_types = allowed_types;
    version.definition = uuid::Uuid::new_v4().to_string();
    version.parameters = parameter_values(&client, &document, &parameters, dialect).await?;
    for (name, parameter) in &mut version.parameters {
        let reads_secret = |resolved: &str| secret_parameters.secrets_in(&parameter.value, resolved).next().is_some();
        let is_secret = inherited_secrets.contains(name) || parameter.resolved.as_deref().is_some_and(reads_secret);
        parameter.no_echo |= is_secret;
    }
    let secrets = version.secrets();
    let planned = Box::pin(async move {
        let inputs = evaluation::inputs(&document, stack, &version, &account)?;
        let mut processed = Box::pin(expand(&client, document, inputs, dialect, &version, &account)).await?;
        unknown::hide(&mut processed, &position.unknown);
        let inputs = evaluation::inputs(&processed, stack, &version, &account)?;
        version.stack_outputs = stack_outputs::read(caller, stack, &processed, inputs).await?;
        let definition = Definition { original: text, processed, is_aws_dialect: dialect == Dialect::Aws };
        let parent = Parent { admin, caller, stack, version, position };
        match Box::pin(parent.clone().assess(&client, definition.clone())).await {
            Err(error) if parent.position.is_outermost => {
                Err(Box::pin(parent.with_hidden_blockers(&client, &definition, error)).await)
            }
            result => result,
        }
    });
    planned.await.map_err(|error| reworded(error, |text| secrets.redact(text)))
}

async fn parameter_values(
    client: &OutsideClient,
    document: &Value,
    given: &BTreeMap<String, String>,
    dialect: Dialect,
) -> Result<BTreeMap<String, ParameterValue>> {
    let declared = cloudformation::parameters(document).map_err(template_error)?;
    let mut values = dialect.parameter_values(&declared, given).map_err(template_error)?;
    let mut parameters = BTreeMap::new();
    for parameter in declared {
        let value = values.remove(&parameter.name).unwrap_or_default();
        let mut resolved = None;
        if parameter.is_ssm() {
            let found = client.get_parameter(&value).await.map_err(|error| {
                let context = format!("Unable to fetch parameters [{value}] from parameter store for this account");
                reworded(Status::from(error).into(), |text| format!("{context}: {text}"))
            })?;
            if found.is_secure {
                return Err(invalid(format!(
                    "The parameter {value} is a SecureString; use an ssm-secure dynamic reference"
                )));
            }
            resolved = Some(found.value);
        }
        parameters.insert(parameter.name, ParameterValue { value, resolved, no_echo: parameter.no_echo });
    }
    Ok(parameters)
}

/// Applies `AWS::Include`, then `AWS::LanguageExtensions`, and then the SAM transform.
async fn expand(
    client: &OutsideClient,
    mut document: Value,
    inputs: Inputs,
    dialect: Dialect,
    version: &Version,
    account: &AwsAccount,
) -> Result<Value> {
    let too_large =
        || invalid(format!("The expanded template is larger than {EXPANDED_BYTES_MAX} bytes; split the stack"));
    let mut files = BTreeMap::new();
    let mut total = 0;
    for location in cloudformation::include_locations(&document, &inputs).map_err(template_error)? {
        let in_file = |error| reworded(error, |text| format!("Transform AWS::Include failed for {location}: {text}"));
        let (bucket, key) = location.trim_start_matches("s3://").split_once('/').unwrap_or_default();
        let bytes = client.get_object(bucket, key, None, TEMPLATE_BYTES_MAX).await;
        let bytes = bytes.map_err(|error| in_file(Status::from(error).into()))?;
        total += bytes.len();
        if total > EXPANDED_BYTES_MAX {
            return Err(too_large());
        }
        let file = parse_template(bytes, dialect).await.map_err(in_file)?;
        files.insert(location, file);
    }
    let parameters = inputs.parameters().clone();
    let no_echo = version.parameters.iter().filter(|(_, parameter)| parameter.no_echo);
    let mut aliases: BTreeMap<_, _> =
        no_echo.map(|(name, parameter)| (name.clone(), secrets::alias(name, parameter.effective()))).collect();
    (document, aliases) = blocking(move || {
        cloudformation::expand_includes(&mut document, &inputs, &files).map_err(template_error)?;
        if !cloudformation::transforms(&document).contains(&SAM_TRANSFORM) {
            aliases.clear();
        }
        if dialect == Dialect::Aws {
            cloudformation::apply_language_extensions(&mut document, &inputs, &aliases).map_err(template_error)?;
            sam_auth::check(&document)?;
        }
        Ok((document, aliases))
    })
    .await?;
    if cloudformation::transforms(&document).contains(&SAM_TRANSFORM) {
        document = translate(document, parameters, aliases, account).await?;
    }
    if document.to_string().len() > EXPANDED_BYTES_MAX { Err(too_large()) } else { Ok(document) }
}

/// Applies the SAM transform. `aliases` has the [alias](secrets::alias) of each `NoEcho` parameter.
async fn translate(
    document: Value,
    mut parameters: Map<String, Value>,
    aliases: BTreeMap<String, String>,
    account: &AwsAccount,
) -> Result<Value> {
    // The translator removes the whole section, so a macro would be ignored.
    if let Some(other) = cloudformation::transforms(&document).iter().find(|name| **name != SAM_TRANSFORM) {
        return Err(invalid(format!("Sluice does not support the transform {other}; remove it from the template")));
    }
    for (name, alias) in &aliases {
        let value = parameters.get(name).cloned().unwrap_or_default();
        parameters.insert(alias.clone(), value);
    }
    let mut transformed = transform::sam(document.clone(), &parameters, account).await.map_err(|error| {
        invalid(format!("Transform {SAM_TRANSFORM} failed with: {}", secrets::without_aliases(&error, &aliases)))
    })?;
    parameters.retain(|name, _| aliases.contains_key(name));
    blocking(move || {
        secrets::restore_references(&document, &mut transformed, &parameters);
        secrets::rewrite_strings(&mut transformed, &|text| secrets::without_aliases(text, &aliases));
        Ok(transformed)
    })
    .await
}

/// Returns the IAM capability that a resource needs.
pub(super) fn capability(type_name: &str, has_property: impl Fn(&str) -> bool) -> Option<&'static str> {
    let kind = type_name.strip_prefix("AWS::IAM::")?;
    let is_named = ["Role", "User", "Group", "ManagedPolicy"].contains(&kind) && has_property(&format!("{kind}Name"));
    Some(if is_named { NAMED_IAM } else { IAM })
}

pub(super) fn missing_capability(name: &str) -> crate::error::OperationError {
    rejection("InsufficientCapabilitiesException", format!("Requires capabilities : [{name}]"))
}

/// Lists the differences between a checked template and the stack.
fn compare(
    state: &State,
    stack: &Stack,
    evaluation: &mut Evaluation,
    mut version: Version,
    definition: Definition,
    gateway: &Gateway,
    preview: &mut Preview,
) -> Result<Plan> {
    let existing = state.resources(stack)?;
    let mut changes = Vec::new();
    let mut artifacts = BTreeSet::new();
    let mut removed: BTreeMap<_, _> = existing.iter().collect();
    for resource in evaluation.template.resources() {
        let properties = evaluation.template.properties(resource, &evaluation.values).map_err(template_error)?;
        artifacts.extend(properties.values().filter_map(artifact));
        let current =
            removed.remove(&resource.logical_id).filter(|instance| instance.precedes(&resource.resource_type));
        let settings =
            preview.addresses.apply(evaluation, resource, current, evaluation.settings(resource, properties)?);
        let change = change_of(resource, &settings, current)?;
        if let Some(physical) = current.and_then(|instance| instance.physical.clone())
            && !change.as_ref().is_some_and(Change::is_replacement)
        {
            evaluation.values.resources.insert(resource.logical_id.clone(), physical);
        }
        changes.extend(change);
    }
    changes.extend(removed.into_values().map(|instance| change_to(instance, ChangeAction::Remove, BTreeMap::new())));
    version.description = evaluation.template.description().map(str::to_owned);
    version.imports = evaluation.template.imports().clone();
    // Where the outputs are known already, a conflict is reported before anything changes.
    let outputs = outputs::evaluate(state, stack, evaluation, existing.values(), gateway)
        .ok()
        .filter(|_| !preview.has_placeholders);
    if let Some(outputs) = &outputs {
        outputs::check_exports(state, stack, outputs)?;
    }
    let changes = preview.complete(evaluation, &existing, changes)?;
    let is_current = changes.is_empty()
        && !stack.status.has_failed_changes()
        && (&version.parameters, &version.tags) == (&stack.version.parameters, &stack.version.tags)
        && outputs.as_ref() == Some(&stack.outputs)
        && state.definition(stack, &stack.version.definition)?.is_some_and(|old| old.processed == definition.processed);
    Ok(Plan { version, definition, artifacts, changes: (!is_current).then_some(changes), outputs: BTreeMap::new() })
}

fn change_of(resource: &Resource, settings: &Settings, current: Option<&Instance>) -> Result<Option<Change>> {
    let logical_id = resource.logical_id.clone();
    let resource_type = resource.resource_type.clone();
    let Some(current) = current else {
        return Ok(Some(Change {
            action: ChangeAction::Add,
            logical_id,
            physical_id: None,
            resource_type,
            properties: BTreeMap::new(),
            details: None,
        }));
    };
    let is_same_type =
        current.resource_type == resource_type && current.is_mapped == outside::mapping(resource).is_some();
    let handler = find_type(&resource_type, &logical_id, current.is_mapped).filter(|_| is_same_type).ok_or_else(|| {
        invalid(format!(
            "Update of resource type is not permitted. The new template modifies the type or the mapping of [{logical_id}]; \
             use another logical ID"
        ))
    })?;
    resources::custom::provider::check_same_token(current, settings)?;
    let old = &current.settings;
    let properties = current.settings.differences(settings, handler);
    let is_modified = !properties.is_empty()
        || old.treatment != settings.treatment
        || current.attempt.is_some()
        || current.physical.as_ref().is_some_and(|physical| handler.needs_repair(physical, settings))
        || (old.on_delete, old.on_replace) != (settings.on_delete, settings.on_replace);
    Ok(is_modified.then(|| change_to(current, ChangeAction::Modify, properties)))
}

pub(super) fn change_to(instance: &Instance, action: ChangeAction, properties: BTreeMap<String, bool>) -> Change {
    Change {
        action,
        logical_id: instance.logical_id.clone(),
        physical_id: instance.physical.as_ref().map(|physical| physical.id.clone()),
        resource_type: instance.resource_type.clone(),
        properties,
        details: None,
    }
}

/// Returns the S3 object that a property such as `Code` or `BodyS3Location` names.
fn artifact(property: &Value) -> Option<String> {
    let member = |name: &str| property[name].as_str().or(property[format!("S3{name}")].as_str());
    let trust_store = || Some(property["TruststoreUri"].as_str()?.strip_prefix("s3://")?.to_owned());
    member("Bucket").zip(member("Key")).map(|(bucket, key)| format!("{bucket}/{key}")).or_else(trust_store)
}
