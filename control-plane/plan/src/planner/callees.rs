//! Finds the VPC links, functions and credentials that a stage depends on.

use bytes::Bytes;
use prost::Message as _;
use sluice_compile::{Callees, Credentials, Entry, Functions, UserPools, VpcLinks, callees_needed, functions_needed};
use sluice_model::{AwsAccount, CredentialKey, codes, function::has_policy, ids::ACCOUNT_ID};
use sluice_proto::{
    model::{Diagnostic, Function, Stage},
    raft::{RowRef, Table},
};

use super::{Planner, canary_as_stage};
use crate::{
    StateView,
    document::{read, resource_kind::row},
    error::warning,
};

impl Planner<'_> {
    /// Returns the VPC links, functions and credentials that a stage and its canary need. `entries` supplies the contents of a deployment
    /// that is not stored yet.
    ///
    /// A stage that allows missing backends needs none, so it does not prevent their deletion.
    pub(crate) fn callees_of(&self, stage: &Stage, entries: &[Entry]) -> Vec<RowRef> {
        let is_empty = |table| self.view.list::<&str>(table, &[], None, 1).items.is_empty();
        let needs_none = stage.allow_missing_backends == Some(true) || stage.deployment_id.is_empty();
        if needs_none || Callees::TABLES.into_iter().all(is_empty) {
            return Vec::new();
        }
        let needed = |stage: Stage| {
            if !read::deployment_exists(self.view, &stage.api_id, &stage.deployment_id) {
                return callees_needed(entries, &stage);
            }
            let compiler = &self.tools.compiler;
            callees_needed(&compiler.entries_of_deployment(self.view, &stage.api_id, &stage.deployment_id), &stage)
        };
        let mut called = needed(stage.clone());
        called.extend(canary_as_stage(stage).map(needed).unwrap_or_default());
        let view: &StateView = &self.view.for_holder(Table::RestApi, &stage.api_id);
        if read::default_credential(view).is_some() {
            called.retain(|(table, name)| !is_missing_credential(view, *table, name));
        }
        // A team cannot prevent the deletion of another owner's function.
        called.retain(|(table, name)| *table != Table::Function || foreign_function(view, name).is_none());
        called.into_iter().map(|(table, id)| row(table, vec![id])).collect()
    }
}

/// Loads all VPC links and credentials, plus the functions that any of the API `versions` calls on `stage`. `key` decrypts their secrets.
pub(super) fn callees(view: &StateView, key: &CredentialKey, versions: &[&[Entry]], stage: &Stage) -> Callees {
    let view: &StateView = &view.for_holder(Table::RestApi, &stage.api_id);
    let links = view.list::<&str>(Table::VpcLink, &[], None, usize::MAX - 1).items;
    // Finding the names decodes every method.
    let has_functions = view.team().is_some() || !view.list::<&str>(Table::Function, &[], None, 1).items.is_empty();
    let names = versions.iter().filter(|_| has_functions).flat_map(|entries| functions_needed(entries, stage));
    let own = |name: &str| view.get(Table::Function, &[name]).map(|stored| stored.bytes);
    let functions: Vec<Bytes> = names.filter_map(|name| own(&name).or_else(|| foreign_function(view, &name))).collect();
    let account = view.get(Table::Account, &[ACCOUNT_ID]).map(|stored| stored.bytes);
    let aws_account = AwsAccount::from_row(account.as_deref());
    let credentials = credentials(view, key);
    Callees {
        links: VpcLinks::of(links.iter().map(|(_, stored)| &*stored.bytes)).with_cloud_map(&credentials, &aws_account),
        functions: Functions::open(functions.iter().map(|bytes| &bytes[..]), key, &aws_account),
        pools: UserPools::of(account.as_deref()),
        account: aws_account,
        credentials,
    }
}

/// Returns a function that is shared with the view's team, if it has a policy that could admit the team. Data nodes evaluate the policy.
fn foreign_function(view: &StateView, name: &str) -> Option<Bytes> {
    let shared = view.get_referenced(Table::Function, name).filter(|_| view.get(Table::Function, &[name]).is_none())?;
    let function = read::decode::<Function>(Table::Function, &shared.bytes).filter(has_policy)?;
    // The team's view lacks the function's credential.
    Some(Function { credential: None, ..function }.encode_to_vec().into())
}

/// Loads all credentials. `key` decrypts their secrets.
pub(super) fn credentials(view: &StateView, key: &CredentialKey) -> Credentials {
    let rows = view.list::<&str>(Table::Credential, &[], None, usize::MAX - 1).items;
    let account = view.get(Table::Account, &[ACCOUNT_ID]).map(|stored| stored.bytes);
    // A team can be granted the default credential without seeing it.
    let hidden = read::default_credential(view).filter(|name| is_missing_credential(view, Table::Credential, name));
    let default = hidden.and_then(|name| view.all_owners().get(Table::Credential, &[name]));
    Credentials::open(
        rows.iter().map(|(_, stored)| stored).chain(&default).map(|stored| &*stored.bytes),
        key,
        account.as_deref(),
    )
    .with_shared(|name| view.team().is_some() && !view.owns(Table::Credential, name))
}

/// Returns a warning for each role of a deployment that falls back to the default credential.
pub(super) fn default_credential_warnings(
    view: &StateView,
    entries: &[Entry],
    stage: Option<&Stage>,
) -> Vec<Diagnostic> {
    let Some(default) = read::default_credential(view) else { return Vec::new() };
    let needed = callees_needed(entries, stage.unwrap_or(&Stage::default()));
    let roles = needed.into_iter().filter(|(table, name)| is_missing_credential(view, *table, name));
    let warnings = roles.map(|(_, role)| {
        let message = format!(
            "the role {role:?} has no credential, so its calls use the default credential {default:?} and the role's \
             policies are not enforced"
        );
        let hint = format!("for least privilege, run `sluice credential create {role}`");
        warning(codes::DEFAULT_CREDENTIAL_USED, format!("roles[{role:?}]"), message, hint)
    });
    warnings.collect()
}

fn is_missing_credential(view: &StateView, table: Table, name: &str) -> bool {
    table == Table::Credential && view.get(table, &[name]).is_none()
}
