//! Log groups and alarms.

use serde_json::json;
use sluice_proto::{
    admin::{Delete, Operation, operation},
    model::{self, Kind, Ref},
};
use tonic::Code;

use super::{
    row::{Lifecycle, ROW, Row, Update},
    shape::{Shape, shape},
    step::{Result, Step, unless_missing},
};
use crate::{client::stored_name, stacks::resource_type::Physical};

pub(super) const ROWS: &[Row] = &[
    Row {
        name: "Logs::LogGroup",
        kind: Some(Kind::LogGroup),
        shape: shape!({ LogGroupName, LogGroupClass, RetentionInDays: Number, DeletionProtectionEnabled: Flag, Tags: TagMap }),
        replaced_by: "LogGroupName",
        generated_name: Some(("LogGroupName", 128)),
        create: "CreateLogGroup",
        update: Update::Merge(
            "PutRetentionPolicy DeleteRetentionPolicy PutLogGroupDeletionProtection TagResource UntagResource",
        ),
        delete: "DeleteLogGroup",
        reference: "{LogGroupName}",
        attributes: &[
            ("Arn", "arn:{partition}:logs:{region}:{account}:log-group:{LogGroupName}:*"),
            ("LogGroupArn", "arn:{partition}:logs:{region}:{account}:log-group:{LogGroupName}"),
        ],
        after_create: |step| {
            Vec::from_iter(step.members.get("retentionInDays").map(|_| step.request("PutRetentionPolicy")))
        },
        lifecycle: &LogGroup,
        ..ROW
    },
    Row {
        name: "Logs::ResourcePolicy",
        kind: Some(Kind::LogResourcePolicy),
        shape: shape!({ PolicyName, PolicyDocument: JsonText }),
        required: "PolicyName PolicyDocument",
        replaced_by: "PolicyName",
        create: "PutResourcePolicy",
        update: Update::Call("PutResourcePolicy"),
        delete: "DeleteResourcePolicy",
        reference: "{PolicyName}",
        ..ROW
    },
    Row {
        name: "CloudWatch::Alarm",
        kind: Some(Kind::Alarm),
        shape: shape!({
            AlarmName, AlarmDescription, ActionsEnabled: Flag, AlarmActions: [Text], OKActions: [Text], Tags: TAGS,
            InsufficientDataActions: [Text], Namespace, MetricName, Dimensions: [{ Name, Value }], Statistic, Unit,
            ExtendedStatistic, Period: Number, EvaluationPeriods: Number, DatapointsToAlarm: Number, Threshold: Number,
            ComparisonOperator, TreatMissingData, EvaluateLowSampleCountPercentile,
        }),
        replaced_by: "AlarmName",
        generated_name: Some(("AlarmName", 128)),
        create: "PutMetricAlarm",
        update: Update::Merge("PutMetricAlarm TagResource UntagResource"),
        delete: "DeleteAlarms",
        reference: "{AlarmName}",
        attributes: &[("Arn", "arn:{partition}:cloudwatch:{region}:{account}:alarm:{AlarmName}")],
        prepare: |step| step.members["AlarmNames"] = json!([step.text("AlarmName")]),
        ..ROW
    },
];

struct LogGroup;

#[tonic::async_trait]
impl Lifecycle for LogGroup {
    async fn delete(&self, step: &Step<'_>, _: &Physical) -> Result<()> {
        delete_log_group(step).await
    }
}

/// Deletes the resource's log group. Undoing its creation leaves the events, because a function or stage can have written them earlier.
pub(super) async fn delete_log_group(step: &Step<'_>) -> Result<()> {
    let request = step.request("DeleteLogGroup");
    if !step.context.is_creation_unconfirmed() {
        return unless_missing(step.call(request).await).map(drop);
    }
    let admin = step.authorize(request)?.admin;
    let name = step.text("LogGroupName");
    // As in `DeleteLogGroup`, another owner's group counts as missing. Deleting it directly would be denied.
    let group = admin.find_named::<model::LogGroup>(&name).await.map_err(|error| step.error(error))?;
    if group.is_none() {
        return Ok(());
    }
    let target = Ref { kind: Kind::LogGroup.into(), ids: vec![stored_name(&name)] };
    let delete = Delete { target: Some(target), expected_version: None, retain_log_events: true };
    match admin.change(vec![Operation { kind: Some(operation::Kind::Delete(delete)) }]).await {
        Err(error) if !error.is(Code::NotFound) => Err(step.error(error)),
        _ => Ok(()),
    }
}
