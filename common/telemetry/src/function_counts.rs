//! Merges the counts of function series.

use sluice_proto::telemetry::{ConcurrencyPeaks, FunctionCounts};

/// Adds `counts` to `total`. The result does not depend on the order of additions.
pub fn add_function_counts(total: &mut FunctionCounts, counts: &FunctionCounts) {
    total.invocations += counts.invocations;
    total.errors += counts.errors;
    total.throttles += counts.throttles;
    total.peaks = total.peaks.into_iter().chain(counts.peaks).reduce(highest_peaks);
    for (node_id, peak) in &counts.node_peaks {
        let highest = total.node_peaks.entry(node_id.clone()).or_default();
        *highest = (*highest).max(*peak);
    }
}

/// Returns the higher peak of each scope.
pub fn highest_peaks(left: ConcurrencyPeaks, right: ConcurrencyPeaks) -> ConcurrencyPeaks {
    ConcurrencyPeaks {
        executed_version: left.executed_version.max(right.executed_version),
        resource: left.resource.max(right.resource),
        function: left.function.max(right.function),
        owner: left.owner.max(right.owner),
        node: left.node.max(right.node),
    }
}
