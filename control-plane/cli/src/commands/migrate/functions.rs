//! Copies the functions that stages call, with their aliases, the versions in use, policies, layers and event source mappings.
//!
//! A copy has the tag [`SOURCE_TAG`]. A function without it is replaced only on request.

mod authorizer_ids;
mod code;
pub(super) mod event_sources;
pub(super) mod location;
mod qualifier_settings;
mod readiness;
mod recursion;
pub(super) mod remote;
mod source;

use clap::{Args, ValueEnum};
use sluice_model::{
    FunctionRef, arn,
    diagnostic::codes::SETTING_REMOVED,
    event_source::with_defaults,
    function::{has_policy, version_number},
    level::{FOURTH, leveled},
};
use sluice_proto::model::{Function, FunctionVersion, Kind, document};

use super::{
    aws::NOT_FOUND,
    merge::layer_id,
    migration::Migration,
    reconcile::Subject,
    report::{Effect, Item, require_valid},
};
use crate::{
    codes,
    error::{CliError, Exit},
};

/// The tag with the ARN of the function that was copied.
const SOURCE_TAG: &str = "sluice:migrated-from";
const VERSION_CONFLICT: &str = "version-conflict";
/// A resource policy that allows nothing.
const EMPTY_POLICY: &str = r#"{"Statement":[]}"#;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
enum FunctionMode {
    /// Copy the functions, and run them in this cluster
    #[default]
    Copy,
    /// Leave the functions on AWS Lambda, and invoke them there
    Remote,
    /// Leave each stage's functions where they run now, and update the copies of those that run here
    Keep,
}

#[derive(Debug, Default, Args)]
pub(super) struct FunctionFlags {
    /// Where the copied stages run their functions
    #[arg(long = "functions", value_enum, default_value_t, value_name = "MODE")]
    mode: FunctionMode,
    /// With --functions remote, the credential that signs invocations [default: the stage's current one, or `lambda`]
    #[arg(long, value_name = "NAME")]
    lambda_credential: Option<String>,
    /// Copy no functions or layers; stages call this cluster's functions of the same names
    #[arg(long)]
    pub(super) skip_functions: bool,
    /// Replace this cluster's function with this name, although it is not a copy of the one on AWS; may be repeated
    #[arg(long = "replace-function", value_name = "NAME", conflicts_with = "skip_functions")]
    replaced: Vec<String>,
}

impl FunctionFlags {
    fn is_remote(&self) -> bool {
        self.mode == FunctionMode::Remote
    }

    /// Rejects flags that contradict each other, or that a cluster of this feature level cannot apply.
    pub(super) fn validate(&self, level: u32) -> Result<(), CliError> {
        match (self.is_remote(), self.lambda_credential.as_deref()) {
            (false, Some(_)) => Err(CliError::usage("--lambda-credential requires --functions remote")),
            (true, Some(name)) if !sluice_model::check::credential::is_name(name) => {
                Err(CliError::usage(format!("--lambda-credential: expected the name of a credential, found {name:?}")))
            }
            (true, _) if !self.replaced.is_empty() => {
                Err(CliError::usage("--replace-function cannot be used with --functions remote, which copies none"))
            }
            (true, _) if self.skip_functions => {
                Err(CliError::usage("--skip-functions cannot be used with --functions remote, which copies none"))
            }
            (true, _) if level < FOURTH => {
                let message = format!("--functions remote needs feature level 4, found {level}; upgrade all nodes");
                Err(CliError::new(Exit::Failed, "level-too-low", message))
            }
            _ => Ok(()),
        }
    }
}

/// The function in the URI of an integration or authorizer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct InvokedFunction<'a> {
    pub(super) name: &'a str,
    /// The ARN without a qualifier.
    pub(super) arn: &'a str,
    /// The ARN with its version or alias, if it has one.
    qualified_arn: &'a str,
    /// The qualifier, if it is a version number.
    version: Option<i32>,
}

impl<'a> InvokedFunction<'a> {
    pub(super) fn from_uri(uri: &'a str) -> Option<Self> {
        if !uri.starts_with("arn:") {
            return None;
        }
        let qualified_arn = uri.split('/').find(|segment| FunctionRef::from_arn(segment).is_some())?;
        let FunctionRef { name, qualifier, unqualified, .. } = FunctionRef::from_uri_segment(qualified_arn);
        if name.is_empty() {
            return None;
        }
        Some(Self { name, arn: unqualified, qualified_arn, version: qualifier.and_then(version_number) })
    }

    /// Returns the version or alias, which is empty for none.
    fn qualifier(self) -> &'a str {
        self.qualified_arn.strip_prefix(self.arn).unwrap_or_default().trim_start_matches(':')
    }
}

/// Copies a function unless this run already has, and returns whether the cluster has a function of that name.
///
/// # Errors
/// The name belongs to a function of another account or region, which the stage must not call instead.
pub(super) async fn copy(migration: &mut Migration<'_>, function: InvokedFunction<'_>) -> Result<bool, CliError> {
    let InvokedFunction { name, arn, version, .. } = function;
    let flags = migration.function_flags;
    let existing = match migration.target.find(Kind::Function, &[name]).await? {
        Some(document::Kind::Function(existing)) => Some(existing),
        _ => None,
    };
    let exists = existing.is_some();
    if flags.skip_functions {
        return Ok(exists);
    }
    let may_replace = flags.replaced.iter().any(|replaced| replaced == name);
    let origin = existing.as_ref().and_then(|existing| existing.tags.get(SOURCE_TAG));
    if let Some(other) =
        migration.function_arns.get(name).or(origin.filter(|_| !may_replace)).filter(|other| *other != arn)
    {
        let message = format!(
            "the stage calls {arn}, but this cluster's function {name} is a copy of {other}; pass --skip-functions to \
             call that copy, or --replace-function {name} with --api"
        );
        return Err(CliError::new(Exit::Failed, "function-name-conflict", message));
    }
    let id = version.map_or_else(|| name.to_owned(), |number| format!("{name}:{number}"));
    if let Some(is_available) = migration.is_available(Kind::Function, &id) {
        return Ok(is_available || exists);
    }
    let mut item = Item::new("Function", &id, name);
    let result = if exists && origin.is_none() && !may_replace {
        let message = "this cluster already has a function of this name, which is used without a comparison";
        item.warn(codes::FUNCTION_LOCAL, message, format!("to copy the one on AWS, pass --replace-function {name}"));
        Ok(Effect::Skipped)
    } else {
        copy_function(migration, function, existing, &mut item).await
    };
    if !exists && result.as_ref().is_err_and(|error| error.code == NOT_FOUND) {
        // The stage is equally broken on AWS, and gets a warning.
        migration.available.insert((Kind::Function, id), false);
        return Ok(false);
    }
    let is_copied = migration.record_shared((Kind::Function, &id), item, result)?;
    if is_copied {
        migration.function_arns.insert(name.to_owned(), arn.to_owned());
    }
    Ok(is_copied || exists)
}

/// Fails if a stage calls a version or alias of a function whose versions conflict, because it might then run other code.
pub(super) fn reject_conflicting_qualifier(
    migration: &Migration<'_>,
    function: InvokedFunction<'_>,
) -> Result<(), CliError> {
    let has_conflict = migration.report.errors("Function", function.name).any(|error| error.code == VERSION_CONFLICT);
    if has_conflict && function.qualified_arn != function.arn {
        let message = format!("the stage is not copied, because {} may be other code here", function.qualified_arn);
        return Err(CliError::new(Exit::Failed, VERSION_CONFLICT, message));
    }
    Ok(())
}

async fn copy_function(
    migration: &mut Migration<'_>,
    function: InvokedFunction<'_>,
    existing: Option<Function>,
    item: &mut Item,
) -> Result<Effect, CliError> {
    // An earlier copy may be outdated, so that function fails instead of being skipped.
    let has_copy = existing.as_ref().is_some_and(|existing| existing.tags.contains_key(SOURCE_TAG));
    let mut desired = match source::read(migration, function, item).await {
        Err(error) if error.code == code::NOT_EXPORTED && !has_copy => {
            item.warn(codes::CODE_NOT_EXPORTED, error.message, "");
            return Ok(Effect::Skipped);
        }
        desired => desired?,
    };
    authorizer_ids::translate(migration, &mut desired).await?;
    desired.tags.insert(SOURCE_TAG.to_owned(), function.arn.to_owned());
    let mut subject = migration.subject(Kind::Function, function.name);
    subject.rules.overwrite |= migration.function_flags.replaced.iter().any(|name| name == function.name);
    if let Some(existing) = &existing {
        reject_different_versions(&desired, existing)?;
        retain_local_state(&mut desired, existing, &mut subject);
    }
    desired.event_source_mappings.retain(|mapping| {
        migration.check_level_4(
            &format!("the mapping of {}", mapping.event_source_arn),
            "migrate with --functions keep",
            item,
        )
    });
    let mut replaced = event_sources::merge(&mut desired, existing.as_ref(), item);
    replaced.extend(event_sources::resolve_moves(migration, &mut desired, existing.as_ref()).await?);
    migration.commit_records(&replaced).await?;
    qualifier_settings::copy(migration, function.arn, &mut desired, existing.as_ref(), item).await?;
    recursion::copy(migration, function.arn, &mut desired, existing.as_ref(), item).await;
    let had_policy = existing.as_ref().is_some_and(has_policy);
    let mut local = existing.clone().map(comparable);
    // The code would otherwise inherit the endpoint that it replaces, and the credential that signs calls to that endpoint.
    if let Some(local) = &mut local
        && subject.rules.overwrite
        && !local.endpoint.is_empty()
    {
        local.endpoint.clear();
        let credential = if local.credential.take().is_some() { ", together with credential" } else { "" };
        item.warn(SETTING_REMOVED, format!("Sluice's setting endpoint is removed{credential}"), "");
    }
    let Some(mut update) = migration.reconcile(&subject, comparable(desired), local.as_ref(), item)? else {
        return Ok(Effect::Skipped);
    };
    // Revoking the last permission on AWS must not open the function to every API.
    if had_policy && !has_policy(&update.document) {
        update.document.policy = Some(EMPTY_POLICY.to_owned());
    }
    let owner = arn::account(function.arn).unwrap_or_default();
    if !has_policy(&update.document) {
        let message = "the function has no resource policy, so every API of this cluster can invoke it";
        item.warn(codes::FUNCTION_UNRESTRICTED, message, "restrict it with `aws lambda add-permission`");
    } else if !migration.aws_account().own_ids().any(|id| id == owner) {
        let message = format!("the function's policy is for account {owner}, so it may deny this cluster's APIs");
        item.warn(codes::ACCOUNT_DIFFERS, message, format!("run `sluice account set --account-id {owner}`"));
    }
    update.document = leveled(update.document);
    require_valid(sluice_model::check::function::check(&update.document).into_messages())?;
    readiness::report_needs(migration, &update.document, item).await;
    if let Some(existing) = &existing {
        readiness::verify_replacement(migration, existing, &update.document, item).await?;
    }
    migration.store(&subject, update, document::Kind::Function, item).await
}

/// Fails if both sides have published a version under one number. Versions are immutable, so even `--overwrite` cannot resolve this.
fn reject_different_versions(desired: &Function, existing: &Function) -> Result<(), CliError> {
    // The cluster's settings decide whether the VPC is copied, so the other settings may differ between two copies of one version.
    let contents = |version: &FunctionVersion| {
        let FunctionVersion { code, environment, handler, runtime, timeout, memory_size, .. } = version.clone();
        (code.map(|code| code.sha256), environment.unwrap_or_default(), handler, runtime, timeout, memory_size)
    };
    let layers = |version: &FunctionVersion| {
        version.layers.iter().map(|layer| layer_id(&layer.arn).to_owned()).collect::<Vec<_>>()
    };
    for (number, version) in &desired.versions {
        let Some(local) = existing.versions.get(number) else { continue };
        // Only a mapped layer retains its ARN. It may have been copied under another name before it was mapped.
        let has_mapped_layer = version.layers.iter().any(|layer| layer.arn.starts_with("arn:"));
        if contents(local) != contents(version) || (!has_mapped_layer && layers(local) != layers(version)) {
            let name = &existing.function_name;
            let message = format!(
                "version {number} of function {name} has other code or settings here than on AWS; publish a newer version on \
                 AWS and use that, or delete this cluster's with `aws lambda delete-function --function-name {name}:{number}`"
            );
            return Err(CliError::new(Exit::Failed, VERSION_CONFLICT, message));
        }
    }
    Ok(())
}

fn retain_local_state(desired: &mut Function, existing: &Function, subject: &mut Subject) {
    if desired.tags.get(SOURCE_TAG) != existing.tags.get(SOURCE_TAG) {
        return;
    }
    // Other stages may call the versions that were copied earlier, and only their policies can change.
    for (number, version) in &existing.versions {
        let source = desired.versions.remove(number);
        subject.retain_unless_set(&format!("versions.{number}"), source.as_ref());
        let policy = source.map_or_else(|| version.policy.clone(), |source| source.policy);
        desired.versions.insert(number.clone(), FunctionVersion { policy, ..version.clone() });
    }
    // AWS's default is no limit, so one that was set here remains. A 0 may have been AWS's, and disabled the function.
    if existing.reserved_concurrent_executions.is_some_and(|limit| limit > 0) {
        subject.retain_unless_set("reservedConcurrentExecutions", desired.reserved_concurrent_executions);
    }
}

/// Clears the fields that the cluster maintains, and the policy that stands for none on AWS.
fn comparable(mut function: Function) -> Function {
    function.event_invoke_configs.values_mut().for_each(|config| config.last_modified = None);
    function.policy.take_if(|policy| *policy == EMPTY_POLICY);
    function.layers.iter_mut().for_each(|layer| layer.code = None);
    function.event_source_mappings = function.event_source_mappings.iter().map(with_defaults).collect();
    Function {
        level: 0,
        last_version: None,
        last_modified: None,
        read_only_from_version: None,
        reservation_caps_queues: false,
        incarnation: 0,
        former_log_groups: Default::default(),
        ..function
    }
}
