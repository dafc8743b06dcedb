//! Drains a data node before it is removed.
//!
//! The cluster refuses every call from a removed node, so the node must report its last usage, metrics and logs before the
//! removal is committed. A node that stops with undelivered ones stays a member. One that does not respond is removed with a warning.

use std::time::{Duration, Instant};

use sluice_model::level;
use sluice_plan::error::{AdminError, Reason};
use sluice_proto::{
    admin::{MembersReply, RemoveNodeRequest},
    model::Diagnostic,
    raft::{Node, presence::State},
};
use tokio::time::{sleep, timeout_at};
use tracing::{info, warn};

use super::members::{commit_removal, warning};
use crate::{
    access::call::{Call, leave_by},
    node::{
        replica::{Leader, Replica},
        sessions::Sessions,
    },
    services::{
        admin::Admin,
        audit::{record_done, run_to_completion},
        fleet::order_to_leave,
    },
};

/// Default timeout for draining a data node. It covers the default `--drain-delay` (10 s), `--drain-timeout` (35 s) and final reports.
const DRAIN_TIMEOUT_DEFAULT: Duration = Duration::from_secs(60);
/// Maximum drain timeout. `--drain-delay` and `--drain-timeout` can each be one hour.
const DRAIN_TIMEOUT_MAX: Duration = Duration::from_secs(3 * 3_600);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Timeout for sending a drain request or committing a command.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a node that disconnects during the drain may take to reconnect. It retries at least every 5 s.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(8);
/// How long to wait for a drained node's last usage and metrics. Release 0.1.0 sends them every second, but never reports completion.
const FLUSH_DELAY: Duration = Duration::from_secs(3);

/// Returns how long the drain may take.
pub(super) fn drain_timeout(request: &RemoveNodeRequest) -> Result<Duration, AdminError> {
    let timeout = request.drain_timeout_ms.map_or(DRAIN_TIMEOUT_DEFAULT, Duration::from_millis);
    if timeout > DRAIN_TIMEOUT_MAX {
        let message = format!("expected a drain timeout of at most 3 hours, found {} s", timeout.as_secs());
        return Err(AdminError::invalid("drainTimeoutMs", message, "use a shorter timeout"));
    }
    Ok(timeout)
}

/// Drains a data node, then removes it. The work outlives the call, because a node that was ordered to leave stops in any case.
pub(super) async fn drain_and_remove<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    node: Node,
    timeout: Duration,
) -> Result<MembersReply, AdminError> {
    let unfinished = format!(
        "data node {} is still finishing its requests (draining) and will be removed afterwards; repeat the command to \
         wait",
        node.id
    );
    let removal = run_to_completion(admin, {
        let admin = admin.clone();
        let call = call.clone();
        async move {
            let outcome = drain(&admin, &call, &node.id, timeout).await?;
            reject_undelivered_reports(&admin, &node.id)?;
            let unconfirmed = unconfirmed_delivery(&*admin.sessions, &node.id, outcome);
            let mut reply = commit_removal(&admin, &next_step(&call), &node).await?;
            reply.warnings.extend(unconfirmed);
            if let Some(warning) = outcome.warning(&node.id, timeout) {
                warn!(node_id = %node.id, ?outcome, "data node was removed before it finished its requests in flight");
                reply.warnings.insert(0, warning);
            }
            Ok(reply)
        }
    });
    let finished = timeout_at(leave_by(call.deadline).into(), removal).await;
    finished.unwrap_or_else(|_| Err(AdminError::new(Reason::OutcomeUnknown, unfinished)))
}

/// Fails if a data node has stopped with metrics or logs that only its next start can deliver.
fn reject_undelivered_reports<R: Replica>(admin: &Admin<R>, node_id: &str) -> Result<(), AdminError> {
    let Some(node) = admin.replica.view().node(node_id) else { return Ok(()) };
    let recorded = node.presence.unwrap_or_default();
    // The record follows a report by up to a second.
    let stopped = admin.sessions.nodes().into_iter().find(|line| line.id == node_id && line.state == "stopped");
    let has_backlog = match stopped.and_then(|line| line.health) {
        Some(health) => health.has_undelivered_reports,
        None => recorded.state() == State::Stopped && recorded.has_undelivered_reports,
    };
    if !has_backlog {
        return Ok(());
    }
    let message = format!(
        "data node {node_id} was not removed, because it has stopped with undelivered metrics or logs; start it and \
         repeat the command, or pass --force to discard them"
    );
    Err(AdminError::new(Reason::Members, message))
}

/// Returns a warning about a drained node whose release stops without reporting its backlog.
fn unconfirmed_delivery(sessions: &dyn Sessions, node_id: &str, outcome: DrainOutcome) -> Option<Diagnostic> {
    let line = sessions.nodes().into_iter().find(|line| line.id == node_id)?;
    if outcome != DrainOutcome::Complete || !(1..level::SIXTH).contains(&line.level) {
        return None;
    }
    let message = format!(
        "release {} cannot confirm that the node has delivered its metrics and logs, so any backlog from an outage is lost",
        line.version
    );
    Some(warning("not-drained", node_id, message, "after an outage, upgrade such a node before you remove it"))
}

/// Returns a warning if the last report of a data node had asynchronous events, which exist only on its disk.
pub(super) fn lost_events(sessions: &dyn Sessions, node_id: &str) -> Option<Diagnostic> {
    let line = sessions.nodes().into_iter().find(|line| line.id == node_id && line.pending_events > 0)?;
    let message = format!(
        "asynchronous events that the node has not finished are lost: {} at its last report",
        line.pending_events
    );
    Some(warning("events-lost", node_id, message, "send the events again"))
}

/// Returns a warning if the machine of a removed data node may have a token with which it joins again.
pub(super) fn valid_tokens<R: Replica>(replica: &R, node_id: &str) -> Option<Diagnostic> {
    let mut tokens = replica.view().join_tokens();
    tokens.retain(|token| token.is_reusable && token.expires_ms > replica.now_ms());
    if tokens.is_empty() {
        return None;
    }
    let ids: Vec<String> = tokens.into_iter().map(|token| token.id).collect();
    let message = format!("the machine can join again as a new node if it has a reusable token: {}", ids.join(", "));
    let hint = "to exclude the machine, also run `sluice cluster token revoke` for its token";
    Some(warning("token-still-valid", node_id, message, hint))
}

async fn drain<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    node_id: &str,
    timeout: Duration,
) -> Result<DrainOutcome, AdminError> {
    let mut progress = DrainProgress::new(Instant::now() + timeout);
    loop {
        if admin.replica.leader() != Leader::This {
            return Err(AdminError::new(
                Reason::NotLeader,
                "another control node became the leader; it continues removing the node",
            ));
        }
        if admin.replica.view().is_removed(node_id) {
            return Ok(DrainOutcome::Complete);
        }
        match progress.step(NodeState::observe(&*admin.sessions, node_id), Instant::now()) {
            Step::Finish(outcome) => return Ok(outcome),
            Step::Wait => {}
            Step::SendOrder => {
                let is_sent = order_to_leave(admin, &next_step(call), node_id).await;
                if is_sent && !progress.is_ordered {
                    progress.is_ordered = true;
                    record_order(admin, call, node_id).await;
                }
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Records the drain request in the audit trail, because it stops the node even if the removal is never committed.
async fn record_order<R: Replica>(admin: &Admin<R>, call: &Call, node_id: &str) {
    info!(node_id, actor = %call.actor, "draining data node before its removal");
    if let Err(error) = record_done(admin, &next_step(call), format!("drain and stop data node {node_id}")).await {
        warn!(node_id, error = error.message, "could not record the node drain in the audit trail");
    }
}

/// Returns the call with a new deadline. The caller's own may have passed.
fn next_step(call: &Call) -> Call {
    let mut call = call.clone();
    call.deadline = Instant::now() + STEP_TIMEOUT;
    call
}

/// The state of a data node as the leader sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NodeState {
    Serving,
    Draining,
    Drained,
    Stopped,
    /// The node has no session, but may be moving between control nodes or following one that has not reported yet.
    Unknown,
    Disconnected,
}

impl NodeState {
    fn observe(sessions: &dyn Sessions, node_id: &str) -> Self {
        let line = sessions.nodes().into_iter().find(|line| line.id == node_id);
        // Without a date, the presence is not a record, and the node may only be reconnecting.
        let is_missing = line.as_ref().is_some_and(|line| line.presence == "missing" && line.presence_since_ms > 0);
        let health = line.as_ref().and_then(|line| line.health.as_ref());
        match line.as_ref().map_or("gone", |line| line.state.as_str()) {
            "gone" if is_missing => Self::Disconnected,
            "gone" if sessions.here().is_some_and(|connected| !connected.contains(node_id)) => Self::Disconnected,
            "gone" => Self::Unknown,
            "draining" => Self::Draining,
            "drained" if health.is_some_and(|health| health.has_undelivered_reports) => Self::Draining,
            "drained" => Self::Drained,
            "stopped" => Self::Stopped,
            _ => Self::Serving,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    SendOrder,
    Wait,
    Finish(DrainOutcome),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DrainOutcome {
    Complete,
    NotConnected,
    ConnectionLost,
    TimedOut,
}

impl DrainOutcome {
    fn warning(self, node_id: &str, timeout: Duration) -> Option<Diagnostic> {
        let cause = match self {
            Self::Complete => return None,
            Self::NotConnected => "was not connected, so it was not drained".to_owned(),
            Self::ConnectionLost => "disconnected before it finished draining".to_owned(),
            Self::TimedOut => format!("did not finish draining within {timeout:?}"),
        };
        let message = format!(
            "the data node {cause}; any usage, metrics and logs that it had not reported are lost, as are its \
             unfinished asynchronous events"
        );
        Some(warning(
            "not-drained",
            node_id,
            message,
            "make sure that the node is stopped and out of the load balancer",
        ))
    }
}

/// Decides the next step of one drain from the node's state.
struct DrainProgress {
    deadline: Instant,
    is_ordered: bool,
    last_connected: Option<Instant>,
    drained_since: Option<Instant>,
}

impl DrainProgress {
    fn new(deadline: Instant) -> Self {
        Self { deadline, is_ordered: false, last_connected: None, drained_since: None }
    }

    fn step(&mut self, state: NodeState, now: Instant) -> Step {
        if !matches!(state, NodeState::Unknown | NodeState::Disconnected) {
            self.last_connected = Some(now);
        }
        self.drained_since = (state == NodeState::Drained).then(|| self.drained_since.unwrap_or(now));
        let has_passed = |since: Option<Instant>, delay| since.is_some_and(|since| now >= since + delay);
        match state {
            NodeState::Stopped => Step::Finish(DrainOutcome::Complete),
            NodeState::Drained if has_passed(self.drained_since, FLUSH_DELAY) => Step::Finish(DrainOutcome::Complete),
            NodeState::Disconnected if self.last_connected.is_none() => Step::Finish(DrainOutcome::NotConnected),
            NodeState::Disconnected if has_passed(self.last_connected, RECONNECT_TIMEOUT) => {
                Step::Finish(DrainOutcome::ConnectionLost)
            }
            _ if now >= self.deadline => Step::Finish(DrainOutcome::TimedOut),
            // The order is repeated while the node serves: it may have been lost, or the node may have restarted.
            NodeState::Serving => Step::SendOrder,
            NodeState::Draining | NodeState::Drained if !self.is_ordered => Step::SendOrder,
            _ => Step::Wait,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{
        DrainOutcome::{Complete, ConnectionLost, NotConnected, TimedOut},
        NodeState::{Disconnected, Drained, Draining, Serving, Stopped, Unknown},
        Step::{Finish, SendOrder, Wait},
        *,
    };

    /// A test step: the elapsed seconds, the observed node state and the expected action.
    type Observation = (u64, NodeState, Step);

    const CASES: &[(&str, &[Observation])] = &[
        ("healthy", &[(0, Serving, SendOrder), (1, Draining, Wait), (11, Stopped, Finish(Complete))]),
        (
            "drained before",
            &[(0, Drained, SendOrder), (1, Draining, Wait), (4, Draining, Wait), (5, Stopped, Finish(Complete))],
        ),
        (
            "release 0.1.0",
            &[(0, Serving, SendOrder), (10, Drained, Wait), (12, Drained, Wait), (13, Drained, Finish(Complete))],
        ),
        ("dead", &[(0, Unknown, Wait), (2, Disconnected, Finish(NotConnected))]),
        ("crashes", &[(0, Serving, SendOrder), (3, Disconnected, Wait), (8, Disconnected, Finish(ConnectionLost))]),
        (
            "restarts",
            &[
                (0, Serving, SendOrder),
                (3, Disconnected, Wait),
                (5, Serving, SendOrder),
                (16, Stopped, Finish(Complete)),
            ],
        ),
        ("ignores the order", &[(0, Serving, SendOrder), (59, Serving, SendOrder), (60, Serving, Finish(TimedOut))]),
        ("never finishes", &[(0, Draining, SendOrder), (59, Draining, Wait), (60, Draining, Finish(TimedOut))]),
    ];

    #[test]
    fn a_drain_ends_for_every_behaviour_of_the_node() {
        for (name, observations) in CASES {
            let start = Instant::now();
            let mut progress = DrainProgress::new(start + DRAIN_TIMEOUT_DEFAULT);
            for &(second, state, expected) in *observations {
                assert_eq!(progress.step(state, start + Duration::from_secs(second)), expected, "{name} at {second} s");
                progress.is_ordered |= expected == SendOrder;
            }
        }
    }

    #[test]
    fn an_excessive_drain_timeout_is_rejected() {
        let request = RemoveNodeRequest { drain_timeout_ms: Some(u64::MAX), ..RemoveNodeRequest::default() };
        assert_eq!(drain_timeout(&request).unwrap_err().reason, Reason::Invalid);
    }
}
