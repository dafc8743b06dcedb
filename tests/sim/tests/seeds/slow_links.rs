//! A healthy majority accepts changes, whatever the other links are like. Every run checks that progress.

use sluice_sim::{Fault, Scenario, Target};

use crate::verify;

#[test]
fn changes_continue_while_the_leader_has_a_slow_link() {
    for round_trip_ms in [150, 300, 500, 900, 3_000] {
        verify(&Scenario::new(1, 20).with_fault(1.0..20.0, Target::Leader, Fault::SlowLink { round_trip_ms }));
    }
}

#[test]
fn a_cluster_with_round_trips_of_300_ms_replaces_its_leader() {
    let slow = Scenario::new(1, 30).with_fault(1.0..30.0, Target::AllControl, Fault::SlowLink { round_trip_ms: 300 });
    verify(&slow.with_fault(14.0..30.0, Target::Leader, Fault::Kill));
}
