//! Idle nodes that skip heartbeats, as in a large fleet.

use sluice_limit::timing::{HEARTBEAT_PAUSE_MAX, heartbeat_pause};

use super::{
    FEW, MANY, any, assert_within_limit, random_partition,
    scenario::{Fault, Scenario, Traffic},
    world,
};

fn pausing(scenario: Scenario) -> Scenario {
    Scenario { heartbeat_pause: HEARTBEAT_PAUSE_MAX, ..scenario }
}

#[test]
fn an_idle_fleet_of_1000_nodes_sends_a_fifth_of_the_heartbeats() {
    let heartbeats = [100, 1_000].map(|nodes| {
        let idle = Scenario::new(4, 100.0, 100, 0.0, Traffic::Random);
        world::run(Scenario { heartbeat_pause: heartbeat_pause(nodes), seconds: 60, ..idle }).heartbeats
    });
    assert!(heartbeats[0] > 9.9 && heartbeats[1] < 2.1, "{heartbeats:?}");
}

#[test]
fn no_share_is_reserved_for_a_pausing_node() {
    // One node needs almost the whole rate, while the others are idle.
    for (rate, burst) in [(2.0, 2), (100.0, 100)] {
        let scenario = pausing(Scenario::new(16, rate, burst, 0.9, Traffic::Even { moves: false }));
        assert_eq!(world::run(scenario).throttled, 0, "{scenario}");
    }
}

#[test]
fn a_client_that_wakes_pausing_nodes_in_an_outage_is_not_throttled() {
    let client = pausing(Scenario::new(4, 5.0, 20, 0.8, Traffic::Rounds { every_ms: 8_000, gap_ms: 3 }));
    for fault in [Fault::Crash(2_000), Fault::Partition(2_000), Fault::Cut { nodes: 1, ms: 10_000 }] {
        for seed in 1..=4 {
            assert_eq!(world::run(Scenario { seed, ..client.with(fault) }).throttled, 0, "{fault:?}, seed {seed}");
        }
    }
}

#[test]
fn pausing_nodes_stay_within_the_admission_limit() {
    assert_within_limit(0..FEW / 2, |seed| pausing(any(seed)));
    assert_within_limit(0..FEW, |seed| pausing(random_partition(seed)));
    // Regression seeds: tokens that a deferred report states as used must not be refunded later.
    assert_within_limit([226, 289].into_iter(), |seed| pausing(random_partition(seed)));
    // Nor must the refill of a bucket that is full with the grants in transit.
    assert_within_limit([1_549].into_iter(), |seed| pausing(random_partition(seed)));
}

#[test]
#[ignore = "slow tier"]
fn pausing_nodes_stay_within_the_admission_limit_in_many_random_faults() {
    assert_within_limit(FEW / 2..400, |seed| pausing(any(seed)));
    assert_within_limit(FEW..MANY, |seed| pausing(random_partition(seed)));
}
