//! Finds out whether a function works in the cluster before it gets traffic: from the cluster's findings, and by starting it.
//!
//! A start runs the function's code, so only the pass that writes does it.

use std::time::{Duration, Instant};

use sluice_model::{
    function::{role_name, runtime::is_obstacle},
    level::SIXTH,
};
use sluice_proto::{
    admin::InitializeFunctionRequest,
    model::{Diagnostic, Function, Kind, document},
};
use tokio::time::sleep;

use super::InvokedFunction;
use crate::{
    client::resource_kind::put,
    codes,
    commands::migrate::{migration::Migration, report::Item, target::Target},
    error::{CliError, Exit},
};

/// The error code of a function that would fail in the cluster.
const CANNOT_RUN: &str = "function-cannot-run";
/// How long a new leader may take to learn which functions the data nodes can run.
const NODE_REPORT_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Previews `documents`, once the leader knows its data nodes.
pub(super) async fn preview(target: &Target, documents: Vec<document::Kind>) -> Result<Vec<Diagnostic>, CliError> {
    let operations: Vec<_> = documents.into_iter().map(|document| put(document, None)).collect();
    let deadline = Instant::now() + NODE_REPORT_TIMEOUT;
    let lacks_reports = |warning: &Diagnostic| warning.code == codes::FUNCTION_HOSTS_UNKNOWN.name();
    loop {
        let warnings = target.preview(operations.clone()).await?;
        if !warnings.iter().any(lacks_reports) || Instant::now() >= deadline {
            return Ok(warnings);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns why some data node cannot run `function`.
async fn obstacles(target: &Target, function: &Function) -> Result<Vec<Diagnostic>, CliError> {
    let mut documents = target.planned(Kind::Layer);
    documents.push(document::Kind::Function(function.clone()));
    let mut warnings = match preview(target, documents).await {
        Err(error) if error.exit == Exit::Unknown => return Err(error),
        // Storing the function reports an invalid one. Releases up to 0.4.0 have no previews.
        result => result.unwrap_or_default(),
    };
    warnings.retain(|warning| is_obstacle(&warning.code));
    Ok(warnings)
}

/// Has a data node start a function. Returns the reason if it does not start.
async fn start_failure(
    migration: &Migration<'_>,
    request: InitializeFunctionRequest,
    item: &mut Item,
) -> Result<Option<String>, CliError> {
    let name = &request.function_name;
    if !migration.target.is_applying() || !migration.has_data_nodes {
        return Ok(None);
    }
    if migration.level < SIXTH {
        let message =
            format!("function {name} was not started first, because the cluster has feature level {}", migration.level);
        item.warn(codes::FUNCTION_NOT_INITIALIZED, message, "test it, or upgrade all nodes to release 0.6.0");
        return Ok(None);
    }
    // An unknown outcome fails only this function, because nothing was written.
    let unverified = |error: CliError| cannot_run(name, &format!("no data node has started it: {}", error.message));
    migration.target.initialize(request.clone()).await.map_err(unverified)
}

fn cannot_run(name: &str, cause: &str) -> CliError {
    CliError::new(Exit::Failed, CANNOT_RUN, format!("function {name} cannot run in this cluster: {cause}"))
}

pub(super) fn describe(warning: &Diagnostic) -> String {
    if warning.hint.is_empty() { warning.message.clone() } else { format!("{} ({})", warning.message, warning.hint) }
}

/// Fails unless the stored `function`, which a serving stage is about to call, can run.
pub(super) async fn verify_callee(
    migration: &mut Migration<'_>,
    function: InvokedFunction<'_>,
    item: &mut Item,
) -> Result<(), CliError> {
    let name = function.name;
    let Some(document::Kind::Function(stored)) = migration.target.find(Kind::Function, &[name]).await? else {
        return Ok(());
    };
    if !runs_on_nodes(&stored) || !migration.started_functions.insert(function.qualified_arn.to_owned()) {
        return Ok(());
    }
    let qualifier = function.qualifier().to_owned();
    let request = InitializeFunctionRequest { function_name: name.to_owned(), qualifier, replacement: None };
    let result = match start_failure(migration, request, item).await {
        Ok(Some(failure)) => Err(cannot_run(name, &failure)),
        result => result.map(drop),
    };
    if let Err(error) = &result {
        migration.started_functions.remove(function.qualified_arn);
        migration.report.fail("Function", name, error);
    }
    result
}

/// Fails if the cluster's findings show that the stored function `name` cannot run.
pub(super) async fn reject_obstacles(target: &Target, name: &str) -> Result<(), CliError> {
    let Some(document::Kind::Function(stored)) = target.find(Kind::Function, &[name]).await? else { return Ok(()) };
    obstacles(target, &stored).await?.first().map_or(Ok(()), |found| Err(cannot_run(name, &describe(found))))
}

/// A function without reserved concurrency runs on neither side.
fn runs_on_nodes(function: &Function) -> bool {
    function.code.is_some() && function.reserved_concurrent_executions != Some(0)
}

/// Fails if `desired` would not work where `existing` does.
pub(super) async fn verify_replacement(
    migration: &Migration<'_>,
    existing: &Function,
    desired: &Function,
    item: &mut Item,
) -> Result<(), CliError> {
    let name = &existing.function_name;
    let qualifiers = changed_qualifiers(existing, desired, &item.fields);
    if qualifiers.is_empty() || !runs_on_nodes(desired) {
        return Ok(());
    }
    let retained = |cause: &str| cannot_run(name, &format!("{cause}; its earlier copy is still served"));
    let known = obstacles(migration.target, existing).await?;
    let found = obstacles(migration.target, desired).await?;
    if let Some(new) = found.iter().find(|found| known.iter().all(|old| old.code != found.code)) {
        return Err(retained(&describe(new)));
    }
    // A data node starts a replacement only in place of a function that it runs itself.
    if existing.code.is_none() {
        let message = format!("function {name} was not started first, because it replaces an endpoint");
        item.warn(codes::FUNCTION_NOT_INITIALIZED, message, format!("test it with `sluice function invoke {name}`"));
        return Ok(());
    }
    for qualifier in qualifiers {
        let current = InitializeFunctionRequest { function_name: name.clone(), qualifier, replacement: None };
        let replacement = InitializeFunctionRequest { replacement: Some(desired.clone()), ..current.clone() };
        let Some(failure) = start_failure(migration, replacement, item).await? else { continue };
        if start_failure(migration, current, item).await?.is_none() {
            return Err(retained(&failure));
        }
        let message = format!("the function does not start, and neither did its earlier copy: {failure}");
        item.warn(codes::FUNCTION_NOT_INITIALIZED, message, format!("see `sluice function logs {name}`"));
    }
    Ok(())
}

/// Returns the existing qualifiers whose processes would differ. `fields` are the changed ones, and `$LATEST` is empty.
fn changed_qualifiers(existing: &Function, desired: &Function, fields: &[String]) -> Vec<String> {
    let is_of_process = |field: &String| {
        let name = field.split(['.', '[']).next().unwrap_or_default();
        ["code", "environment", "handler", "lambdaSettings", "layers", "memorySize", "runtime"].contains(&name)
    };
    let mut qualifiers = Vec::new();
    if fields.iter().any(is_of_process) {
        qualifiers.push(String::new());
    }
    for (name, new) in &desired.aliases {
        let Some(old) = existing.aliases.get(name) else { continue };
        let has_same_weighted = old.additional_version_weights.keys().eq(new.additional_version_weights.keys());
        if old.function_version != new.function_version || !has_same_weighted {
            qualifiers.push(name.clone());
        }
    }
    qualifiers
}

/// Lists the credential and the role that a function needs for its own calls, if the cluster lacks them.
pub(super) async fn report_needs(migration: &Migration<'_>, function: &Function, item: &mut Item) {
    let Some(role) = role_name(function) else { return };
    // An object that the caller may not read exists.
    let is_missing = async |kind| matches!(migration.cluster.find(kind, &[role]).await, Ok(None));
    if migration.account.default_credential.is_none() && is_missing(Kind::Credential).await {
        let message = format!("if the function calls AWS services, it needs a credential for its role {role}");
        let hint = format!("run `sluice credential create {role} --for-functions`, with a key or a source");
        item.warn(codes::FUNCTION_CREDENTIAL_MISSING, message, hint);
    }
    if is_missing(Kind::IamRole).await {
        let message =
            format!("if the function invokes a copied function or publishes metrics, it needs its role {role} here");
        let hint = format!("run `sluice iam role create {role}` with a policy that allows those calls");
        item.warn(codes::FUNCTION_ROLE_MISSING, message, hint);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_of_a_process_needs_a_start() {
        let function = |text: &str| serde_json::from_str::<Function>(&format!(r#"{{"aliases": {{{text}}}}}"#)).unwrap();
        let existing = function(r#""live": {"functionVersion": "1"}"#);
        for (aliases, field, expected) in [
            (r#""live": {"functionVersion": "1"}"#, "policy", &[][..]),
            (r#""live": {"functionVersion": "1"}"#, "environment.variables.A", &[""]),
            (r#""live": {"functionVersion": "2"}"#, "code", &["", "live"]),
            (r#""live": {"functionVersion": "1", "additionalVersionWeights": {"2": 0.1}}"#, "aliases", &["live"]),
            (r#""next": {"functionVersion": "2"}"#, "aliases", &[]),
        ] {
            assert_eq!(changed_qualifiers(&existing, &function(aliases), &[field.to_owned()]), expected, "{aliases}");
        }
    }
}
