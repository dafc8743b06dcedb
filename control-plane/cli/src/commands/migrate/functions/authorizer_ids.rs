//! Adapts a function's permissions to authorizers that have another ID in the cluster than on AWS.
//!
//! An authorizer that was created again on AWS under its old name has a new ID there. Its exported definition is unchanged, so the copy
//! retains the old ID.

use std::{collections::BTreeSet, sync::LazyLock};

use regex::Regex;
use sluice_proto::model::{Function, Kind, document};

use crate::{
    commands::migrate::{aws::NOT_FOUND, members::text, migration::Migration},
    error::CliError,
};

/// The end of an authorizer's source ARN, with the IDs of the API and the authorizer.
static SOURCE_ARN: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#":(\w+)/authorizers/(\w+)""#).expect("the pattern is valid"));

/// Replaces AWS's authorizer IDs in all resource policies of `function`.
pub(super) async fn translate(migration: &Migration<'_>, function: &mut Function) -> Result<(), CliError> {
    let of_versions = function.versions.values_mut().map(|version| &mut version.policy);
    let of_aliases = function.aliases.values_mut().map(|alias| &mut alias.policy);
    for policy in of_versions.chain(of_aliases).chain([&mut function.policy]).flatten() {
        let named: BTreeSet<_> =
            SOURCE_ARN.captures_iter(policy).map(|found| (found[1].to_owned(), found[2].to_owned())).collect();
        for (api_id, id) in named {
            if let Some(local_id) = other_local_id(migration, &api_id, &id).await? {
                let source = |id: &str| format!(":{api_id}/authorizers/{id}\"");
                *policy = policy.replace(&source(&id), &source(&local_id));
            }
        }
    }
    Ok(())
}

/// Returns the ID of the copy of a REST API's authorizer, if it differs from `id`.
async fn other_local_id(migration: &Migration<'_>, api_id: &str, id: &str) -> Result<Option<String>, CliError> {
    let mut local = Vec::new();
    for found in migration.target.list(Kind::Authorizer, &[api_id]).await? {
        if let document::Kind::Authorizer(authorizer) = found {
            local.push(authorizer);
        }
    }
    if local.is_empty() || local.iter().any(|authorizer| authorizer.id == id) {
        return Ok(None);
    }
    let source = match migration.aws.get(&["restapis", api_id, "authorizers", id], &[]).await {
        Err(error) if error.code == NOT_FOUND => return Ok(None),
        result => result?,
    };
    Ok(local.into_iter().find(|authorizer| authorizer.name == text(&source, "name")).map(|authorizer| authorizer.id))
}
