//! Function versions, and the encryption of environment variables.
//!
//! Values are encrypted with the [`CredentialKey`], which survives key rotation and restores into another cluster. Each ciphertext is bound
//! to its function, version and variable name. Variable names are not encrypted.

pub mod qualifier_settings;
mod reference;
pub mod runtime;
pub mod unenforced;

use std::collections::BTreeMap;

use sluice_proto::model::{Environment, Function, FunctionCode, FunctionLayer, FunctionVersion};

pub use self::reference::FunctionRef;
use crate::{AwsAccount, CredentialKey, level::leveled};

/// The placeholder for an environment variable's value that the caller may not read.
pub const MASK: &str = "***";
/// The qualifier that selects a function's current code and configuration.
pub const LATEST: &str = "$LATEST";
/// The most functions with pending events that a data node reports.
pub const FUNCTIONS_WITH_EVENTS_MAX: usize = 32;

/// The prefixes of the runtime IDs that every feature level supports.
pub(crate) const FIRST_RUNTIMES: [&str; 3] = ["nodejs", "python", "provided"];
/// The variables that describe a function's process. Lambda also reserves those for keys and the region, which a function can override here.
const RESERVED_VARIABLES: [&str; 10] = [
    "AWS_EXECUTION_ENV",
    "AWS_LAMBDA_FUNCTION_MEMORY_SIZE",
    "AWS_LAMBDA_FUNCTION_NAME",
    "AWS_LAMBDA_FUNCTION_VERSION",
    "AWS_LAMBDA_INITIALIZATION_TYPE",
    "AWS_LAMBDA_LOG_GROUP_NAME",
    "AWS_LAMBDA_LOG_STREAM_NAME",
    "AWS_LAMBDA_MAX_CONCURRENCY",
    "AWS_LAMBDA_RUNTIME_API",
    "LAMBDA_TASK_ROOT",
];

/// Returns a function's timeout. The default of a remote function is the maximum, because its endpoint enforces the real one.
pub fn timeout_seconds(function: &Function) -> i32 {
    let is_remote = !function.endpoint.is_empty();
    function.timeout.unwrap_or(if is_remote {
        crate::limits::FUNCTION_TIMEOUT_S_MAX
    } else {
        crate::limits::FUNCTION_TIMEOUT_S_DEFAULT
    })
}

/// Returns whether a function cannot set the environment variable `name`.
pub fn is_reserved_variable(name: &str) -> bool {
    RESERVED_VARIABLES.contains(&name)
}

/// Returns the name of the function's execution role.
pub fn role_name(function: &Function) -> Option<&str> {
    function.lambda_settings.as_ref()?.role.as_deref()?.rsplit('/').next()
}

/// Returns whether the function uses a field or value of feature level 4.
pub fn needs_level_4(function: &Function) -> bool {
    policies(function).any(|(_, text)| crate::iam::has_team_condition(text))
        || !function.event_source_mappings.is_empty()
        || qualifier_settings::needs_level_4(function)
        || function.read_only_from_version.is_some()
        || unenforced::vpc_configs(function).next().is_some()
}

/// Returns whether the function uses a field or value of feature level 3.
pub fn needs_level_3(function: &Function) -> bool {
    let latest = (&function.runtime, &function.environment, &function.sealed_variables);
    let versions =
        function.versions.values().map(|version| (&version.runtime, &version.environment, &version.sealed_variables));
    let has_new_value = versions.chain([latest]).any(|(runtime, environment, sealed)| {
        let mut names = environment.iter().flat_map(|environment| environment.variables.keys()).chain(sealed.keys());
        let is_first_runtime = runtime.is_empty() || FIRST_RUNTIMES.iter().any(|prefix| runtime.starts_with(prefix));
        !is_first_runtime || names.any(|name| name.starts_with("AWS_LAMBDA_"))
    });
    has_new_value || function.region.is_some() || all_layers(function).next().is_some()
}

/// Returns whether the function uses a field or value of feature level 2.
pub fn needs_level_2(function: &Function) -> bool {
    !function.sealed_variables.is_empty()
        || has_qualifiers(function)
        || function.policy.is_some()
        || function.last_modified.is_some()
        || function.lambda_settings.is_some()
        || function.reserved_concurrent_executions == Some(0)
}

/// Returns whether the function has an alias or has ever published a version. If not, a version or alias in an invocation is ignored.
pub fn has_qualifiers(function: &Function) -> bool {
    function.last_version.is_some() || !function.versions.is_empty() || !function.aliases.is_empty()
}

/// Returns the ARN of a function, or of one of its versions or aliases.
pub fn arn(account: &AwsAccount, name: &str, qualifier: Option<&str>) -> String {
    let partition = account.partition();
    let region = account.region();
    let id = account.id();
    let unqualified = format!("arn:{partition}:lambda:{region}:{id}:function:{name}");
    match qualifier {
        Some(qualifier) => format!("{unqualified}:{qualifier}"),
        None => unqualified,
    }
}

/// Parses a Lambda qualifier as a version number. Returns `None` for an alias or `$LATEST`.
pub fn version_number(qualifier: &str) -> Option<i32> {
    qualifier.parse().ok().filter(|number: &i32| *number > 0 && number.to_string() == qualifier)
}

/// Returns the code of the function, of its versions and of their layers.
pub fn all_code(function: &Function) -> impl Iterator<Item = &FunctionCode> {
    let versions = function.versions.values().flat_map(|version| &version.code);
    function.code.iter().chain(versions).chain(all_layers(function).flat_map(|layer| &layer.code))
}

/// Returns the layers of the function, followed by those of its versions.
pub fn all_layers(function: &Function) -> impl Iterator<Item = &FunctionLayer> {
    function.layers.iter().chain(function.versions.values().flat_map(|version| &version.layers))
}

/// Returns the resource policies of the function, its versions and its aliases, each with its qualifier.
pub fn policies(function: &Function) -> impl Iterator<Item = (Option<&str>, &str)> {
    let versions = function.versions.iter().map(|(number, version)| (Some(number.as_str()), &version.policy));
    let aliases = function.aliases.iter().map(|(name, alias)| (Some(name.as_str()), &alias.policy));
    let all = [(None, &function.policy)].into_iter().chain(versions).chain(aliases);
    all.filter_map(|(qualifier, policy)| Some((qualifier, policy.as_deref()?)))
}

/// Returns whether the function, a version or an alias has a resource policy. Otherwise, every API may invoke the function.
pub fn has_policy(function: &Function) -> bool {
    policies(function).next().is_some()
}

/// Returns the function's current code and configuration as a version without a policy. The variables must be in plain text.
pub fn latest_version(function: &Function) -> FunctionVersion {
    FunctionVersion {
        description: function.description.clone(),
        timeout: function.timeout,
        code: function.code.clone(),
        runtime: function.runtime.clone(),
        handler: function.handler.clone(),
        environment: function.environment.clone(),
        memory_size: function.memory_size,
        sealed_variables: BTreeMap::new(),
        policy: None,
        last_modified: function.last_modified,
        lambda_settings: function.lambda_settings.clone(),
        layers: function.layers.clone(),
    }
}

/// Returns a function that has the code and configuration of `version`, and the name, region and limits of `function`.
pub fn at_version(function: &Function, version: FunctionVersion) -> Function {
    Function {
        function_name: function.function_name.clone(),
        reserved_concurrent_executions: function.reserved_concurrent_executions,
        description: version.description,
        timeout: version.timeout,
        code: version.code,
        runtime: version.runtime,
        handler: version.handler,
        environment: version.environment,
        memory_size: version.memory_size,
        last_modified: version.last_modified,
        lambda_settings: version.lambda_settings,
        layers: version.layers,
        region: function.region.clone(),
        incarnation: function.incarnation,
        recursive_loop: function.recursive_loop.clone(),
        ..Function::default()
    }
}

/// The value of `recursive_loop` that exempts a function from the detection of loops.
pub const ALLOW_LOOPS: &str = "Allow";
/// The default of `recursive_loop`.
pub const TERMINATE_LOOPS: &str = "Terminate";

/// The variables of a function or of one of its versions.
struct VariableSet<'a> {
    /// Identifies whose variables these are: `FUNCTION` or `FUNCTION:VERSION`.
    owner: String,
    plain: &'a mut Option<Environment>,
    sealed: &'a mut BTreeMap<String, String>,
}

fn variable_sets(function: &mut Function) -> impl Iterator<Item = VariableSet<'_>> {
    let Function { function_name, environment, sealed_variables, versions, .. } = function;
    let latest = VariableSet { owner: function_name.clone(), plain: environment, sealed: sealed_variables };
    let versions = versions.iter_mut().map(move |(number, version)| VariableSet {
        owner: format!("{function_name}:{number}"),
        plain: &mut version.environment,
        sealed: &mut version.sealed_variables,
    });
    [latest].into_iter().chain(versions)
}

impl CredentialKey {
    /// Encrypts the environment variables of a function and its versions, and moves them into `sealed_variables`.
    pub fn seal_variables(&self, mut function: Function) -> Function {
        for VariableSet { owner, plain, sealed } in variable_sets(&mut function) {
            let environment = plain.take_if(|environment| !environment.variables.is_empty());
            for (name, value) in environment.unwrap_or_default().variables {
                let value = self.seal_text(&context(&owner, &name), &value);
                sealed.insert(name, value);
            }
        }
        leveled(function)
    }

    /// Decrypts a function's environment variables. Returns `None` if any fails to decrypt.
    pub fn open_variables(&self, mut function: Function) -> Option<Function> {
        for VariableSet { owner, plain, sealed } in variable_sets(&mut function) {
            for (name, value) in std::mem::take(sealed) {
                let value = self.open_secret(&context(&owner, &name), &value)?;
                plain.get_or_insert_default().variables.insert(name, value);
            }
        }
        Some(leveled(function))
    }
}

/// Returns the function with [`MASK`] as the value of every variable.
pub fn mask_variables(mut function: Function) -> Function {
    for VariableSet { plain, sealed, .. } in variable_sets(&mut function) {
        for name in std::mem::take(sealed).into_keys() {
            plain.get_or_insert_default().variables.entry(name).or_default();
        }
        for value in plain.iter_mut().flat_map(|environment| environment.variables.values_mut()) {
            MASK.clone_into(value);
        }
    }
    leveled(function)
}

/// Returns whether the function or one of its versions has a variable in plain text.
pub fn has_plain_variables(function: &Function) -> bool {
    let versions = function.versions.values().flat_map(|version| &version.environment);
    function.environment.iter().chain(versions).any(|environment| !environment.variables.is_empty())
}

/// Returns whether the function or one of its versions has an encrypted environment variable.
pub fn has_sealed_variables(function: &Function) -> bool {
    !function.sealed_variables.is_empty()
        || function.versions.values().any(|version| !version.sealed_variables.is_empty())
}

/// Returns the AEAD associated data that binds an encrypted value to its function and variable. Neither name can contain the space that
/// separates them.
fn context(owner: &str, variable: &str) -> Vec<u8> {
    format!("function variable {owner} {variable}").into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::level;

    fn function() -> Function {
        let variables = [("EMPTY", ""), ("LOOKS_SEALED", "sealed:QUJD"), ("PASSWORD", "hunter2")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let environment = Some(Environment { variables });
        leveled(Function { function_name: "orders".into(), environment, ..Function::default() })
    }

    #[test]
    fn sealed_variables_need_level_2_and_open_unchanged() {
        let key = CredentialKey::of(&[1; 32], None);
        let sealed = key.seal_variables(function());
        assert_eq!((sealed.level, has_plain_variables(&sealed)), (level::SECOND, false));
        assert!(!format!("{sealed:?}").contains("hunter2"));
        assert_eq!(mask_variables(sealed.clone()), mask_variables(function()));
        assert_eq!(key.open_variables(sealed), Some(function()));
        assert_eq!(key.seal_variables(Function::default()).level, level::FIRST);
    }

    #[test]
    fn a_value_opens_only_with_its_key_function_and_name() {
        let key = CredentialKey::of(&[1; 32], None);
        let sealed = key.seal_variables(function());
        assert_eq!(CredentialKey::of(&[2; 32], None).open_variables(sealed.clone()), None);
        assert_eq!(key.open_variables(Function { function_name: "other".into(), ..sealed.clone() }), None);
        let sealed_variables = [("OTHER".to_owned(), sealed.sealed_variables["PASSWORD"].clone())].into();
        assert_eq!(key.open_variables(Function { sealed_variables, ..sealed }), None);
    }

    #[test]
    fn the_variables_of_a_version_are_sealed_for_that_version() {
        let versions = [("1".to_owned(), latest_version(&function()))].into();
        let plain = leveled(Function { versions, environment: None, ..function() });
        let key = CredentialKey::of(&[1; 32], None);
        let mut sealed = key.seal_variables(plain.clone());
        assert!(has_plain_variables(&plain) && has_sealed_variables(&sealed) && !has_plain_variables(&sealed));
        assert!(!format!("{sealed:?} {:?}", mask_variables(plain.clone())).contains("hunter2"));
        assert_eq!(key.open_variables(sealed.clone()), Some(plain));
        sealed.versions = [("2".to_owned(), sealed.versions["1"].clone())].into();
        assert_eq!(key.open_variables(sealed), None);
    }
}
