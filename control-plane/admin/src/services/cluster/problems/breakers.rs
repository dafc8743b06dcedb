//! The circuit breakers that data nodes report as open.

use std::collections::BTreeMap;

use sluice_model::Diagnostic;
use sluice_plan::{StateView, document::read};
use sluice_proto::admin::NodeLine;

pub(super) fn detect(view: &StateView, nodes: &[NodeLine]) -> Vec<Diagnostic> {
    let mut counts = BTreeMap::<&str, usize>::new();
    let connected = nodes.iter().filter(|node| node.state != "gone").filter_map(|node| node.health.as_ref());
    for breaker in connected.flat_map(|health| &health.open_breakers) {
        *counts.entry(breaker).or_default() += 1;
    }
    let problems = counts.into_iter().filter_map(|(breaker, count)| {
        let [api_id, stage, variant, method] = breaker.splitn(4, ' ').collect::<Vec<_>>()[..] else { return None };
        let canary = if variant == "canary" { "canary " } else { "" };
        let nodes = if count == 1 { "1 data node".to_owned() } else { format!("{count} data nodes") };
        let message = format!(
            "the circuit breaker of {canary}{method} is open on {nodes}, because the backend failed repeatedly"
        );
        let warning =
            Diagnostic::warning("breaker-open", format!("api {api_id} stage {stage} {canary}{method}"), message);
        let hint =
            "repair the backend; `sluice logs errors` shows its failures, and a successful probe closes the breaker";
        read::api_exists(view, api_id).then(|| warning.hint(hint))
    });
    problems.collect()
}
