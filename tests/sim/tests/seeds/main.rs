//! Runs the simulation with many seeds. To replay one and print its events:
//! `SEED=7 cargo test -p sluice-sim --test seeds -- --nocapture the_seed_from_the_environment`.

mod accuracy;
mod guarantees;
mod mutations;
mod outages;
mod processes;
mod progress;
mod revocations;
mod slow_links;
mod stalls;
mod telemetry;

use std::{env, path::Path, thread, time::Duration};

use sluice_sim::{Circumstances, Outcome, Report, Scenario, Telling, run, run_scenario};

use self::processes::{CHILD, SEED, hold, ran};

/// The number of seeds in the fast test tier.
const FEW: u64 = 6;
/// The number of seeds in the slow test tier, unless `SLUICE_SIM_SEEDS` overrides it.
const MANY: u64 = 3_000;

/// The real time after which a run is considered hung.
const HANGS_AFTER: Duration = Duration::from_secs(180);

fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build()
}

/// Calls `simulate` on a new thread, with a temporary directory.
fn on_new_thread<T: Send + 'static>(simulate: impl FnOnce(&Path) -> anyhow::Result<T> + Send + 'static) -> T {
    let memory = Path::new("/dev/shm");
    let home = if memory.is_dir() { tempfile::tempdir_in(memory) } else { tempfile::tempdir() }.unwrap();
    thread::spawn(move || simulate(home.path())).join().unwrap().unwrap()
}

/// Runs one simulation with random faults in this process.
fn in_process(seed: u64, verbosity: Telling, adjust: impl FnOnce(&mut Circumstances) + Send + 'static) -> Report {
    on_new_thread(move |home| run(seed, verbosity, adjust, home, runtime))
}

/// Runs a scenario, and fails if it violates an invariant or a guarantee. `SEED` selects another seed, and prints the events.
#[track_caller]
fn verify(scenario: &Scenario) -> Outcome {
    let seed = env::var(SEED).ok().map(|seed| seed.parse().unwrap());
    let verbosity = if seed.is_some() { Telling::Everything } else { Telling::Quiet };
    let copy = scenario.clone();
    let outcome = on_new_thread(move |home| run_scenario(seed.unwrap_or(1), verbosity, |_| copy, home, runtime));
    if let Some(violation) = &outcome.report.violation {
        panic!("{}: {}\n{scenario:?}", violation.invariant, violation.what);
    }
    outcome
}

#[test]
fn the_seed_from_the_environment_violates_no_invariant() {
    let Ok(seed) = env::var(SEED) else { return };
    let is_child = env::var(CHILD).is_ok();
    if is_child {
        thread::spawn(|| {
            thread::sleep(HANGS_AFTER);
            eprintln!("the run does not come to its end");
            std::process::exit(3);
        });
    }
    let verbosity = if is_child { Telling::Quiet } else { Telling::Everything };
    let report = in_process(seed.parse().unwrap(), verbosity, |_| {});
    eprintln!("{}", processes::line(&report));
    if let Some(violation) = report.violation {
        for line in &violation.before {
            eprintln!("  {line}");
        }
        panic!("SEED={seed} breaks {} at {:?}: {}", violation.invariant, violation.at, violation.what);
    }
}

#[test]
fn one_seed_run_twice_gives_the_same_trace_and_another_seed_another_one() {
    let prints: Vec<String> = [3, 3, 4].into_iter().map(|seed| ran(seed).unwrap()).collect();
    assert_eq!(prints[0], prints[1]);
    assert_ne!(prints[0], prints[2]);
}

#[test]
fn a_few_seeds_hold() {
    hold(1..=FEW);
}

/// In this seed, a stall delays the token of a request that another bucket's timeout rejects after 53 ms.
#[test]
fn a_token_that_arrives_after_its_request_was_rejected_counts_as_delayed() {
    hold(303_288_447..=303_288_447);
}

/// In this seed, the leader releases the tokens of a stopping node long before its process ends.
#[test]
fn the_exception_for_a_stopped_node_applies_from_the_start_of_its_stop() {
    hold(60_355..=60_355);
}

/// In this seed, the leader changes before it has recorded the only data node as serving.
#[test]
fn a_new_leader_uses_the_backups_of_a_node_that_it_did_not_expect() {
    hold(60_687..=60_687);
}

/// In this seed, a restarted node needs four seconds to resend two saved batches, and then the leader fails.
#[test]
fn a_request_gets_its_overdraft_after_waiting_for_saved_batches() {
    hold(60_642..=60_642);
}

/// In this seed, a burst starts just after a report of a lease that was idle while the bucket was full.
#[test]
fn refill_that_a_full_bucket_discarded_is_not_refunded_during_a_burst() {
    hold(585_108_959..=585_108_959);
}

/// In this seed, a node restarts, and the leader changes while the bucket is below its backup.
#[test]
fn a_new_leader_assumes_that_a_closed_bucket_drifted_below_its_backup() {
    hold(585_109_819..=585_109_819);
}

#[test]
#[ignore = "slow tier"]
fn thousands_of_seeds_hold() {
    let count = env::var("SLUICE_SIM_SEEDS").map_or(MANY, |count| count.parse().unwrap());
    let from = env::var("SLUICE_SIM_FROM").map_or(1_000, |from| from.parse().unwrap());
    hold(from..=from + count - 1);
}
