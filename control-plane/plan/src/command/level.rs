//! The error for a document or command above the cluster's feature level.

use sluice_model::level;

use crate::{
    StateView,
    error::{AdminError, Reason},
};

/// The maximum number of nodes that the error lists.
const NODES_NAMED_MAX: usize = 10;

/// Returns the error for a missing feature level. It lists the nodes that do not support the level.
pub fn above(what: &str, needed: u32, supported: u32, view: &StateView) -> AdminError {
    let behind = view.nodes().into_iter().filter(|node| node.level < needed);
    let mut names: Vec<String> = behind.map(|node| format!("{} node {}", node.role, node.id)).collect();
    let more = names.len().saturating_sub(NODES_NAMED_MAX);
    names.truncate(NODES_NAMED_MAX);
    if more > 0 {
        names.push(format!("{more} more"));
    }
    let message = format!(
        "the {what} requires feature level {needed} (the features of a newer Sluice release), but the cluster is at \
         level {supported}"
    );
    let advice = match names.as_slice() {
        [] => "the level rises automatically once all nodes have reported that they support it; try again shortly"
            .to_owned(),
        names => format!(
            "not supported yet by {}: upgrade these nodes, or restart them without --max-feature-level",
            names.join(", ")
        ),
    };
    AdminError::new(Reason::Level, format!("{message}; {advice}"))
}

/// Rejects a feature level above the cluster's or this release's. Older nodes would reject the document, and this release would drop its
/// unknown fields.
pub fn level_fits(level: u32, view: &StateView) -> Result<(), AdminError> {
    require_level("change", level, view)
}

/// Checks that the cluster and this release support feature level `level`. The error names `feature`.
pub(crate) fn require_level(feature: &str, level: u32, view: &StateView) -> Result<(), AdminError> {
    // Every cluster supports the first level, so skip the lookup.
    if level <= level::FIRST {
        return Ok(());
    }
    let supported = view.level();
    if level <= supported {
        return Ok(());
    }
    Err(above(feature, level, supported, view))
}
