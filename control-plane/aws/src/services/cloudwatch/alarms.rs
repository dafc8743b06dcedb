//! Changes to alarms and their tags.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use sluice_model::{Arn, check::alarm::cloudwatch::is_arn};
use sluice_proto::{admin, model::Alarm};
use tonic::Code;
use uuid::Uuid;

use super::{
    errors::{check_enum, invalid_value, not_found, validation},
    shapes::{Dimension, dimension_map},
};
use crate::{
    client::{self, ESCAPED_SLASH, Versioned, stored_name},
    error::{AwsError, Result},
    operation::{Call, Operation, operations},
};

pub(super) const OPERATIONS: &[Operation] = operations! {
    PutMetricAlarm => put;
    DeleteAlarms => delete;
    EnableAlarmActions => enable_actions;
    DisableAlarmActions => disable_actions;
    ListTagsForResource => list_tags;
    TagResource => tag;
    UntagResource => untag;
};

/// AWS's limit on the alarms that one request names.
const NAMES_MAX: usize = 100;
const CHANGE_ATTEMPTS_MAX: usize = 16;
/// The unsupported fields of `PutMetricAlarm`, each with a description for the error message.
const UNSUPPORTED_MEMBERS: [(&str, &str); 7] = [
    ("Metrics", "metric math; specify Namespace, MetricName and Dimensions instead"),
    ("ThresholdMetricId", "anomaly detection"),
    ("EvaluationCriteria", "PromQL alarms"),
    ("EvaluationInterval", "PromQL alarms"),
    ("EvaluationWindow", "evaluation windows"),
    ("WarmUpConfiguration", "warm-up periods"),
    ("ActionConfiguration", "tags in notifications"),
];

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tag {
    key: String,
    #[serde(default)]
    value: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct PutInput {
    alarm_name: String,
    alarm_description: Option<String>,
    actions_enabled: Option<bool>,
    #[serde(rename = "OKActions")]
    ok_actions: Vec<String>,
    alarm_actions: Vec<String>,
    insufficient_data_actions: Vec<String>,
    namespace: String,
    metric_name: String,
    statistic: Option<String>,
    extended_statistic: Option<String>,
    dimensions: Vec<Dimension>,
    period: i32,
    unit: Option<String>,
    evaluation_periods: i32,
    datapoints_to_alarm: Option<i32>,
    threshold: Option<f64>,
    comparison_operator: String,
    treat_missing_data: Option<String>,
    evaluate_low_sample_count_percentile: Option<String>,
    tags: Vec<Tag>,
}

impl PutInput {
    fn into_document(self) -> Result<Alarm, AwsError> {
        if self.alarm_name.contains(ESCAPED_SLASH) {
            return Err(validation(format!(
                "An alarm name cannot contain {ESCAPED_SLASH}, which Sluice uses to store a slash."
            )));
        }
        check_enum("statistic", self.statistic.as_deref(), &["Maximum", "SampleCount", "Sum", "Minimum", "Average"])?;
        let order: Vec<_> = self.dimensions.iter().map(|dimension| dimension.name.clone()).collect();
        Ok(Alarm {
            alarm_name: stored_name(&self.alarm_name),
            alarm_description: self.alarm_description,
            actions_enabled: self.actions_enabled,
            ok_actions: self.ok_actions,
            alarm_actions: self.alarm_actions,
            insufficient_data_actions: self.insufficient_data_actions,
            namespace: Some(self.namespace),
            metric_name: self.metric_name,
            statistic: self.statistic,
            extended_statistic: self.extended_statistic,
            dimensions: dimension_map(&self.dimensions)?,
            dimension_order: if order.is_sorted() { Vec::new() } else { order },
            period: self.period,
            unit: self.unit,
            evaluation_periods: self.evaluation_periods,
            datapoints_to_alarm: self.datapoints_to_alarm,
            threshold: self.threshold,
            comparison_operator: self.comparison_operator,
            treat_missing_data: self.treat_missing_data,
            evaluate_low_sample_count_percentile: self.evaluate_low_sample_count_percentile,
            tags: self.tags.into_iter().map(|tag| (tag.key, tag.value)).collect(),
            ..Alarm::default()
        })
    }
}

async fn put(call: Call) -> Result<()> {
    let members: Map<String, Value> = call.input.members()?;
    let is_set = |value: &Value| ![json!(null), json!(""), json!([])].contains(value);
    if let Some((member, feature)) = UNSUPPORTED_MEMBERS.iter().find(|(name, _)| members.get(*name).is_some_and(is_set))
    {
        return Err(validation(format!("{member} cannot be set, because Sluice does not support {feature}.")).into());
    }
    let input: PutInput = call.input.members()?;
    let name = input.alarm_name.clone();
    let requested = Alarm { signed_region: call.region.clone().unwrap_or_default(), ..input.into_document()? };
    let build = |current: Option<Alarm>| -> Result<Alarm> {
        let mut alarm = requested.clone();
        let has_secret = current.as_ref().is_some_and(|current| current.signing_secret.is_some());
        if let Some(current) = current {
            if is_in_other_region(&current, &call) {
                let region = &current.signed_region;
                let message = format!(
                    "The alarm {name} exists in {region}, and names are unique in the cluster. Put the region in the name."
                );
                return Err(validation(message).into());
            }
            // AWS ignores the tags of a request that updates an alarm.
            alarm.tags = current.tags;
        }
        let mut actions = alarm.ok_actions.iter().chain(&alarm.alarm_actions).chain(&alarm.insufficient_data_actions);
        // Webhooks are always signed, and this API has no member for the secret. A stored one is retained.
        if !has_secret && actions.any(|action| !is_arn(action)) {
            let key = [Uuid::new_v4().into_bytes(), Uuid::new_v4().into_bytes()].concat();
            alarm.signing_secret = Some(format!("whsec_{}", STANDARD.encode(key)));
        }
        Ok(alarm)
    };
    call.admin.upsert_named(&name, build).await.map(drop)
}

fn is_in_other_region(alarm: &Alarm, call: &Call) -> bool {
    !alarm.signed_region.is_empty() && call.region.as_ref().is_some_and(|region| *region != alarm.signed_region)
}

/// Applies an operation to all named alarms in one change. As on AWS, unknown names are ignored.
async fn change_all(call: &Call, operation: impl Fn(Versioned<Alarm>) -> admin::Operation + Send) -> Result<()> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Input {
        alarm_names: Vec<String>,
    }
    let mut names = call.input.members::<Input>()?.alarm_names;
    if names.len() > NAMES_MAX {
        return Err(validation(format!("AlarmNames can have at most {NAMES_MAX} names, found {}.", names.len())).into());
    }
    names.sort();
    names.dedup();
    let mut attempts = 1;
    loop {
        let mut operations = Vec::new();
        for name in &names {
            let Some(alarm) = call.admin.find_named(name).await? else { continue };
            if is_in_other_region(&alarm.document, call) {
                let region = &alarm.document.signed_region;
                return Err(
                    validation(format!("The alarm {name} is in {region}; send the request to that region.")).into()
                );
            }
            operations.push(operation(alarm));
        }
        if operations.is_empty() {
            return Ok(());
        }
        match call.admin.change(operations).await {
            Err(error) if (error.is(Code::Aborted) || error.is(Code::NotFound)) && attempts < CHANGE_ATTEMPTS_MAX => {
                attempts += 1;
            }
            result => return result.map(drop),
        }
    }
}

async fn delete(call: Call) -> Result<()> {
    change_all(&call, |alarm| client::delete::<Alarm>(&[&alarm.document.alarm_name])).await
}

/// Prevents a partial change from activating the topics of an alarm that an earlier release stored.
fn without_activation(alarm: Alarm) -> Alarm {
    Alarm { publishes_to_topics: Some(alarm.publishes_to_topics()), ..alarm }
}

fn with_actions_enabled(alarm: Versioned<Alarm>, actions_enabled: bool) -> admin::Operation {
    client::put(
        Alarm { actions_enabled: Some(actions_enabled), ..without_activation(alarm.document) },
        Some(alarm.version),
    )
}

async fn enable_actions(call: Call) -> Result<()> {
    change_all(&call, |alarm| with_actions_enabled(alarm, true)).await
}

async fn disable_actions(call: Call) -> Result<()> {
    change_all(&call, |alarm| with_actions_enabled(alarm, false)).await
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct TagsInput {
    #[serde(rename = "ResourceARN")]
    resource_arn: String,
    tags: Vec<Tag>,
    tag_keys: Vec<String>,
}

impl TagsInput {
    fn alarm_name(&self) -> Result<&str, AwsError> {
        let arn = Arn::parse_for_service(&self.resource_arn, "cloudwatch");
        let name = arn.and_then(|arn| arn.resource.strip_prefix("alarm:"));
        name.ok_or_else(|| {
            invalid_value(format!("ResourceARN must be the ARN of an alarm, found '{}'.", self.resource_arn))
        })
    }

    fn not_found(&self) -> AwsError {
        not_found(format!("The alarm {} does not exist.", self.resource_arn))
    }
}

async fn list_tags(call: Call) -> Result<Value> {
    let input: TagsInput = call.input.members()?;
    let alarm = call.admin.find_named::<Alarm>(input.alarm_name()?).await?.ok_or_else(|| input.not_found())?;
    let tags: Vec<_> = alarm.document.tags.into_iter().map(|(key, value)| Tag { key, value }).collect();
    Ok(json!({"Tags": tags}))
}

async fn edit(call: &Call, change: impl Fn(&mut Alarm, &TagsInput) + Send + Sync) -> Result<()> {
    let input: TagsInput = call.input.members()?;
    let build = |current: Option<Alarm>| -> Result<Alarm> {
        let mut alarm = current.ok_or_else(|| input.not_found())?;
        change(&mut alarm, &input);
        Ok(without_activation(alarm))
    };
    call.admin.edit_named(input.alarm_name()?, build).await.map(drop)
}

async fn tag(call: Call) -> Result<()> {
    edit(&call, |alarm, input| alarm.tags.extend(input.tags.iter().map(|tag| (tag.key.clone(), tag.value.clone()))))
        .await
}

async fn untag(call: Call) -> Result<()> {
    edit(&call, |alarm, input| alarm.tags.retain(|key, _| !input.tag_keys.contains(key))).await
}
