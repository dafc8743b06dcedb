//! Copies REST APIs, one stage at a time, because each stage may serve a different deployment.

use serde_json::Value;
use sluice_model::diagnostic::codes::SETTING_REMOVED;
use sluice_proto::model::{Authorizer, Kind, RestApi, Stage, document};

use super::{
    definition::Definition,
    dependencies::Dependencies,
    members::{text, to_document},
    migration::Migration,
    report::{Effect, Item},
    stages::{
        self, CopiedStages, LocalApi,
        equality::{EqualDeployment, contents_digest},
    },
};
use crate::{client::resource_kind::put, codes, error::CliError};

pub(super) async fn copy(migration: &mut Migration<'_>, apis: Vec<Value>) -> Result<CopiedStages, CliError> {
    let mut copied = CopiedStages::new();
    for api in apis {
        let mut item = Item::new("RestApi", text(&api, "id"), text(&api, "name"));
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
    let mut api: RestApi = to_document(object, item)?;
    api.policy = api.policy.filter(|policy| !policy.is_empty()).map(unescaped);
    api.description.take_if(|description| description.is_empty());
    // AWS's default restricts nothing.
    api.security_policy.take_if(|policy| *policy == "TLS_1_0");
    let mut stages = migration.aws.list(&["restapis", &api.id, "stages"], &[]).await?;
    let mut local = LocalApi::read(migration, &api.id, &stages, item).await?;
    // The last import remains as the API's editable definition.
    stages.sort_by_key(|stage| stage["lastUpdatedDate"].as_f64().unwrap_or_default() as i64);
    let mut effects = Vec::new();
    for stage in stages {
        let name = text(&stage, "stageName").to_owned();
        let mut stage_item = Item::new("Stage", &format!("{}/{name}", api.id), &format!("{}/{name}", api.name));
        stages::copy_referenced(migration, &stage).await?;
        let result = copy_stage(migration, &api, &mut local, stage, &mut stage_item).await;
        let result = migration.report.with_trial(&mut stage_item, result);
        if result.is_err() {
            stages::report_outdated(migration.target, &api.id, &name, &mut stage_item).await;
        }
        let effect = migration.report.record(stage_item, result)?;
        if !matches!(effect, Effect::Failed | Effect::Skipped) {
            copied.insert((api.id.clone(), name));
        }
        effects.push(effect);
    }
    let effect = local.effect(&effects);
    if effect == Effect::Failed && !local.exists && migration.target.find(Kind::RestApi, &[&api.id]).await?.is_some() {
        migration.target.delete(Kind::RestApi, &[&api.id]).await?;
    }
    Ok(effect)
}

/// Unescapes a resource policy, which AWS returns escaped like the contents of a JSON string.
fn unescaped(policy: String) -> String {
    serde_json::from_str(&format!("\"{policy}\"")).unwrap_or(policy)
}

async fn copy_stage(
    migration: &mut Migration<'_>,
    api: &RestApi,
    local: &mut LocalApi,
    object: Value,
    item: &mut Item,
) -> Result<Effect, CliError> {
    let target = migration.target;
    let mut stage: Stage = to_document(object, item)?;
    let existing = stages::find(target, &api.id, &stage.stage_name).await?;
    stages::check_settings(migration, &mut stage, item)?;
    let definition = Definition::read(migration.aws, api, &stage, item).await?;
    let deployment = stages::deployment(&api.id, definition.deployment_id(), &stage);
    let equal = EqualDeployment::find(migration, existing.as_ref(), &deployment, Some(&definition.api)).await?;
    let Some(update) =
        stages::reconcile(migration, stage, &deployment, existing.as_ref(), equal.as_ref(), item).await?
    else {
        return Ok(Effect::Skipped);
    };
    let mut desired = update.document;
    let is_new = desired.deployment_id == deployment.id
        && target.find(Kind::Deployment, &[&api.id, &deployment.id]).await?.is_none();
    if is_new {
        local.check_replaceable(&api.id, equal.as_ref())?;
    }
    Dependencies::from_rest_api(&definition.api).provide(migration, &mut desired, existing.as_ref(), item).await?;

    let effect = Effect::between(existing.as_ref(), &desired);
    let mut operations = Vec::new();
    let mut records = vec![update.record];
    if is_new {
        let imported = import(migration, api, definition, item).await;
        target.find(Kind::RestApi, &[&api.id]).await?;
        migration
            .commit(Vec::new(), &[stages::import_record(&api.id, target.version(Kind::RestApi, &[&api.id]))])
            .await?;
        imported?;
        operations.push(put(document::Kind::Deployment(deployment), Some(0)));
        records.push(stages::import_record(&api.id, Value::Null));
    }
    if effect != Effect::Unchanged {
        let name = desired.stage_name.clone();
        operations.push(target.put(Kind::Stage, &[&api.id, &name], document::Kind::Stage(desired)));
    }
    stages::commit(migration, operations, &records, item).await?;
    local.has_new_definition |= is_new;
    Ok(effect)
}

/// Makes `definition` the editable one.
async fn import(
    migration: &Migration<'_>,
    api: &RestApi,
    definition: Definition,
    item: &mut Item,
) -> Result<(), CliError> {
    let target = migration.target;
    let contents = contents_digest(&definition.api);
    let mut creation = Vec::new();
    if target.find(Kind::RestApi, &[&api.id]).await?.is_none() {
        // An import cannot choose the ID of a new API.
        let empty = RestApi { id: api.id.clone(), name: api.name.clone(), ..RestApi::default() };
        creation.push(put(document::Kind::RestApi(empty), Some(0)));
    }
    migration.commit(creation, &[stages::importing_record(&api.id, &contents)]).await?;
    for authorizer in missing_authorizers(migration, &api.id, &definition.api.authorizers, item).await? {
        let operation = put(document::Kind::Authorizer(authorizer), None);
        migration.commit(vec![operation], &[stages::importing_record(&api.id, &contents)]).await?;
    }
    let warnings = target.import(&api.id, &api.name, definition.file).await?;
    // The warnings about the file were reported when it was read.
    item.extend(warnings.into_iter().filter(|warning| warning.code == SETTING_REMOVED.name()));
    Ok(())
}

/// Returns the Lambda authorizers to create with their IDs on AWS, which the policies of their functions name. An import matches
/// authorizers by name and retains their IDs.
async fn missing_authorizers(
    migration: &Migration<'_>,
    api_id: &str,
    authorizers: &[Authorizer],
    item: &mut Item,
) -> Result<Vec<Authorizer>, CliError> {
    let mut missing = Vec::new();
    let authorizers: Vec<_> = authorizers.iter().filter(|authorizer| authorizer.authorizer_uri.is_some()).collect();
    if authorizers.is_empty() {
        return Ok(missing);
    }
    let local = migration.target.list(Kind::Authorizer, &[api_id]).await?;
    for object in migration.aws.list(&["restapis", api_id, "authorizers"], &[]).await? {
        let id = text(&object, "id");
        let name = text(&object, "name");
        let Some(authorizer) = authorizers.iter().copied().find(|authorizer| authorizer.name == name) else { continue };
        let local_id = local.iter().find_map(|found| match found {
            document::Kind::Authorizer(authorizer) if authorizer.name == name => Some(&authorizer.id),
            _ => None,
        });
        match local_id {
            None => missing.push(Authorizer { id: id.to_owned(), api_id: api_id.to_owned(), ..authorizer.clone() }),
            // The copies of functions get permissions for the local ID.
            Some(local_id) if local_id != id && migration.function_flags.skip_functions => {
                let message =
                    format!("authorizer {name} has the ID {local_id} here, so a permission for {id} does not cover it");
                item.warn(codes::AUTHORIZER_ID_DIFFERS, message, "allow the local ID with `aws lambda add-permission`");
            }
            Some(_) => {}
        }
    }
    Ok(missing)
}
