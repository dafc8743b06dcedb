//! The members of `CreateEventSourceMapping` and `UpdateEventSourceMapping`.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Map, Value};
use sluice_model::event_source::{
    BATCH_SIZE, CONCURRENCY, FILTER_REMEDY, REPORT_FAILURES, SOURCE_REMEDY, WINDOW_SECONDS,
};
use sluice_proto::model::EventSourceMapping;

use crate::{
    error::AwsError,
    services::lambda::{
        errors::{check_enum, check_range, invalid_parameter},
        settings::is_empty,
    },
};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct CreateRequest {
    pub(super) event_source_arn: Option<String>,
    pub(super) tags: Option<BTreeMap<String, String>>,
    #[serde(flatten)]
    pub(super) settings: Settings,
}

/// The members that an update can change. An omitted one leaves its setting unchanged.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Settings {
    pub(super) function_name: Option<String>,
    enabled: Option<bool>,
    batch_size: Option<i32>,
    maximum_batching_window_in_seconds: Option<i32>,
    function_response_types: Option<Vec<String>>,
    scaling_config: Option<ScalingConfig>,
    #[serde(flatten)]
    others: Map<String, Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ScalingConfig {
    maximum_concurrency: Option<i32>,
}

impl Settings {
    /// Checks each member by itself. The admin service checks the resulting mapping as a whole.
    pub(super) fn check(&self) -> Result<(), AwsError> {
        // Terraform sends empty values to clear a setting.
        let is_set =
            |name: &str, value: &Value| !(is_empty(value) || (name == "TumblingWindowInSeconds" && *value == 0));
        if let Some((name, _)) = self.others.iter().find(|(name, value)| is_set(name, value)) {
            return Err(invalid_parameter(format!("Sluice does not support {name}: {}", remedy(name))));
        }
        for (value, member, range) in [
            (self.batch_size, "batchSize", BATCH_SIZE),
            (self.maximum_batching_window_in_seconds, "maximumBatchingWindowInSeconds", WINDOW_SECONDS),
            (
                self.scaling_config.as_ref().and_then(|scaling| scaling.maximum_concurrency),
                "scalingConfig.maximumConcurrency",
                CONCURRENCY,
            ),
        ] {
            check_range(value, member, *range.start(), *range.end())?;
        }
        let mut types = self.function_response_types.iter().flatten();
        types.try_for_each(|name| check_enum(Some(name), "functionResponseTypes", &[REPORT_FAILURES]))
    }

    pub(super) fn apply(&self, mapping: &mut EventSourceMapping) {
        mapping.enabled = self.enabled.or(mapping.enabled);
        mapping.batch_size = self.batch_size.or(mapping.batch_size);
        mapping.maximum_batching_window_in_seconds =
            self.maximum_batching_window_in_seconds.or(mapping.maximum_batching_window_in_seconds);
        if let Some(types) = &self.function_response_types {
            mapping.function_response_types.clone_from(types);
        }
        if let Some(scaling) = &self.scaling_config {
            mapping.maximum_concurrency = scaling.maximum_concurrency;
        }
    }
}

/// Returns the alternative to an unsupported member.
fn remedy(member: &str) -> String {
    match member {
        "FilterCriteria" => FILTER_REMEDY.into(),
        "KMSKeyArn" => "it encrypts only filters, which are not supported; remove it".into(),
        "MetricsConfig" | "LoggingConfig" => "remove it, and use the function's metrics and logs".into(),
        "ProvisionedPollerConfig" => "data nodes poll the queue; remove it, and use ScalingConfig".into(),
        "DestinationConfig" | "MaximumRetryAttempts" | "MaximumRecordAgeInSeconds" | "BisectBatchOnFunctionError" => {
            "it does not apply to SQS, the only supported event source; use the queue's redrive policy".into()
        }
        _ => format!("it does not apply to SQS, the only supported event source; for other sources, {SOURCE_REMEDY}"),
    }
}
