//! What happens in one run.

use std::fmt;

use sluice_limit::{
    Isolation, Manner,
    timing::{DEPOSED, GRACE, LEASE, REPORT_EVERY},
};

/// A cluster, a limit, its load and its troubles.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scenario {
    pub(crate) nodes: u32,
    pub(crate) rate: f64,
    pub(crate) burst: u32,
    /// Of the rate.
    pub(crate) load: f64,
    pub(crate) balance: Balance,
    pub(crate) seconds: u64,
    pub(crate) trouble: Trouble,
    /// What a message takes, milliseconds, and how far a node's clock may be off, of the time.
    pub(crate) delay_ms: (u64, u64),
    pub(crate) drift: f64,
    pub(crate) manner: Manner,
    pub(crate) seed: u64,
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { nodes, rate, burst, load, balance, trouble, .. } = self;
        write!(f, "{nodes} nodes, {rate} a second, burst {burst}, load {load} x {balance:?}, {trouble:?}")
    }
}

impl Scenario {
    /// One of usual length and without trouble.
    pub(crate) fn of(nodes: u32, rate: f64, burst: u32, load: f64, balance: Balance) -> Self {
        let seconds = if rate < 20.0 { 60 } else { 20 };
        Self {
            nodes,
            rate,
            burst,
            load,
            balance,
            seconds,
            trouble: Trouble::None,
            delay_ms: (1, 5),
            drift: 0.0,
            manner: Manner::default(),
            seed: 1,
        }
    }

    /// The same in which something goes wrong.
    pub(crate) fn with(self, trouble: Trouble) -> Self {
        Self { seconds: 40, trouble, ..self }
    }

    /// The same with `--on-isolation closed`.
    pub(crate) fn closed(self) -> Self {
        Self { manner: Manner { isolation: Isolation::Closed, ..self.manner }, ..self }
    }

    /// How long nobody hears a node's reports, seconds.
    pub(crate) fn unheard_s(&self) -> f64 {
        let ms = match self.trouble {
            Trouble::None | Trouble::Death(_) | Trouble::Restarts(_) => 0,
            Trouble::Crash(ms) | Trouble::Together(ms) | Trouble::Partition(ms) | Trouble::Cut { ms, .. } => ms,
            Trouble::Reconnects { ms, gap_ms } => ms + u64::from(self.nodes - 1) * gap_ms,
            Trouble::Twice(ms) => 2 * ms,
            Trouble::CutAndCrash(_) => 20_000,
        };
        ms as f64 / 1e3
    }

    /// Tokens that the cluster may admit beyond one bucket's, in any window.
    pub(crate) fn overdraft_max(&self) -> f64 {
        let made = self.rate * REPORT_EVERY;
        let spread = (made - f64::from(self.burst)).max(0.0);
        let settled_late = 0.05 * made;
        let ahead = f64::from(self.manner.ahead(self.burst, self.nodes) * self.nodes);
        // Of what a lost node spent last, others have yet to be told; of a bucket that is soon full again they are told nothing.
        let untold = match self.trouble {
            Trouble::Restarts(_) if f64::from(self.burst) < 3.0 * self.rate => self.burst.into(),
            Trouble::Restarts(_) | Trouble::Together(_) => (0.5 * self.rate).max(f64::from(self.burst) / 100.0),
            _ => 0.0,
        };
        let fallback = if self.manner.isolation == Isolation::Share { self.fallback_max() } else { 0.0 };
        spread + settled_late + untold + ahead + fallback
    }

    /// The extra admission of fallbacks: each node without a leader adds at most its share of the burst, and its share of the
    /// rate for as long as that is also leased to another node.
    fn fallback_max(&self) -> f64 {
        /// A new leader recovers within this time if all nodes report.
        const RECOVERY: f64 = 0.6;
        let outage = self.unheard_s();
        // The leader reserves a silent node's share until the grace period ends, but not all of a larger lease.
        let unreserved = outage.min(DEPOSED + LEASE) + (outage - LEASE - GRACE).max(0.0);
        let (isolated, overlap) = match self.trouble {
            Trouble::None | Trouble::Death(_) => (0, 0.0),
            Trouble::Cut { nodes, .. } => (nodes, unreserved),
            Trouble::Reconnects { .. } => (self.nodes, unreserved),
            Trouble::Restarts(_) => (self.nodes, RECOVERY),
            Trouble::Crash(_) => (self.nodes, outage.min(LEASE) + RECOVERY),
            Trouble::Partition(_) => (self.nodes, outage.min(DEPOSED + LEASE) + RECOVERY),
            Trouble::Twice(_) => (self.nodes, outage + 2.0 * RECOVERY),
            // The new leader waits one lease for the missing node.
            Trouble::Together(_) | Trouble::CutAndCrash(_) => (self.nodes, outage.min(LEASE) + LEASE + RECOVERY),
        };
        let nodes = f64::from(self.nodes);
        let burst = f64::from(self.burst).max(self.rate * REPORT_EVERY);
        f64::from(isolated) * ((burst / nodes).max(1.0) + self.rate / nodes * overlap)
    }
}

/// Which node a request comes to, and when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Balance {
    Random,
    /// One after the other.
    InTurn,
    /// The same, after a second in which more came than the rate allows.
    Calmed,
    /// The busiest node has several times as many as the next.
    Skewed,
    /// All to one, which is another one every 5 s.
    Shifting,
    /// Twice the load for a second, nothing for the next.
    OnOff,
    /// Nothing for 3 s, then three bursts at once, then the load.
    Spike,
    /// The load, and three bursts at once every 4 s.
    Surge,
    /// The load, and three bursts at once to one node at this millisecond, and again shortly after.
    Echo(u64),
    /// The load, and bursts at once to any node, up to so many milliseconds after troubles begin.
    Bursts(u64),
    /// One at a time, as evenly as can be, to one node; or to another one every 7 s.
    Even {
        moves: bool,
    },
    /// Three bursts at once to one node at 3 s, and from the troubles on more than the bucket has, to any.
    Emptying,
    /// One burst at once every 6 s, and nothing else.
    Pulse,
    /// Evenly spaced requests, to the nodes in turn.
    Steady,
    /// Rounds of `load` times the burst, one request every `gap_ms`, to the nodes in turn.
    Rounds {
        every_ms: u64,
        gap_ms: u64,
    },
    /// Half of the nodes is idle at first.
    Waking,
}

/// What goes wrong, from second 8 on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trouble {
    None,
    /// The leader dies; another is elected after so many milliseconds.
    Crash(u64),
    /// The leader and every second node are cut from the voters and the other nodes.
    Partition(u64),
    /// Some nodes are cut off.
    Cut {
        nodes: u32,
        ms: u64,
    },
    /// All nodes are cut off. The first reconnects after `ms`, and the others follow at intervals of `gap_ms`.
    Reconnects {
        ms: u64,
        gap_ms: u64,
    },
    /// A node dies and is back.
    Death(u64),
    /// Two leaders die, one shortly after the other.
    Twice(u64),
    /// A node is cut off, and then the leader dies.
    CutAndCrash(u64),
    /// A node dies with the leader, and for good.
    Together(u64),
    /// The nodes start anew one after the other, and then another leader is elected.
    Restarts(u64),
}
