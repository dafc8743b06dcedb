//! The rules for reusable join tokens, and for named and ephemeral data nodes.

use std::{ops::RangeInclusive, time::Duration};

use sluice_proto::raft::{
    Node, RemovedNode,
    presence::{Absence, State},
};

/// The expiry of a join token that does not expire.
pub const NEVER_MS: u64 = u64::MAX;
/// The ID in the join request of a named or ephemeral node. Older releases reject it, instead of ignoring those settings.
pub const LEVEL_6_JOIN_ID: &str = "needs-feature-level-6";
/// The times for which an ephemeral node may be absent.
pub const EPHEMERAL_TIMEOUTS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(7 * 24 * 3_600);
/// The method of the audit entries that record the leader's removals of ephemeral nodes.
pub const AUDIT_METHOD: &str = "/sluice.admin.v1.Cluster/RemoveEphemeralNode";

/// The length of the longest host name.
const NAME_CHARS_MAX: usize = 253;

/// Checks a data node's name, which can be that of its host or pod.
///
/// # Errors
/// A description of valid names.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    // Commands take a number as a control node's Raft ID.
    let is_number = name.bytes().all(|byte| byte.is_ascii_digit());
    if name.len() <= NAME_CHARS_MAX && name.bytes().all(is_allowed) && !is_number {
        return Ok(());
    }
    Err(format!(
        "expected up to {NAME_CHARS_MAX} letters, digits, `-`, `.` and `_`, and not only digits; found `{name}`"
    ))
}

/// Returns the record of a node's removal by `actor`. The state machine adds the times.
pub fn removal(node: &Node, actor: &str) -> RemovedNode {
    RemovedNode {
        id: node.id.clone(),
        role: node.role.clone(),
        raft_id: node.raft_id,
        certificate_serial: node.certificate_serial.clone(),
        removed_by: actor.to_owned(),
        peer_address: node.peer_address.clone(),
        public_address: node.public_address.clone(),
        ..RemovedNode::default()
    }
}

/// Returns the record for an absent data node that is removed without an operator, with the risks that nobody was warned of.
pub fn unattended_removal(node: &Node, actor: &str) -> RemovedNode {
    let presence = node.presence.unwrap_or_default();
    let may_be_serving = presence.state() == State::Missing && presence.absence() != Absence::Exited;
    // An ephemeral node that delivers everything leaves at once.
    let has_failed_to_leave = presence.state() == State::Stopped && node.ephemeral_timeout_ms > 0;
    RemovedNode {
        is_automatic: true,
        may_be_serving,
        peer_address: if may_be_serving { node.data_peer_address.clone() } else { String::new() },
        lost_events: presence.pending_events,
        has_lost_reports: may_be_serving || has_failed_to_leave || presence.has_undelivered_reports,
        ..removal(node, actor)
    }
}

#[cfg(test)]
mod tests {
    use sluice_proto::raft::Presence;

    use super::*;

    #[test]
    fn a_name_is_a_host_name_that_no_command_takes_for_an_address_or_a_raft_id() {
        for name in ["sluice-data-0", "ip-10-0-0-1.ec2.internal", "Edge_1"] {
            check_name(name).unwrap();
        }
        for name in ["", "7", "10.0.0.1:8080", "a b", "é", &"a".repeat(254)] {
            check_name(name).unwrap_err();
        }
    }

    #[test]
    fn only_a_missing_node_without_evidence_of_its_exit_may_be_serving() {
        for (state, absence, expected) in [
            (State::Missing, Absence::Unknown, true),
            (State::Missing, Absence::CutOff, true),
            (State::Missing, Absence::Exited, false),
            (State::Stopped, Absence::Unknown, false),
            (State::Joined, Absence::Unknown, false),
        ] {
            let presence = Presence { state: state.into(), absence: absence.into(), ..Presence::default() };
            let node = Node { presence: Some(presence), ..Node::default() };
            assert_eq!(unattended_removal(&node, "local").may_be_serving, expected, "{state:?} {absence:?}");
        }
    }
}
