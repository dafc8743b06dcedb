//! Generates a client's requests.

use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

/// The duration of a spike of three times the burst, in milliseconds.
const SPIKE_MS: u64 = 20;
/// The milliseconds between a spike and its repetition; long enough for every node to report.
const ECHO_MS: u64 = 200;

/// The distribution of requests over nodes and time. Unless stated otherwise, they arrive at random times on random nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Traffic {
    /// Only the base load.
    Random,
    /// The base load up to the given millisecond, and nothing afterwards.
    Until(u64),
    /// Requests go to the nodes in round-robin order.
    InTurn,
    /// Round-robin traffic that exceeds the limit during the first second.
    Calmed,
    /// Zipf-distributed traffic: the last node gets over twice as many requests as the one before it.
    Skewed,
    /// All requests go to one node, which changes every 5 s.
    Shifting,
    /// Twice the load for a second, and nothing for the next.
    OnOff,
    /// No traffic for 3 s, then a spike, then the base load.
    Spike,
    /// The base load, and a spike every 4 s.
    Surge,
    /// The base load, and two spikes: at the given millisecond, and 200 ms later.
    Echo(u64),
    /// A spike on the first node empties the bucket at 3 s. From 8 s, the traffic exceeds the limit.
    Emptying,
    /// Half of the nodes receive no traffic for the first 8.5 s.
    Waking,
    /// A whole burst at once every 6 s, and no other traffic.
    Pulse,
    /// Evenly spaced requests, to the nodes in turn.
    Steady,
    /// Evenly spaced requests to the first node.
    Sticky,
    /// Evenly spaced requests to one node, which changes every 7 s.
    Moving,
    /// Batches of `load` times the burst, to the nodes in turn.
    Rounds {
        /// The milliseconds between the starts of two batches.
        every_ms: u64,
        /// The milliseconds between two requests of a batch.
        gap_ms: u64,
    },
}

/// A client's traffic, relative to its limit.
#[derive(Debug, Clone, Copy)]
pub(super) struct Load {
    pub(super) rate: f64,
    pub(super) burst: u32,
    pub(super) factor: f64,
    pub(super) traffic: Traffic,
    /// Whether a load balancer sends the requests for a node that is down to the others.
    pub(super) is_rerouted: bool,
}

impl Load {
    /// Returns the millisecond and the node index of each request.
    pub(super) fn schedule(&self, nodes: usize, duration_ms: u64, seed: u64) -> Vec<(u64, usize)> {
        let mut rng = SmallRng::seed_from_u64(seed);
        // The offset shifts regular traffic against the nodes' reports.
        let offset = rng.random_range(500..700);
        let weights: Vec<f64> = (1..=nodes).rev().map(|rank| (rank as f64).powf(-1.2)).collect();
        let mut requests = Vec::new();
        // The expected number of requests up to the next one, which makes the arrivals a Poisson process.
        let mut until_next = exponential(&mut rng);
        for ms in 0..duration_ms {
            let mut count = ms.checked_sub(offset).map_or(0, |ms| self.regular_requests(ms));
            until_next -= self.random_rate(ms) / 1e3;
            while until_next < 0.0 {
                count += 1;
                until_next += exponential(&mut rng);
            }
            for _ in 0..count {
                let node = match self.traffic {
                    Traffic::InTurn | Traffic::Calmed | Traffic::Steady | Traffic::Rounds { .. } => requests.len(),
                    Traffic::Shifting => ms as usize / 5_000,
                    Traffic::Moving => ms as usize / 7_000,
                    Traffic::Sticky => 0,
                    Traffic::Emptying if ms < 8_000 => 0,
                    Traffic::Skewed => weighted(&weights, &mut rng),
                    Traffic::Waking if ms < 8_500 => rng.random_range(nodes / 2..nodes),
                    _ => rng.random_range(0..nodes),
                };
                requests.push((ms, node % nodes));
            }
        }
        requests
    }

    /// Returns the requests per second that arrive at random times in the millisecond `ms`.
    fn random_rate(&self, ms: u64) -> f64 {
        let spike = 3e3 * f64::from(self.burst) / SPIKE_MS as f64;
        let is_spike = |start: u64| (start..start + SPIKE_MS).contains(&ms);
        match self.traffic {
            Traffic::Pulse | Traffic::Steady | Traffic::Sticky | Traffic::Moving | Traffic::Rounds { .. } => 0.0,
            Traffic::Until(end) if ms >= end => 0.0,
            Traffic::OnOff if ms / 1_000 % 2 == 1 => 0.0,
            Traffic::OnOff => 2.0 * self.factor * self.rate,
            Traffic::Emptying | Traffic::Spike if is_spike(3_000) => spike,
            Traffic::Emptying if ms < 8_000 => 0.0,
            Traffic::Emptying => 50.0 + self.rate,
            Traffic::Spike if ms < 3_000 => 0.0,
            Traffic::Surge if ms % 4_000 < SPIKE_MS => spike,
            Traffic::Echo(start) if is_spike(start) || is_spike(start + ECHO_MS) => spike,
            Traffic::Calmed if ms < 1_000 => 2.25 * self.rate,
            _ => self.factor * self.rate,
        }
    }

    /// Returns the number of requests that arrive at fixed times in the millisecond `ms`.
    fn regular_requests(&self, ms: u64) -> u32 {
        let total = |ms: u64| (self.factor * self.rate * ms as f64 / 1e3) as u32;
        match self.traffic {
            Traffic::Steady | Traffic::Sticky | Traffic::Moving => total(ms + 1) - total(ms),
            Traffic::Pulse if ms.is_multiple_of(6_000) => self.burst,
            Traffic::Rounds { every_ms, gap_ms } => {
                let length_ms = (self.factor * f64::from(self.burst)) as u64 * gap_ms;
                let elapsed = ms % every_ms;
                u32::from(elapsed < length_ms && elapsed.is_multiple_of(gap_ms))
            }
            _ => 0,
        }
    }
}

fn exponential(rng: &mut SmallRng) -> f64 {
    -(1.0 - rng.random::<f64>()).ln()
}

fn weighted(weights: &[f64], rng: &mut SmallRng) -> usize {
    let mut remaining = rng.random_range(0.0..weights.iter().sum());
    let index = weights.iter().position(|weight| {
        remaining -= weight;
        remaining < 0.0
    });
    index.unwrap_or_default()
}
