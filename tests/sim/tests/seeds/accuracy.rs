//! Compares a healthy cluster with one ideal bucket. These are the figures of `deploy/docs/reference/rate-limits.md`.

use std::time::Duration;

use sluice_sim::{ClientOutcome, Fault, RateClient, Scenario, Target, Traffic};

use crate::{guarantees::assert_none_throttled, verify};

/// The number of equal clients over which results are averaged.
const COPIES: usize = 4;
/// The manual's percentage of requests that wait for the leader under steady traffic that is not near the rate.
const RARE_WAITS: f64 = 0.1;

/// Returns a cluster with one control node, which is cheaper to simulate.
pub(crate) fn cluster(data_nodes: u64, seconds: u64) -> Scenario {
    let mut scenario = Scenario::new(data_nodes, seconds);
    scenario.circumstances.voters = 1;
    scenario
}

/// Runs clients, each with its highest percentages of needlessly throttled requests and of requests that wait for the leader.
#[track_caller]
pub(crate) fn assert_accuracy(scenario: Scenario, goals: &[(RateClient, f64, f64)]) -> Vec<ClientOutcome> {
    let scenario = scenario.with_rates(goals.iter().flat_map(|(client, ..)| [*client; COPIES]));
    let outcomes = verify(&scenario).clients;
    let mut failures = Vec::new();
    for ((client, throttled_max, waited_max), copies) in goals.iter().zip(outcomes.chunks(COPIES)) {
        let mean = |figure: fn(&ClientOutcome) -> f64| copies.iter().map(figure).sum::<f64>() / COPIES as f64;
        let throttled = mean(|outcome| outcome.needlessly_throttled);
        let waited = mean(|outcome| outcome.waited);
        let nodes = scenario.circumstances.data_nodes;
        let line = format!("{throttled:.2} % throttled needlessly, {waited:.2} % waited: {nodes} nodes, {client:?}");
        eprintln!("{line}");
        if throttled > *throttled_max || waited > *waited_max {
            failures.push(format!("expected at most {throttled_max} and {waited_max} %, found {line}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    outcomes
}

pub(crate) fn busy(load: f64, traffic: Traffic) -> RateClient {
    RateClient::new(1_000.0, 500, load, traffic)
}

#[test]
#[ignore = "slow tier"]
fn busy_limits_on_32_nodes_act_as_one_bucket() {
    let goals = [
        (busy(0.95, Traffic::Random), 0.1, RARE_WAITS),
        // Just above the rate, requests beyond a lease wait for the leader's last tokens.
        (busy(1.05, Traffic::Skewed), 2.0, 20.0),
        // A node waits once whenever it finds its lease empty and does not know that the leader's bucket is too.
        (busy(2.0, Traffic::Skewed), 0.5, RARE_WAITS),
        (busy(10.0, Traffic::Skewed), 0.5, 0.0),
        (busy(0.95, Traffic::Shifting), 0.1, 1.2),
        (busy(1.0, Traffic::OnOff), 4.5, 3.5),
        (busy(2.0, Traffic::Spike), 0.5, 5.0),
        (busy(0.7, Traffic::Surge), 3.0, 25.0),
        (busy(0.9, Traffic::Random).no_wait(), 1.0, 0.0),
        (busy(2.0, Traffic::Spike).no_wait(), 15.0, 0.0),
    ];
    assert_accuracy(cluster(32, 20), &goals);
}

#[test]
fn steady_moving_and_pulsed_loads_are_admitted_as_by_one_bucket() {
    let goals = [
        (busy(0.5, Traffic::Random), 0.1, 0.01),
        (RateClient::new(200.0, 100, 0.95, Traffic::Shifting), 0.1, 1.2),
        (RateClient::new(5.0, 20, 1.0, Traffic::Pulse), 2.0, 100.0),
    ];
    assert_accuracy(cluster(4, 20), &goals);
}

#[test]
fn the_leader_decides_a_rate_that_is_too_low_to_divide() {
    let client = |load, traffic| RateClient::new(5.0, 10, load, traffic);
    let goals = [
        (client(2.0, Traffic::InTurn), 0.5, 100.0),
        (client(10.0, Traffic::Random), 0.5, 100.0),
        (client(2.0, Traffic::InTurn).no_wait(), 15.0, 0.0),
    ];
    assert_accuracy(cluster(16, 60), &goals);
}

#[test]
fn one_node_can_use_the_whole_limit() {
    let clients =
        [(1.0, 1), (2.0, 2), (100.0, 100)].map(|(rate, burst)| RateClient::new(rate, burst, 0.9, Traffic::Sticky));
    assert_none_throttled(&cluster(8, 20).with_rates(clients));
    assert_accuracy(cluster(2, 60), &[(RateClient::new(1.0, 1, 0.8, Traffic::Moving), 5.0, 100.0)]);
}

#[test]
#[ignore = "slow tier"]
fn sustained_traffic_on_a_small_bucket_is_rarely_throttled() {
    // Tokens in transit to a node take up much of a burst that is both tiny and refilled in 0.1 s.
    let on_four = [(10.0, 5, 2.0), (20.0, 20, 2.0), (50.0, 5, 5.0), (100.0, 10, 2.0), (100.0, 20, 2.0)];
    for (nodes, limits) in [(4, &on_four[..]), (2, &[(10.0, 5, 2.0), (20.0, 5, 2.0)])] {
        let patterns = [(0.8, Traffic::Random), (1.0, Traffic::Random), (1.0, Traffic::Skewed)];
        let goals = limits.iter().flat_map(|&(rate, burst, throttled_max)| {
            patterns.map(|(load, traffic)| (RateClient::new(rate, burst, load, traffic), throttled_max, 100.0))
        });
        assert_accuracy(cluster(nodes, 60), &goals.collect::<Vec<_>>());
        let steady = limits.iter().map(|&(rate, burst, _)| RateClient::new(rate, burst, 0.8, Traffic::Steady));
        assert_none_throttled(&cluster(nodes, 20).with_rates(steady));
    }
}

#[test]
fn a_small_bucket_is_leased_again_after_an_overload() {
    // All requests wait while the bucket is pooled, which is 11 of the 60 seconds.
    assert_accuracy(cluster(3, 60), &[(RateClient::new(100.0, 25, 0.5, Traffic::Calmed), 0.1, 20.0)]);
}

/// Returns clients with repeated spikes of `load` times the burst, which average 77 % of the rate.
pub(crate) fn frequent_bursts(load: f64) -> [RateClient; 3] {
    [(200.0, 100), (100.0, 200), (20.0, 40)].map(|(rate, burst)| {
        let every_ms = (1.3e3 * load * f64::from(burst) / rate) as u64;
        RateClient::new(rate, burst, load, Traffic::Rounds { every_ms, gap_ms: 1 })
    })
}

#[test]
fn bursts_are_not_throttled_while_the_leader_has_tokens() {
    let limits = [(1.0, 5), (5.0, 5), (1.0, 10), (10.0, 10), (20.0, 20), (10.0, 100)];
    let whole_bursts = limits.into_iter().flat_map(|(rate, burst)| {
        let every_ms = (f64::from(burst) / rate * 1e3) as u64 + 1_500;
        [1, 12].map(|gap_ms| RateClient::new(rate, burst, 1.0, Traffic::Rounds { every_ms, gap_ms }))
    });
    assert_none_throttled(&cluster(4, 40).with_rates(whole_bursts).with_rates(frequent_bursts(0.8)));
}

#[test]
fn nodes_150_ms_from_the_leader_are_not_confined_to_an_equal_share() {
    let mut distant = cluster(4, 40);
    distant.circumstances.latency = Duration::from_millis(73)..=Duration::from_millis(76);
    let goals = [
        (RateClient::new(2.0, 5, 0.8, Traffic::Sticky), 1.1, 100.0),
        (RateClient::new(100.0, 100, 0.8, Traffic::Sticky), 0.1, 5.0),
        (RateClient::new(1.0, 10, 1.0, Traffic::Rounds { every_ms: 12_000, gap_ms: 1 }), 0.0, 100.0),
        (RateClient::new(100.0, 32, 2.0, Traffic::Random).no_wait(), 2.0, 0.0),
    ];
    assert_accuracy(distant, &goals);
}

#[track_caller]
fn assert_fair(nodes: u64, goals: &[(RateClient, f64, f64)], least_served: f64) {
    for (index, outcome) in assert_accuracy(cluster(nodes, 20), goals).iter().enumerate() {
        assert!(
            outcome.least_served >= least_served,
            "{} % on {nodes} nodes: {:?}",
            outcome.least_served,
            goals[index / COPIES]
        );
    }
}

fn small_bursts(bursts: &[u32]) -> Vec<(RateClient, f64, f64)> {
    let patterns = [(2.25, Traffic::InTurn, 1.0), (0.8, Traffic::Calmed, 2.0)];
    let goals = bursts.iter().flat_map(|burst| {
        patterns
            .map(|(load, traffic, throttled_max)| (RateClient::new(100.0, *burst, load, traffic), throttled_max, 100.0))
    });
    goals.collect()
}

#[test]
fn no_node_starves_with_a_small_burst() {
    assert_fair(3, &small_bursts(&[10]), 80.0);
}

#[test]
#[ignore = "slow tier"]
fn no_node_starves_with_any_limit() {
    for nodes in [3, 6] {
        assert_fair(nodes, &small_bursts(&[1, 10, 20]), 80.0);
    }
    for (nodes, rate) in [(2, 100.0), (4, 300.0), (10, 500.0)] {
        let goal =
            |seconds: f64, load, traffic| (RateClient::new(rate, (rate * seconds) as u32, load, traffic), 100.0, 100.0);
        // Leases would take the whole of this burst.
        assert_fair(nodes, &[Traffic::InTurn, Traffic::Random].map(|traffic| goal(0.1, 2.25, traffic)), 80.0);
        let larger = [0.2, 0.5, 1.0].map(|seconds| [1.2, 5.0].map(|load| goal(seconds, load, Traffic::InTurn)));
        assert_fair(nodes, larger.as_flattened(), 25.0);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_large_fleet_defers_its_reports_and_throttles_nothing() {
    let fleet = cluster(400, 12).with_rates([RateClient::new(4_000.0, 8_000, 0.8, Traffic::Steady)]);
    let outcome = verify(&fleet);
    // A node of a small fleet sends at least ten reports a second.
    assert!(outcome.message_rate < 8.0, "{}", outcome.message_rate);
    assert_eq!(outcome.clients[0].throttled.len(), 0);
    assert_none_throttled(&fleet.with_fault(3.0..9.0, Target::Data(1), Fault::Partition).with_fault(
        5.0..6.0,
        Target::Leader,
        Fault::Kill,
    ));
    let surges = RateClient::new(4_000.0, 8_000, 0.5, Traffic::Surge);
    verify(&cluster(400, 12).with_rates([surges, surges.closed()]));
}
