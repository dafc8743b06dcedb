//! The settings of a function that are stored without effect, and the warnings about them.

use sluice_proto::model::{Function, LambdaSettings, VpcConfig};

use crate::{Diagnostic, codes, destination::unsupported_reason};

/// AWS's default size of `/tmp`, in MiB.
pub const EPHEMERAL_STORAGE_DEFAULT: i32 = 512;

/// Returns the VPC settings of the function and of its versions.
pub fn vpc_configs(function: &Function) -> impl Iterator<Item = &VpcConfig> {
    let versions = function.versions.values().flat_map(|version| &version.lambda_settings);
    function.lambda_settings.iter().chain(versions).flat_map(|settings| &settings.vpc_config)
}

/// Returns the error for a `VpcConfig` that no admin has allowed.
pub fn vpc_undeclared() -> Diagnostic {
    let message = "VpcConfig needs an admin's declaration that the data nodes' network stands for the VPC";
    let hint = "ask an admin to run `sluice account set --data-nodes-in-vpc true`, or remove the setting";
    Diagnostic::error(codes::FUNCTION_VPC_UNDECLARED, "lambdaSettings.vpcConfig", message).hint(hint)
}

/// Returns the warning for a dead-letter target that is no standard queue or topic. Releases up to 0.4.0 stored any text.
pub fn dead_letter_warning(settings: &LambdaSettings) -> Option<Diagnostic> {
    let arn = settings.dead_letter_target_arn.as_deref().filter(|arn| !arn.is_empty())?;
    let message = unsupported_reason(arn)?;
    let warning =
        Diagnostic::warning(codes::FUNCTION_DEAD_LETTER_UNSUPPORTED, "lambdaSettings.deadLetterTargetArn", message);
    Some(warning.hint("change or remove DeadLetterConfig"))
}

/// Returns a warning for each other setting that differs from its default.
pub fn warnings(settings: &LambdaSettings) -> impl Iterator<Item = Diagnostic> + use<> {
    let all = [
        (
            settings.vpc_config.is_some(),
            "vpcConfig",
            "the security groups and subnets of VpcConfig are not enforced: the function reaches every address that its \
             data node reaches, whatever its team's network limits",
        ),
        (
            settings.ephemeral_storage_size.is_some_and(|size| size != EPHEMERAL_STORAGE_DEFAULT),
            "ephemeralStorageSize",
            "EphemeralStorage has no effect: temporary files use the data node's free disk space",
        ),
        (settings.tracing_mode() == "Active", "tracingMode", "TracingConfig has no effect: nothing is sent to X-Ray"),
        (
            settings.snap_start_apply_on() == "PublishedVersions",
            "snapStartApplyOn",
            "SnapStart has no effect: provisioned concurrency avoids cold starts instead",
        ),
    ];
    all.into_iter().filter(|(is_set, ..)| *is_set).map(|(_, field, message)| {
        Diagnostic::warning(codes::FUNCTION_SETTING_UNENFORCED, format!("lambdaSettings.{field}"), message)
    })
}
