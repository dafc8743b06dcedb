//! The settings that AWS does not have, but that are stored inside one of its fields.
//!
//! AWS's API, templates and migrations cannot express them, so they neither show nor remove them.

use std::collections::BTreeMap;

use sluice_proto::model::{Method, MethodSetting, Stage};

use crate::check::integration::is_s3_uri;

/// Copies the native settings of `source` into `setting`.
pub fn copy(source: &MethodSetting, setting: &mut MethodSetting) {
    setting.protection.clone_from(&source.protection);
    setting.cache_stale_if_error_seconds = source.cache_stale_if_error_seconds;
}

/// Returns the part of `setting` that AWS does not have, if there is one.
fn native_part(setting: &MethodSetting) -> Option<MethodSetting> {
    let mut native = MethodSetting::default();
    copy(setting, &mut native);
    (native != MethodSetting::default()).then_some(native)
}

/// Returns whether AWS's API shows an entry with this setting.
pub fn is_visible(setting: &MethodSetting) -> bool {
    native_part(setting).as_ref() != Some(setting)
}

/// Removes AWS's settings from the entry `key`. Returns whether that entry was visible.
pub fn remove(settings: &mut BTreeMap<String, MethodSetting>, key: &str) -> bool {
    let Some(removed) = settings.remove(key) else { return false };
    settings.extend(native_part(&removed).map(|native| (key.to_owned(), native)));
    is_visible(&removed)
}

/// Finds the spelling under which a stage stores the method `key`, such as `~1pets/GET` for `pets/GET`. Returns `key` if it is not stored.
pub fn stored_key(stage: &Stage, key: &str) -> String {
    let normalize = |key: &str| key.replace("~1", "/").trim_start_matches('/').to_owned();
    let normalized = normalize(key);
    let found = stage.method_settings.keys().find(|stored| normalize(stored) == normalized);
    found.map_or(key, String::as_str).to_owned()
}

/// Copies the native settings of `stored` into a stage whose AWS fields were replaced.
pub fn retain_in_stage(stored: &Stage, stage: &mut Stage) {
    for (key, setting) in stored.method_settings.iter().filter(|(_, setting)| native_part(setting).is_some()) {
        let key = stored_key(stage, key);
        copy(setting, stage.method_settings.entry(key).or_default());
    }
    for (key, setting) in stored.route_settings.iter().filter(|(_, setting)| native_part(setting).is_some()) {
        copy(setting, stage.route_settings.entry(key.clone()).or_default());
    }
    if let (Some(old), Some(new)) = (&stored.access_log_settings, &mut stage.access_log_settings) {
        new.escape_formulas = old.escape_formulas;
    }
}

/// Copies the native settings of `stored` into a method whose integration was replaced. They are valid only for one type of integration.
pub fn retain_in_method(stored: &Method, method: &mut Method) {
    if let (Some(old), Some(new)) = (&stored.method_integration, &mut method.method_integration)
        && old.r#type == new.r#type
    {
        new.web_socket_passthrough = old.web_socket_passthrough;
        new.backend_protocol.clone_from(&old.backend_protocol);
        // An AWS integration that no longer calls S3 could not have the setting.
        if old.r#type != "AWS" || new.uri.as_deref().is_some_and(is_s3_uri) {
            new.request_transfer_mode.clone_from(&old.request_transfer_mode);
        }
        new.aggregation.clone_from(&old.aggregation);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn settings_follow_a_method_whose_key_is_spelled_differently() {
        let stored = json!({"methodSettings": {
            "/pets/GET": {"protection": {"retries": 2}, "cachingEnabled": true}, "*/*": {"metricsEnabled": true},
        }});
        let mut stage: Stage = from_value(json!({"methodSettings": {"~1pets/GET": {"loggingLevel": "INFO"}}})).unwrap();
        retain_in_stage(&from_value(stored).unwrap(), &mut stage);
        assert_eq!(
            json!(stage.method_settings),
            json!({"~1pets/GET": {"loggingLevel": "INFO", "protection": {"retries": 2}}})
        );
    }

    #[test]
    fn another_type_of_integration_starts_without_native_settings() {
        let stored = json!({"methodIntegration": {"type": "HTTP_PROXY", "backendProtocol": "HTTP2"}});
        for (kind, expected) in [("HTTP_PROXY", Some("HTTP2")), ("MOCK", None)] {
            let mut method: Method = from_value(json!({"methodIntegration": {"type": kind}})).unwrap();
            retain_in_method(&from_value(stored.clone()).unwrap(), &mut method);
            assert_eq!(method.method_integration.unwrap().backend_protocol.as_deref(), expected);
        }
    }
}
