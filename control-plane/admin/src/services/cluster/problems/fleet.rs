//! Problems of data nodes that come and go: outdated configurations, broken links, unattended removals and unusable tokens.

use std::collections::BTreeMap;

use sluice_model::{Diagnostic, level};
use sluice_plan::StateView;
use sluice_proto::{
    admin::{NodeLine, peer_observation::Kind},
    raft::{CaRotation, RemovedNode, ca_rotation::Phase},
};

use super::{Problem, Subject, codes};
use crate::node::clock::utc;

/// How long an unattended removal is reported: a day.
const REPORTED_MS: u64 = 24 * 3_600 * 1_000;

pub(super) fn detect(view: &StateView, lines: &[NodeLine], now_ms: u64) -> Vec<Problem> {
    let of_node = |id: &str, diagnostic| Problem::new(Subject::Node(id.to_owned()), diagnostic);
    let mut problems = Vec::new();
    let revocation_number = view.revocation_number();
    let mut serving: BTreeMap<&str, &NodeLine> = lines.iter().map(|line| (line.id.as_str(), line)).collect();
    serving.retain(|_, line| line.state == "serving");
    for line in lines {
        problems.extend(outdated(line, revocation_number).map(|found| of_node(&line.id, found)));
        problems.extend(unreachable_peer(line, &serving).map(|found| of_node(&line.id, found)));
    }
    problems.extend(rolled_back(view, lines).map(|found| Problem::within(Subject::Cluster, found)));
    for removed in view.removed_nodes().iter().filter(|removed| now_ms < removed.removed_ms + REPORTED_MS) {
        problems.extend(unattended_removal(removed).into_iter().map(|found| of_node(&removed.id, found)));
    }
    problems.extend(outdated_tokens(view, now_ms).into_iter().map(|found| Problem::new(Subject::Cluster, found)));
    problems
}

fn outdated(line: &NodeLine, revocation_number: u64) -> Option<Diagnostic> {
    let NodeLine { id, address, .. } = line;
    let message = if line.state != "gone" {
        line.health.as_ref().filter(|health| health.is_outdated)?;
        format!("the node at {address} is not ready, because it has not applied the cluster's changes in time")
    } else if line.presence == "missing" && line.applied_number < revocation_number {
        format!(
            "the missing node at {address} has not confirmed the revocation in revision {revocation_number}; if it \
             is running, it accepts revoked credentials"
        )
    } else {
        return None;
    };
    Some(codes::NODE_OUTDATED.error(format!("data node {id}"), message))
}

fn unreachable_peer(line: &NodeLine, serving: &BTreeMap<&str, &NodeLine>) -> Option<Diagnostic> {
    let observations = &line.health.as_ref().filter(|_| line.state != "gone")?.peers;
    let mut failures = observations.iter().filter(|peer| peer.kind() == Kind::Unreachable);
    let peer = failures.find_map(|peer| serving.get(peer.node_id.as_str()))?;
    let message = format!(
        "the node cannot reach data node {} at {}, so they share no cache and cannot report revocations to each other",
        peer.id, peer.peer_address
    );
    Some(codes::PEER_UNREACHABLE.warning(format!("data node {}", line.id), message))
}

/// Reports a data node that is no member. `view` must be newer than `line`, because the node may have just joined.
pub(super) fn unrecorded(view: &StateView, line: &NodeLine) -> Option<Problem> {
    if view.level() < level::SIXTH || view.node(&line.id).is_some() || view.is_removed(&line.id) {
        return None;
    }
    let message = "the cluster has no record of this node, probably because the control nodes were returned to disk \
                   snapshots; nothing reports if it misses a revocation";
    let hint = format!("run `sluice node remove {}`, and let the machine join again", line.id);
    let diagnostic = codes::CONTROL_ROLLED_BACK.error(format!("data node {}", line.id), message).hint(hint);
    Some(Problem::new(Subject::Node(line.id.clone()), diagnostic))
}

fn rolled_back(view: &StateView, lines: &[NodeLine]) -> Option<Diagnostic> {
    let connected = lines.iter().filter(|line| line.state != "gone");
    let ahead: Vec<_> = connected.filter_map(|line| Some((line.ahead_number?, &line.id))).collect();
    let (highest, node_id) = ahead.iter().max()?;
    let number = view.number();
    let message = format!(
        "the control nodes have lost changes, probably because they were returned to disk snapshots: data node \
         {node_id} has a revision {highest} that the cluster lacks; data nodes that ignore all changes, \
         including revocations: {}",
        ahead.len()
    );
    let way_out = if view.level() >= level::SIXTH {
        format!(
            "list the problems again, and restore the latest revision, now with `sluice cluster restore --to {number}`"
        )
    } else {
        "stop each of those data nodes, delete last-good.base in its data directory, and start it".to_owned()
    };
    Some(codes::CONTROL_ROLLED_BACK.error("", message).hint(format!("repeat the lost revocations; then {way_out}")))
}

fn unattended_removal(removed: &RemovedNode) -> Vec<Diagnostic> {
    let at = format!("data node {}", removed.id);
    let event = format!("the node at {} was removed at {}", removed.public_address, utc(removed.removed_ms));
    let mut problems = Vec::new();
    if removed.may_be_serving {
        let message = format!("{event} while it was cut off; if it is running, it serves an old configuration");
        problems.push(codes::REMOVED_NODE_MAY_SERVE.warning(&at, message));
    }
    if removed.lost_events > 0 {
        let message = format!("{event} with asynchronous events: {} at its last report", removed.lost_events);
        problems.push(codes::REMOVED_NODE_LOST_DATA.warning(&at, message));
    } else if removed.has_lost_reports {
        let message = format!("{event}; it may not have delivered its last usage, metrics and logs");
        problems.push(codes::REMOVED_NODE_LOST_DATA.warning(&at, message));
    }
    problems
}

fn outdated_tokens(view: &StateView, now_ms: u64) -> Vec<Diagnostic> {
    let Some(rotation) = view.cluster().and_then(|cluster| cluster.ca_rotation) else { return Vec::new() };
    let mut tokens = view.join_tokens();
    tokens
        .retain(|token| token.is_reusable && token.expires_ms > now_ms && token.ca_version < first_version(&rotation));
    let message = "the token was created before the CA's rotation, so new nodes cannot verify the cluster with it";
    tokens.iter().map(|token| codes::JOIN_TOKEN_OUTDATED.warning(format!("join token {}", token.id), message)).collect()
}

/// Returns the first version of the CA bundle that contains the newest CA. Each phase has its own version.
fn first_version(rotation: &CaRotation) -> u32 {
    let later_phases = match rotation.phase() {
        Phase::Overlap => 0,
        Phase::Switching => 1,
        Phase::Finished => 2,
    };
    rotation.version.saturating_sub(later_phases)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_node_that_lacks_the_last_revocation_is_outdated() {
        for (presence, applied_number, expected) in [("missing", 4, true), ("missing", 5, false), ("stopped", 4, false)]
        {
            let line =
                NodeLine { state: "gone".into(), presence: presence.into(), applied_number, ..NodeLine::default() };
            assert_eq!(outdated(&line, 5).is_some(), expected, "{presence} {applied_number}");
        }
    }
}
