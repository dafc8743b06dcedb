//! The `methodSettings` of a stage.
//!
//! Keys are stored as the client wrote them. AWS's default rate and burst are reported but not stored, because a cluster
//! has no limit unless one is set.

use serde_json::{Value, json};
use sluice_model::{
    check::text::VERBS,
    limits::CACHE_TTL_SECONDS_DEFAULT,
    native_settings::{self, stored_key},
};
use sluice_proto::model::{MethodSetting, Stage};

use super::account::{DEFAULT_BURST_LIMIT, DEFAULT_RATE_LIMIT};
use crate::{
    error::AwsError,
    services::apigateway::{errors::bad_request, patch::Patch},
};

/// The key of the settings for all methods.
const ALL_METHODS: &str = "*/*";

/// The valid patch paths of a stage, for error messages. The text is copied from AWS, including its missing separators.
const VALID_PATHS: &str = "/deploymentId, /description, /cacheClusterEnabled, /cacheClusterSize, /clientCertificateId, \
    /accessLogSettings, /accessLogSettings/destinationArn, /accessLogSettings/format, \
    /{resourcePath}/{httpMethod}/metrics/enabled, /{resourcePath}/{httpMethod}/logging/dataTrace, \
    /{resourcePath}/{httpMethod}/logging/loglevel, /{resourcePath}/{httpMethod}/throttling/burstLimit\
    /{resourcePath}/{httpMethod}/throttling/rateLimit/{resourcePath}/{httpMethod}/caching/ttlInSeconds, \
    /{resourcePath}/{httpMethod}/caching/enabled, /{resourcePath}/{httpMethod}/caching/dataEncrypted, \
    /{resourcePath}/{httpMethod}/caching/requireAuthorizationForCacheControl, \
    /{resourcePath}/{httpMethod}/caching/unauthorizedCacheControlHeaderStrategy, /*/*/metrics/enabled, \
    /*/*/logging/dataTrace, /*/*/logging/loglevel, /*/*/throttling/burstLimit /*/*/throttling/rateLimit \
    /*/*/caching/ttlInSeconds, /*/*/caching/enabled, /*/*/caching/dataEncrypted, \
    /*/*/caching/requireAuthorizationForCacheControl, /*/*/caching/unauthorizedCacheControlHeaderStrategy, \
    /variables/{variable_name}, /tracingEnabled";

/// A setting that a patch can change.
struct Field {
    /// The end of AWS's patch path.
    path: &'static str,
    /// The setting's field name in responses. It is also accepted in patch paths under `/methodSettings`, because many examples use it
    /// there.
    member: &'static str,
    set: fn(&mut MethodSetting, &Patch) -> Result<(), AwsError>,
}

macro_rules! fields {
    ($($path:literal $member:literal $field:ident = $read:expr;)+) => {
        &[$(Field {
            path: $path,
            member: $member,
            set: |setting, patch| $read(patch).map(|value| setting.$field = Some(value)),
        }),+]
    };
}

const FIELDS: &[Field] = fields! {
    "/metrics/enabled" "/metricsEnabled" metrics_enabled = flag;
    "/logging/dataTrace" "/dataTraceEnabled" data_trace_enabled = flag;
    "/logging/loglevel" "/loggingLevel" logging_level = keyword;
    "/throttling/burstLimit" "/throttlingBurstLimit" throttling_burst_limit = Patch::number;
    "/throttling/rateLimit" "/throttlingRateLimit" throttling_rate_limit = Patch::number;
    "/caching/ttlInSeconds" "/cacheTtlInSeconds" cache_ttl_in_seconds = Patch::number;
    "/caching/enabled" "/cachingEnabled" caching_enabled = flag;
    "/caching/dataEncrypted" "/cacheDataEncrypted" cache_data_encrypted = flag;
    "/caching/requireAuthorizationForCacheControl" "/requireAuthorizationForCacheControl"
        require_authorization_for_cache_control = flag;
    "/caching/unauthorizedCacheControlHeaderStrategy" "/unauthorizedCacheControlHeaderStrategy"
        unauthorized_cache_control_header_strategy = keyword;
};

/// Parses a patch value as `true` or `false`. Anything else is an error, so that a typo cannot disable
/// `requireAuthorizationForCacheControl`.
fn flag(patch: &Patch) -> Result<bool, AwsError> {
    let value = patch.value.as_deref().unwrap_or_default();
    let invalid = |_| bad_request(format!("Invalid value '{value}' for {}: expected true or false", patch.path));
    value.to_ascii_lowercase().parse().map_err(invalid)
}

fn keyword(patch: &Patch) -> Result<String, AwsError> {
    let missing = || bad_request(format!("A value is required for {}", patch.path));
    patch.text().map(|text| text.to_ascii_uppercase()).ok_or_else(missing)
}

/// Splits a patch path into the method's key and the setting.
fn parse(path: &str) -> Option<(&str, &'static Field)> {
    FIELDS.iter().find_map(|field| {
        let by_member = || path.strip_prefix("/methodSettings/")?.strip_suffix(field.member);
        let by_path = || without_prefix(path).strip_suffix(field.path);
        Some((by_path().or_else(by_member)?, field))
    })
}

/// Strips `/methodSettings/` from a patch path if `*` or `~` follows it. Otherwise strips only the leading slash.
fn without_prefix(path: &str) -> &str {
    let is_prefixed = |rest: &&str| rest.starts_with(['*', '~']);
    path.strip_prefix("/methodSettings/").filter(is_prefixed).unwrap_or(path.strip_prefix('/').unwrap_or(path))
}

pub(super) fn replace(stage: &mut Stage, patch: &Patch) -> Result<(), AwsError> {
    let (key, field) = parse(&patch.path).ok_or_else(|| {
        bad_request(format!("Invalid method setting path: {}. Must be one of: [{VALID_PATHS}]", patch.path))
    })?;
    let is_method = key.rsplit_once('/').is_some_and(|(path, verb)| path != "*" && VERBS.contains(&verb));
    if !is_method && key != ALL_METHODS {
        return Err(bad_request(format!(
            "'{key}' is not a valid method path. Method paths can be defined as {{resource_path}}/{{http_method}} for an \
             individual method override, or */* for overriding all methods in the stage."
        )));
    }
    let key = stored_key(stage, key);
    // As on AWS, new settings start as a copy of those for all methods.
    let initial = if key == ALL_METHODS { MethodSetting::default() } else { effective(stage, &key, None) };
    let setting = stage.method_settings.entry(key).or_insert_with(|| initial.clone());
    if !native_settings::is_visible(setting) {
        let native = std::mem::replace(setting, initial);
        native_settings::copy(&native, setting);
    }
    (field.set)(setting, patch)
}

pub(super) fn remove(stage: &mut Stage, patch: &Patch) -> Result<(), AwsError> {
    let key = without_prefix(&patch.path);
    let stored = stored_key(stage, key);
    native_settings::remove(&mut stage.method_settings, &stored).then_some(()).ok_or_else(|| {
        bad_request(format!("Cannot remove method setting {key} because there is no method setting for this method "))
    })
}

/// Returns the settings that apply to the method `key`: its `own`, then those for all methods, then the defaults.
fn effective(stage: &Stage, key: &str, own: Option<&MethodSetting>) -> MethodSetting {
    let own = own.cloned().unwrap_or_default();
    let all = stage.method_settings.get(ALL_METHODS).cloned().unwrap_or_default();
    // The settings for all methods enable caching only for GET.
    let caches = all.caching_enabled.filter(|_| key.ends_with("/GET"));
    let strategy = own.unauthorized_cache_control_header_strategy.or(all.unauthorized_cache_control_header_strategy);
    let needs_authorization =
        own.require_authorization_for_cache_control.or(all.require_authorization_for_cache_control);
    MethodSetting {
        metrics_enabled: own.metrics_enabled.or(all.metrics_enabled).or(Some(false)),
        logging_level: own.logging_level.or(all.logging_level),
        data_trace_enabled: own.data_trace_enabled.or(all.data_trace_enabled).or(Some(false)),
        throttling_burst_limit: own.throttling_burst_limit.or(all.throttling_burst_limit),
        throttling_rate_limit: own.throttling_rate_limit.or(all.throttling_rate_limit),
        caching_enabled: own.caching_enabled.or(caches).or(Some(false)),
        cache_ttl_in_seconds: own.cache_ttl_in_seconds.or(all.cache_ttl_in_seconds).or(Some(CACHE_TTL_SECONDS_DEFAULT)),
        cache_data_encrypted: own.cache_data_encrypted.or(all.cache_data_encrypted).or(Some(false)),
        require_authorization_for_cache_control: needs_authorization.or(Some(true)),
        unauthorized_cache_control_header_strategy: strategy
            .or_else(|| Some("SUCCEED_WITH_RESPONSE_HEADER".to_owned())),
        ..MethodSetting::default()
    }
}

pub(super) fn render(stage: &Stage) -> Value {
    let visible = stage.method_settings.iter().filter(|(_, own)| native_settings::is_visible(own));
    let rendered = visible.map(|(key, own)| {
        let mut setting = effective(stage, key, Some(own));
        setting.throttling_burst_limit.get_or_insert(DEFAULT_BURST_LIMIT);
        setting.throttling_rate_limit.get_or_insert(DEFAULT_RATE_LIMIT);
        (key.clone(), json!(setting))
    });
    Value::Object(rendered.collect())
}
