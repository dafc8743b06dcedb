//! Log groups and alarms.

use serde_json::json;
use sluice_proto::model::Kind;

use super::{
    row::{ROW, Row, Update},
    shape::{Shape, shape},
};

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
