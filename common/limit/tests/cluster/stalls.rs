//! A leader or a network that stalls repeatedly loses no tokens, whether the nodes wait for it or time out.

use super::{
    scenario::{Fault, Scenario, Stalls, Traffic},
    world,
};

/// Returns small limits, which depend on grants, under stalls of the given lengths and gaps.
fn scenarios(load: f64, patterns: &[(u64, u64)], has_long_timeout: bool) -> Vec<Scenario> {
    let stalls = patterns.iter().flat_map(|&(ms, gap_ms)| {
        let round_trip_ms = if has_long_timeout { ms } else { 0 };
        [true, false].map(|stops_leader| Fault::Stalls(Stalls { ms, gap_ms, stops_leader, round_trip_ms }))
    });
    let limits = [(2, 2.0, 5), (2, 5.0, 10), (4, 20.0, 40)];
    let clients = limits.map(|(nodes, rate, burst)| Scenario::new(nodes, rate, burst, load, Traffic::Steady));
    stalls.flat_map(|fault| clients.map(|client| client.with(fault))).collect()
}

const SHORT: [(u64, u64); 2] = [(400, 300), (900, 300)];
/// These outlast the longest timeout.
const LONG: [(u64, u64); 2] = [(1_500, 500), (3_000, 1_000)];

fn all_scenarios(load: f64) -> impl Iterator<Item = Scenario> {
    [true, false]
        .into_iter()
        .flat_map(move |has_long_timeout| scenarios(load, &[SHORT, LONG].concat(), has_long_timeout))
}

#[test]
fn repeated_stalls_do_not_throttle_a_client_within_its_share() {
    for scenario in all_scenarios(0.8) {
        assert_eq!(world::run(scenario).throttled, 0, "{scenario}");
    }
}

#[test]
fn a_limit_is_exact_while_the_nodes_wait_through_the_stalls() {
    for scenario in scenarios(0.8, &SHORT, true) {
        assert_eq!(world::run(scenario.closed()).throttled, 0, "{scenario}");
        let overdraft = world::run(Scenario { load: 3.0, ..scenario }).overdraft;
        assert!(overdraft <= scenario.with(Fault::None).overdraft_max(), "{scenario}: {overdraft}");
    }
}

#[test]
fn repeated_stalls_stay_within_the_admission_limit() {
    for scenario in all_scenarios(3.0).flat_map(|scenario| [scenario, scenario.closed()]) {
        let overdraft = world::run(scenario).overdraft;
        assert!(overdraft <= scenario.overdraft_max(), "{scenario}: {overdraft}");
    }
}
