//! Decides whether a function's reserved concurrency limits its queues in the whole cluster, and warns where it applies to each node.
//!
//! A reservation that was stored below feature level 5 was chosen for one node. It retains that meaning until it is set again.

use sluice_model::{Diagnostic, codes, level};
use sluice_proto::model::Function;

pub(super) const FIELD: &str = "reservedConcurrentExecutions";

/// Sets `reservation_caps_queues`, in which a client may have requested that the same value be set again.
pub(super) fn record_scope(function: &mut Function, before: Option<&Function>, cluster_level: u32) {
    let reservation = function.reserved_concurrent_executions;
    let is_inherited = before
        .is_some_and(|before| before.reserved_concurrent_executions == reservation && !before.reservation_caps_queues);
    let is_current = function.reservation_caps_queues || !is_inherited;
    function.reservation_caps_queues = is_current && reservation.is_some() && cluster_level >= level::FIFTH;
}

/// Returns the warning for a reservation that a change sets. No setting avoids it, so it is not one of the cluster's problems.
pub(super) fn request_warning(function: &Function, before: Option<&Function>, host_count: usize) -> Option<Diagnostic> {
    let setting = |function: &Function| (function.reserved_concurrent_executions, function.reservation_caps_queues);
    if before.map(setting) == Some(setting(function)) {
        return None;
    }
    let hint = "to limit work in the whole cluster, send it through a queue";
    Some(multiplied(function, "requests and asynchronous events", host_count)?.hint(hint))
}

/// Returns the warning for a function whose queues exceed its reservation.
pub(super) fn queue_warning(function: &Function, host_count: usize) -> Option<Diagnostic> {
    let has_queue = function.event_source_mappings.iter().any(|mapping| mapping.enabled != Some(false));
    if function.reservation_caps_queues || !has_queue {
        return None;
    }
    let hint = format!(
        "to limit its queues in the whole cluster, set it again at feature level 5: `sluice function set {} \
         --reserved-concurrent-executions N`",
        function.function_name
    );
    Some(multiplied(function, "batches from queues", host_count)?.hint(hint))
}

fn multiplied(function: &Function, work: &str, host_count: usize) -> Option<Diagnostic> {
    let reserved = usize::try_from(function.reserved_concurrent_executions?).ok()?;
    let total = reserved * host_count;
    let message = format!(
        "for {work}, the reserved concurrency of {reserved} applies to each of {host_count} data nodes, so {total} can run at once"
    );
    (total > reserved).then(|| Diagnostic::warning(codes::FUNCTION_CONCURRENCY_PER_NODE, FIELD, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_reservation_that_is_set_at_level_5_caps_queues() {
        let function = |(reserved_concurrent_executions, reservation_caps_queues)| Function {
            reserved_concurrent_executions,
            reservation_caps_queues,
            ..Function::default()
        };
        for (before, requested, cluster_level, expected) in [
            (None, (Some(1), false), 5, true),
            (None, (Some(1), true), 4, false),
            (Some((Some(1), false)), (Some(1), false), 5, false),
            (Some((Some(1), false)), (Some(1), true), 5, true),
            (Some((Some(1), false)), (Some(2), false), 5, true),
            (Some((Some(1), true)), (Some(1), false), 5, true),
            (Some((Some(1), true)), (None, true), 5, false),
        ] {
            let mut planned = function(requested);
            record_scope(&mut planned, before.map(function).as_ref(), cluster_level);
            assert_eq!(planned.reservation_caps_queues, expected, "{before:?} to {requested:?}");
        }
    }
}
