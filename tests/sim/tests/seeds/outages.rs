//! Rate limits while data nodes cannot reach a leader. Each outage starts at 8 s.

use sluice_sim::{Fault, RateClient, Scenario, Target, Traffic};

use crate::{
    accuracy::{assert_accuracy, busy, cluster, frequent_bursts},
    guarantees::assert_none_throttled,
    verify,
};

fn election(nodes: u64) -> Scenario {
    Scenario::new(nodes, 40).with_fault(8.0..10.5, Target::Leader, Fault::Kill)
}

fn two_elections(nodes: u64) -> Scenario {
    election(nodes).with_fault(11.0..40.0, Target::Leader, Fault::Kill)
}

fn isolated_leader(nodes: u64) -> Scenario {
    Scenario::new(nodes, 40).with_fault(8.0..16.0, Target::Leader, Fault::Partition)
}

fn no_control_plane(nodes: u64, seconds: f64) -> Scenario {
    // The election takes the last two seconds.
    Scenario::new(nodes, 40).with_fault(8.0..6.0 + seconds, Target::AllControl, Fault::Kill)
}

fn partition(nodes: u64, target: Target, seconds: f64) -> Scenario {
    cluster(nodes, 40).with_fault(8.0..8.0 + seconds, target, Fault::Partition)
}

fn election_without_a_node(nodes: u64) -> Scenario {
    election(nodes).with_fault(7.0..27.0, Target::Data(1), Fault::Partition)
}

fn assert_shares_are_served(outages: impl IntoIterator<Item = Scenario>) {
    let steady = [(500.0, 500, 0.04), (100.0, 100, 0.09), (10.0, 10, 0.3), (100.0, 100, 0.75), (10.0, 10, 0.75)];
    let steady = steady.map(|(rate, burst, load)| RateClient::new(rate, burst, load, Traffic::Steady));
    // The second round arrives in the outage.
    let rounds = Traffic::Rounds { every_ms: 8_000, gap_ms: 3 };
    let bursty = [RateClient::new(5.0, 20, 0.8, rounds), RateClient::new(100.0, 200, 0.7, rounds)];
    for outage in outages {
        assert_none_throttled(&outage.with_rates(steady).with_rates(bursty));
    }
}

#[test]
fn an_outage_does_not_throttle_a_client_within_its_shares() {
    assert_shares_are_served([election(2), partition(4, Target::Data(1), 10.0)]);
}

#[test]
#[ignore = "slow tier"]
fn no_kind_of_outage_throttles_a_client_within_its_shares() {
    for nodes in [2, 4] {
        assert_shares_are_served(
            [election, two_elections, isolated_leader, election_without_a_node].map(|outage| outage(nodes)),
        );
        assert_shares_are_served([no_control_plane(nodes, 20.0), partition(nodes, Target::Data(1), 4.0)]);
    }
}

#[test]
#[ignore = "slow tier"]
fn frequent_bursts_are_not_throttled_during_or_after_a_partition() {
    let partitions = [(Target::AllData, 2.0), (Target::AllData, 8.0), (Target::Data(1), 8.0)];
    for (target, seconds) in partitions {
        assert_none_throttled(
            &partition(4, target, seconds).with_rates(frequent_bursts(0.4)).with_rates(frequent_bursts(0.6)),
        );
    }
}

#[test]
fn repeated_stalls_do_not_throttle_a_client_within_its_shares() {
    let clients =
        [(2.0, 5), (5.0, 10), (20.0, 40)].map(|(rate, burst)| RateClient::new(rate, burst, 0.8, Traffic::Steady));
    for (ms, gap_ms) in [(400, 300), (900, 300), (1_500, 500), (3_000, 1_000)] {
        for target in [Target::Leader, Target::Data(1)] {
            assert_none_throttled(&cluster(2, 30).with_rates(clients).with_fault(
                8.0..30.0,
                target,
                Fault::Stalls { ms, gap_ms },
            ));
        }
    }
}

#[test]
fn later_requests_do_not_starve_one_that_waits_on_a_slow_link() {
    // Each node gets about one request per round trip.
    for round_trip_ms in [353, 373, 400] {
        let scenario = cluster(3, 30).with_rates([RateClient::new(10.0, 30, 0.8, Traffic::Steady); 8]);
        assert_none_throttled(&scenario.with_fault(8.0..30.0, Target::Leader, Fault::SlowLink { round_trip_ms }));
    }
}

#[test]
fn an_isolated_node_adds_nothing_to_a_closed_limit() {
    for seconds in [1.0, 4.0, 25.0] {
        // One spike arrives just before the node reconnects, and one just after.
        let echo = RateClient::new(100.0, 100, 0.3, Traffic::Echo(7_950 + (seconds * 1e3) as u64));
        let clients = [RateClient::new(200.0, 100, 2.0, Traffic::Random).closed(), echo.closed()];
        for outcome in verify(&partition(3, Target::Data(1), seconds).with_rates(clients)).clients {
            assert!(outcome.excess <= 1.0, "{seconds} s: {}", outcome.excess);
        }
    }
}

#[test]
fn tokens_borrowed_in_an_outage_are_deducted_exactly_once() {
    // The bucket hardly refills. Its 100 tokens cover two and a half rounds, of which the second arrives in the outage.
    let client = RateClient::new(0.001, 100, 0.4, Traffic::Rounds { every_ms: 8_000, gap_ms: 3 });
    for outage in [election(2), two_elections(2), partition(2, Target::AllData, 2.0)] {
        let admitted = verify(&outage.clone().with_rates([client])).clients[0].admitted;
        assert!(admitted.abs_diff(100) <= 1, "{admitted} were admitted: {outage:?}");
    }
}

#[test]
fn consumption_survives_the_loss_of_a_node_and_the_leader() {
    let limits = [(0.003, 100), (1.0, 100), (4.0, 400), (0.1, 5), (10.0, 1_000)];
    let clients = limits.map(|(rate, burst)| RateClient::new(rate, burst, 1.0, Traffic::Emptying).closed());
    let together = election(3).with_fault(8.0..40.0, Target::Data(1), Fault::Kill);
    let after_restarts = (1..=3).fold(election(3), |scenario, number| {
        let at = 4.0 + number as f64;
        scenario.with_fault(at..at + 0.1, Target::Data(number), Fault::Kill)
    });
    for outage in [together, after_restarts] {
        for (client, outcome) in clients.iter().zip(verify(&outage.with_rates(clients)).clients) {
            let backup_lag = (0.5 * client.rate).max(f64::from(client.burst) / 100.0);
            assert!(outcome.excess <= backup_lag, "{client:?}: {}", outcome.excess);
        }
    }
}

#[test]
fn a_closed_limit_counts_what_nodes_used_before_a_restart_and_a_later_handover() {
    let limits = [(20.0, 100), (20.0, 40), (10.0, 10), (100.0, 40), (4.0, 400)];
    let patterns = [(1.05, Traffic::Surge), (1.05, Traffic::Steady), (2.0, Traffic::Steady)];
    let clients = limits
        .into_iter()
        .flat_map(|(rate, burst)| patterns.map(|(load, traffic)| RateClient::new(rate, burst, load, traffic).closed()));
    let restarts = (1..=3).fold(Scenario::new(3, 24).with_rates(clients), |scenario, number| {
        let at = 8.0 + number as f64;
        scenario.with_fault(at..at + 0.1, Target::Data(number), Fault::Stop)
    });
    verify(&restarts.with_fault(15.4..15.5, Target::Leader, Fault::HandOver));
}

#[test]
fn an_idle_bucket_leaves_no_state() {
    let limits = [(5.0, 10, 2.0), (100.0, 200, 0.8), (100.0, 50, 2.0)];
    let clients = limits.map(|(rate, burst, load)| RateClient::new(rate, burst, load, Traffic::Until(12_000)));
    for (target, fault) in
        [(Target::Leader, Fault::Kill), (Target::Data(1), Fault::Partition), (Target::Data(1), Fault::Pause)]
    {
        let outcome = verify(&cluster(3, 45).with_rates(clients).with_fault(8.0..13.0, target, fault));
        assert_eq!(outcome.buckets, 0, "{target:?}: {fault:?}");
    }
}

#[test]
#[ignore = "slow tier"]
fn an_outage_throttles_little_more_than_one_bucket() {
    let skewed = |load| busy(load, Traffic::Skewed);
    let overload = busy(2.0, Traffic::Random);
    assert_accuracy(election(3), &[(overload, 0.5, 1.0), (overload.no_wait(), 3.0, 0.0)]);
    assert_accuracy(isolated_leader(3), &[(busy(0.8, Traffic::Random), 0.5, 1.0)]);
    assert_accuracy(election(32), &[(skewed(0.8), 2.0, 1.0), (busy(1.2, Traffic::Waking), 2.0, 3.0)]);
    assert_accuracy(isolated_leader(32), &[(skewed(2.0), 2.0, 1.0)]);
    assert_accuracy(two_elections(32), &[(skewed(2.0), 4.0, 1.0)]);
    assert_accuracy(partition(32, Target::Data(1), 20.0), &[(skewed(0.8), 1.0, 1.0), (skewed(2.0), 1.0, 1.0)]);
    assert_accuracy(election_without_a_node(32), &[(skewed(2.0), 6.5, 1.0)]);
    let low = |load, traffic| RateClient::new(5.0, 10, load, traffic);
    assert_accuracy(election(16), &[(low(0.5, Traffic::InTurn), 2.0, 100.0), (low(2.0, Traffic::Random), 6.0, 100.0)]);
    assert_accuracy(no_control_plane(32, 10.0), &[(skewed(2.0), 7.5, 1.0)]);
}
