//! The settings of a version or alias that have their own operations: asynchronous invocation and provisioned concurrency.

use serde_json::{Value, json};
use sluice_model::destination::unsupported_reason;

use crate::stacks::{
    resource_type::Physical,
    resources::{
        row::{Lifecycle, ROW, Row, Update},
        shape::{Problems, Shape, shape},
        step::{Request, Result, Step, already_exists, unless_missing},
    },
};

const PROVISIONING: &str = "ProvisionedConcurrencyConfig";

pub(super) const EVENT_INVOKE_CONFIG: Row = Row {
    name: "Lambda::EventInvokeConfig",
    shape: shape!({
        FunctionName, Qualifier, MaximumRetryAttempts: Number, MaximumEventAgeInSeconds: Number,
        DestinationConfig: { OnSuccess: { Destination }, OnFailure: { Destination } },
    }),
    required: "FunctionName Qualifier",
    replaced_by: "FunctionName Qualifier",
    labels: "FunctionName",
    create: "PutFunctionEventInvokeConfig",
    update: Update::Call("PutFunctionEventInvokeConfig"),
    delete: "DeleteFunctionEventInvokeConfig",
    reference: "{FunctionName}|{Qualifier}",
    check: check_destinations,
    // With this member, a resource that sets nothing is valid.
    prepare: |step| {
        if step.members["DestinationConfig"].is_null() {
            step.members["DestinationConfig"] = json!({});
        }
    },
    lifecycle: &EventInvokeConfig,
    ..ROW
};

/// Checks the ARNs that are already known. Lambda's API checks the others during the deployment.
fn check_destinations(properties: &Value) -> Problems {
    let check = |outcome: &str| {
        let arn = properties["DestinationConfig"][outcome]["Destination"].as_str().filter(|arn| !arn.is_empty())?;
        Some((format!("DestinationConfig.{outcome}"), unsupported_reason(arn)?))
    };
    ["OnSuccess", "OnFailure"].into_iter().filter_map(check).collect()
}

struct EventInvokeConfig;

fn qualified(step: &Step<'_>, operation: &'static str) -> Request {
    Request { query: vec![("Qualifier".to_owned(), step.text("Qualifier"))], ..step.request(operation) }
}

#[tonic::async_trait]
impl Lifecycle for EventInvokeConfig {
    async fn create(&self, step: &Step<'_>) -> Result<Physical> {
        if unless_missing(step.call(qualified(step, "GetFunctionEventInvokeConfig")).await)?.is_some() {
            return Err(already_exists("An event invoke config for this qualifier"));
        }
        step.create(vec![qualified(step, step.row.create)], json!({})).await
    }

    async fn update(&self, step: &Step<'_>, _: &mut Physical) -> Result<()> {
        step.call(qualified(step, step.row.create)).await.map(drop)
    }

    async fn delete(&self, step: &Step<'_>, _: &Physical) -> Result<()> {
        unless_missing(step.call(qualified(step, step.row.delete)).await).map(drop)
    }
}

/// Moves the converted provisioned concurrency from the members of a version or alias to its properties.
pub(super) fn separate_provisioning(step: &mut Step<'_>) {
    if let Some(config) = step.members.as_object_mut().and_then(|members| members.remove(PROVISIONING)) {
        step.properties[PROVISIONING] = config;
    }
}

/// Returns the request that sets or removes the provisioned concurrency of an existing version or alias, if one is needed.
pub(super) fn provisioning(step: &Step<'_>) -> Vec<Request> {
    let is_set = |properties: &Value| !properties[PROVISIONING]["ProvisionedConcurrentExecutions"].is_null();
    let operation = match &step.old {
        _ if is_set(&step.properties) => "PutProvisionedConcurrencyConfig",
        Some(old) if is_set(old) => "DeleteProvisionedConcurrencyConfig",
        _ => return Vec::new(),
    };
    // The ID is the qualified ARN.
    vec![
        Request { labels: vec![step.id.clone()], ..step.bare_request(operation) }
            .members(&step.properties[PROVISIONING]),
    ]
}

pub(super) struct Alias;

#[tonic::async_trait]
impl Lifecycle for Alias {
    async fn complete(&self, step: &Step<'_>, _: &mut Physical) -> Result<()> {
        step.call_together(provisioning(step)).await
    }

    async fn update(&self, step: &Step<'_>, _: &mut Physical) -> Result<()> {
        let update = step.bare_request("UpdateAlias").members(&step.changed_members());
        let provisioning = provisioning(step);
        if provisioning.is_empty() {
            return step.call(update).await.map(drop);
        }
        step.call_together([vec![update], provisioning].concat()).await
    }
}
