//! The runtime identifiers and the reserved environment variables of AWS Lambda.

use std::collections::BTreeMap;

use super::errors::invalid_parameter;
use crate::error::AwsError;

/// The `Runtime` enum of AWS's service model, including deprecated runtimes. The leader rejects those that Sluice cannot run.
const RUNTIMES: &str = "nodejs, nodejs4.3, nodejs4.3-edge, nodejs6.10, nodejs8.10, nodejs10.x, nodejs12.x, nodejs14.x, \
    nodejs16.x, nodejs18.x, nodejs20.x, nodejs22.x, nodejs24.x, nodejs26.x, python2.7, python3.6, python3.7, python3.8, \
    python3.9, python3.10, python3.11, python3.12, python3.13, python3.14, python3.15, java8, java8.al2, java8.al2023, \
    java11, java11.al2023, java17, java17.al2023, java21, java25, dotnetcore1.0, dotnetcore2.0, dotnetcore2.1, \
    dotnetcore3.1, dotnet6, dotnet8, dotnet10, go1.x, ruby2.5, ruby2.7, ruby3.2, ruby3.3, ruby3.4, ruby4.0, provided, \
    provided.al2, provided.al2023, custom";

/// The variables that the execution environment sets.
const RESERVED_VARIABLES: [&str; 17] = [
    "_HANDLER",
    "AWS_ACCESS_KEY",
    "AWS_ACCESS_KEY_ID",
    "AWS_DEFAULT_REGION",
    "AWS_EXECUTION_ENV",
    "AWS_LAMBDA_FUNCTION_MEMORY_SIZE",
    "AWS_LAMBDA_FUNCTION_NAME",
    "AWS_LAMBDA_FUNCTION_VERSION",
    "AWS_LAMBDA_INITIALIZATION_TYPE",
    "AWS_LAMBDA_LOG_GROUP_NAME",
    "AWS_LAMBDA_LOG_STREAM_NAME",
    "AWS_LAMBDA_RUNTIME_API",
    "AWS_REGION",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "LAMBDA_RUNTIME_DIR",
    "LAMBDA_TASK_ROOT",
];

pub(super) fn check_runtime(runtime: &str) -> Result<(), AwsError> {
    if RUNTIMES.split(", ").any(|known| known == runtime) {
        return Ok(());
    }
    Err(invalid_parameter(format!(
        "Value {runtime} at 'runtime' failed to satisfy constraint: Member must satisfy enum value set: [{RUNTIMES}] or be a \
         valid ARN"
    )))
}

pub(super) fn is_reserved(variable: &str) -> bool {
    RESERVED_VARIABLES.contains(&variable)
}

/// Replaces a function's variables. Reserved ones, which only the native API can set, are retained.
pub(super) fn replace_variables(
    current: &mut BTreeMap<String, String>,
    requested: BTreeMap<String, String>,
) -> Result<(), AwsError> {
    let reserved: Vec<_> = requested.keys().map(String::as_str).filter(|name| is_reserved(name)).collect();
    if reserved.is_empty() {
        current.retain(|name, _| is_reserved(name));
        current.extend(requested);
        return Ok(());
    }
    Err(invalid_parameter(format!(
        "Lambda was unable to configure your environment variables because the environment variables you have provided \
         contains reserved keys that are currently not supported for modification. Reserved keys used in this request: {}",
        reserved.join(", ")
    )))
}
