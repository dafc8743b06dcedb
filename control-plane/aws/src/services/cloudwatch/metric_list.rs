//! `ListMetrics`: the metrics and dimension combinations that had recent requests.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::{Value, json};
use sluice_alarm::fetch_points;
use sluice_model::{
    check::alarm::{
        FUNCTION_DIMENSIONS, FUNCTION_METRICS, METRICS,
        cloudwatch::{API_NAME, namespace_of},
    },
    protocol::Protocol,
};
use sluice_proto::{admin::GetMetricsRequest, model::RestApi, telemetry::By};

use super::{
    errors::{check_enum, invalid_value},
    statistics::get_metrics,
};
use crate::{
    client::{AdminClient, PAGE_SIZE_MAX},
    error::Result,
    operation::{Call, Operation, operations},
    services::listing::{self, Order},
};

pub(super) const OPERATIONS: &[Operation] = operations! {
    ListMetrics => list;
};

const HOUR_MS: u64 = 3_600_000;
/// AWS's page size.
const METRICS_PER_PAGE: usize = 500;
/// The dimension combinations under which AWS publishes the metrics of each API type.
const REST_DIMENSIONS: [&[&str]; 4] =
    [&[], &[API_NAME], &[API_NAME, "Stage"], &[API_NAME, "Resource", "Stage", "Method"]];
const HTTP_DIMENSIONS: [&[&str]; 3] = [&[API_ID], &[API_ID, "Stage"], &[API_ID, "Resource", "Stage", "Method"]];
const WEBSOCKET_DIMENSIONS: [&[&str]; 3] = [&[API_ID], &[API_ID, "Stage"], &[API_ID, "Stage", "Route"]];
const HTTP_METRICS: [&str; 6] = ["Count", "DataProcessed", "4xx", "5xx", "Latency", "IntegrationLatency"];
const WEBSOCKET_METRICS: [&str; 6] =
    ["ConnectCount", "MessageCount", "ClientError", "ExecutionError", "IntegrationError", "IntegrationLatency"];
const API_ID: &str = "ApiId";

/// Dimension names and values.
type Dimensions = Vec<(&'static str, String)>;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DimensionFilter {
    name: String,
    value: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct ListInput {
    namespace: Option<String>,
    metric_name: Option<String>,
    dimensions: Vec<DimensionFilter>,
    recently_active: Option<String>,
    next_token: Option<String>,
}

impl ListInput {
    fn matches(&self, metric_name: &str, dimensions: &Dimensions) -> bool {
        let is_present = |filter: &DimensionFilter| {
            let mut named = dimensions.iter().filter(|(name, _)| *name == filter.name);
            named.any(|(_, value)| filter.value.as_ref().is_none_or(|expected| expected == value))
        };
        self.namespace.as_ref().is_none_or(|namespace| namespace == namespace_of(metric_name))
            && self.metric_name.as_ref().is_none_or(|name| name == metric_name)
            && self.dimensions.iter().all(is_present)
    }
}

/// Returns the metric names and dimension combinations of the requests in the last `span_ms`.
async fn active_metrics(admin: &AdminClient, span_ms: u64) -> Result<BTreeSet<(&'static str, Dimensions)>> {
    let apis: BTreeMap<_, _> = admin.list::<RestApi>(&[]).await?.into_iter().map(|api| (api.id.clone(), api)).collect();
    let request =
        GetMetricsRequest { span_ms, by: By::Method.into(), page_size: Some(PAGE_SIZE_MAX), ..Default::default() };
    let mut active = BTreeSet::new();
    for item in fetch_points(request, None, |page| get_metrics(admin, page)).await?.items {
        let Some(api) = apis.get(&item.api_id) else { continue };
        let values = [
            (API_NAME, &api.name),
            (API_ID, &api.id),
            ("Stage", &item.stage),
            ("Resource", &item.resource),
            ("Route", &item.resource),
            ("Method", &item.method),
        ];
        let values: BTreeMap<_, _> = values.into_iter().filter(|(_, value)| !value.is_empty()).collect();
        let (names, combinations): (&[&str], &[&[&str]]) = match Protocol::from_api(api) {
            Protocol::Rest => (&METRICS, &REST_DIMENSIONS),
            Protocol::Http => (&HTTP_METRICS, &HTTP_DIMENSIONS),
            Protocol::WebSocket => (&WEBSOCKET_METRICS, &WEBSOCKET_DIMENSIONS),
        };
        for combination in combinations {
            let dimensions = combination.iter().map(|name| Some((*name, values.get(name).copied()?.clone())));
            if let Some(dimensions) = dimensions.collect::<Option<Dimensions>>() {
                active.extend(names.iter().map(|name| (*name, dimensions.clone())));
            }
        }
    }
    let request =
        GetMetricsRequest { span_ms, by: By::WafRule.into(), page_size: Some(PAGE_SIZE_MAX), ..Default::default() };
    for item in fetch_points(request, None, |page| get_metrics(admin, page)).await?.items {
        let dimensions = [("WebACL", item.web_acl), ("Rule", item.waf_rule), ("GroupRule", item.waf_group_rule)];
        let dimensions: Dimensions = dimensions.into_iter().filter(|(_, value)| !value.is_empty()).collect();
        for point in item.points {
            let counts = [
                ("AllowedRequests", point.waf_allowed),
                ("BlockedRequests", point.waf_blocked),
                ("CountedRequests", point.waf_counted),
            ];
            active
                .extend(counts.into_iter().filter(|(_, count)| *count > 0).map(|(name, _)| (name, dimensions.clone())));
        }
    }
    Ok(active)
}

/// Returns the metric names and dimension combinations of the functions that were called in the last `span_ms`.
async fn function_metrics(admin: &AdminClient, span_ms: u64) -> Result<BTreeSet<(&'static str, Dimensions)>> {
    let by = By::FunctionVersion.into();
    let request = GetMetricsRequest { span_ms, by, page_size: Some(PAGE_SIZE_MAX), ..Default::default() };
    let mut active = BTreeSet::new();
    for item in fetch_points(request, None, |page| get_metrics(admin, page)).await?.items {
        // Only an invocation of an alias or version is listed by executed version.
        let depth = if item.resource == item.function_name { 2 } else { 3 };
        let values = [item.function_name, item.resource, item.executed_version];
        let dimensions: Dimensions = FUNCTION_DIMENSIONS.into_iter().zip(values).collect();
        for count in 0..=depth {
            active.extend(FUNCTION_METRICS.map(|name| (name, dimensions[..count].to_vec())));
        }
    }
    Ok(active)
}

async fn list(call: Call) -> Result<Value> {
    let input: ListInput = call.input.members()?;
    check_enum("recentlyActive", input.recently_active.as_deref(), &["PT3H"])?;
    let hours = if input.recently_active.is_some() { 3 } else { 14 * 24 };
    let mut active = active_metrics(&call.admin, hours * HOUR_MS).await?;
    active.extend(function_metrics(&call.admin, hours * HOUR_MS).await?);
    let matching = active.iter().filter(|(name, dimensions)| input.matches(name, dimensions));
    let by_key = matching.map(|(name, dimensions)| (format!("{dimensions:?}{name}"), (name, dimensions))).collect();
    let (page, next_token) = listing::page(by_key, Order::Ascending, METRICS_PER_PAGE, input.next_token.as_deref())
        .ok_or_else(|| invalid_value("The specified NextToken is invalid."))?;
    let page = page.into_iter().map(|(name, dimensions)| {
        let dimensions: Vec<_> = dimensions.iter().map(|(name, value)| json!({"Name": name, "Value": value})).collect();
        json!({"Namespace": namespace_of(name), "MetricName": name, "Dimensions": dimensions})
    });
    Ok(json!({"Metrics": page.collect::<Vec<_>>(), "NextToken": next_token}))
}
