//! The rules for querying function series: their filters, groups and concurrency.
//!
//! A series is stamped with the function's owner at the time, so it never passes to another owner of the name.

use sluice_proto::{
    admin::{FunctionPoint, GetMetricsRequest, Latency},
    telemetry::{By, FunctionCounts, GetSumsRequest, Series, Variant},
};
use tonic::Status;

use crate::error::invalid;

/// Returns whether a grouping selects function series instead of requests.
pub(crate) fn groups_functions(by: By) -> bool {
    matches!(by, By::Function | By::FunctionVersion | By::AllFunctions)
}

/// Rejects filters of functions in a query of requests, and the reverse.
pub(crate) fn check_filters(request: &GetMetricsRequest) -> Result<(), Status> {
    let GetMetricsRequest { api_id, stage, method, key_id, function_name, executed_version, owner_id, .. } = request;
    let is_any_set = |filters: &[&String]| filters.iter().any(|filter| !filter.is_empty());
    if !groups_functions(request.by()) {
        if is_any_set(&[function_name, executed_version, owner_id]) {
            return Err(invalid(
                "by",
                "only the metrics of functions can be filtered by function",
                "group by function",
            ));
        }
    } else if is_any_set(&[api_id, stage, method, key_id]) || request.variant() != Variant::Unspecified {
        let message = "cannot filter the metrics of functions by API, API key or canary";
        return Err(invalid("by", message, "remove the filter, or filter by function or data node"));
    } else if !executed_version.is_empty() && request.resource.is_empty() {
        return Err(invalid("executedVersion", "a filter by executed version also requires a resource", ""));
    }
    Ok(())
}

/// Prepares a series that the data node `node_id` reported for summing across nodes. Returns `None` if the query excludes it.
pub(crate) fn select(request: &GetSumsRequest, node_id: &str, mut series: Series) -> Option<Series> {
    let is_visible = request.team_filter.as_ref().is_none_or(|team| team.owner_id == series.owner_id);
    if !is_visible || !(request.executed_version.is_empty() || request.executed_version == series.executed_version) {
        return None;
    }
    let counts = series.function_counts.as_mut()?;
    let peaks = counts.peaks.take().unwrap_or_default();
    let peak = match request.by() {
        by if by == By::FunctionVersion || !request.executed_version.is_empty() => peaks.executed_version,
        _ if !request.resource.is_empty() => peaks.resource,
        by if by == By::Function || !request.function_name.is_empty() => peaks.function,
        _ if request.team_filter.is_some() => peaks.owner,
        _ => peaks.node,
    };
    counts.node_peaks.insert(node_id.to_owned(), peak.into());
    Some(series)
}

/// Converts the sum of function series to a data point.
pub(crate) fn point(counts: &FunctionCounts, duration: Option<Latency>) -> FunctionPoint {
    let FunctionCounts { invocations, errors, throttles, .. } = *counts;
    FunctionPoint { invocations, errors, throttles, concurrent_executions: counts.node_peaks.values().sum(), duration }
}
