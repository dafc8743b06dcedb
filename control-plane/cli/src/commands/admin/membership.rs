//! Membership and leadership changes, shared by `cluster` and `node`.

use std::time::Duration;

use serde_json::json;
use sluice_proto::admin::{
    DemoteRequest, Member, MembersReply, PromoteRequest, RemoveNodeRequest, TransferLeaderRequest,
};
use sluice_rpc::admin::cluster_client::ClusterClient;

use crate::{
    args::Confirmation,
    client::session::Session,
    commands::admin::{
        cluster::cluster_status,
        node::{Role, check_removal_role},
    },
    error::{CliError, Exit, diagnostic_json},
    output::ChangeSummary,
};

/// The longest drain timeout that the cluster accepts. It caps how long the CLI waits for a node's removal.
const DRAIN_WAIT_MAX: Duration = Duration::from_secs(3 * 3_600);

pub(crate) async fn promote(session: &Session, node: String) -> Result<(), CliError> {
    let message = PromoteRequest { node };
    let reply = session
        .client
        .call(session.timeout, message, async |channel, request| ClusterClient::new(channel).promote(request).await)
        .await
        .map_err(with_quorum_hint)?;
    print(session, "promoted", &reply);
    Ok(())
}

pub(crate) async fn demote(session: &Session, node: String) -> Result<(), CliError> {
    let message = DemoteRequest { node };
    let reply = session
        .client
        .call(session.timeout, message, async |channel, request| ClusterClient::new(channel).demote(request).await)
        .await
        .map_err(with_quorum_hint)?;
    print(session, "demoted", &reply);
    Ok(())
}

/// How a data node is drained before its removal.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct DrainOptions {
    /// Remove the node immediately, without waiting for it to finish its requests. Usage counts, metrics and logs that
    /// it has not yet sent to the cluster are lost. To exclude the machine, also revoke any reusable join token on it
    #[arg(long)]
    force: bool,
    /// How long to wait for the node to finish its requests before removing it anyway
    #[arg(long, default_value = "60s", value_parser = crate::args::duration::parse, value_name = "TIME", conflicts_with = "force")]
    drain_timeout: Duration,
}

/// Removes a control node permanently, after confirmation.
pub(crate) async fn remove_control_node(
    session: &Session,
    node: String,
    consent: Confirmation,
) -> Result<(), CliError> {
    if !consent.yes {
        check_removal_role(session, &node, Role::Control).await?;
    }
    session.consent(consent, &format!("permanently remove control node {node} from the cluster"))?;
    let message = RemoveNodeRequest { node, role: Some(Role::Control.name()), ..RemoveNodeRequest::default() };
    // Without a leader, fail after `--timeout`. Copying the node's metrics and logs can take much longer.
    let status = cluster_status(session).await.map_err(with_quorum_hint)?;
    reject_removal_during_upgrade(&status.members, &message.node)?;
    session.output.note(&format!("copying the metrics and logs of control node {} before its removal", message.node));
    remove(session, message, 2 * DRAIN_WAIT_MAX).await
}

/// Fails if `node` is running, and an upgrade still has a leader that would remove it without copying its metrics and logs.
fn reject_removal_during_upgrade(members: &[Member], node: &str) -> Result<(), CliError> {
    let is_early = |member: &Member| (1..=5).any(|minor| member.version.starts_with(&format!("0.{minor}.")));
    let has_early_leader = members.iter().any(|member| member.state == "leader" && is_early(member));
    let is_upgrading = members.iter().any(|member| !member.version.is_empty() && !is_early(member));
    let is_named = |member: &Member| {
        [&member.node_id, &member.raft_id.to_string(), &member.peer_address, &member.public_address]
            .iter()
            .any(|name| *name == node)
    };
    let is_running = members.iter().any(|member| is_named(member) && member.state != "down");
    if !(has_early_leader && is_upgrading && is_running) {
        return Ok(());
    }
    Err(CliError::failed(format!(
        "control node {node} was not removed, because the leader runs an older release that cannot copy its metrics and logs; \
         upgrade each control node in place first, or stop the node and remove it without a copy"
    )))
}

/// Drains a data node and removes it permanently, after confirmation.
pub(crate) async fn remove_data_node(
    session: &Session,
    node: String,
    DrainOptions { force, drain_timeout }: DrainOptions,
    consent: Confirmation,
) -> Result<(), CliError> {
    if !consent.yes {
        check_removal_role(session, &node, Role::Data).await?;
    }
    let mut action = format!("permanently remove data node {node} from the cluster");
    // The operator can still save the events by starting the node.
    if !consent.yes
        && let Ok(events @ 1..) = super::node::waiting_events(session, &node).await
    {
        action.push_str(&format!(" and lose the asynchronous events that wait on it ({events} at its last report)"));
    }
    session.consent(consent, &action)?;
    let drain_timeout_ms = Some(u64::try_from(drain_timeout.as_millis()).unwrap_or(u64::MAX));
    let message = RemoveNodeRequest { node, role: Some(Role::Data.name()), force, drain_timeout_ms };
    if force {
        return remove(session, message, session.timeout).await;
    }
    // Without a leader, fail after `--timeout` rather than after the much longer timeout below.
    cluster_status(session).await.map_err(with_quorum_hint)?;
    session.output.note(&format!("draining data node {} before its removal; `--force` skips this", message.node));
    // The client gives the first control node half of the time.
    remove(session, message, 2 * (drain_timeout.min(DRAIN_WAIT_MAX) + session.timeout)).await
}

async fn remove(session: &Session, message: RemoveNodeRequest, timeout: Duration) -> Result<(), CliError> {
    let reply = session
        .client
        .call(timeout, message, async |channel, request| ClusterClient::new(channel).remove_node(request).await)
        .await
        .map_err(with_quorum_hint)?;
    print(session, "removed", &reply);
    Ok(())
}

pub(crate) async fn transfer_leader(session: &Session, node: Option<String>) -> Result<(), CliError> {
    // `from` makes a retry at the new leader a no-op.
    let from = cluster_status(session).await?.leader;
    let message = TransferLeaderRequest { node, from: (from != 0).then_some(from) };
    let reply = session
        .client
        .call(session.timeout, message, async |channel, request| {
            ClusterClient::new(channel).transfer_leader(request).await
        })
        .await?;
    let document = json!({"leader": reply.raft_id, "nodeId": reply.node_id, "term": reply.term});
    let what = format!("control node {} (raft {})", reply.node_id, reply.raft_id);
    session.output.changed(ChangeSummary { verb: "the leader is", what, document, revision: None });
    Ok(())
}

/// Adds recovery advice to an error that is caused by the loss of quorum.
fn with_quorum_hint(failure: CliError) -> CliError {
    let is_leaderless = ["no leader", "no confirmed leader"].iter().any(|why| failure.message.contains(why));
    if failure.exit != Exit::Unknown || !is_leaderless {
        return failure;
    }
    let hint = "adding or removing nodes requires a majority of the voting control nodes, so start those that are \
                down; if they are permanently lost, run `sluice cluster backup --stale FILE` and restore the backup \
                into a new cluster";
    CliError { message: format!("{}; {hint}", failure.message), ..failure }
}

fn print(session: &Session, verb: &str, reply: &MembersReply) {
    session.output.warnings(&reply.warnings);
    let document = json!({
        "nodeId": reply.node_id,
        "role": reply.role,
        "state": reply.state,
        "changed": !reply.unchanged,
        "voters": reply.voters,
        "warnings": reply.warnings.iter().map(diagnostic_json).collect::<Vec<_>>(),
    });
    session.output.changed(ChangeSummary { verb, what: summary(verb, reply), document, revision: None });
}

/// Describes a node after a membership change. The node's state is omitted if it only repeats the action's verb.
fn summary(verb: &str, reply: &MembersReply) -> String {
    let state = match (reply.state == verb, reply.unchanged) {
        (true, false) => String::new(),
        (true, true) => " (unchanged)".to_owned(),
        (false, false) => format!(" ({})", reply.state),
        (false, true) => format!(" ({}, unchanged)", reply.state),
    };
    let votes = match reply.role.as_str() {
        "control" => format!("; voting control nodes: {}", reply.voters),
        _ => String::new(),
    };
    format!("{} node {}{state}{votes}", reply.role, reply.node_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_does_not_repeat_the_verb() {
        let reply =
            MembersReply { role: "data".into(), node_id: "d1".into(), state: "removed".into(), ..Default::default() };
        assert_eq!(summary("removed", &reply), "data node d1");
        assert_eq!(summary("removed", &MembersReply { unchanged: true, ..reply }), "data node d1 (unchanged)");
    }

    #[test]
    fn a_running_node_is_not_removed_by_the_old_leader_of_an_upgrade() {
        for (leader, other, state, is_allowed) in [
            ("0.5.0", "0.6.0", "voter", false),
            ("0.5.0", "0.6.0", "down", true),
            ("0.5.0", "0.5.0", "voter", true),
            ("0.6.0", "0.5.0", "voter", true),
            ("0.10.0", "0.10.0", "voter", true),
        ] {
            let member = |raft_id, version: &str, state: &str| Member {
                raft_id,
                version: version.into(),
                state: state.into(),
                ..Member::default()
            };
            let members = [member(1, leader, "leader"), member(2, other, state)];
            assert_eq!(reject_removal_during_upgrade(&members, "2").is_ok(), is_allowed, "{leader} {other} {state}");
        }
    }
}
