//! Alarms on the metrics and dimensions that AWS does not have.

use sluice_model::check::alarm::metric_names;
use sluice_proto::{
    admin::{FunctionPoint, GetMetricsReply, Metric, Point},
    model::Alarm,
    telemetry::{By, Figures, Variant},
};

use super::alarm;
use crate::{rule::Rule, series::Span};

const SPAN: Span = Span { from_ms: 0, periods: 1 };

fn watching(metric: &str, statistic: &str, dimensions: &[(&str, &str)]) -> Alarm {
    Alarm {
        metric_name: metric.into(),
        statistic: Some(statistic.into()),
        period: 10,
        dimensions: dimensions.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
        ..alarm()
    }
}

fn value(alarm: &Alarm, items: &[Metric]) -> Option<f64> {
    let reply = GetMetricsReply { items: items.to_vec(), ..GetMetricsReply::default() };
    Rule::of(alarm).unwrap().series.values(SPAN, &reply)[0]
}

#[test]
fn every_accepted_metric_is_evaluated() {
    for name in metric_names() {
        assert!(Rule::of(&watching(name, "Average", &[])).is_some(), "{name}");
    }
}

#[test]
fn throttling_disconnects_and_rate_come_from_the_request_counts() {
    let point = Point { count: 40, hung_up: 3, throttled: vec![1, 2, 0, 7], ..Point::default() };
    let items = [Metric { points: vec![point], ..Metric::default() }];
    for (metric, statistic, expected) in [
        ("Throttled", "Sum", 10.0),
        ("Throttled", "Average", 0.25),
        ("ThrottledBy.quota", "Sum", 7.0),
        ("ThrottledBy.account", "Sum", 0.0),
        ("HungUp", "Sum", 3.0),
        ("Rate", "Average", 4.0),
    ] {
        assert_eq!(value(&watching(metric, statistic, &[]), &items), Some(expected), "{metric} {statistic}");
    }
}

#[test]
fn function_metrics_have_lambdas_samples_and_ignore_request_counts() {
    let function = FunctionPoint { invocations: 8, errors: 2, throttles: 2, concurrent_executions: 3, duration: None };
    let items =
        |function| [Metric { points: vec![Point { count: 99, function, ..Point::default() }], ..Metric::default() }];
    for (metric, statistic, expected) in [
        ("Invocations", "Sum", 8.0),
        ("Errors", "Sum", 2.0),
        ("Errors", "Average", 0.25),
        ("Throttles", "Average", 0.2),
        ("ConcurrentExecutions", "Maximum", 3.0),
    ] {
        let alarm = watching(metric, statistic, &[]);
        assert_eq!(value(&alarm, &items(Some(function.clone()))), Some(expected), "{metric} {statistic}");
        assert_eq!(value(&alarm, &items(None)), None, "{metric} {statistic}");
    }
}

#[test]
fn each_node_or_target_is_one_sample() {
    let item = |link: &str, percent: u32| {
        let figures = Some(Figures { cpu_us: u64::from(percent) * 10_000, ..Figures::default() });
        let points = vec![Point { healthy_percent: Some(percent.into()), figures, ..Point::default() }];
        Metric { vpc_link_id: link.into(), points, ..Metric::default() }
    };
    let items = [item("a", 100), item("a", 50), item("b", 0)];
    assert_eq!(value(&watching("HealthyPercent", "Minimum", &[]), &items), Some(0.0));
    assert_eq!(value(&watching("HealthyPercent", "Average", &[("VpcLinkId", "a")]), &items), Some(75.0));
    assert_eq!(value(&watching("HealthyPercent", "Average", &[("Target", "other:80")]), &items), None);
    assert_eq!(value(&watching("node.cpuPercent", "Maximum", &[]), &items), Some(100.0));
}

#[test]
fn the_query_follows_the_metric_and_the_canary_dimension() {
    for (metric, dimensions, expected) in [
        ("5XXError", &[("Canary", "true")][..], (By::Nothing, Variant::Canary)),
        ("5XXError", &[("Canary", "false")], (By::Nothing, Variant::Main)),
        ("5XXError", &[("Stage", "prod/Canary")], (By::Nothing, Variant::Canary)),
        ("HealthyPercent", &[], (By::Target, Variant::Unspecified)),
        ("node.connections", &[], (By::Node, Variant::Unspecified)),
    ] {
        let alarm = watching(metric, "Average", dimensions);
        let query = Rule::of(&alarm).unwrap().series.request(SPAN);
        assert_eq!((query.by(), query.variant()), expected);
    }
}
