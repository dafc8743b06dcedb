//! However often links stall for up to 2 s, the cluster admits at most `2 × burst + rate × (t + 15)` requests in any `t` seconds.
//!
//! The simulation counts each stall as an outage, and its allowance for outages grows with their length. These tests therefore compare the
//! admitted requests with the manual's formula themselves.

use sluice_sim::{Fault, RateClient, Target, Traffic};

use crate::{accuracy::cluster, verify};

/// Rates and bursts, from a bucket of one token to one that holds five seconds.
const LIMITS: [(f64, u32); 5] = [(2.0, 1), (10.0, 1), (10.0, 10), (10.0, 50), (40.0, 40)];
/// The seconds of refill that stalls may add in total.
const EXTRA_SECONDS: f64 = 15.0;

/// Sends three times each rate through two data nodes, and checks the bound. Returns each client's most requests beyond `burst + rate × t`.
#[track_caller]
fn assert_bounded(limits: &[(f64, u32)], seconds: u32, target: Target, fault: Fault) -> Vec<f64> {
    let clients = limits.iter().map(|(rate, burst)| RateClient::new(*rate, *burst, 3.0, Traffic::Steady));
    let scenario = cluster(2, seconds.into()).with_rates(clients).with_fault(0.0..seconds.into(), target, fault);
    let outcomes = verify(&scenario).clients;
    for ((rate, burst), outcome) in limits.iter().zip(&outcomes) {
        let case = format!("{rate} a second, burst {burst}, {target:?}, {fault:?}");
        let excess_max = f64::from(*burst) + rate * EXTRA_SECONDS;
        assert!(
            outcome.excess <= excess_max,
            "{:.0} extra requests, but {excess_max} are allowed: {case}",
            outcome.excess
        );
        // A cluster that rejected most requests would meet the bound too. A burst of one loses the refill of each wait.
        let used_part = outcome.admitted as f64 / (rate * f64::from(seconds));
        assert!(*burst == 1 || used_part > 0.8, "only {used_part:.2} of the rate was admitted: {case}");
    }
    outcomes.iter().map(|outcome| outcome.excess).collect()
}

#[test]
fn a_stalling_link_does_not_raise_the_rate() {
    let extra = assert_bounded(&[(10.0, 10)], 120, Target::Data(1), Fault::Stalls { ms: 1_200, gap_ms: 100 });
    assert!(extra[0] <= 20.0, "only the last stalls may be unpaid");
}

#[test]
#[ignore = "slow tier"]
fn ten_minutes_of_stalls_do_not_raise_any_rate() {
    let mut largest_excess = 0.0;
    // The shortest gaps leave a node time for only a few messages.
    for (ms, gap_ms) in [(500, 300), (900, 1), (1_200, 100), (1_500, 20), (2_000, 10), (2_000, 500)] {
        for target in [Target::Data(1), Target::AllData] {
            let extra = assert_bounded(&LIMITS, 600, target, Fault::Stalls { ms, gap_ms });
            largest_excess = extra.into_iter().fold(largest_excess, f64::max);
        }
    }
    assert!(largest_excess > 10.0, "no stall made a node fall back to its share");
}

#[test]
#[ignore = "slow tier"]
fn an_hour_of_released_leases_does_not_raise_the_rate() {
    assert_bounded(&[(40.0, 40)], 3_600, Target::Data(1), Fault::Stalls { ms: 2_000, gap_ms: 500 });
}

/// On this link every token request times out, as in a stall that never ends. The leader still gets the reports.
#[test]
#[ignore = "slow tier"]
fn ten_minutes_on_a_link_slower_than_the_timeout_do_not_raise_any_rate() {
    for target in [Target::Data(1), Target::AllData] {
        assert_bounded(&LIMITS, 600, target, Fault::SlowLink { round_trip_ms: 1_100 });
    }
}
