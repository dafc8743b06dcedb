//! Decides whether a stage runs its functions on Lambda or in the cluster, and verifies a move to the cluster.

use serde_json::{Value, json};
use sluice_model::Effect;
use sluice_proto::model::{Diagnostic, Kind, Stage, document};

use super::{FunctionMode, InvokedFunction, comparable, readiness};
use crate::{
    client::resource_kind::put,
    codes,
    commands::migrate::{
        dependencies::substituted, merge::changed_access_fields, migration::Migration, reconcile::CONFLICT,
        report::Item, target::Target,
    },
    error::{CliError, Exit},
};

/// The error code of a move that would break a stage. Such an error in the plan ends the run.
pub(in crate::commands::migrate) const CANNOT_MOVE: &str = "functions-cannot-move";

/// Returns whether `stage` is to invoke its functions on Lambda. With `keep`, a new stage follows the stages that were copied
/// before it, and gets their credential.
pub(in crate::commands::migrate) fn is_remote(
    migration: &Migration<'_>,
    stage: &mut Stage,
    existing: Option<&Stage>,
) -> bool {
    match migration.function_flags.mode {
        FunctionMode::Copy => return false,
        FunctionMode::Remote => return true,
        FunctionMode::Keep if existing.is_some() => return stage.lambda_credential.is_some(),
        FunctionMode::Keep => {}
    }
    // In a trial, the closest stage is the same one in the real cluster.
    let closeness = |other: &Stage| (other.api_id == stage.api_id).then(|| other.stage_name == stage.stage_name);
    let Some(closest) = migration.earlier_stages.iter().map(closeness).max() else { return true };
    let mut models = migration.earlier_stages.iter().filter(|other| closeness(other) == closest);
    stage.lambda_credential = models.find_map(|other| other.lambda_credential.clone());
    stage.lambda_credential.is_some()
}

/// Fails unless the serving stage `existing` would still work as `desired`, with the cluster's copies of its `functions`.
pub(in crate::commands::migrate) async fn verify_move(
    migration: &mut Migration<'_>,
    existing: &Stage,
    desired: &Stage,
    functions: &[InvokedFunction<'_>],
    item: &mut Item,
) -> Result<(), CliError> {
    let target = migration.target;
    let mut documents = target.planned(Kind::Layer);
    for function in functions {
        if migration.report.errors("Function", function.name).next().is_some() {
            return Err(cannot_move(&format!("function {} cannot be updated from AWS", function.name)));
        }
        // Unchanged functions are included, because the data nodes may have changed since they were copied.
        let found = target.find(Kind::Function, &[function.name]).await?;
        if let Some(found) = found.filter(|found| !documents.contains(found)) {
            documents.push(found);
        }
    }
    let stage = Stage { lambda_credential: None, variables: desired.variables.clone(), ..existing.clone() };
    documents.push(document::Kind::Stage(stage));
    let warnings = preview(target, documents).await?;
    // The preview has the old deployment. A new one may call other functions, whose own warnings then count.
    let is_redeployed = desired.deployment_id != existing.deployment_id;
    let mut causes = Vec::new();
    for warning in warnings {
        let fails = codes::find_any(&warning.code).is_none_or(|code| code.effect() == Effect::RequestsFail);
        let is_cause = warning.at == "lambdaCredential" || (is_redeployed && fails);
        let is_obsolete = is_redeployed && warning.code == codes::FUNCTION_MISSING.name();
        let cause = readiness::describe(&warning);
        if is_cause && !is_obsolete && !causes.contains(&cause) {
            causes.push(cause);
        }
    }
    if !causes.is_empty() {
        return Err(cannot_move(&causes.join("; ")));
    }
    for &function in functions {
        let verified = readiness::verify_callee(migration, function, item).await;
        verified.map_err(|error| if error.exit == Exit::Unknown { error } else { cannot_move(&error.message) })?;
    }
    let Stage { api_id, stage_name, .. } = existing;
    let credential = existing.lambda_credential();
    migration.return_commands.push(format!("sluice stage set {api_id} '{stage_name}' lambdaCredential={credential}"));
    Ok(())
}

/// Fails if updating the serving stage `existing` to `desired` would make it call a function that cannot run here.
pub(in crate::commands::migrate) async fn verify_new_calls(
    migration: &mut Migration<'_>,
    existing: &Stage,
    desired: &Stage,
    functions: &[InvokedFunction<'_>],
    item: &mut Item,
) -> Result<(), CliError> {
    let is_checked = !functions.is_empty() && !migration.function_flags.skip_functions;
    if !is_checked || existing.deployment_id.is_empty() || has_same_calls(existing, desired) {
        return Ok(());
    }
    let uris = migration.target.called_uris(existing).await?;
    let uris: Vec<_> = uris.iter().map(|uri| substituted(uri, existing)).collect();
    let called: Vec<_> = uris.iter().filter_map(|uri| InvokedFunction::from_uri(uri)).collect();
    reject_lost_changes(migration, &called, functions).await?;
    for &function in functions.iter().filter(|function| !called.contains(function)) {
        readiness::reject_obstacles(migration.target, function.name).await?;
        readiness::verify_callee(migration, function, item).await?;
    }
    Ok(())
}

/// Fails if a stage would call a new function instead of a copy whose access was changed here, unless the new one has the same settings.
async fn reject_lost_changes(
    migration: &Migration<'_>,
    old: &[InvokedFunction<'_>],
    new: &[InvokedFunction<'_>],
) -> Result<(), CliError> {
    let added = documents_outside(migration.target, new, old).await?;
    if migration.overwrite || added.is_empty() {
        return Ok(());
    }
    for (name, dropped) in documents_outside(migration.target, old, new).await? {
        let mut lost = changed_access_fields(&migration.records.digests(Kind::Function, name), &dropped);
        // A policy names its function, so any change to the new function's counts as the same one.
        for (name, document) in &added {
            lost = &lost - &changed_access_fields(&migration.records.digests(Kind::Function, name), document);
        }
        if !lost.is_empty() {
            let message = format!(
                "changed both on AWS and here: AWS calls {} instead of function {name}, which was changed here: {}; repeat that \
                 change on the new function here, or on AWS and then pass --overwrite",
                added[0].0,
                Vec::from_iter(lost).join(", ")
            );
            return Err(CliError::new(Exit::Failed, CONFLICT, message));
        }
    }
    Ok(())
}

/// Returns the names and documents of the cluster's `functions` that are not among `others`.
async fn documents_outside<'a>(
    target: &Target,
    functions: &[InvokedFunction<'a>],
    others: &[InvokedFunction<'_>],
) -> Result<Vec<(&'a str, Value)>, CliError> {
    let mut documents = Vec::new();
    for function in functions.iter().filter(|function| others.iter().all(|other| other.name != function.name)) {
        if let Some(document::Kind::Function(stored)) = target.find(Kind::Function, &[function.name]).await? {
            documents.push((function.name, json!(comparable(stored))));
        }
    }
    Ok(documents)
}

fn has_same_calls(existing: &Stage, desired: &Stage) -> bool {
    desired.deployment_id == existing.deployment_id && desired.variables == existing.variables
}

/// Fails if updating the serving stage `existing` to `desired` would make it depend on a `missing` function that works on AWS.
pub(in crate::commands::migrate) async fn verify_update(
    migration: &Migration<'_>,
    existing: &Stage,
    desired: &Stage,
    missing: &[&str],
) -> Result<(), CliError> {
    // The report has no entry for a function that AWS lacks too, or with --skip-functions.
    let uncopied: Vec<_> = missing.iter().filter(|name| migration.report.has_item("Function", name)).collect();
    if has_same_calls(existing, desired) || uncopied.is_empty() {
        return Ok(());
    }
    let warnings = migration.target.preview(vec![put(document::Kind::Stage(existing.clone()), None)]).await?;
    let is_already_missing = |name: &str| {
        let quoted = format!("{name:?}");
        warnings
            .iter()
            .any(|warning| warning.code == codes::FUNCTION_MISSING.name() && warning.message.contains(&quoted))
    };
    let Some(name) = uncopied.into_iter().find(|name| !is_already_missing(name)) else { return Ok(()) };
    let message = format!(
        "the stage is not updated, because it would need function {name}, which is not copied; create it with \
         `sluice function create {name}`, or pass --skip-functions"
    );
    Err(CliError::new(Exit::Failed, "function-not-copied", message))
}

async fn preview(target: &Target, documents: Vec<document::Kind>) -> Result<Vec<Diagnostic>, CliError> {
    readiness::preview(target, documents).await.map_err(|error| match error {
        _ if error.code == "unimplemented" => {
            cannot_move("the control nodes must be upgraded before they can verify the move")
        }
        _ if error.exit == Exit::Unknown => error,
        _ => cannot_move(&error.message),
    })
}

fn cannot_move(cause: &str) -> CliError {
    CliError::new(Exit::Failed, CANNOT_MOVE, format!("the stage cannot run its functions in this cluster: {cause}"))
}
