//! Alarms over tables in memory: the documented examples of CloudWatch, leaders that come and go, receivers that fail.

mod cluster;
mod judging;
mod late;
mod metrics;
mod once;
mod webhooks;

use sluice_proto::model::Alarm;

/// An alarm of the sum of 5XX errors of each minute, beyond 1.
pub(crate) fn alarm() -> Alarm {
    Alarm {
        alarm_name: "errors".into(),
        metric_name: "5XXError".into(),
        statistic: Some("Sum".into()),
        period: 60,
        evaluation_periods: 1,
        threshold: Some(1.0),
        comparison_operator: "GreaterThanThreshold".into(),
        ..Alarm::default()
    }
}
