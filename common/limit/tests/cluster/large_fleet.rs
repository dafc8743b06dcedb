//! Busy nodes that defer their reports, on a bucket with enough nodes for running totals.

use sluice_limit::timing::{HEARTBEAT_PAUSE_MAX, heartbeat_pause};

use super::{
    any, assert_accuracy, assert_within_limit, random_partition,
    scenario::{Fault, Scenario, Traffic},
    world,
};

const NODES: u32 = 40;

fn deferring(scenario: Scenario) -> Scenario {
    Scenario { nodes: NODES, heartbeat_pause: HEARTBEAT_PAUSE_MAX, ..scenario }
}

fn fleet(burst: u32, load: f64, traffic: Traffic) -> Scenario {
    deferring(Scenario::new(NODES, 800.0, burst, load, traffic))
}

#[test]
fn an_uncontended_limit_needs_under_half_of_the_messages() {
    for traffic in [Traffic::Steady, Traffic::Random] {
        let [small, large] = [100, 1_000].map(|nodes| {
            let outcome = world::run(Scenario { heartbeat_pause: heartbeat_pause(nodes), ..fleet(800, 0.8, traffic) });
            outcome.entries + 2.0 * outcome.heartbeats * f64::from(NODES)
        });
        assert!(large < small / 2.0, "{traffic:?}: {small} and {large} messages per second");
    }
}

#[test]
fn deferred_reports_throttle_few_requests_needlessly() {
    assert_accuracy(&[
        (fleet(800, 0.95, Traffic::Random), 0.1, 0.5),
        (fleet(400, 0.9, Traffic::Shifting), 0.1, 4.0),
        // This burst is too small for deferred reports. A small fleet throttles 0.6 %.
        (fleet(200, 0.9, Traffic::Shifting), 1.0, 8.0),
        (fleet(800, 0.5, Traffic::Surge), 5.0, 45.0),
        (fleet(800, 2.0, Traffic::Random), 0.5, 0.1),
    ]);
}

#[test]
fn an_outage_does_not_throttle_a_steady_client_of_deferring_nodes() {
    for fault in [Fault::Crash(2_000), Fault::Partition(2_000), Fault::Cut { nodes: 5, ms: 10_000 }] {
        assert_eq!(world::run(fleet(800, 0.8, Traffic::Steady).with(fault)).throttled, 0, "{fault:?}");
    }
}

#[test]
fn deferring_nodes_stay_within_the_admission_limit() {
    assert_within_limit(0..8, |seed| deferring(random_partition(seed)));
}

#[test]
#[ignore = "slow tier"]
fn deferring_nodes_stay_within_the_admission_limit_in_many_random_faults() {
    assert_within_limit(0..100, |seed| deferring(any(seed)));
    assert_within_limit(8..200, |seed| deferring(random_partition(seed)));
}
