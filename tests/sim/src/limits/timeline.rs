//! Records when each data node was in an outage, according to the simulated network and the control nodes.

use std::time::Duration;

use sluice_sync::Source as _;
use tokio::time::{Instant, sleep_until};

use crate::{source::SimSource, world::World};

/// The seconds that one sample covers.
pub(super) const SLOT: f64 = 0.1;
/// The manual's lease time.
pub(super) const LEASE_TIME: f64 = 5.5;
/// The manual's longest wait for the leader. Over a slower link, token requests time out, and the node falls back to its share.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// An outage ends at most this long, plus `RECONNECTION_ROUND_TRIPS`, after the node can reach a leader again.
const RECONNECTION: Duration = Duration::from_secs(3);
const RECONNECTION_ROUND_TRIPS: u32 = 6;

/// The state of one data node during a slot.
#[derive(Debug, Clone, Copy)]
pub(super) struct NodeSample {
    pub(super) is_in_outage: bool,
    /// Whether the node could not reach a leader in time. An outage also includes the reconnection.
    pub(super) is_cut_off: bool,
    /// The number of data nodes by which the node divides a limit.
    pub(super) known_nodes: f64,
    /// The seconds since a leader last confirmed the node's usage.
    pub(super) uncommitted_for: f64,
}

/// The state of the cluster during a slot.
#[derive(Debug)]
pub(super) struct Sample {
    pub(super) nodes: Vec<NodeSample>,
    /// The longest round trip between a data node and the leader, in seconds.
    pub(super) round_trip: f64,
    /// Whether one leader was in office throughout.
    pub(super) has_leader: bool,
}

impl Sample {
    pub(super) fn has_outage(&self) -> bool {
        self.nodes.iter().any(|node| node.is_in_outage)
    }
}

/// The history of a run.
pub(super) struct Timeline {
    pub(super) samples: Vec<Sample>,
    pub(super) exits: Vec<ExitTimes>,
}

/// The end of a data node's process, in seconds since the start of the run.
#[derive(Debug, Clone, Copy)]
pub(super) struct ExitTimes {
    /// When the node stopped serving requests.
    pub(super) began_at: f64,
    pub(super) at: f64,
    /// The time by which the leader must have released the node's leases.
    pub(super) released_at: f64,
}

impl Timeline {
    /// Samples the cluster for `duration`.
    pub(super) async fn record(world: &World, start: Instant, duration: Duration) -> Self {
        let nodes = world.data_nodes();
        let network = world.network();
        let mut samples = Vec::new();
        let mut previous_term = world.leader().map(|leader| leader.leadership.borrow().term);
        // A node whose first calls were lost may still be connecting.
        let is_connecting = world.circumstances().lost_in_1000 > 0;
        let mut unreachable_at = vec![is_connecting.then_some(start); nodes.len()];
        let mut known_nodes: Vec<u32> = nodes.iter().map(|node| node.known_nodes().unwrap_or(1)).collect();
        while start.elapsed() < duration {
            let slot_start = Instant::now();
            sleep_until(slot_start + Duration::from_secs_f64(SLOT)).await;
            let leader =
                world.leader().filter(|leader| SimSource::new(world.clone(), leader.member.clone()).leads_for_sure());
            let term = leader.as_ref().map(|leader| leader.leadership.borrow().term);
            let leader = leader.map(|leader| leader.end().party).filter(|_| term == previous_term);
            previous_term = term;
            let mut sample = Sample { nodes: Vec::new(), round_trip: 0.0, has_leader: leader.is_some() };
            for (index, node) in nodes.iter().enumerate() {
                let round_trip = leader.and_then(|leader| network.round_trip(node.party(), leader));
                let mut parties = leader.into_iter().chain([node.party()]);
                let is_disturbed = parties.any(|party| network.is_disturbed_since(party, slot_start));
                let is_reachable = round_trip.is_some_and(|round_trip| round_trip <= WAIT_MAX);
                if node.is_running() && (!is_reachable || is_disturbed) {
                    unreachable_at[index] = Some(Instant::now());
                }
                let round_trip = round_trip.unwrap_or_default();
                let reconnection = RECONNECTION + round_trip * RECONNECTION_ROUND_TRIPS;
                let is_in_outage = unreachable_at[index].is_some_and(|at| at.elapsed() <= reconnection);
                if is_in_outage || samples.len().is_multiple_of(10) {
                    known_nodes[index] = node.known_nodes().unwrap_or(1);
                }
                // The traffic threads do this once a second.
                if samples.len().is_multiple_of(10) {
                    node.with_process(|_, buckets, _| buckets.forget_quiet());
                }
                let uncommitted_for =
                    node.activity().committed_at.map_or(f64::INFINITY, |at| at.elapsed().as_secs_f64());
                sample.round_trip = sample.round_trip.max(round_trip.as_secs_f64());
                sample.nodes.push(NodeSample {
                    is_in_outage,
                    is_cut_off: !is_reachable,
                    known_nodes: known_nodes[index].into(),
                    uncommitted_for,
                });
            }
            samples.push(sample);
        }
        let exits = nodes.iter().flat_map(|node| node.activity().exits.clone()).map(|exit| {
            let at = (exit.at - start).as_secs_f64();
            let released_at = at + exit.noticed_after.map_or(LEASE_TIME, |delay| delay.as_secs_f64());
            ExitTimes { began_at: (exit.began_at - start).as_secs_f64(), at, released_at }
        });
        Self { samples, exits: exits.collect() }
    }

    /// Returns the index of the sample that covers the time `at`.
    pub(super) fn slot(&self, at: f64) -> usize {
        ((at / SLOT) as usize).min(self.samples.len() - 1)
    }

    /// Returns the samples that cover the times from `from` to `to`.
    pub(super) fn between(&self, from: f64, to: f64) -> &[Sample] {
        &self.samples[self.slot(from)..=self.slot(to)]
    }
}
