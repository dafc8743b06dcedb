//! The metrics and dimensions that alarms support.

use std::collections::BTreeMap;

use sluice_proto::model::Alarm;

/// The standard API Gateway metrics that alarms can monitor.
pub const METRICS: [&str; 7] =
    ["Count", "4XXError", "5XXError", "CacheHitCount", "CacheMissCount", "Latency", "IntegrationLatency"];
/// The Sluice-specific alarm metrics, named as in the JSON output of `sluice metrics`. They need feature level 2.
const EXTENDED_METRICS: [&str; 13] = [
    "Throttled",
    "ThrottledBy.plan",
    "ThrottledBy.method",
    "ThrottledBy.quota",
    "ThrottledBy.account",
    "HungUp",
    "Rate",
    "HealthyPercent",
    "node.connections",
    "node.cpuPercent",
    "node.residentMiB",
    "node.spooledBytes",
    "node.droppedRecords",
];
/// AWS's metrics of WebSocket APIs. They need feature level 2.
const WEBSOCKET_METRICS: [&str; 4] = ["ConnectCount", "MessageCount", "ClientError", "ExecutionError"];
/// AWS's metrics of HTTP and WebSocket APIs that need feature level 3.
const LEVEL_3_METRICS: [&str; 2] = ["IntegrationError", "DataProcessed"];
/// AWS's metrics of web ACLs. They need feature level 2.
pub(super) const WAF_METRICS: [&str; 3] = ["AllowedRequests", "BlockedRequests", "CountedRequests"];
/// Lambda's metrics of functions. They need feature level 4.
pub const FUNCTION_METRICS: [&str; 5] = ["Invocations", "Errors", "Duration", "Throttles", "ConcurrentExecutions"];
/// Lambda's dimensions. Each one requires those before it.
pub const FUNCTION_DIMENSIONS: [&str; 3] = ["FunctionName", "Resource", "ExecutedVersion"];
/// The standard API Gateway dimensions by which an alarm can filter a metric.
pub const DIMENSIONS: [&str; 4] = ["ApiId", "Stage", "Resource", "Method"];
/// The additional dimensions that alarms can use from feature level 2.
const EXTENDED_DIMENSIONS: [&str; 5] = ["Canary", "NodeId", "VpcLinkId", "Target", "Route"];

/// The name of every metric.
pub fn metric_names() -> Vec<&'static str> {
    [&METRICS[..], &EXTENDED_METRICS, &WEBSOCKET_METRICS, &LEVEL_3_METRICS, &WAF_METRICS, &FUNCTION_METRICS].concat()
}

/// Returns whether a metric is one of Lambda's.
pub fn is_function_metric(metric_name: &str) -> bool {
    FUNCTION_METRICS.contains(&metric_name)
}

/// Returns whether a metric measures times. Only those have percentiles.
pub(super) fn is_time_metric(metric_name: &str) -> bool {
    matches!(metric_name, "Latency" | "IntegrationLatency" | "Duration")
}

/// Returns a dimension of a function metric that is missing, and the one that requires it.
pub(super) fn missing_function_dimension(dimensions: &BTreeMap<String, String>) -> Option<[&'static str; 2]> {
    let mut pairs = FUNCTION_DIMENSIONS.windows(2).map(|pair| [pair[0], pair[1]]);
    pairs.find(|[outer, inner]| dimensions.contains_key(*inner) && !dimensions.contains_key(*outer))
}

/// The dimensions that apply to a metric.
pub fn dimensions_of(metric_name: &str) -> &'static [&'static str] {
    match metric_name {
        "HealthyPercent" => &["VpcLinkId", "Target", "NodeId"],
        name if WAF_METRICS.contains(&name) => &["WebACL", "Rule", "GroupRule", "Region", "NodeId"],
        name if is_function_metric(name) => &["FunctionName", "Resource", "ExecutedVersion", "NodeId"],
        name if name.starts_with("node.") => &["NodeId"],
        name if WEBSOCKET_METRICS.contains(&name) || name == "IntegrationError" => {
            &["ApiId", "Stage", "Route", "NodeId"]
        }
        "IntegrationLatency" => &["ApiId", "Stage", "Resource", "Method", "Canary", "NodeId", "Route"],
        _ => &["ApiId", "Stage", "Resource", "Method", "Canary", "NodeId"],
    }
}

/// Whether an alarm uses a metric or dimension of feature level 2.
pub(crate) fn is_extended(alarm: &Alarm) -> bool {
    EXTENDED_METRICS.contains(&alarm.metric_name.as_str())
        || WEBSOCKET_METRICS.contains(&alarm.metric_name.as_str())
        || WAF_METRICS.contains(&alarm.metric_name.as_str())
        || EXTENDED_DIMENSIONS.iter().any(|name| alarm.dimensions.contains_key(*name))
}

/// Whether an alarm uses a metric of feature level 3. An alarm with a namespace can name any metric at level 2.
pub(crate) fn has_level_3_metric(alarm: &Alarm) -> bool {
    alarm.namespace.is_none() && LEVEL_3_METRICS.contains(&alarm.metric_name.as_str())
}

/// Whether an alarm uses a metric of feature level 4. An alarm with a namespace can name any metric at level 2.
pub(crate) fn has_level_4_metric(alarm: &Alarm) -> bool {
    alarm.namespace.is_none() && is_function_metric(&alarm.metric_name)
}
