//! Adds the data nodes that may still serve the old configuration to the output of any command that changed it.

use std::{
    borrow::Cow,
    sync::{Mutex, MutexGuard, PoisonError},
};

use serde_json::{Value, json};
use sluice_proto::{admin::StaleNode, model::Diagnostic};

/// The result of the check after the command's last change, which covers its earlier changes too.
static REPORT: Mutex<Option<StaleNodeReport>> = Mutex::new(None);

pub(crate) struct StaleNodeReport {
    /// Empty if the check failed.
    pub(crate) nodes: Vec<StaleNode>,
    pub(crate) warning: Diagnostic,
}

/// Replaces the report. `None` means that no node is stale.
pub(crate) fn set(report: Option<StaleNodeReport>) {
    *lock() = report;
}

/// Returns the warning with which table output ends.
pub(crate) fn warning() -> Option<Diagnostic> {
    lock().as_ref().map(|report| report.warning.clone())
}

/// Adds the report, if there is one, to a JSON result.
pub(super) fn added_to(result: &Value) -> Cow<'_, Value> {
    let report = lock();
    let Some(report) = report.as_ref().filter(|_| result.is_object()) else { return Cow::Borrowed(result) };
    let mut result = result.clone();
    result["staleNodes"] = report.nodes.iter().map(node_json).collect();
    result["staleWarning"] = report.warning.message.as_str().into();
    Cow::Owned(result)
}

fn node_json(node: &StaleNode) -> Value {
    json!({"id": node.node_id, "address": node.address, "reason": node.reason, "appliedNumber": node.applied_number})
}

fn lock() -> MutexGuard<'static, Option<StaleNodeReport>> {
    REPORT.lock().unwrap_or_else(PoisonError::into_inner)
}
