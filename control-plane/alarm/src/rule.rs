//! What an alarm says, parsed.
//!
//! Absent: what is wrong with a document, which is said before it is stored (`sluice_model::check::alarm`).

use sluice_model::check::alarm::percentile;
use sluice_proto::model::Alarm;

/// Periods that are looked at beside those that an alarm asks for, in case some of these have no data. AWS says how many only in its
/// examples: 5 for 3.
const SPARE_PERIODS: usize = 2;

/// How an alarm is judged.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Rule {
    pub(crate) metric: Metric,
    pub(crate) statistic: Statistic,
    pub(crate) period_ms: u64,
    /// N of "M out of N".
    pub(crate) periods: usize,
    /// M.
    pub(crate) to_alarm: usize,
    pub(crate) threshold: f64,
    pub(crate) comparison: Comparison,
    pub(crate) missing: WithoutData,
    /// Restricts a target metric to one VPC link.
    pub(crate) vpc_link_id: Option<String>,
    /// Restricts a target metric to one address.
    pub(crate) target: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Metric {
    Count,
    ClientErrors,
    ServerErrors,
    CacheHits,
    CacheMisses,
    Latency,
    IntegrationLatency,
    Throttled,
    /// Index into `Point::throttled`.
    ThrottledBy(usize),
    HungUp,
    Rate,
    HealthyPercent,
    Node(NodeGauge),
}

/// A measurement of a data node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NodeGauge {
    Connections,
    CpuPercent,
    ResidentMib,
    SpooledBytes,
    DroppedRecords,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Statistic {
    SampleCount,
    Sum,
    Average,
    Minimum,
    Maximum,
    /// From 0 to 100.
    Percentile(f64),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparison {
    AtLeast,
    Above,
    Below,
    AtMost,
}

/// What a period without data counts for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WithoutData {
    Missing,
    NotBreaching,
    Breaching,
    Ignore,
}

impl Rule {
    /// `None` for what this release does not know: a later one has stored it.
    pub(crate) fn of(alarm: &Alarm) -> Option<Self> {
        let periods = usize::try_from(alarm.evaluation_periods).ok().filter(|periods| *periods > 0)?;
        let to_alarm = alarm.datapoints_to_alarm.map_or(Some(periods), |points| usize::try_from(points).ok())?;
        Some(Self {
            metric: match alarm.metric_name.as_str() {
                "Count" => Metric::Count,
                "4XXError" => Metric::ClientErrors,
                "5XXError" => Metric::ServerErrors,
                "CacheHitCount" => Metric::CacheHits,
                "CacheMissCount" => Metric::CacheMisses,
                "Latency" => Metric::Latency,
                "IntegrationLatency" => Metric::IntegrationLatency,
                "Throttled" => Metric::Throttled,
                "ThrottledBy.plan" => Metric::ThrottledBy(0),
                "ThrottledBy.method" => Metric::ThrottledBy(1),
                "ThrottledBy.quota" => Metric::ThrottledBy(3),
                "ThrottledBy.account" => Metric::ThrottledBy(4),
                "HungUp" => Metric::HungUp,
                "Rate" => Metric::Rate,
                "HealthyPercent" => Metric::HealthyPercent,
                "node.connections" => Metric::Node(NodeGauge::Connections),
                "node.cpuPercent" => Metric::Node(NodeGauge::CpuPercent),
                "node.residentMiB" => Metric::Node(NodeGauge::ResidentMib),
                "node.spooledBytes" => Metric::Node(NodeGauge::SpooledBytes),
                "node.droppedRecords" => Metric::Node(NodeGauge::DroppedRecords),
                _ => return None,
            },
            statistic: statistic(alarm)?,
            period_ms: u64::try_from(alarm.period).ok().filter(|seconds| *seconds > 0)? * 1_000,
            periods,
            to_alarm,
            threshold: alarm.threshold?,
            comparison: match alarm.comparison_operator.as_str() {
                "GreaterThanOrEqualToThreshold" => Comparison::AtLeast,
                "GreaterThanThreshold" => Comparison::Above,
                "LessThanThreshold" => Comparison::Below,
                "LessThanOrEqualToThreshold" => Comparison::AtMost,
                _ => return None,
            },
            missing: match alarm.treat_missing_data.as_deref() {
                None | Some("missing") => WithoutData::Missing,
                Some("notBreaching") => WithoutData::NotBreaching,
                Some("breaching") => WithoutData::Breaching,
                Some("ignore") => WithoutData::Ignore,
                Some(_) => return None,
            },
            vpc_link_id: alarm.dimensions.get("VpcLinkId").cloned(),
            target: alarm.dimensions.get("Target").cloned(),
        })
    }

    /// Periods that are looked at to judge one of them. AWS: the evaluation range.
    pub(crate) fn range(&self) -> usize {
        self.periods + SPARE_PERIODS
    }

    pub(crate) fn is_breaching(&self, value: f64) -> bool {
        match self.comparison {
            Comparison::AtLeast => value >= self.threshold,
            Comparison::Above => value > self.threshold,
            Comparison::Below => value < self.threshold,
            Comparison::AtMost => value <= self.threshold,
        }
    }
}

fn statistic(alarm: &Alarm) -> Option<Statistic> {
    if let Some(text) = &alarm.extended_statistic {
        return percentile(text).map(Statistic::Percentile);
    }
    match alarm.statistic.as_deref()? {
        "SampleCount" => Some(Statistic::SampleCount),
        "Sum" => Some(Statistic::Sum),
        "Average" => Some(Statistic::Average),
        "Minimum" => Some(Statistic::Minimum),
        "Maximum" => Some(Statistic::Maximum),
        _ => None,
    }
}
