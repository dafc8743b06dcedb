//! The inputs of a simulation run, and the excess admission that they permit.

use std::fmt;

use sluice_limit::{
    EnforcementPolicy, Isolation,
    timing::{DEPOSED, GRACE, LEASE, REPORT_EVERY},
};

use super::world::FAULT_MS;

/// The cluster size, limit, traffic and injected fault of a simulation run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scenario {
    pub(crate) nodes: u32,
    pub(crate) rate: f64,
    pub(crate) burst: u32,
    /// The offered traffic, as a multiple of `rate`.
    pub(crate) load: f64,
    pub(crate) traffic: Traffic,
    pub(crate) seconds: u64,
    pub(crate) fault: Fault,
    /// The minimum and maximum one-way message delay, in milliseconds. `drift` is the largest relative error of a node's clock.
    pub(crate) delay_ms: (u64, u64),
    pub(crate) drift: f64,
    pub(crate) policy: EnforcementPolicy,
    /// The seconds for which a node with a dormant or uncontended bucket skips heartbeats and reports.
    pub(crate) heartbeat_pause: f64,
    pub(crate) seed: u64,
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { nodes, rate, burst, load, traffic, fault, .. } = self;
        write!(f, "{nodes} nodes, {rate} a second, burst {burst}, load {load} x {traffic:?}, {fault:?}")
    }
}

impl Scenario {
    /// Creates a scenario with the default duration and no fault.
    pub(crate) fn new(nodes: u32, rate: f64, burst: u32, load: f64, traffic: Traffic) -> Self {
        let seconds = if rate < 20.0 { 60 } else { 20 };
        Self {
            nodes,
            rate,
            burst,
            load,
            traffic,
            seconds,
            fault: Fault::None,
            delay_ms: (1, 5),
            drift: 0.0,
            policy: EnforcementPolicy::default(),
            heartbeat_pause: 0.0,
            seed: 1,
        }
    }

    /// Adds a fault, and sets the duration to 40 seconds.
    pub(crate) fn with(self, fault: Fault) -> Self {
        Self { seconds: 40, fault, ..self }
    }

    /// Returns this scenario with `--on-isolation closed`.
    pub(crate) fn closed(self) -> Self {
        Self { policy: EnforcementPolicy { isolation: Isolation::Closed, ..self.policy }, ..self }
    }

    /// Returns the seconds for which the fault prevents a node's reports from reaching a leader.
    pub(crate) fn outage_s(&self) -> f64 {
        let ms = match self.fault {
            Fault::None | Fault::Death(_) | Fault::Restarts(_) => 0,
            Fault::Crash(ms) | Fault::Together(ms) | Fault::Partition(ms) | Fault::Cut { ms, .. } => ms,
            Fault::Reconnects { ms, gap_ms } => ms + u64::from(self.nodes - 1) * gap_ms,
            Fault::Twice(ms) => 2 * ms,
            Fault::CutAndCrash(_) => 20_000,
            Fault::Stalls(Stalls { ms, gap_ms, .. }) => (self.seconds * 1_000 - FAULT_MS).div_ceil(ms + gap_ms) * ms,
        };
        ms as f64 / 1e3
    }

    /// Returns how many more requests than a single bucket the cluster may admit, in any time window.
    pub(crate) fn overdraft_max(&self) -> f64 {
        let made = self.rate * REPORT_EVERY;
        let spread = (made - f64::from(self.burst)).max(0.0);
        let settled_late = 0.05 * made;
        let ahead = f64::from(self.policy.ahead(self.burst, self.nodes) * self.nodes);
        // Backups lag behind a failed node's last consumption, and quickly refilling buckets have no backup.
        let backup_lag = match self.fault {
            Fault::Restarts(_) if f64::from(self.burst) < 3.0 * self.rate => self.burst.into(),
            Fault::Restarts(_) | Fault::Together(_) => (0.5 * self.rate).max(f64::from(self.burst) / 100.0),
            _ => 0.0,
        };
        let fallback = if self.policy.isolation == Isolation::Share { self.fallback_max() } else { 0.0 };
        spread + settled_late + backup_lag + ahead + fallback
    }

    /// Returns how many requests above the limit the nodes may admit during a leader outage. Each node may use its share of the burst and
    /// of the rate.
    fn fallback_max(&self) -> f64 {
        /// A new leader recovers within this time if all nodes report.
        const RECOVERY: f64 = 0.6;
        let outage = self.outage_s();
        // The leader reserves a silent node's share until the grace period ends, but not all of a larger lease.
        let unreserved = outage.min(DEPOSED + LEASE) + (outage - LEASE - GRACE).max(0.0);
        let (isolated, overlap) = match self.fault {
            Fault::None | Fault::Death(_) => (0, 0.0),
            Fault::Cut { nodes, .. } => (nodes, unreserved),
            Fault::Reconnects { .. } => (self.nodes, unreserved),
            Fault::Stalls(_) => (self.nodes, outage),
            Fault::Restarts(_) => (self.nodes, RECOVERY),
            Fault::Crash(_) => (self.nodes, outage.min(LEASE) + RECOVERY),
            Fault::Partition(_) => (self.nodes, outage.min(DEPOSED + LEASE) + RECOVERY),
            Fault::Twice(_) => (self.nodes, outage + 2.0 * RECOVERY),
            // The new leader waits one lease for the missing node.
            Fault::Together(_) | Fault::CutAndCrash(_) => (self.nodes, outage.min(LEASE) + LEASE + RECOVERY),
        };
        let nodes = f64::from(self.nodes);
        let burst = f64::from(self.burst).max(self.rate * REPORT_EVERY);
        f64::from(isolated) * ((burst / nodes).max(1.0) + self.rate / nodes * overlap)
    }
}

/// The distribution of requests over nodes and time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Traffic {
    Random,
    /// Requests go to the nodes in round-robin order.
    InTurn,
    /// Round-robin traffic that exceeds the limit during the first second.
    Calmed,
    /// Zipf-distributed traffic: the busiest node gets over twice as many requests as the next.
    Skewed,
    /// All requests go to one node, which changes every 5 s.
    Shifting,
    /// Twice the load for a second, nothing for the next.
    OnOff,
    /// No traffic for 3 s, then a spike of three times the burst, then the base load.
    Spike,
    /// The base load, plus a spike of three times the burst every 4 s.
    Surge,
    /// The base load, plus two spikes on one node: at the given millisecond, and 200 ms later.
    Echo(u64),
    /// The base load, plus spikes on random nodes until the given number of milliseconds after the fault starts.
    Bursts(u64),
    /// Evenly spaced requests to one node. If `moves` is set, the node changes every 7 s.
    Even {
        moves: bool,
    },
    /// A spike on one node empties the bucket at 3 s. Once the fault starts, traffic above the limit goes to random nodes.
    Emptying,
    /// A full burst of simultaneous requests every 6 s, and no other traffic.
    Pulse,
    /// Evenly spaced requests, to the nodes in turn.
    Steady,
    /// A batch of `load` × burst requests every `every_ms`. The requests are `gap_ms` apart and go to the nodes in round-robin order.
    Rounds {
        every_ms: u64,
        gap_ms: u64,
    },
    /// Half of the nodes receive no traffic at the start of the run.
    Waking,
}

/// The fault injected 8 seconds into a run. Durations are in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    None,
    /// The leader crashes, and a new one is elected after the given number of milliseconds.
    Crash(u64),
    /// A partition separates the leader and half the data nodes from the quorum, for the given number of milliseconds.
    Partition(u64),
    /// The first `nodes` data nodes are disconnected for `ms` milliseconds.
    Cut {
        nodes: u32,
        ms: u64,
    },
    /// All nodes are cut off. The first reconnects after `ms`, and the others follow at intervals of `gap_ms`.
    Reconnects {
        ms: u64,
        gap_ms: u64,
    },
    /// A data node crashes, and restarts after the given number of milliseconds.
    Death(u64),
    /// Two leaders die, one shortly after the other.
    Twice(u64),
    /// A node is cut off, and then the leader dies.
    CutAndCrash(u64),
    /// A data node crashes together with the leader and never returns.
    Together(u64),
    /// The data nodes restart one by one at the given interval, and then a new leader is elected.
    Restarts(u64),
    /// Messages are delayed again and again, but none is lost.
    Stalls(Stalls),
}

/// Stalls of `ms`, separated by `gap_ms`, that continue until the end of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stalls {
    pub(crate) ms: u64,
    pub(crate) gap_ms: u64,
    /// Whether the leader's process stalls, and not only its network.
    pub(crate) stops_leader: bool,
    /// The round trip that the nodes have measured, which determines their timeouts.
    pub(crate) round_trip_ms: u64,
}

impl Stalls {
    /// Returns the end of the stall that includes the millisecond `at`, if there is one.
    pub(crate) fn end(self, at: u64) -> Option<u64> {
        let elapsed = at.checked_sub(FAULT_MS)? % (self.ms + self.gap_ms);
        (elapsed < self.ms).then(|| at + self.ms - elapsed)
    }
}
