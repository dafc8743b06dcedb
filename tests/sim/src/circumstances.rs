//! The parameters of a simulation run, all derived from its seed: cluster size, network quality, disk speed and fault frequency.

use std::{ops::RangeInclusive, time::Duration};

use crate::dice::Dice;

/// The parameters of one simulation run.
#[derive(Debug, Clone)]
pub struct Circumstances {
    /// The number of initial Raft voters.
    pub voters: u64,
    /// The number of control nodes that join later and become voters once they have caught up.
    pub late: u64,
    /// The number of data nodes.
    pub data_nodes: u64,
    /// Whether the data nodes are registered in the cluster's node table.
    pub data_nodes_joined: bool,
    /// The number of concurrent clients, each of which makes sequential changes.
    pub operators: u64,
    /// The range of one-way network latencies.
    pub latency: RangeInclusive<Duration>,
    /// The number of messages lost per 1,000. A loss delays the message or resets the connection.
    pub lost_in_1000: u64,
    /// The range of disk sync latencies.
    pub sync: RangeInclusive<Duration>,
    /// The number of log entries between snapshots.
    pub snapshot_every: u64,
    /// The number of log entries retained after a snapshot covers them.
    pub kept_log_entries: u64,
    /// The range of intervals between injected faults.
    pub calm: RangeInclusive<Duration>,
    /// How long faults are injected before the cluster is allowed to recover.
    pub troubled: Duration,
    /// A deliberate bug that an invariant must detect.
    pub sabotage: Sabotage,
}

/// A deliberate bug, used to prove that the invariant checks can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sabotage {
    /// No deliberate bug: any violation is a real defect.
    Nothing,
    /// The leader acknowledges a change before it is committed.
    AcknowledgesBeforeQuorum,
    /// One control node applies some changes differently.
    AppliesDifferently,
    /// The log reports writes as durable without syncing them.
    SyncsNothing,
    /// A data node loses its latest configuration in a restart that is hidden from the invariant checks, so its revision appears to go
    /// backwards.
    ForgetsWhatItServed,
    /// Control nodes report later revisions to the leader than their data nodes have applied.
    ReportsTooMuch,
}

impl Circumstances {
    /// Draws random parameters from the run's generator.
    pub fn draw(dice: &Dice) -> Self {
        let ms = |from: u64, to: u64| Duration::from_micros(from)..=Duration::from_micros(to);
        Self {
            voters: *dice.one(&[3, 3, 3, 3, 5, 1]).unwrap_or(&3),
            late: *dice.one(&[0, 0, 1, 2]).unwrap_or(&0),
            data_nodes: dice.number(1..=4),
            data_nodes_joined: dice.chance(500),
            operators: dice.number(1..=4),
            latency: dice.one(&[ms(100, 1_000), ms(100, 5_000), ms(1_000, 60_000)]).unwrap_or(&ms(100, 1_000)).clone(),
            lost_in_1000: *dice.one(&[0, 0, 2, 20]).unwrap_or(&0),
            sync: dice.one(&[ms(50, 500), ms(500, 10_000), ms(1_000, 80_000)]).unwrap_or(&ms(50, 500)).clone(),
            snapshot_every: *dice.one(&[5, 20, 60, 1_000]).unwrap_or(&60),
            kept_log_entries: *dice.one(&[0, 3, 30]).unwrap_or(&3),
            calm: dice
                .one(&[ms(200_000, 2_000_000), ms(1_000_000, 5_000_000), ms(3_000_000, 8_000_000)])
                .unwrap_or(&ms(1_000_000, 5_000_000))
                .clone(),
            troubled: Duration::from_secs(dice.number(10..=25)),
            sabotage: Sabotage::Nothing,
        }
    }
}
