//! Quiet and bursty clients that stay within their limit are never throttled.

use sluice_limit::{EnforcementPolicy, Mode};

use super::{
    RUNS, assert_accuracy,
    scenario::{Fault, Scenario, Traffic},
    world,
};

fn assert_none_throttled(scenarios: impl IntoIterator<Item = Scenario>) {
    let runs = scenarios.into_iter().flat_map(|scenario| (1..=RUNS).map(move |seed| Scenario { seed, ..scenario }));
    let failures = runs.filter_map(|scenario| {
        let outcome = world::run(scenario);
        (outcome.throttled > 0).then(|| format!("{scenario}, seed {}: {} throttled", scenario.seed, outcome.throttled))
    });
    let failures: Vec<_> = failures.collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

const OUTAGES: [Fault; 6] = [
    Fault::Crash(2_000),
    Fault::Crash(20_000),
    Fault::Partition(2_000),
    Fault::Twice(2_000),
    Fault::Cut { nodes: 1, ms: 10_000 },
    Fault::CutAndCrash(2_000),
];

#[test]
fn a_quiet_client_is_not_throttled_by_an_outage() {
    let clients = [(2, 500.0, 500, 0.04), (4, 500.0, 1_000, 0.04), (2, 100.0, 100, 0.09), (3, 10.0, 10, 0.3)];
    let clients = clients.map(|(nodes, rate, burst, load)| Scenario::new(nodes, rate, burst, load, Traffic::Steady));
    let faults = OUTAGES.into_iter().chain([Fault::Together(2_000)]);
    assert_none_throttled(faults.flat_map(|fault| clients.map(|client| client.with(fault))));
}

#[test]
fn a_steady_client_near_its_share_is_not_throttled_by_an_outage() {
    let limits = [(2, 100.0, 100), (4, 500.0, 500), (2, 10.0, 5), (4, 10.0, 10)];
    let clients = limits.map(|(nodes, rate, burst)| Scenario::new(nodes, rate, burst, 0.75, Traffic::Steady));
    assert_none_throttled(OUTAGES.into_iter().flat_map(|fault| clients.map(|client| client.with(fault))));
}

#[test]
fn sustained_traffic_on_a_small_bucket_is_rarely_throttled() {
    let limits =
        [(4, 10.0, 5), (2, 10.0, 5), (2, 20.0, 5), (4, 20.0, 20), (4, 50.0, 5), (4, 100.0, 10), (4, 100.0, 20)];
    let clients = |traffic| limits.map(|(nodes, rate, burst)| Scenario::new(nodes, rate, burst, 0.8, traffic));
    // Tokens in transit to a node take up much of a burst that is both tiny and refilled in 0.1 s.
    let refused_max = |client: &Scenario| if (client.rate, client.burst) == (50.0, 5) { 5.0 } else { 2.0 };
    for (load, traffic) in [(0.8, Traffic::Random), (1.0, Traffic::Random), (1.0, Traffic::Skewed)] {
        assert_accuracy(&clients(traffic).map(|client| (Scenario { load, ..client }, refused_max(&client), 100.0)));
    }
    assert_none_throttled(clients(Traffic::Steady));
}

#[test]
fn a_small_bucket_is_leased_again_after_an_overload() {
    // All requests wait while the bucket is pooled, which is 11 of the 60 seconds.
    assert_accuracy(&[(Scenario { seconds: 60, ..Scenario::new(3, 100.0, 25, 0.5, Traffic::Calmed) }, 0.1, 20.0)]);
}

#[test]
fn distant_no_wait_nodes_retain_their_leases_on_a_small_bucket() {
    let policy = EnforcementPolicy { mode: Mode::NoWait, ..EnforcementPolicy::default() };
    let scenario = Scenario { policy, delay_ms: (74, 76), ..Scenario::new(4, 100.0, 32, 2.0, Traffic::Random) };
    assert_accuracy(&[(scenario, 2.0, 0.0)]);
}

#[test]
fn a_bursty_client_within_its_share_is_not_throttled_by_an_outage() {
    // The second round arrives while there is no leader.
    let rounds = Traffic::Rounds { every_ms: 8_000, gap_ms: 3 };
    let clients = [(4, 5.0, 20, 0.8), (2, 100.0, 200, 0.7)];
    let clients = clients.map(|(nodes, rate, burst, load)| Scenario::new(nodes, rate, burst, load, rounds));
    assert_none_throttled(OUTAGES.into_iter().flat_map(|fault| clients.map(|client| client.with(fault))));
}

/// Returns scenarios with repeated spikes of `load` times the burst limit, which average 77 % of the rate limit.
fn frequent_bursts(load: f64) -> [Scenario; 3] {
    [(4, 200.0, 100), (2, 100.0, 200), (4, 20.0, 40)].map(|(nodes, rate, burst)| {
        let every_ms = (1.3e3 * load * f64::from(burst) / rate) as u64;
        Scenario::new(nodes, rate, burst, load, Traffic::Rounds { every_ms, gap_ms: 1 })
    })
}

#[test]
fn frequent_bursts_are_not_throttled_while_the_leader_has_tokens() {
    assert_none_throttled(frequent_bursts(0.8));
}

#[test]
fn frequent_bursts_are_not_throttled_during_or_after_a_partition() {
    let reconnects = [(2_000, 400), (8_000, 0), (8_000, 400)].map(|(ms, gap_ms)| Fault::Reconnects { ms, gap_ms });
    let faults = reconnects.into_iter().chain([Fault::Cut { nodes: 1, ms: 8_000 }, Fault::Partition(8_000)]);
    let clients = [frequent_bursts(0.4), frequent_bursts(0.6)].concat();
    let scenarios = faults.flat_map(|fault| clients.iter().map(move |client| client.with(fault)));
    assert_none_throttled(scenarios.map(|scenario| Scenario { seconds: 24, ..scenario }));
}

#[test]
fn a_small_burst_sent_to_the_nodes_in_turn_is_admitted_in_full() {
    let limits = [(1.0, 5), (5.0, 5), (1.0, 10), (10.0, 10), (20.0, 20), (10.0, 100)];
    assert_none_throttled(limits.into_iter().flat_map(|(rate, burst)| {
        let every_ms = (f64::from(burst) / rate * 1e3) as u64 + 1_500;
        [1, 12].map(|gap_ms| Scenario::new(4, rate, burst, 1.0, Traffic::Rounds { every_ms, gap_ms }))
    }));
}

#[test]
fn nodes_150_ms_from_the_leader_are_not_confined_to_an_equal_share() {
    let distant = |scenario: Scenario| Scenario { delay_ms: (74, 76), ..scenario };
    let one_node = |rate, burst| Scenario::new(4, rate, burst, 0.8, Traffic::Even { moves: false });
    assert_accuracy(&[(distant(one_node(2.0, 5)), 1.1, 100.0), (distant(one_node(100.0, 100)), 0.1, 5.0)]);
    assert_none_throttled([distant(Scenario::new(4, 1.0, 10, 1.0, Traffic::Rounds { every_ms: 12_000, gap_ms: 1 }))]);
}

#[test]
fn tokens_borrowed_in_an_outage_are_deducted_exactly_once() {
    // The bucket hardly refills. Its 100 tokens cover two and a half rounds, of which the second arrives in the outage.
    let client = Scenario::new(2, 0.001, 100, 0.4, Traffic::Rounds { every_ms: 8_000, gap_ms: 3 });
    for fault in [Fault::Crash(2_000), Fault::Twice(2_000), Fault::Cut { nodes: 2, ms: 2_000 }] {
        let outcome = world::run(client.with(fault));
        assert!(outcome.throttled.abs_diff(5 * 40 - 100) <= 1, "{fault:?}: {outcome:?}");
    }
}
