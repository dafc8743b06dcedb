//! The manual's guarantees for quotas.

use sluice_model::day::{day_of_ms, quota_on};
use sluice_proto::raft::Table;

use super::{
    Verdict,
    client::{KEY_ID, QuotaClient, plan_id},
    requests::Request,
    timeline::{SLOT, Timeline},
};
use crate::{clock, world::World};

/// The seconds without a response from the leader after which a data node may use its overdraft.
const OVERDRAFT_DELAY: f64 = 3.0;
/// The most seconds of a key's traffic that a crash costs it, in a plan with an overdraft.
const CRASH_COST: f64 = 10.0;
/// The most seconds of usage that a crash leaves uncounted.
const UNREPORTED: f64 = 2.0;

pub(super) fn check(
    world: &World,
    index: usize,
    client: &QuotaClient,
    log: &[Request],
    timeline: &Timeline,
) -> Verdict {
    let admitted = log.iter().filter(|request| request.result.is_ok()).count() as f64;
    quota_is_not_exceeded(client, admitted, log, timeline)?;
    // The other guarantees concern keys in steady use that stay within any node's overdraft, and so have most of their quota left.
    let nodes = timeline.samples[0].nodes.len() as f64;
    let is_within_overdraft = client.has_overdraft && log.len() as f64 <= overdraft(client, nodes);
    if client.per_second == 0.0 || !is_within_overdraft {
        return Ok(());
    }
    if let Some(request) = log.iter().find(|request| request.result.is_err()) {
        return Err(("overdraft_is_served", format!("a key with most of its quota left was rejected: {request:?}")));
    }
    usage_is_counted(client, admitted, charged(world, index, client), timeline)
}

fn overdraft(client: &QuotaClient, nodes: f64) -> f64 {
    if client.has_overdraft { (f64::from(client.quota) / (10.0 * nodes)).ceil() } else { 0.0 }
}

/// Guarantee 4: only a node that has had no response for 3 s exceeds a quota, by at most its overdraft.
fn quota_is_not_exceeded(client: &QuotaClient, admitted: f64, log: &[Request], timeline: &Timeline) -> Verdict {
    let mut overdrafts = vec![0.0_f64; timeline.samples[0].nodes.len()];
    for request in log.iter().filter(|request| request.result.is_ok()) {
        let node = timeline.samples[timeline.slot(request.decided_at - SLOT)].nodes[request.node];
        if node.uncommitted_for + SLOT >= OVERDRAFT_DELAY {
            overdrafts[request.node] = overdrafts[request.node].max(overdraft(client, node.known_nodes));
        }
    }
    let allowed = f64::from(client.quota) + overdrafts.iter().sum::<f64>();
    if admitted <= allowed {
        return Ok(());
    }
    Err(("quota_is_not_exceeded", format!("{admitted} requests were admitted, but {allowed} are allowed")))
}

/// The stored usage equals one ideal counter, apart from a few seconds of traffic for each crash.
fn usage_is_counted(client: &QuotaClient, admitted: f64, charged: f64, timeline: &Timeline) -> Verdict {
    let per_second = timeline.exits.len() as f64 * client.per_second;
    if (admitted - UNREPORTED * per_second..=admitted + CRASH_COST * per_second).contains(&charged) {
        return Ok(());
    }
    let crashes = timeline.exits.len();
    Err(("usage_is_counted", format!("{admitted} requests and {crashes} crashes cost {charged} of the quota")))
}

/// Returns how much of a client's quota is used or lost, according to the most current control node.
fn charged(world: &World, index: usize, client: &QuotaClient) -> f64 {
    let views = world.running().into_iter().map(|running| running.states.view());
    let left = views.filter_map(|view| {
        let plan_id = plan_id(index);
        let version = view.get(Table::Plan, &[&plan_id])?.version;
        let quota = quota_on(&client.settings(), day_of_ms(clock::wall_ms()), version)?;
        Some(view.left(&plan_id, KEY_ID, &quota, &view.usage_processes()))
    });
    f64::from(client.quota) - left.min().unwrap_or_default() as f64
}
