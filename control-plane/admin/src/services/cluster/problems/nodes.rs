//! Problems of single nodes: connections, disks, clocks, certificates and local copies.

use std::time::Duration;

use sluice_model::{Diagnostic, LEVEL};
use sluice_plan::StateView;
use sluice_proto::{
    admin::{Member, NodeHealth, NodeLine},
    raft::{Node, Table},
};
use sluice_raft::ProposeError;
use sluice_state::View;

use super::confinement;
use crate::{
    node::{clock::utc, replica::Replica},
    services::admin::Admin,
};

/// Free space below which a control node gets a warning: four times the default disk reserve, and twice the threshold for dropping
/// telemetry.
const CONTROL_FREE_MIB_MIN: u64 = 1_024;
/// Clock offset above which a data node gets a warning. The offset is measured one way, so a smaller one may be a delayed heartbeat.
const DATA_CLOCK_TOLERANCE_SECONDS: u64 = 30;
/// The time without a report after which a follower counts as unable to call the leader. It reports every second.
const SILENCE_MAX: Duration = Duration::from_secs(15);

pub(super) fn detect<R: Replica>(admin: &Admin<R>, view: &View<R::Tables>) -> Vec<Diagnostic> {
    let members = admin.members(view);
    let mut problems = control_nodes(admin, &members);
    let lines = admin.sessions.nodes();
    // A new leader does not know the data nodes yet.
    if admin.sessions.here().is_some() {
        problems.extend(no_data_node(view, &lines));
    }
    problems.extend(lines.iter().filter(|line| line.state == "gone").flat_map(absent_data_node));
    for line in lines.iter().filter(|line| line.state != "gone") {
        let at = format!("data node {}", line.id);
        problems.extend(compile_errors(&at, line));
        let Some(health) = &line.health else { continue };
        problems.extend(local_faults(&at, health));
        problems.extend(health.confinement_gaps.split_terminator(',').map(|gap| confinement::problem(&at, gap)));
        let offset = health.clock_offset_seconds.saturating_add(clock_offset_ms(&members, &line.control_node) / 1_000);
        problems.extend((offset.unsigned_abs() > DATA_CLOCK_TOLERANCE_SECONDS).then(|| wrong_clock(&at, offset)));
    }
    let (connected, level) = (admin.sessions.here(), view.cluster().unwrap_or_default().level);
    let now = Duration::from_millis(admin.replica.clock_ms());
    problems.extend((level < LEVEL).then(|| unfinished_upgrade(level)));
    for node in view.nodes() {
        if node.role == "data" && connected.as_ref().is_some_and(|connected| !connected.contains(&node.id)) {
            // A disconnected node cannot renew its certificate, so only the expiry is news.
            problems
                .extend(overdue_certificate(&node, now, admin.about.certificate_lifetime).filter(Diagnostic::is_error));
            continue;
        }
        problems.extend(overdue_certificate(&node, now, admin.about.certificate_lifetime));
        problems.extend((node.level < level).then(|| level_too_low(&node, level)));
    }
    problems
}

/// Returns the problems that data nodes report about the functions that the team of `view` owns.
pub(super) fn detect_for_team(view: &StateView, lines: &[NodeLine]) -> Vec<Diagnostic> {
    let owns = |function: &str| view.owns(Table::Function, function);
    // An error has the form `[function ]NAME: CAUSE`.
    let is_own =
        |error: &str| error.split_once(": ").is_some_and(|(name, _)| owns(name.trim_start_matches("function ")));
    let if_own = |error: &str| if is_own(error) { error.to_owned() } else { String::new() };
    let mut problems = Vec::new();
    for line in lines.iter().filter(|line| line.state != "gone") {
        let Some(health) = &line.health else { continue };
        let failed = health.provisioning.iter().filter(|one| !one.error.is_empty());
        let own = NodeHealth {
            function_code_error: if_own(&health.function_code_error),
            function_runtime_error: if_own(&health.function_runtime_error),
            provisioning: failed.filter(|one| owns(&one.function_name)).cloned().collect(),
            event_source_errors: health.event_source_errors.iter().filter(|error| is_own(error)).cloned().collect(),
            delivery_errors: health.delivery_errors.iter().filter(|error| is_own(error)).cloned().collect(),
            ..NodeHealth::default()
        };
        problems.extend(local_faults(&format!("data node {}", line.id), &own));
    }
    problems
}

fn absent_data_node(line: &NodeLine) -> Vec<Diagnostic> {
    let NodeLine { id, address, presence, pending_events, applied_number, .. } = line;
    let at = format!("data node {id}");
    let mut problems = Vec::new();
    if presence == "missing" {
        let since = match line.presence_since_ms {
            0 => "is missing".to_owned(),
            since_ms => format!("has been missing since {}", utc(since_ms)),
        };
        let message = format!(
            "the node at {address} {since}; if it is running, it receives no changes (last known revision: {applied_number})"
        );
        let hint = format!("start or reconnect the node, or shut it down and run `sluice node remove {id}`");
        problems.push(Diagnostic::warning("node-gone", &at, message).hint(hint));
    }
    if matches!(presence.as_str(), "missing" | "stopped") && *pending_events > 0 {
        let message =
            format!("asynchronous events are waiting on this {presence} node: {pending_events} at its last report");
        let hint = "start the node with its data directory; removing it loses the events";
        problems.push(Diagnostic::warning("events-waiting", at, message).hint(hint));
    }
    problems
}

fn no_data_node(view: &StateView, lines: &[NodeLine]) -> Option<Diagnostic> {
    let is_served = lines.iter().any(|line| matches!(line.state.as_str(), "serving" | "broken" | "connected"));
    let has_stages = !view.list::<&str>(Table::Stage, &[], None, 1).items.is_empty();
    (has_stages && !is_served).then(|| {
        Diagnostic::error("no-data-node", "cluster", "no data node serves the deployed stages")
            .hint("start a data node, or end its drain; `sluice node list` shows their states")
    })
}

fn control_nodes<R: Replica>(admin: &Admin<R>, members: &[Member]) -> Vec<Diagnostic> {
    let mut problems = Vec::new();
    if let Some(shortage) = admin.replica.disk_shortage() {
        let message = ProposeError::from(shortage).to_string();
        problems.push(Diagnostic::error("disk-full", "cluster", message).hint("free or add disk space on these nodes"));
    }
    let clocks = admin.replica.clocks_astray();
    for status in admin.replica.standing().members {
        let Some(member) = members.iter().find(|member| member.raft_id == status.raft_id) else { continue };
        let at = format!("control node {}", member.node_id);
        if status.down {
            let message = format!("the leader cannot reach this node at {}", member.peer_address);
            let hint = format!("start the node, or run `sluice cluster remove {}` and replace it", member.node_id);
            problems.push(Diagnostic::error("node-down", at, message).hint(hint));
            continue;
        }
        if admin.sessions.is_silent(status.raft_id, SILENCE_MAX) {
            let message = "the node receives the leader's log but cannot call the leader, so it is not ready and serves no data node";
            let hint = "let the node connect to the peer port of every control node";
            problems.push(Diagnostic::error("leader-unreachable", &at, message).hint(hint));
        }
        let low_mib = status.free_bytes.map(|bytes| bytes >> 20).filter(|mib| *mib < CONTROL_FREE_MIB_MIN);
        problems.extend(low_mib.map(|mib| low_disk(&at, mib)));
        let clock = clocks.iter().find(|clock| clock.raft_id == status.raft_id);
        problems.extend(clock.map(|clock| wrong_clock(&at, clock.offset_ms / 1_000)));
    }
    problems
}

/// Returns how far a control node's clock is ahead of the median, in milliseconds. Used to correct the offsets that it measures for data
/// nodes.
fn clock_offset_ms(members: &[Member], node_id: &str) -> i64 {
    let mut offsets: Vec<i64> = members.iter().map(|member| member.clock_offset_ms).collect();
    offsets.sort_unstable();
    let member = members.iter().find(|member| member.node_id == node_id);
    member.map_or(0, |member| member.clock_offset_ms.saturating_sub(offsets[offsets.len() / 2]))
}

fn compile_errors(at: &str, line: &NodeLine) -> Vec<Diagnostic> {
    let whole = line.not_compiled.first().map(|reason| {
        Diagnostic::error("configuration-not-compiled", at, format!("the node serves an older revision: {reason}"))
            .hint("undo the last change and report this bug")
    });
    let apis = line.broken.iter().map(|api| {
        let message = format!("the node cannot serve API {} as configured: {}", api.api_id, api.diagnostics.join("; "));
        Diagnostic::error("api-broken", at, message)
            .hint("correct the API and deploy it, or correct the node's settings")
    });
    whole.into_iter().chain(apis).collect()
}

fn local_faults(at: &str, health: &NodeHealth) -> Vec<Diagnostic> {
    let fault = |code: &'static str, summary: &str, reason: &str, hint: &str| {
        (!reason.is_empty()).then(|| Diagnostic::error(code, at, format!("{summary} {reason}")).hint(hint))
    };
    let faults = [
        fault(
            "last-good-stale",
            "the node cannot save its configuration, so a restart may undo changes:",
            &health.last_good_error,
            "free space in the node's data directory, or repair it; the node retries by itself",
        ),
        fault(
            "function-code-unavailable",
            "the node cannot download the code of function",
            &health.function_code_error,
            "check the node's disk space and its connection to the control nodes; the node retries by itself",
        ),
        fault(
            "function-runtime-missing",
            "the node cannot run function",
            &health.function_runtime_error,
            "install the runtime on the node, or set PATH in the function's environment",
        ),
        fault(
            "credential-unavailable",
            "the node cannot sign calls, or give functions their key:",
            &health.credential_error,
            "check the credential's source, role and STS endpoint; the node retries by itself",
        ),
        fault(
            "domain-broken",
            "the node cannot load domain",
            &health.domain_error,
            "correct the domain, its certificate or its trust store",
        ),
        health.provisioning.iter().find(|one| !one.error.is_empty()).map(|one| {
            let message = format!(
                "function {}:{} has {} of its {} provisioned processes: {}",
                one.function_name, one.version, one.ready, one.requested, one.error
            );
            Diagnostic::warning("function-not-provisioned", at, message)
                .hint("lower the provisioned concurrency, which applies to each data node, or remove the cause")
        }),
        health.low_disk_mib.map(|mib| low_disk(at, mib)),
        health.is_overloaded.then(|| {
            Diagnostic::error(
                "overloaded",
                at,
                "the node has rejected requests in the last minute, because it lacks CPU time",
            )
            .hint("add data nodes or cores, or throttle the APIs that `sluice logs errors` lists")
        }),
        health.limits_unshared.then(|| {
            let message =
                "the leader does not respond to the node, which therefore enforces only its own share of each limit";
            Diagnostic::error("limits-not-shared", at, message)
                .hint("check the leader's CPU, and the network between the nodes")
        }),
        health.limits_unstable.then(|| {
            let message = "the node lost the leader at least 10 times in a minute, so its rate limits are less exact";
            Diagnostic::warning("limits-unstable", at, message)
                .hint("check the leader's CPU, and the network between the nodes for stalls and lost packets")
        }),
        (!health.limits_relay.is_empty()).then(|| {
            let message =
                format!("the node cannot reach the leader, and shares limits through {}", health.limits_relay);
            Diagnostic::warning("limits-relayed", at, message)
                .hint("let the node reach the admin port of every control node")
        }),
    ];
    let event_sources = health.event_source_errors.iter().map(|error| {
        Diagnostic::error("event-source-failing", at, error.as_str()).hint(
            "correct the queue, the function or its credential, or disable the mapping; the node retries by itself",
        )
    });
    faults.into_iter().flatten().chain(event_sources).chain(failed_deliveries(at, health)).collect()
}

fn failed_deliveries(at: &str, health: &NodeHealth) -> impl Iterator<Item = Diagnostic> {
    health.delivery_errors.iter().map(move |error| {
        Diagnostic::error("function-delivery-failing", at, error.as_str())
            .hint("correct the queue, the topic or the function's credential, or change the target; the node retries for a day unless it has abandoned the event")
    })
}

fn low_disk(at: &str, free_mib: u64) -> Diagnostic {
    Diagnostic::warning("disk-low", at, format!("the data directory has {free_mib} MiB of free space"))
        .hint("free or add disk space")
}

fn wrong_clock(at: &str, offset_seconds: i64) -> Diagnostic {
    let message = format!("the clock differs by {offset_seconds:+} s from the median of the control nodes");
    Diagnostic::warning("clock", at, message)
        .hint("synchronize the clock, for example with chrony or systemd-timesyncd")
}

fn name(node: &Node) -> String {
    format!("{} node {}", node.role, node.id)
}

fn unfinished_upgrade(level: u32) -> Diagnostic {
    let message = format!(
        "the cluster is at feature level {level} of {LEVEL}, so newer settings are rejected, including those in other \
         remedies, and deleting a log group leaves its events"
    );
    Diagnostic::warning("upgrade-unfinished", "cluster", message).hint(
        "once you need no rollback, upgrade every node and remove --max-feature-level; `sluice -o json node list` shows \
         each node's level",
    )
}

fn level_too_low(node: &Node, level: u32) -> Diagnostic {
    let message = format!("the node reports feature level {}, but the cluster is already at level {level}", node.level);
    Diagnostic::warning("node-level", name(node), message)
        .hint("upgrade the node, or remove its --max-feature-level; a cluster's level cannot be lowered")
}

/// Reports a node certificate with less than a fifth of its lifetime left. Nodes renew at a third, so renewal must be failing.
fn overdue_certificate(node: &Node, now: Duration, lifetime: Duration) -> Option<Diagnostic> {
    let left = Duration::from_millis(node.certificate_expires_ms).saturating_sub(now);
    if node.certificate_expires_ms == 0 || left >= lifetime / 5 {
        return None;
    }
    let problem = if left.is_zero() {
        Diagnostic::error("node-certificate", name(node), "the node's certificate has expired")
    } else {
        let message =
            format!("the node has not renewed its certificate, which expires in {} h", left.as_secs() / 3_600);
        Diagnostic::warning("node-certificate", name(node), message)
    };
    Some(problem.hint(
        "check the node's log, clock and disk; a data node with an expired certificate must join again or be removed",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_a_problem_once_its_renewal_is_overdue() {
        let days = |count: u64| Duration::from_secs(count * 86_400);
        for (expiry_day, is_error) in [(0, None), (129, None), (110, Some(false)), (99, Some(true))] {
            let node = Node { certificate_expires_ms: expiry_day * 86_400_000, ..Node::default() };
            let problem = overdue_certificate(&node, days(100), days(90));
            assert_eq!(problem.map(|problem| problem.is_error()), is_error, "day {expiry_day}");
        }
    }

    #[test]
    fn offsets_are_relative_to_the_median_even_if_the_leader_is_wrong() {
        let members = [("leader", 0), ("b", -90_000), ("c", -90_000)].map(|(id, clock_offset_ms)| Member {
            node_id: id.into(),
            clock_offset_ms,
            ..Member::default()
        });
        assert_eq!(["leader", "b", "unknown"].map(|id| clock_offset_ms(&members, id)), [90_000, 0, 0]);
    }
}
