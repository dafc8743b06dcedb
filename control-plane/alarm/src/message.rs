//! The notification for an alarm transition, in the JSON format that CloudWatch sends to SNS.
//!
//! `Region` is omitted: CloudWatch puts a display name there, and `AlarmArn` has the region code.

use serde_json::{Value as Json, json};
use sluice_model::{
    check::alarm::cloudwatch::alarm_namespace,
    day::{DAY_MS, day_of_ms, text},
};
use sluice_proto::{model::Alarm, raft::AlarmState};

use crate::watched::Watched;

/// Returns the JSON notification for the transition of `watched` to `state`.
pub(crate) fn message(watched: &Watched, state: &AlarmState) -> String {
    let Watched { alarm, state: before, account, .. } = watched;
    let message = json!({
        "AlarmName": alarm.alarm_name,
        "AlarmDescription": alarm.alarm_description,
        "AWSAccountId": account.id(),
        "AlarmArn": format!("arn:{}:cloudwatch:{}:{}:alarm:{}", account.partition(), account.region(), account.id(), alarm.alarm_name),
        "NewStateValue": state.value().as_str_name(),
        "NewStateReason": state.reason,
        "StateChangeTime": time(state.time_ms),
        "OldStateValue": before.value().as_str_name(),
        "Trigger": trigger(alarm),
    });
    message.to_string()
}

fn trigger(alarm: &Alarm) -> Json {
    let dimensions = alarm.dimensions.iter().map(|(name, value)| json!({"value": value, "name": name}));
    let mut trigger = json!({
        "MetricName": alarm.metric_name,
        "Namespace": alarm_namespace(alarm),
        "StatisticType": if alarm.statistic.is_some() { "Statistic" } else { "ExtendedStatistic" },
        "Dimensions": dimensions.collect::<Vec<_>>(),
        "Period": alarm.period,
        "EvaluationPeriods": alarm.evaluation_periods,
        "DatapointsToAlarm": alarm.datapoints_to_alarm.unwrap_or(alarm.evaluation_periods),
        "ComparisonOperator": alarm.comparison_operator,
        "Threshold": alarm.threshold,
        "TreatMissingData": alarm.treat_missing_data.as_deref().unwrap_or("missing"),
    });
    if let Some(statistic) = &alarm.statistic {
        trigger["Statistic"] = sns_statistic(statistic).into();
    }
    if let Some(statistic) = &alarm.extended_statistic {
        trigger["ExtendedStatistic"] = statistic.as_str().into();
    }
    trigger
}

/// Converts a statistic name to its SNS spelling: `SampleCount` becomes `SAMPLE_COUNT`.
fn sns_statistic(statistic: &str) -> String {
    let mut written = String::new();
    for letter in statistic.chars() {
        if letter.is_ascii_uppercase() && !written.is_empty() {
            written.push('_');
        }
        written.push(letter.to_ascii_uppercase());
    }
    written
}

/// An instant as CloudWatch writes it: `2026-12-23T23:10:00.000+0000`.
pub(crate) fn time(ms: u64) -> String {
    let of_day = ms % DAY_MS;
    let (hour, minute, second) = (of_day / 3_600_000, of_day / 60_000 % 60, of_day / 1_000 % 60);
    format!("{}T{hour:02}:{minute:02}:{second:02}.{:03}+0000", text(day_of_ms(ms)), of_day % 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instants_and_statistics_are_written_as_cloudwatch_does() {
        assert_eq!(time(1_484_238_642_236), "2017-01-12T16:30:42.236+0000");
        assert_eq!((sns_statistic("SampleCount"), sns_statistic("Sum")), ("SAMPLE_COUNT".into(), "SUM".into()));
    }
}
