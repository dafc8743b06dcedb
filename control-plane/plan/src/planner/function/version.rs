//! The rules for a function's versions and policies that depend on more than the document.

use sluice_compile::read_function_policy;
use sluice_model::{
    AwsAccount, Diagnostics,
    function::{latest_version, policies, version_number},
    level,
};
use sluice_proto::model::{Function, FunctionVersion};

use crate::error::{AdminError, fault};

/// Sets `last_version` and `last_modified`, which the cluster maintains.
pub(super) fn record_history(function: &mut Function, before: Option<&Function>, now_ms: u64) {
    let highest = function.versions.keys().filter_map(|number| version_number(number)).max();
    function.last_version = function.last_version.max(highest).max(before.and_then(|before| before.last_version));
    let Some(before) = before.filter(|before| before.last_modified.is_some()) else { return };
    if function.last_modified.is_none() || function.last_modified == before.last_modified {
        let is_unchanged = is_same_configuration(&latest_version(function), &latest_version(before));
        function.last_modified = if is_unchanged { before.last_modified } else { i64::try_from(now_ms).ok() };
    }
}

/// Makes a function's code read-only once it gets an archive at feature level 4. Earlier archives may rely on being writable.
pub(super) fn record_read_only(function: &mut Function, before: Option<&Function>, cluster_level: u32) {
    let has_archive = function.code.as_ref().is_some_and(|code| code.directory.is_empty());
    let is_new = has_archive && before.is_none_or(|before| before.code != function.code);
    let next_version = before.and_then(|before| before.last_version).unwrap_or(0).saturating_add(1);
    let first = (is_new && cluster_level >= level::FOURTH).then_some(next_version);
    function.read_only_from_version = before.and_then(|before| before.read_only_from_version).or(first);
}

/// Rejects a change to the code or configuration of a published version.
pub(super) fn check_immutable(function: &Function, before: Option<&Function>) -> Result<(), AdminError> {
    let changed = function.versions.iter().filter(|(number, version)| {
        before.and_then(|before| before.versions.get(*number)).is_some_and(|old| !is_same_configuration(version, old))
    });
    let errors = changed.map(|(number, _)| {
        let message = format!("version {number} is published, so only its policy can change");
        fault("read-only", format!("versions[{number:?}]"), message, "add a version with a new number")
    });
    let errors: Vec<_> = errors.collect();
    if errors.is_empty() { Ok(()) } else { Err(AdminError::faults(errors)) }
}

/// Rejects policies that data nodes cannot evaluate in full.
pub(super) fn check_policies(function: &Function) -> Result<(), AdminError> {
    let mut errors = Diagnostics::new();
    for (qualifier, text) in policies(function) {
        let at = match qualifier {
            None => "policy".to_owned(),
            Some(number) if function.versions.contains_key(number) => format!("versions[{number:?}].policy"),
            Some(name) => format!("aliases[{name:?}].policy"),
        };
        if let Err(found) = read_function_policy(text, &AwsAccount::default()) {
            errors.absorb(&at, found);
        }
    }
    if errors.has_errors() { Err(AdminError::faults(errors.into_messages())) } else { Ok(()) }
}

fn is_same_configuration(left: &FunctionVersion, right: &FunctionVersion) -> bool {
    let configuration =
        |version: &FunctionVersion| FunctionVersion { policy: None, last_modified: None, ..version.clone() };
    configuration(left) == configuration(right)
}
