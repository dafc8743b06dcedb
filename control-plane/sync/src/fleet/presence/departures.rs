//! Decides when to remove an ephemeral data node. The caller supplies the time.
//!
//! An absence counts only while this leader observes it, so the time without a control plane never does.

use std::{collections::BTreeMap, time::Duration};

use sluice_model::membership::{removal, unattended_removal};
use sluice_proto::raft::{Node, RemovedNode, Session, presence::State};
use tokio::time::Instant;

use crate::fleet::{STOPPED, merged::MergedView};

/// The actor of the leader's own commands.
pub(super) const ACTOR: &str = "local";

/// A removal that is due.
#[derive(Debug)]
pub(super) struct Departure {
    pub(super) record: RemovedNode,
    /// The reason, for the audit trail.
    pub(super) cause: String,
}

#[derive(Default)]
pub(super) struct DepartureTracker {
    absent_since: BTreeMap<String, Instant>,
}

impl DepartureTracker {
    /// Returns the removals that are due at `now`. Absences count from `warm` at the earliest, when nodes have had time to reconnect.
    pub(super) fn due(&mut self, nodes: &[Node], merged: &MergedView, now: Instant, warm: Instant) -> Vec<Departure> {
        let mut live = merged.live_by_node();
        live.retain(|_, session| !session.is_silent);
        let may_be_serving = |node: &Node| unattended_removal(node, ACTOR).may_be_serving;
        // If a whole fleet vanishes, the control nodes are probably the ones that are cut off.
        let is_isolated = live.is_empty() && nodes.iter().filter(|node| may_be_serving(node)).count() > 1;
        let was_absent = std::mem::take(&mut self.absent_since);
        let mut due = Vec::new();
        for node in nodes.iter().filter(|node| node.ephemeral_timeout_ms > 0) {
            let live = live.get(node.id.as_str()).copied();
            if live.is_some_and(is_leaving) {
                let record = RemovedNode { is_automatic: true, ..removal(node, ACTOR) };
                due.push(Departure { record, cause: "it has stopped".to_owned() });
                continue;
            }
            let is_absent = live.is_none() && node.presence.unwrap_or_default().state() != State::Serving;
            if !is_absent || (is_isolated && may_be_serving(node)) {
                continue;
            }
            let since = was_absent.get(&node.id).copied().unwrap_or(now.max(warm));
            self.absent_since.insert(node.id.clone(), since);
            let timeout = Duration::from_millis(node.ephemeral_timeout_ms);
            if now.saturating_duration_since(since) >= timeout {
                let cause = format!("it has been absent for {} s", timeout.as_secs());
                due.push(Departure { record: unattended_removal(node, ACTOR), cause });
            }
        }
        due
    }
}

fn is_leaving(session: &Session) -> bool {
    session.standing == STOPPED && session.health.as_ref().is_some_and(|health| health.is_leaving)
}
