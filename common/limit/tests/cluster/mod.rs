//! Runs the production limiter on a simulated clock and network, and compares it with one ideal bucket.
//!
//! Runs are seeded. A failure prints the scenario that reproduces it.

mod availability;
mod baseline;
mod fairness;
mod gateway;
mod idle;
mod large_fleet;
mod load;
mod scenario;
mod stalls;
mod statistics;
mod world;

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use scenario::{Fault, Scenario, Traffic};
use sluice_limit::{EnforcementPolicy, Isolation, Mode};
use statistics::Outcome;

/// The number of random scenarios in the fast test tier (`FEW`) and the slow one (`MANY`).
const FEW: u64 = 30;
const MANY: u64 = 3_000;

/// The number of runs over which a scenario's results are averaged.
const RUNS: u64 = 4;

/// Runs each scenario and checks that it does not admit too many requests. The two numbers are the maximum percentages of wrongly throttled
/// requests and of requests that wait for the leader.
fn assert_accuracy(goals: &[(Scenario, f64, f64)]) {
    let mut failures = Vec::new();
    for (scenario, refused_max, waited_max) in goals {
        let runs: Vec<_> = (1..=RUNS).map(|seed| world::run(Scenario { seed, ..*scenario })).collect();
        let mean = |of: fn(&Outcome) -> f64| runs.iter().map(of).sum::<f64>() / RUNS as f64;
        let overdraft = runs.iter().map(|run| run.overdraft).fold(0.0, f64::max);
        let (refused, waited, entries) =
            (mean(|run| run.refused_wrongly), mean(|run| run.waited), mean(|run| run.entries));
        let line = format!(
            "{scenario}: overdraft {overdraft:.1}, refused wrongly {refused:.2} % (at first {:.2} %), waited {waited:.3} %, \
             {entries:.0} messages/s",
            mean(|run| run.refused_cold)
        );
        eprintln!("{line}");
        if overdraft > scenario.overdraft_max() + 0.01 || refused > *refused_max || waited > *waited_max {
            failures.push(line);
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn busy(load: f64, traffic: Traffic) -> Scenario {
    Scenario::new(32, 1_000.0, 500, load, traffic)
}

#[test]
fn a_steady_load_is_admitted_as_by_one_bucket() {
    assert_accuracy(&[
        (busy(0.95, Traffic::Random), 0.1, 0.1),
        // Just above the rate, requests beyond a lease wait for the leader's last tokens.
        (busy(1.05, Traffic::Skewed), 2.0, 20.0),
        (busy(2.0, Traffic::Skewed), 0.5, 0.02),
        (busy(10.0, Traffic::Skewed), 0.5, 0.0),
        (Scenario::new(8, 1_000.0, 500, 0.5, Traffic::Random), 0.1, 0.01),
    ]);
}

#[test]
fn a_load_that_moves_or_comes_in_bursts_is_admitted_as_by_one_bucket() {
    assert_accuracy(&[
        (busy(0.95, Traffic::Shifting), 0.1, 1.2),
        (Scenario::new(4, 200.0, 100, 0.95, Traffic::Shifting), 0.1, 1.2),
        (busy(1.0, Traffic::OnOff), 4.5, 3.5),
        (busy(2.0, Traffic::Spike), 0.5, 5.0),
        (busy(0.7, Traffic::Surge), 3.0, 25.0),
    ]);
}

#[test]
fn a_rate_too_low_to_be_shared_is_decided_by_the_coordinator() {
    assert_accuracy(&[
        (Scenario::new(16, 5.0, 10, 2.0, Traffic::InTurn), 0.5, 100.0),
        (Scenario::new(16, 5.0, 10, 10.0, Traffic::Random), 0.5, 100.0),
    ]);
}

#[test]
fn one_request_after_the_other_is_admitted_also_where_the_burst_is_one() {
    let even = |nodes, moves| Scenario::new(nodes, 1.0, 1, 0.8, Traffic::Even { moves });
    assert_accuracy(&[(even(1, false), 0.0, 100.0), (even(2, false), 0.0, 100.0), (even(2, true), 5.0, 100.0)]);
}

#[test]
fn a_burst_that_comes_at_many_nodes_at_once_is_admitted_when_the_bucket_is_full() {
    assert_accuracy(&[(Scenario::new(4, 5.0, 20, 1.0, Traffic::Pulse), 2.0, 100.0)]);
}

#[test]
fn no_wait_mode_stays_within_its_overdraft() {
    let no_wait = |scenario: Scenario| {
        let policy = EnforcementPolicy { mode: Mode::NoWait, ..EnforcementPolicy::default() };
        Scenario { policy, ..scenario }
    };
    assert_accuracy(&[
        (no_wait(busy(0.9, Traffic::Random)), 1.0, 0.0),
        (no_wait(busy(2.0, Traffic::Spike)), 15.0, 0.0),
        (no_wait(Scenario::new(16, 5.0, 10, 2.0, Traffic::InTurn)), 15.0, 0.0),
        (no_wait(Scenario::new(3, 1_000.0, 500, 2.0, Traffic::Random).with(Fault::Crash(2_000))), 3.0, 0.0),
    ]);
}

#[test]
fn an_isolated_node_adds_nothing_to_a_closed_limit() {
    let policy = EnforcementPolicy { isolation: Isolation::Closed, ..EnforcementPolicy::default() };
    let cut = Scenario::new(4, 200.0, 100, 2.0, Traffic::Random).with(Fault::Cut { nodes: 2, ms: 30_000 });
    for seed in 1..=RUNS {
        let outcome = world::run(Scenario { seed, policy, ..cut });
        assert!(outcome.overdraft <= 0.05 * 200.0 * 0.1 + 0.01, "{}", outcome.overdraft);
    }
}

#[test]
fn losing_the_leader_stays_within_the_bound_and_throttles_little() {
    let three = |load| Scenario::new(3, 1_000.0, 500, load, Traffic::Random);
    assert_accuracy(&[
        (three(2.0).with(Fault::Crash(2_000)), 0.5, 1.0),
        (three(0.8).with(Fault::Partition(2_000)), 0.5, 1.0),
        (busy(0.8, Traffic::Skewed).with(Fault::Crash(2_000)), 2.0, 1.0),
        (busy(2.0, Traffic::Skewed).with(Fault::Partition(2_000)), 2.0, 1.0),
        (busy(2.0, Traffic::Skewed).with(Fault::Crash(10_000)), 7.5, 1.0),
        (busy(2.0, Traffic::Skewed).with(Fault::Twice(2_000)), 4.0, 1.0),
        (busy(1.2, Traffic::Waking).with(Fault::Crash(2_000)), 2.0, 3.0),
        (Scenario::new(16, 5.0, 10, 0.5, Traffic::InTurn).with(Fault::Crash(2_000)), 2.0, 100.0),
        (Scenario::new(16, 5.0, 10, 2.0, Traffic::Random).with(Fault::Crash(2_000)), 6.0, 100.0),
    ]);
}

#[test]
fn an_isolated_node_continues_with_its_share() {
    assert_accuracy(&[
        (busy(0.8, Traffic::Skewed).with(Fault::Cut { nodes: 1, ms: 20_000 }), 1.0, 1.0),
        (busy(2.0, Traffic::Skewed).with(Fault::Cut { nodes: 1, ms: 2_000 }), 1.0, 1.0),
        (busy(2.0, Traffic::Skewed).with(Fault::CutAndCrash(2_000)), 6.5, 1.0),
    ]);
}

#[test]
fn a_silent_nodes_reservation_does_not_refill_the_bucket_twice() {
    // At the higher rates, nodes hold leases when one of them is disconnected.
    let limits = [(3, 100.0, 100), (2, 1_000.0, 2_000), (5, 1_000.0, 1_000)];
    let mut goals = Vec::new();
    for (nodes, rate, burst) in limits {
        for ms in [500, 1_000, 2_000, 3_000, 4_000] {
            // The second spike arrives after the node reconnects. Until then, part of the burst is reserved for it.
            let echo = Traffic::Echo(world::FAULT_MS + ms - 50);
            let scenario = Scenario::new(nodes, rate, burst, 0.05, echo).with(Fault::Cut { nodes: 1, ms });
            goals.extend([(scenario, 25.0, 100.0), (scenario.closed(), 100.0, 100.0)]);
        }
    }
    assert_accuracy(&goals);
}

#[test]
fn consumption_survives_the_loss_of_a_node_and_the_leader() {
    let mut goals = Vec::new();
    for (nodes, rate, burst) in
        [(2, 0.003, 100), (3, 0.003, 100), (3, 1.0, 100), (3, 4.0, 400), (8, 0.1, 5), (3, 10.0, 1_000)]
    {
        for fault in [Fault::Together(2_000), Fault::Restarts(1_000)] {
            // Refill is lost until the new leader has recovered.
            let scenario = Scenario::new(nodes, rate, burst, 1.0, Traffic::Emptying).with(fault);
            goals.extend([(scenario, 17.0, 100.0), (scenario.closed(), 25.0, 100.0)]);
        }
    }
    assert_accuracy(&goals);
}

/// Returns a scenario with a random cluster size, limit, traffic pattern and fault.
fn any(seed: u64) -> Scenario {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut one = |of: &[f64]| of[rng.random_range(0..of.len())];
    let (nodes, rate) = (one(&[3.0, 5.0, 8.0, 16.0, 32.0, 64.0]), one(&[1.0, 5.0, 20.0, 100.0, 1_000.0, 5_000.0]));
    let burst = (rate * one(&[0.1, 0.5, 1.0, 2.0, 5.0])).max(1.0);
    let (load, delay, length) =
        (one(&[0.3, 0.8, 1.05, 2.0, 10.0]), one(&[5.0, 5.0, 20.0]), one(&[1.3, 2.0, 4.0, 6.0, 10.0]));
    let drift = one(&[0.0, 0.0001, 0.001]);
    let patterns = [
        Traffic::Random,
        Traffic::InTurn,
        Traffic::Skewed,
        Traffic::Shifting,
        Traffic::OnOff,
        Traffic::Spike,
        Traffic::Surge,
        Traffic::Waking,
    ];
    let ms = (length * 1e3) as u64;
    let faults = [
        Fault::None,
        Fault::Crash(ms),
        Fault::Partition(ms),
        Fault::Cut { nodes: 1, ms: 4 * ms },
        Fault::Cut { nodes: (nodes / 2.0) as u32, ms: 5 * ms },
        Fault::Death(ms),
        Fault::Twice(ms),
        Fault::CutAndCrash(ms),
        Fault::Together(ms),
        Fault::Restarts(ms / 4),
    ];
    let traffic = patterns[rng.random_range(0..patterns.len())];
    let fault = faults[rng.random_range(0..faults.len())];
    let scenario = Scenario::new(nodes as u32, rate, burst as u32, load, traffic).with(fault);
    Scenario { delay_ms: (delay as u64 / 5, delay as u64), drift, seed, ..scenario }
}

/// Returns a random scenario that disconnects nodes under light traffic, with spikes during and shortly after the outage.
fn random_partition(seed: u64) -> Scenario {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut one = |of: &[f64]| of[rng.random_range(0..of.len())];
    let (nodes, rate) = (one(&[2.0, 3.0, 5.0, 8.0]), one(&[20.0, 100.0, 1_000.0, 5_000.0]));
    let burst = (rate * one(&[0.2, 0.5, 1.0, 2.0, 5.0])).max(1.0);
    let load = one(&[0.0001, 0.05, 0.3, 0.8]);
    let ms = rng.random_range(200..7_000);
    let cut = Fault::Cut { nodes: rng.random_range(1..=nodes as u32), ms };
    let scenario = Scenario::new(nodes as u32, rate, burst as u32, load, Traffic::Bursts(ms + 1_500)).with(cut);
    Scenario { seed, seconds: 18, ..scenario }
}

/// Runs one generated scenario per seed in both isolation modes, in parallel, and checks that none admits too many requests.
fn assert_within_limit(seeds: impl Iterator<Item = u64> + Clone + Send, any: fn(u64) -> Scenario) {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let failures: Vec<_> = std::thread::scope(|scope| {
        let part = |core| {
            let seeds = seeds.clone().skip(core).step_by(cores);
            scope.spawn(move || {
                let scenarios = seeds.map(any).flat_map(|scenario| [scenario, scenario.closed()]);
                scenarios.filter_map(violation).collect::<Vec<_>>()
            })
        };
        let running: Vec<_> = (0..cores).map(part).collect();
        running.into_iter().flat_map(|part| part.join().unwrap()).collect()
    });
    assert!(failures.is_empty(), "{} missed:\n{}", failures.len(), failures.join("\n"));
}

/// Runs a scenario, and returns a failure message if it exceeds its overdraft limit or leases more than the rate.
fn violation(scenario: Scenario) -> Option<String> {
    let outcome = world::run(scenario);
    // Allow for the extra refill of a fast clock until the node's next report.
    let drifted = scenario.drift * scenario.rate * (1.0 + scenario.outage_s());
    let is_within_limit = outcome.overdraft <= scenario.overdraft_max() + drifted + 0.01 && outcome.rate_excess == 0.0;
    (!is_within_limit).then(|| {
        let most = scenario.overdraft_max();
        format!(
            "{scenario:?}: overdraft {:.1} of {most:.1}, {:.1} a second too much",
            outcome.overdraft, outcome.rate_excess
        )
    })
}

#[test]
fn an_idle_bucket_leaves_no_state() {
    let scenarios = [
        busy(0.9, Traffic::Random),
        busy(2.0, Traffic::Skewed).with(Fault::Crash(2_000)),
        Scenario::new(16, 5.0, 10, 2.0, Traffic::InTurn).with(Fault::Cut { nodes: 3, ms: 8_000 }),
        Scenario::new(3, 100.0, 500, 0.8, Traffic::Surge),
    ];
    for scenario in scenarios {
        assert!(!world::retains_state(scenario), "{scenario}");
    }
}

#[test]
fn random_faults_stay_within_the_admission_limit() {
    assert_within_limit(0..FEW, any);
    // Regression seeds: refunding a silent node's reservation must not overflow the bucket.
    assert_within_limit([1_150, 1_405, 1_806, 2_177, 2_188, 2_711, 2_877, 4_225, 4_297].into_iter(), random_partition);
}

#[test]
#[ignore = "slow tier"]
fn thousands_of_random_faults_stay_within_the_admission_limit() {
    assert_within_limit(FEW..MANY, any);
    assert_within_limit(0..MANY, random_partition);
}
