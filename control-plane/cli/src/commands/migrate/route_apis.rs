//! Copies HTTP and WebSocket APIs. Each stage is one change, so a stage with `autoDeploy` never serves a partial definition.

use serde_json::{Value, json};
use sluice_model::protocol::{CONNECT, Protocol};
use sluice_proto::{
    admin::operation,
    model::{Kind, Stage, document},
};

use super::{
    dependencies::Dependencies,
    members::{rename, take, text, to_document, values_mut},
    migration::Migration,
    report::{Effect, Item},
    route_definition::{RouteDefinition, requires_authorization},
    stages::{self, CopiedStages, LocalApi, equality::EqualDeployment},
};
use crate::{
    client::resource_kind::put,
    codes,
    error::{CliError, Exit},
};

pub(super) async fn copy(migration: &mut Migration<'_>, apis: Vec<Value>) -> Result<CopiedStages, CliError> {
    let mut copied = CopiedStages::new();
    for api in apis {
        let kind = if text(&api, "protocolType") == "WEBSOCKET" { "WebSocketApi" } else { "HttpApi" };
        let mut item = Item::new(kind, text(&api, "apiId"), text(&api, "name"));
        let result = copy_api(migration, api, &mut copied, &mut item).await;
        migration.report.record(item, result)?;
    }
    Ok(copied)
}

async fn copy_api(
    migration: &mut Migration<'_>,
    object: Value,
    copied: &mut CopiedStages,
    item: &mut Item,
) -> Result<Effect, CliError> {
    let api_id = text(&object, "apiId").to_owned();
    let mut stages = migration.aws.list(&["v2", "apis", &api_id, "stages"], &[]).await?;
    let mut local = LocalApi::read(migration, &api_id, &stages, item).await?;
    if stages.is_empty() {
        return Ok(Effect::Skipped);
    }
    let current = RouteDefinition::read_current(migration.aws, object, item).await?;
    // Stages that serve the current definition go last, because it must remain as the editable one.
    stages.sort_by_key(serves_current_definition);
    let mut effects = Vec::new();
    let mut is_blocked = false;
    for stage in stages {
        let name = text(&stage, "stageName").to_owned();
        let is_automatic = serves_current_definition(&stage);
        let mut stage_item = Item::new("Stage", &format!("{api_id}/{name}"), &format!("{}/{name}", current.api.name));
        let result = if is_automatic && is_blocked {
            Err(CliError::failed(
                "copying this stage would also deploy to a stage that failed and has autoDeploy only here; correct \
                 that stage's error first",
            ))
        } else {
            stages::copy_referenced(migration, &stage).await?;
            copy_stage(migration, &current, &mut local, stage, &mut stage_item).await
        };
        let result = migration.report.with_trial(&mut stage_item, result);
        if result.is_err() {
            stages::report_outdated(migration.target, &api_id, &name, &mut stage_item).await;
        }
        let effect = migration.report.record(stage_item, result)?;
        if effect == Effect::Failed {
            let existing = migration.target.find(Kind::Stage, &[&api_id, &name]).await?;
            is_blocked |=
                !is_automatic && matches!(existing, Some(document::Kind::Stage(stage)) if stage.auto_deploy());
        } else if effect != Effect::Skipped {
            copied.insert((api_id.clone(), name));
        }
        effects.push(effect);
    }
    Ok(local.effect(&effects))
}

/// Returns whether a stage has `autoDeploy` and its last automatic deployment succeeded.
fn serves_current_definition(stage: &Value) -> bool {
    stage["autoDeploy"] == true && !text(stage, "lastDeploymentStatusMessage").starts_with("Deployment attempt failed")
}

async fn copy_stage(
    migration: &mut Migration<'_>,
    current: &RouteDefinition,
    local: &mut LocalApi,
    object: Value,
    item: &mut Item,
) -> Result<Effect, CliError> {
    let target = migration.target;
    let api_id = current.api.id.as_str();
    let mut stage = convert_stage(object, item)?;
    stages::check_settings(migration, &mut stage, item)?;
    let mut others = stages::local_stages(target, api_id).await?;
    others.retain(|other| other.stage_name != stage.stage_name);
    let existing = stages::find(target, api_id, &stage.stage_name).await?;
    let Some(mut definition) = served_definition(migration, current, &stage, item).await? else {
        let message = "the stage serves no routes on AWS, so it is not copied";
        if existing.is_some() {
            return Err(CliError::new(Exit::Failed, "not-deployed", message));
        }
        item.warn(codes::NOT_DEPLOYED, message, "deploy the API to it on AWS first");
        return Ok(Effect::Skipped);
    };
    stages::reject_encrypted(definition.integrations.iter().flat_map(|integration| &integration.request_parameters))?;
    let deployment = stages::deployment(api_id, definition.deployment_id(), &stage);
    let equal = EqualDeployment::find(migration, existing.as_ref(), &deployment, None).await?;
    let Some(update) =
        stages::reconcile(migration, stage, &deployment, existing.as_ref(), equal.as_ref(), item).await?
    else {
        return Ok(Effect::Skipped);
    };
    let mut desired = update.document;
    let serves_copy = desired.deployment_id == deployment.id;
    let is_new = serves_copy && target.find(Kind::Deployment, &[api_id, &deployment.id]).await?.is_none();
    let is_current = existing.as_ref().is_some_and(|old| old.auto_deploy() && old.deployment_id == deployment.id);
    let needs_definition = is_new || (serves_copy && desired.auto_deploy() && !is_current);
    if needs_definition {
        local.check_replaceable(api_id, equal.as_ref())?;
    }
    Dependencies::from_route_api(&definition).provide(migration, &mut desired, existing.as_ref(), item).await?;

    // The region is not part of the deployment's ID, and an earlier copy retains its own.
    let region = &migration.aws.region;
    if !local.exists
        && Protocol::from_api(&definition.api) == Protocol::Http
        && region != migration.aws_account().region()
        && migration.check_level_4(
            &format!("the API's region {region}"),
            "delete the copy, and migrate with --functions keep and --overwrite",
            item,
        )
    {
        definition.api.region = Some(region.clone());
    }
    let effect = Effect::between(existing.as_ref(), &desired);
    if effect == Effect::Unchanged {
        return stages::commit(migration, Vec::new(), &[update.record], item).await.map(|()| effect);
    }
    let mut operations = Vec::new();
    let mut restoration = Vec::new();
    if needs_definition {
        let editable = RouteDefinition::read_local(target, api_id).await?;
        definition.retain_native(&editable, item);
        operations = definition.operations_to_replace(&editable);
        // Otherwise the stages with `autoDeploy` would get this stage's definition.
        if !desired.auto_deploy() && others.iter().any(Stage::auto_deploy) {
            restoration = editable.operations_to_replace(&definition);
        }
    }
    operations.extend(is_new.then(|| put(document::Kind::Deployment(deployment), Some(0))));
    let version = target.version(Kind::Stage, &[api_id, &desired.stage_name]);
    operations.extend(stage_operations(desired, version, existing.is_some()));
    operations.extend(restoration);
    stages::commit(migration, operations, &[update.record], item).await?;
    local.has_new_definition |= needs_definition;
    Ok(effect)
}

/// Returns the operations that write a stage, unless it has changed since `version`.
fn stage_operations(desired: Stage, version: u64, exists: bool) -> Vec<operation::Kind> {
    let mut operations = Vec::new();
    let mut expected_version = Some(version);
    if desired.auto_deploy() && exists {
        // The deployment of an existing stage can be chosen only while `autoDeploy` is off.
        let manual = Stage { auto_deploy: Some(false), ..desired.clone() };
        operations.push(put(document::Kind::Stage(manual), expected_version.take()));
    }
    operations.push(put(document::Kind::Stage(desired), expected_version));
    operations
}

/// Returns the definition that a stage serves, as far as AWS exposes it, or `None` if it serves no routes.
async fn served_definition(
    migration: &Migration<'_>,
    current: &RouteDefinition,
    stage: &Stage,
    item: &mut Item,
) -> Result<Option<RouteDefinition>, CliError> {
    let definition = if stage.auto_deploy() {
        current.clone()
    } else if stage.deployment_id.is_empty() {
        return Ok(None);
    } else if Protocol::from_api(&current.api) == Protocol::Http {
        current.read_deployed(migration.aws, &stage.stage_name, item).await?
    } else {
        reject_detached_authorizer(current)?;
        let message = "AWS does not export the deployments of WebSocket APIs, so the API's current definition is copied, \
                       including any undeployed changes";
        item.warn(codes::UNDEPLOYED_CHANGES_INCLUDED, message, "check the authorization of the $connect route");
        current.clone()
    };
    Ok(definition.routes.iter().any(|route| route.target.is_some()).then_some(definition))
}

/// Fails if a WebSocket API has an authorizer but its `$connect` route is unprotected. The deployment on AWS may still use the authorizer,
/// so a copy could lose that protection.
fn reject_detached_authorizer(current: &RouteDefinition) -> Result<(), CliError> {
    let is_protected = current.routes.iter().any(|route| route.route_key == CONNECT && requires_authorization(route));
    let Some(authorizer) = current.authorizers.first().filter(|_| !is_protected) else { return Ok(()) };
    let message = format!(
        "$connect does not use the authorizer {}, but the deployment on AWS may, so the stage is not copied; on AWS, \
         attach the authorizer or delete it",
        authorizer.name
    );
    Err(CliError::new(Exit::Failed, "security-not-exported", message))
}

fn convert_stage(mut object: Value, item: &mut Item) -> Result<Stage, CliError> {
    if object["autoDeploy"] == true && !serves_current_definition(&object) {
        let message = "the last automatic deployment failed on AWS, so autoDeploy is off in the copy";
        item.warn(codes::SETTING_NOT_COPIED, message, "correct the API on AWS, then migrate with --functions keep");
        object["autoDeploy"] = false.into();
    }
    rename(&mut object, &[("stageVariables", "variables")]);
    object["methodSettings"] = json!({"*/*": take(&mut object, "defaultRouteSettings")});
    for member in ["methodSettings", "routeSettings"] {
        for settings in values_mut(&mut object, member) {
            rename(settings, &[("detailedMetricsEnabled", "metricsEnabled")]);
        }
    }
    to_document(object, item)
}
