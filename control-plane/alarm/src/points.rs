//! What was measured, period by period.

use std::{future::Future, time::Duration};

use sluice_model::limits::PAGE_SIZE_MAX;
use sluice_observe::{Heard, Keepers};
use sluice_proto::{
    admin::{GetMetricsReply, GetMetricsRequest, Latency, Point},
    model::Alarm,
    telemetry::{By, Figures, Variant},
};
use tonic::Status;

use crate::rule::{Metric, NodeGauge, Rule, Statistic};

/// Who knows what data nodes have counted.
pub trait Points: Send + Sync + 'static {
    /// Answers as `Metrics.Get` does.
    fn points(&self, request: GetMetricsRequest) -> impl Future<Output = Result<GetMetricsReply, Status>> + Send;

    /// How far data nodes have told that have done so `within` this time.
    fn heard(&self, within: Duration) -> impl Future<Output = Result<Heard, Status>> + Send;
}

impl Points for Keepers {
    async fn points(&self, request: GetMetricsRequest) -> Result<GetMetricsReply, Status> {
        self.metrics(request).await
    }

    async fn heard(&self, within: Duration) -> Result<Heard, Status> {
        Self::heard(self, within).await
    }
}

/// Some periods in a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Span {
    /// When the first began, milliseconds since 1970.
    pub(crate) from_ms: u64,
    pub(crate) periods: usize,
}

/// Asks for what the alarm watches.
pub(crate) fn request(alarm: &Alarm, rule: &Rule, span: Span) -> GetMetricsRequest {
    let dimension = |name: &str| alarm.dimensions.get(name).cloned().unwrap_or_default();
    let span_ms = rule.period_ms * span.periods as u64;
    let by = match rule.metric {
        Metric::HealthyPercent => By::Target,
        Metric::Node(_) => By::Node,
        _ => By::Nothing,
    };
    let variant = match dimension("Canary").as_str() {
        "true" => Variant::Canary,
        "false" => Variant::Main,
        _ => Variant::Unspecified,
    };
    GetMetricsRequest {
        node_id: dimension("NodeId"),
        variant: variant.into(),
        page_size: Some(PAGE_SIZE_MAX),
        api_id: dimension("ApiId"),
        stage: dimension("Stage"),
        resource: dimension("Resource"),
        method: dimension("Method"),
        to_ms: Some(span.from_ms + span_ms),
        span_ms,
        period_s: u32::try_from(rule.period_ms / 1_000).unwrap_or(u32::MAX),
        by: by.into(),
        percentiles: match rule.statistic {
            Statistic::Percentile(percentile) => vec![percentile],
            _ => Vec::new(),
        },
        ..GetMetricsRequest::default()
    }
}

/// Fetches every page of a query: there can be more nodes or targets than fit on one.
pub(crate) async fn all_pages(source: &impl Points, request: GetMetricsRequest) -> Result<GetMetricsReply, Status> {
    let mut reply = source.points(request.clone()).await?;
    while !reply.next_page_token.is_empty() {
        let page_token = Some(std::mem::take(&mut reply.next_page_token));
        let page = source.points(GetMetricsRequest { page_token, ..request.clone() }).await?;
        reply.items.extend(page.items);
        reply.next_page_token = page.next_page_token;
        reply.missing_frames = reply.missing_frames.max(page.missing_frames);
        if page.unreachable.len() > reply.unreachable.len() {
            reply.unreachable = page.unreachable;
        }
    }
    Ok(reply)
}

/// The value of each period, oldest first; `None` for a period without data.
pub(crate) fn values(rule: &Rule, span: Span, reply: &GetMetricsReply) -> Vec<Option<f64>> {
    let matches = |filter: &Option<String>, value: &String| filter.as_ref().is_none_or(|filter| filter == value);
    let items = reply.items.iter();
    let items =
        items.filter(|item| matches(&rule.vpc_link_id, &item.vpc_link_id) && matches(&rule.target, &item.target));
    let mut periods: Vec<Vec<&Point>> = vec![Vec::new(); span.periods];
    for point in items.flat_map(|item| &item.points) {
        let index = point.from_ms.checked_sub(span.from_ms).and_then(|ms| usize::try_from(ms / rule.period_ms).ok());
        if let Some(points) = index.and_then(|index| periods.get_mut(index)) {
            points.push(point);
        }
    }
    periods.iter().map(|points| value_of(rule, points)).collect()
}

/// The value of one period. Request metrics have one point; other metrics have one for each node or target.
fn value_of(rule: &Rule, points: &[&Point]) -> Option<f64> {
    let point = points.first()?;
    let requests = |counted| of_requests(rule.statistic, counted, point.count);
    match rule.metric {
        Metric::Count => requests(point.count),
        Metric::ClientErrors => requests(point.client_errors),
        Metric::ServerErrors => requests(point.server_errors),
        Metric::CacheHits => requests(point.cache_hits),
        Metric::CacheMisses => requests(point.cache_misses),
        Metric::Throttled => requests(point.throttled.iter().sum()),
        Metric::ThrottledBy(limit) => requests(point.throttled.get(limit).copied().unwrap_or(0)),
        Metric::HungUp => requests(point.hung_up),
        Metric::Rate => (point.count > 0).then(|| point.count as f64 * 1_000.0 / rule.period_ms as f64),
        Metric::Latency => of_times(rule.statistic, point.latency.as_ref()?),
        Metric::IntegrationLatency => of_times(rule.statistic, point.integration_latency.as_ref()?),
        Metric::HealthyPercent => of_samples(rule.statistic, points.iter().filter_map(|point| point.healthy_percent)),
        Metric::Node(gauge) => {
            of_samples(rule.statistic, points.iter().filter_map(|point| Some(measure(gauge, point.figures.as_ref()?))))
        }
    }
}

fn measure(gauge: NodeGauge, figures: &Figures) -> f64 {
    match gauge {
        NodeGauge::Connections => figures.connections as f64,
        NodeGauge::CpuPercent => figures.cpu_us as f64 / 1e4,
        NodeGauge::ResidentMib => (figures.resident_bytes >> 20) as f64,
        NodeGauge::SpooledBytes => figures.spooled_bytes as f64,
        NodeGauge::DroppedRecords => figures.dropped_records as f64,
    }
}

fn of_samples(statistic: Statistic, samples: impl Iterator<Item = f64> + Clone) -> Option<f64> {
    let count = Some(samples.clone().count()).filter(|count| *count > 0)? as f64;
    match statistic {
        Statistic::SampleCount => Some(count),
        Statistic::Sum => Some(samples.sum()),
        Statistic::Average => Some(samples.sum::<f64>() / count),
        Statistic::Minimum => samples.reduce(f64::min),
        Statistic::Maximum => samples.reduce(f64::max),
        Statistic::Percentile(_) => None,
    }
}

/// As on AWS each request is a sample: 1 where it is one of the `counted`, else 0. So the average of errors is their rate.
fn of_requests(statistic: Statistic, counted: u64, all: u64) -> Option<f64> {
    if all == 0 {
        return None;
    }
    let sample = |is_one: bool| if is_one { 1.0 } else { 0.0 };
    match statistic {
        Statistic::SampleCount => Some(all as f64),
        Statistic::Sum => Some(counted as f64),
        Statistic::Average => Some(counted as f64 / all as f64),
        Statistic::Minimum => Some(sample(counted == all)),
        Statistic::Maximum => Some(sample(counted > 0)),
        Statistic::Percentile(_) => None,
    }
}

fn of_times(statistic: Statistic, times: &Latency) -> Option<f64> {
    if times.count == 0 {
        return None;
    }
    match statistic {
        Statistic::SampleCount => Some(times.count as f64),
        Statistic::Sum => Some(times.average_ms * times.count as f64),
        Statistic::Average => Some(times.average_ms),
        Statistic::Minimum => Some(times.min_ms),
        Statistic::Maximum => Some(times.max_ms),
        Statistic::Percentile(_) => times.percentiles_ms.first().copied(),
    }
}
