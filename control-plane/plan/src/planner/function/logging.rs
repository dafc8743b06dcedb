//! Validates a function's logging configuration, with the rules of Lambda's `LoggingConfig`.

use sluice_model::log_group::{
    APPLICATION_LOG_LEVELS, GROUP_NAME_CHARS_MAX, LOG_FORMATS, SYSTEM_LOG_LEVELS, is_group_name,
};
use sluice_proto::model::{Diagnostic, Function, LambdaSettings};

use crate::error::{AdminError, fault};

/// Rejects invalid logging settings, unless the function `before` already has them: earlier releases stored them unchecked.
pub(super) fn check(function: &Function, before: Option<&Function>) -> Result<(), AdminError> {
    let stored: Vec<_> = before.into_iter().flat_map(all_settings).map(|(_, settings)| fields(settings)).collect();
    let mut errors = Vec::new();
    for (at, settings) in all_settings(function).filter(|(_, settings)| !stored.contains(&fields(settings))) {
        if function.code.is_none() && fields(settings) != [None; 4] {
            let message = "logging settings apply only to functions whose code runs on data nodes";
            errors.push(fault("not-used", &at, message, "remove them"));
        }
        check_settings(settings, &at, &mut errors);
    }
    if errors.is_empty() { Ok(()) } else { Err(AdminError::faults(errors)) }
}

/// Returns the settings of a function and of its versions, each with its field path.
fn all_settings(function: &Function) -> impl Iterator<Item = (String, &LambdaSettings)> {
    let versions =
        function.versions.iter().map(|(number, version)| (format!("versions[{number:?}]."), &version.lambda_settings));
    let all = [(String::new(), &function.lambda_settings)].into_iter().chain(versions);
    all.filter_map(|(prefix, settings)| Some((format!("{prefix}lambdaSettings"), settings.as_ref()?)))
}

fn fields(settings: &LambdaSettings) -> [Option<&str>; 4] {
    [&settings.log_format, &settings.log_group, &settings.application_log_level, &settings.system_log_level]
        .map(Option::as_deref)
}

fn check_settings(settings: &LambdaSettings, at: &str, errors: &mut Vec<Diagnostic>) {
    let [format, group, application, system] = fields(settings);
    let mut reject = |field: &str, message: String, hint: &str| {
        errors.push(fault("invalid-value", format!("{at}.{field}"), message, hint));
    };
    for (field, value, allowed) in [
        ("logFormat", format, LOG_FORMATS.as_slice()),
        ("applicationLogLevel", application, APPLICATION_LOG_LEVELS.as_slice()),
        ("systemLogLevel", system, SYSTEM_LOG_LEVELS.as_slice()),
    ] {
        let Some(value) = value else { continue };
        if !allowed.contains(&value) {
            reject(field, format!("expected one of {}, found \"{value:.64}\"", allowed.join(", ")), "");
        } else if field != "logFormat" && format != Some("JSON") {
            reject(field, "a log level needs the JSON format".to_owned(), "set logFormat to JSON, or remove the level");
        }
    }
    if let Some(name) = group.filter(|name| !is_group_name(name)) {
        let expected = format!("1 to {GROUP_NAME_CHARS_MAX} characters of a-z, A-Z, 0-9 and .-_/#");
        reject("logGroup", format!("expected {expected}, found \"{name:.64}\""), "");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_settings_of_an_earlier_release_do_not_block_other_changes() {
        let lambda_settings = Some(LambdaSettings { log_format: Some("json".into()), ..LambdaSettings::default() });
        let stored = Function { lambda_settings, code: Some(Default::default()), ..Function::default() };
        let changed = Function { timeout: Some(9), ..stored.clone() };
        assert!(check(&changed, None).is_err());
        assert!(check(&changed, Some(&stored)).is_ok());
    }
}
