//! Stages and deployments.

use serde_json::{Value, json};
use sluice_proto::{model::Kind, raft::Table};

use super::{
    row::{Lifecycle, ROW, Row, Standard, Update},
    shape::{Shape, entries, items, shape, text},
    step::{Request, Result, Step, unless_missing},
};
use crate::stacks::resource_type::Physical;

/// The properties of a `StageDescription` that apply to all methods.
const METHOD_DEFAULTS: &str = "CacheDataEncrypted CacheTtlInSeconds CachingEnabled DataTraceEnabled LoggingLevel \
                               MetricsEnabled ThrottlingBurstLimit ThrottlingRateLimit";

impl Shape {
    const CANARY: Self = shape!({ PercentTraffic: Number, StageVariableOverrides: (Text), UseStageCache: Flag });
    const METHOD_SETTINGS: Self = shape!([{
        ResourcePath, HttpMethod, CacheDataEncrypted: Flag, CacheTtlInSeconds: Number, CachingEnabled: Flag,
        DataTraceEnabled: Flag, LoggingLevel, MetricsEnabled: Flag, ThrottlingBurstLimit: Number, ThrottlingRateLimit: Number,
    }]);
    pub(super) const ROUTE_SETTINGS: Self = shape!({
        DataTraceEnabled: Flag, DetailedMetricsEnabled: Flag, LoggingLevel, ThrottlingBurstLimit: Number,
        ThrottlingRateLimit: Number,
    });
}

const STAGE: Row = Row {
    name: "ApiGateway::Stage",
    kind: Some(Kind::Stage),
    shape: shape!({
        RestApiId, StageName, DeploymentId, Description, AccessLogSetting: { DestinationArn, Format }, Tags: TagMap,
        CacheClusterEnabled: Flag, CacheClusterSize, ClientCertificateId, DocumentationVersion, TracingEnabled: Flag,
        MethodSettings: METHOD_SETTINGS, Variables: (Text),
        CanarySetting as canarySettings: {
            DeploymentId, PercentTraffic: Number, StageVariableOverrides: (Text), UseStageCache: Flag,
        },
    }),
    required: "RestApiId DeploymentId",
    replaced_by: "RestApiId StageName",
    generated_name: Some(("StageName", 64)),
    labels: "RestApiId StageName",
    create: "CreateStage",
    update: Update::Merge("UpdateStage TagResource UntagResource"),
    delete: "DeleteStage",
    reference: "{StageName}",
    after_create: stage_settings,
    ..ROW
};

pub(super) const STAGE_V2: Row = Row {
    name: "ApiGatewayV2::Stage",
    kind: Some(Kind::Stage),
    shape: shape!({
        ApiId, StageName, DeploymentId, AutoDeploy: Flag, Description, AccessLogSettings: { DestinationArn, Format },
        ClientCertificateId, DefaultRouteSettings: ROUTE_SETTINGS, RouteSettings: (ROUTE_SETTINGS), StageVariables: (Text),
        Tags: (Text),
    }),
    required: "ApiId StageName",
    replaced_by: "ApiId StageName",
    labels: "ApiId",
    create: "CreateStage",
    update: Update::Merge("UpdateStage DeleteAccessLogSettings TagResource UntagResource"),
    delete: "DeleteStage",
    reference: "{StageName}",
    // Templates set both, which the operation rejects.
    prepare: |step| {
        if step.members["autoDeploy"] == true {
            step.members["deploymentId"].take();
        }
    },
    ..ROW
};

pub(super) const ROWS: &[Row] = &[
    STAGE,
    STAGE_V2,
    Row {
        name: "ApiGateway::Deployment",
        kind: Some(Kind::Deployment),
        shape: shape!({
            RestApiId, Description, StageName, DeploymentCanarySettings as canarySettings: CANARY,
            StageDescription as stage: {
                AccessLogSetting: { DestinationArn, Format }, CacheClusterEnabled: Flag, CacheClusterSize,
                CanarySetting: CANARY, ClientCertificateId, Description, DocumentationVersion, Tags: TagMap,
                MethodSettings: METHOD_SETTINGS, TracingEnabled: Flag, Variables: (Text), CacheDataEncrypted: Flag,
                CacheTtlInSeconds: Number, CachingEnabled: Flag, DataTraceEnabled: Flag, LoggingLevel, MetricsEnabled: Flag,
                ThrottlingBurstLimit: Number, ThrottlingRateLimit: Number,
            },
        }),
        required: "RestApiId",
        replaced_by: "RestApiId DeploymentCanarySettings StageName",
        labels: "RestApiId",
        create: "CreateDeployment",
        update: Update::Patch("UpdateDeployment", "description"),
        delete: "DeleteDeployment",
        reference: "{/id}",
        attributes: &[("DeploymentId", "{/id}")],
        prepare: |step| step.members["variables"] = json!(step.members.pointer("/stage/variables")),
        lifecycle: &Deployment,
        ..ROW
    },
    Row {
        name: "ApiGatewayV2::Deployment",
        kind: Some(Kind::Deployment),
        shape: shape!({ ApiId, Description, StageName }),
        required: "ApiId",
        replaced_by: "ApiId StageName",
        labels: "ApiId",
        create: "CreateDeployment",
        update: Update::Call("UpdateDeployment"),
        delete: "DeleteDeployment",
        reference: "{/deploymentId}",
        attributes: &[("DeploymentId", "{/deploymentId}")],
        lifecycle: &Deployment,
        ..ROW
    },
];

/// Sets the properties that `CreateStage` lacks.
fn stage_settings(step: &Step<'_>) -> Vec<Request> {
    let log = entries(&step.members["accessLogSetting"]);
    let mut patches: Vec<_> = log.map(|(name, value)| (format!("/accessLogSettings/{name}"), value)).collect();
    patches.extend(step.members.get("clientCertificateId").map(|id| ("/clientCertificateId".to_owned(), id)));
    for setting in items(&step.members["methodSettings"]) {
        let path = match setting["resourcePath"].as_str().unwrap_or("*").replace("~1", "/").trim_start_matches('/') {
            "*" => "*".to_owned(),
            path => format!("/{path}").replace('/', "~1"),
        };
        let method = setting["httpMethod"].as_str().unwrap_or("*").to_ascii_uppercase();
        let values = entries(setting).filter(|(name, _)| !["resourcePath", "httpMethod"].contains(&name.as_str()));
        patches.extend(values.map(|(name, value)| (format!("/methodSettings/{path}/{method}/{name}"), value)));
    }
    // The settings of a method start as a copy of those for all methods.
    patches.sort_by_key(|(path, _)| !path.starts_with("/methodSettings/*"));
    Vec::from_iter((!patches.is_empty()).then(|| step.bare_request("UpdateStage").patches(patches)))
}

/// A deployment with `StageName` also creates or moves that stage. Serverless Framework has no other stage resource: each of its deploys
/// adds a deployment and removes the previous one.
struct Deployment;

impl Deployment {
    fn stage_request(step: &Step<'_>, operation: &'static str) -> Request {
        step.bare_request(operation).label(&step.properties["StageName"])
    }

    /// Returns whether the resource has been replaced within its API, as by a new `StageName`. AWS would have updated it in place.
    fn has_moved_on(step: &Step<'_>) -> bool {
        let has_same_api =
            |name: &str| step.context.successor_property(name).is_some_and(|id| id == step.properties[name]);
        has_same_api("RestApiId") || has_same_api("ApiId")
    }

    /// Returns the stage that `StageName` names, or null.
    async fn stage(step: &Step<'_>) -> Result<Value> {
        if step.text("StageName").is_empty() {
            return Ok(Value::Null);
        }
        Ok(unless_missing(step.call(Self::stage_request(step, "GetStage")).await)?.unwrap_or_default())
    }
}

#[tonic::async_trait]
impl Lifecycle for Deployment {
    async fn create(&self, step: &Step<'_>) -> Result<Physical> {
        let stage = Self::stage(step).await?;
        let state =
            json!({"previous": stage["deploymentId"], "previousCanary": stage["canarySettings"]["deploymentId"]});
        step.create(step.creation(), state).await
    }

    /// Applies `StageDescription`.
    async fn complete(&self, step: &Step<'_>, physical: &mut Physical) -> Result<()> {
        let api_id = step.text("RestApiId");
        let name = step.text("StageName");
        let description = &step.properties["StageDescription"];
        if name.is_empty() || (!description.is_object() && !step.has_changed("StageDescription")) {
            return Ok(());
        }
        // An update in place does not move the stage.
        let deployment_id = Self::stage(step).await?["deploymentId"].take();
        let stage_properties = |description: &Value| {
            let mut properties = description.clone();
            let defaults: Value = METHOD_DEFAULTS.split(' ').map(|name| (name, properties[name].take())).collect();
            properties["MethodSettings"] =
                [&defaults].into_iter().chain(items(&properties["MethodSettings"])).cloned().collect();
            properties["DeploymentId"] = deployment_id.clone();
            properties["RestApiId"] = json!(api_id);
            properties["StageName"] = json!(name);
            properties
        };
        let old = json!(step.old.as_ref().map(|old| stage_properties(&old["StageDescription"])));
        let stage = Step { old: Some(old), ..Step::new(&STAGE, step.context, stage_properties(description), physical) };
        stage.merge_into(&[&api_id, &name], stage.previous(), physical).await
    }

    async fn update(&self, step: &Step<'_>, physical: &mut Physical) -> Result<()> {
        Standard.update(step, physical).await?;
        self.complete(step, physical).await
    }

    async fn delete(&self, step: &Step<'_>, physical: &Physical) -> Result<()> {
        let stage = Self::stage(step).await?;
        let update = Self::stage_request(step, "UpdateStage");
        let api_id = step.text("RestApiId");
        let name = step.text("StageName");
        let previous = |key: &str| Some(&physical.state[key]).filter(|id| step.context.is_rollback() && id.is_string());
        if text(&stage["deploymentId"]) == step.id {
            let request = match previous("previous") {
                Some(id) if api_id.is_empty() => update.members(&json!({"deploymentId": id})),
                Some(id) => update.patches([("/deploymentId".to_owned(), id)]),
                // The stack has replaced this deployment, but the stage has returned to it.
                None if step.context.is_rollout_baseline([&api_id, &name], &step.id) => return Ok(()),
                None if Self::has_moved_on(step) => {
                    let warning = format!("Warning: stage {name} remains, and still serves deployment {}.", step.id);
                    return Ok(step.context.report(&warning).await?);
                }
                None if step.context.owns(Table::Stage, &[&api_id, &name]) => Self::stage_request(step, "DeleteStage"),
                // The stage is not this resource's, and still serves the deployment. It is deleted with its API.
                None => return Ok(()),
            };
            step.call(request).await?;
        } else if text(&stage["canarySettings"]["deploymentId"]) == step.id {
            let request = match previous("previousCanary") {
                Some(id) => update.patches([("/canarySettings/deploymentId".to_owned(), id)]),
                None => update.members(&json!({"patchOperations": [{"op": "remove", "path": "/canarySettings"}]})),
            };
            step.call(request).await?;
        }
        Standard.delete(step, physical).await
    }
}
