//! Sends client requests through the data nodes' real buckets, and checks the guarantees of `deploy/docs/limits.md`.
//!
//! The checks use the manual's numbers instead of the product's constants, and take outages from the simulated network instead of the
//! nodes' own view. Times are seconds since the clients' start.

mod activity;
mod client;
mod outcome;
mod quota_checks;
mod rate_checks;
mod requests;
mod timeline;
mod traffic;

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

pub(crate) use self::{
    activity::Activity,
    client::{create_plans, draw_clients},
};
pub use self::{
    client::{Promise, QuotaClient, RateClient},
    outcome::ClientOutcome,
    traffic::Traffic,
};
use self::{requests::Gate, timeline::Timeline};
use crate::{scenario::Scenario, world::World};

/// The time after the last request in which the data nodes report their usage, even if a call is lost.
const USAGE_DELAY: Duration = Duration::from_secs(12);

/// The fields of [`Outcome`](crate::Outcome) that concern limits.
#[derive(Default)]
pub(crate) struct Measurements {
    pub(crate) clients: Vec<ClientOutcome>,
    pub(crate) message_rate: f64,
    pub(crate) buckets: usize,
}

/// The name of a guarantee, and how it was violated.
type Verdict = Result<(), (&'static str, String)>;

/// Runs the scenario's clients to their end, and records any violation of a guarantee.
pub(crate) async fn run_clients(world: World, scenario: Scenario) -> Measurements {
    let start = Instant::now();
    let nodes = world.data_nodes();
    nodes.iter().for_each(|node| node.activity().messages = 0);
    let rates = scenario
        .rate_clients
        .iter()
        .enumerate()
        .map(|(index, client)| (Gate::Rate(client.throttle(index)), client.load()));
    let quotas =
        scenario.quota_clients.iter().enumerate().map(|(index, client)| (Gate::Quota(index, *client), client.load()));
    let senders = rates.chain(quotas).map(|(gate, load)| requests::send(&world, gate, load, start, scenario.duration));
    let (logs, timeline) = tokio::join!(join_all(senders), Timeline::record(&world, start, scenario.duration));

    let messages: u64 = nodes.iter().map(|node| node.activity().messages).sum();
    let message_rate = messages as f64 / nodes.len() as f64 / start.elapsed().as_secs_f64();
    let buckets = count_buckets(&world, scenario.rate_clients.len()).await;
    let (rate_logs, quota_logs) = logs.split_at(scenario.rate_clients.len());
    let mut clients = Vec::new();
    let report = |client: &dyn std::fmt::Debug, verdict: Verdict| {
        if let Err((guarantee, message)) = verdict {
            let offset = (world.witness().now() - start.elapsed()).as_secs_f64();
            world.witness().violated(guarantee, format!("{message} (clients started at {offset:.2} s): {client:?}"));
        }
    };
    for (client, log) in scenario.rate_clients.iter().zip(rate_logs) {
        report(client, rate_checks::check(client, log, &timeline));
        clients.push(ClientOutcome::new(log, client.rate, client.burst.into()));
    }
    if !quota_logs.is_empty() {
        sleep(USAGE_DELAY).await;
    }
    for (index, (client, log)) in scenario.quota_clients.iter().zip(quota_logs).enumerate() {
        report(client, quota_checks::check(&world, index, client, log, &timeline));
        clients.push(ClientOutcome::new(log, 0.0, client.quota.into()));
    }
    Measurements { clients, message_rate, buckets }
}

/// Returns the number of buckets on the data nodes and the leader.
async fn count_buckets(world: &World, rate_clients: usize) -> usize {
    let nodes = world.data_nodes();
    let registries = nodes.iter().filter_map(|node| node.with_process(|follower, _, _| follower.purses())?);
    let on_nodes: usize = registries.map(|registry| registry.count()).sum();
    let Some(leader) = world.leader() else { return on_nodes };
    let allocations = leader.limits.held((0..rate_clients as u128).collect()).await;
    on_nodes + allocations.iter().filter(|bucket| !bucket.is_empty()).count()
}
