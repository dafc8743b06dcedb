//! Applies an API's OpenAPI definition.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use sluice_model::{level, protocol::Protocol};
use sluice_openapi::{Imported, Options, source::Parameters};
use sluice_proto::model::RestApi;

use super::with_default_name;
use crate::stacks::{
    errors::invalid,
    resource_type::{Physical, StepError},
    resources::{
        merge::fields::{Fields, apply_difference},
        shape::{entries, text},
        step::{Request, Result, Step},
    },
};

/// AWS's limit for a definition.
const DEFINITION_BYTES_MAX: usize = 6 << 20;
const POLICY_EXTENSION: &str = "x-amazon-apigateway-policy";
const ENDPOINT_EXTENSION: &str = "x-amazon-apigateway-endpoint-configuration";
const DISABLE_ENDPOINT: &str = "disableExecuteApiEndpoint";
/// Level 6. The key of [`Defined`] in an API's state.
const DEFINED: &str = "defined";

/// The restrictions that an imported definition has set. Its file may be deleted or overwritten before the next import.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Defined {
    has_policy: bool,
    disables_endpoint: bool,
}

impl Defined {
    pub(super) fn recorded(physical: &Physical) -> Option<Self> {
        serde_json::from_value(physical.state[DEFINED].clone()).ok()
    }

    async fn read(step: &Step<'_>) -> Result<Self> {
        let bytes = read_definition(step).await?;
        let definition = sluice_model::text::decode(&bytes).unwrap_or_default();
        let disables_endpoint = definition.contains(DISABLE_ENDPOINT)
            && defined_settings(step).await?.is_some_and(|api| api.disable_execute_api_endpoint());
        Ok(Self { has_policy: definition.contains(POLICY_EXTENSION), disables_endpoint })
    }

    /// Returns the restrictions of the definition from before the update, or `None` if they are unknown.
    async fn previous(step: &Step<'_>, recorded: Option<Self>) -> Option<Self> {
        // The record is older than the file if an update has failed just after its import.
        let from_file = Self::read(&previous_step(step)).await.ok();
        recorded.into_iter().chain(from_file).reduce(|first, second| Self {
            has_policy: first.has_policy || second.has_policy,
            disables_endpoint: first.disables_endpoint || second.disables_endpoint,
        })
    }
}

async fn read_definition(step: &Step<'_>) -> Result<Bytes> {
    let Some(location) = step.members.get("bodyS3Location") else { return Ok(Bytes::from(step.text("Body"))) };
    let bucket = text(&location["bucket"]);
    let key = text(&location["key"]);
    step.context.read_object(&bucket, &key, location["version"].as_str(), DEFINITION_BYTES_MAX).await
}

/// Returns the step with the properties from before the update.
fn previous_step<'a>(step: &Step<'a>) -> Step<'a> {
    Step::new(step.row, step.context, step.old.clone().unwrap_or_else(|| json!({})), &Physical::default())
}

fn is_http(step: &Step<'_>) -> bool {
    step.row.create == "CreateApi"
}

/// Returns the API's settings in the definition, or `None` if the definition is invalid.
async fn defined_settings(step: &Step<'_>) -> Result<Option<RestApi>> {
    let body = read_definition(step).await?;
    let _reservation =
        step.context.reserve_import(if is_http(step) { "ReimportApi" } else { "PutRestApi" }, &body).await?;
    let protocol = if is_http(step) { Protocol::Http } else { Protocol::Rest };
    let imported = sluice_openapi::read_as(Some(protocol), &body, "body", &Options::default(), &Parameters::default());
    Ok(imported.ok().map(|imported| match imported {
        Imported::Rest(imported) => imported.rest_api,
        Imported::Http(imported) => imported.api,
    }))
}

/// Gives the settings whose properties an update has removed their values from the definition.
pub(super) async fn restore_removed_settings(step: &Step<'_>) -> Result<()> {
    let previous = previous_step(step);
    let is_removed = |name: &str| !previous.members[name].is_null() && step.members[name].is_null();
    if !entries(&previous.members).any(|(name, _)| is_removed(name)) {
        return Ok(());
    }
    let Value::Object(mut settings) = json!(defined_settings(step).await?) else { return Ok(()) };
    settings.retain(|name, _| is_removed(name));
    if settings.is_empty() {
        return Ok(());
    }
    let restore = |api: &mut RestApi| {
        let Value::Object(mut fields) = json!(api) else { return Ok(()) };
        apply_difference(&mut fields, &Fields::new(), &settings);
        *api = serde_json::from_value(fields.into()).map_err(|error| invalid(error.to_string()))?;
        Ok(())
    };
    let admin = step.authorize(step.bare_request(if is_http(step) { "UpdateApi" } else { "UpdateRestApi" }))?.admin;
    admin.update(&[&step.id], restore).await.map(drop).map_err(|error| step.error(error))
}

/// Enables an HTTP API's default endpoint if only its previous definition disabled it. An import leaves that setting as it is.
pub(super) async fn reopen_http_endpoint(step: &Step<'_>, recorded: Option<Defined>) -> Result<()> {
    if !is_http(step) || !step.members[DISABLE_ENDPOINT].is_null() {
        return Ok(());
    }
    let is_disabled = step.call(step.bare_request(step.row.read)).await?[DISABLE_ENDPOINT] == true;
    if is_disabled
        && Defined::previous(step, recorded).await.is_some_and(|previous| previous.disables_endpoint)
        && defined_settings(step).await?.is_some_and(|api| api.disable_execute_api_endpoint.is_none())
    {
        step.call(step.bare_request("UpdateApi").members(&json!({DISABLE_ENDPOINT: false}))).await?;
    }
    Ok(())
}

/// The restrictions that an import would remove from a REST API, unless its definition repeats them.
#[derive(Clone, Default)]
struct Restrictions {
    policy: Option<Value>,
    disables_endpoint: bool,
}

/// Returns the API's restrictions that did not come from its previous definition.
async fn restrictions_to_retain(step: &Step<'_>, recorded: Option<Defined>) -> Result<Restrictions> {
    if step.old.is_none() {
        return Ok(Restrictions::default());
    }
    let api = step.call(step.bare_request(step.row.read)).await?;
    // The response has the policy escaped like the content of a JSON string.
    let policy = serde_json::from_str::<String>(&format!("\"{}\"", text(&api["policy"]))).ok();
    let mut found = Restrictions {
        policy: policy.and_then(|policy| serde_json::from_str(&policy).ok()),
        disables_endpoint: api[DISABLE_ENDPOINT] == true,
    };
    if found.policy.is_some() || found.disables_endpoint {
        // Without a record or the file, the safe assumption is that the definition set neither.
        let previous = Defined::previous(step, recorded).await;
        if previous.is_none() && !is_http(step) {
            let warning = "Warning: the previous definition is gone, so the API retains its resource policy and a disabled \
                           endpoint unless the new one sets them. To remove them, use update-rest-api.";
            step.context.report(warning).await?;
        }
        let previous = previous.unwrap_or_default();
        found.policy.take_if(|_| previous.has_policy);
        found.disables_endpoint &= !previous.disables_endpoint;
    }
    Ok(found)
}

/// Adds the restrictions to `definition`. Its own policy takes precedence.
fn add_restrictions(definition: &mut Map<String, Value>, retained: Restrictions) {
    if let Some(policy) = retained.policy {
        definition.entry(POLICY_EXTENSION).or_insert(policy);
    }
    if retained.disables_endpoint
        && let Value::Object(endpoint) = definition.entry(ENDPOINT_EXTENSION).or_insert(json!({}))
    {
        endpoint.insert(DISABLE_ENDPOINT.to_owned(), true.into());
    }
}

/// Imports the definition. Returns the step whose properties must then be applied again.
pub(super) async fn import<'a>(step: &Step<'a>, physical: &mut Physical) -> Result<Step<'a>> {
    let defined = Defined::read(step).await?;
    let retained = restrictions_to_retain(step, Defined::recorded(physical)).await?;
    let imported = step.import(import_request(step, retained.clone()).await?).await?;
    if step.context.has_level(level::SIXTH) {
        physical.state[DEFINED] = json!(defined);
    }
    let mut step = with_default_name(step, &imported["name"]);
    // A changed property is applied before the import, so a restriction that differs from its property comes from outside the stack.
    if let Some(policy) = retained.policy
        && !defined.has_policy
        && !step.members["policy"].is_null()
    {
        step.members["policy"] = policy.to_string().into();
    }
    if retained.disables_endpoint && !defined.disables_endpoint && step.members[DISABLE_ENDPOINT] == false {
        step.members[DISABLE_ENDPOINT] = true.into();
    }
    Ok(step)
}

async fn import_request(step: &Step<'_>, mut restrictions: Restrictions) -> Result<Request> {
    let mut body = read_definition(step).await?;
    let decode = |body: &Bytes| match sluice_model::text::decode(body) {
        Ok(text) => Ok(text.into_owned()),
        Err(error) => Err(StepError::new(format!("The definition cannot be read: {error}"))),
    };
    let fails_on_warnings = text(&step.members["failOnWarnings"]);
    if is_http(step) {
        let mut request = step.bare_request("ReimportApi").members(&json!({"body": decode(&body)?}));
        request.query.push(("failOnWarnings".to_owned(), fails_on_warnings));
        request.query.extend(step.members.get("basePath").map(|mode| ("basepath".to_owned(), text(mode))));
        return Ok(request);
    }
    if restrictions.disables_endpoint && decode(&body)?.contains(DISABLE_ENDPOINT) {
        // The new definition has its own value.
        restrictions.disables_endpoint = false;
    }
    // The import must not open the default endpoint until the properties are applied again.
    restrictions.disables_endpoint |= step.members[DISABLE_ENDPOINT] == true;
    if restrictions.policy.is_some() || restrictions.disables_endpoint {
        let _reservation = step.context.reserve_import("PutRestApi", &body).await?;
        if let Ok(Value::Object(mut definition)) = sluice_openapi::source::long_form(&decode(&body)?) {
            add_restrictions(&mut definition, restrictions);
            body = Value::Object(definition).to_string().into();
        }
    }
    let mode = step.members["mode"].as_str().unwrap_or("overwrite").to_owned();
    let mut query = vec![("mode".to_owned(), mode), ("failonwarnings".to_owned(), fails_on_warnings)];
    query.extend(entries(&step.members["parameters"]).map(|(name, value)| (name.clone(), text(value))));
    Ok(Request { query, body, ..step.bare_request("PutRestApi") })
}
