//! Reports which data nodes run functions, and with which runtimes.

use std::{collections::BTreeSet, fmt, sync::Arc};

use sluice_model::function::FUNCTIONS_WITH_EVENTS_MAX;
use sluice_model::{codes, level::FOURTH};
use sluice_plan::{error, planner::FunctionHosts};
use sluice_proto::{
    admin::{FunctionRuntimes, NodeLine},
    model::Diagnostic,
};

use crate::node::sessions::Sessions;

/// The response metadata of `Config.Get` that explains, in UTF-8, why data nodes cannot run the returned function.
pub const FUNCTION_HOSTS_METADATA: &str = "x-sluice-function-hosts-bin";
/// The most nodes that a warning names.
const NODES_NAMED_MAX: usize = 10;

/// Finds out which data nodes run functions.
pub(crate) struct ConnectedHosts(pub(crate) Arc<dyn Sessions>);

impl fmt::Debug for ConnectedHosts {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("ConnectedHosts").finish_non_exhaustive()
    }
}

impl FunctionHosts for ConnectedHosts {
    fn warning(&self) -> Option<Diagnostic> {
        warning(&self.0.here()?, &self.0.nodes())
    }

    fn is_known(&self) -> bool {
        let Some(connected) = self.0.here() else { return false };
        !self.0.nodes().iter().any(|node| connected.contains(&node.id) && lacks_runtime_report(node))
    }

    fn runtimes(&self) -> Vec<(String, FunctionRuntimes)> {
        let connected = self.0.here().unwrap_or_default();
        let nodes = self.0.nodes().into_iter().filter(|node| connected.contains(&node.id));
        nodes.filter_map(|node| Some((node.id, node.health?.function_runtimes?))).collect()
    }
}

/// Returns the ID of a data node that may have asynchronous events of the function `name`.
pub(crate) fn node_with_events<'a>(nodes: &'a [NodeLine], name: &str) -> Option<&'a str> {
    let may_have_events = |node: &&NodeLine| {
        let listed = node.health.as_ref().map_or(&[][..], |health| &health.functions_with_events);
        // An absent node, or one of an earlier release, has only the count.
        let is_incomplete = listed.is_empty() || listed.len() >= FUNCTIONS_WITH_EVENTS_MAX;
        node.pending_events > 0 && (is_incomplete || listed.iter().any(|listed| listed == name))
    };
    nodes.iter().find(may_have_events).map(|node| node.id.as_str())
}

/// Returns whether a node has yet to report its runtimes. It first has to probe its interpreters. Nodes below level 4 may never report.
fn lacks_runtime_report(node: &NodeLine) -> bool {
    let has_report = node.health.as_ref().is_some_and(|health| health.function_runtimes.is_some());
    node.runs_functions == Some(true) && node.level >= FOURTH && !has_report
}

fn warning(connected: &BTreeSet<String>, nodes: &[NodeLine]) -> Option<Diagnostic> {
    if connected.is_empty() {
        let message = "no data node is connected, so calls of this function will fail";
        let hint = "start a data node that has --limits-functions N; `sluice node list` shows the nodes' states";
        return Some(error::warning(codes::FUNCTIONS_DISABLED, "", message, hint));
    }
    let disabled = nodes.iter().filter(|node| node.runs_functions == Some(false) && connected.contains(&node.id));
    let disabled: Vec<&str> = disabled.map(|node| node.id.as_str()).collect();
    let message = if disabled.len() == connected.len() {
        "running functions is not enabled on any data node, so calls of this function will fail".to_owned()
    } else if disabled.is_empty() {
        return None;
    } else {
        let count = disabled.len();
        let all = connected.len();
        let names = disabled[..count.min(NODES_NAMED_MAX)].join(", ");
        format!(
            "functions are disabled on {count} of {all} data nodes, where calls of this function will fail: {names}"
        )
    };
    let hint = "restart each data node with --limits-functions N (`functions` under [limits] in its settings file)";
    Some(error::warning(codes::FUNCTIONS_DISABLED, "", message, hint))
}

#[cfg(test)]
mod tests {
    use sluice_proto::admin::NodeHealth;

    use super::*;

    #[test]
    fn only_a_node_that_will_report_its_runtimes_is_awaited() {
        let starting = NodeLine { runs_functions: Some(true), level: FOURTH, ..NodeLine::default() };
        let health = |function_runtimes| Some(NodeHealth { function_runtimes, ..NodeHealth::default() });
        assert!(lacks_runtime_report(&starting));
        assert!(lacks_runtime_report(&NodeLine { health: health(None), ..starting.clone() }));
        assert!(!lacks_runtime_report(&NodeLine {
            health: health(Some(FunctionRuntimes::default())),
            ..starting.clone()
        }));
        assert!(!lacks_runtime_report(&NodeLine { runs_functions: Some(false), ..starting.clone() }));
        assert!(!lacks_runtime_report(&NodeLine { level: FOURTH - 1, ..starting }));
    }

    #[test]
    fn connected_nodes_that_run_no_functions_cause_a_warning() {
        let nodes = [("on", Some(true)), ("off", Some(false)), ("old", None)].map(|(id, runs_functions)| NodeLine {
            id: id.into(),
            runs_functions,
            ..NodeLine::default()
        });
        let message = |connected: &[&str]| {
            warning(&connected.iter().map(|id| (*id).to_owned()).collect(), &nodes).map(|warning| warning.message)
        };
        assert_eq!(message(&["on", "old"]), None);
        assert!(message(&[]).unwrap().starts_with("no data node is connected"));
        assert!(message(&["off"]).unwrap().starts_with("running functions is not enabled on any data node"));
        let partly = message(&["on", "off"]).unwrap();
        assert!(partly.contains("1 of 2") && partly.ends_with(": off"), "{partly}");
    }
}
