//! Measures the round trip to each peer, and reports links that are too slow for the election timeouts.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Mutex,
    time::{Duration, Instant},
};

use tracing::warn;

use super::lock;
use crate::settings::{ELECTION_MAX_ROUND_TRIPS, ELECTION_MIN_ROUND_TRIPS};

/// A link is slow if this many consecutive samples exceed the limit, so that a connection setup or a pause does not count.
const SAMPLES: usize = 5;
/// A link is no longer reported after this long without a sample.
const SAMPLE_AGE_MAX: Duration = Duration::from_secs(15);
/// The minimum interval between warnings about one link.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A link to another control node whose round trip is too long for this node's election timeouts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct SlowLink {
    /// The other node's Raft ID.
    pub raft_id: u64,
    /// The measured round trip.
    pub round_trip: Duration,
    /// The longest round trip that the election timeouts allow.
    pub limit: Duration,
}

impl SlowLink {
    /// Returns the remedy, with election timeouts that allow a round trip at least a fifth longer than the measured one.
    pub fn remedy(&self) -> String {
        let allowed_ms = (self.round_trip.as_millis() * 6 / 5).next_multiple_of(100);
        format!(
            "reduce the latency, or set --raft-election-min {}ms and --raft-election-max {}ms on every control node",
            allowed_ms * u128::from(ELECTION_MIN_ROUND_TRIPS),
            allowed_ms * u128::from(ELECTION_MAX_ROUND_TRIPS),
        )
    }
}

/// The latest round trips to each peer.
pub(crate) struct RoundTrips {
    limit: Duration,
    links: Mutex<BTreeMap<u64, Link>>,
}

struct Link {
    samples: VecDeque<Duration>,
    sampled_at: Instant,
    next_warning: Instant,
}

impl RoundTrips {
    pub(crate) fn new(limit: Duration) -> Self {
        Self { limit, links: Mutex::default() }
    }

    /// Records the duration of an RPC that does not wait for the peer's disk, and logs a warning if the link is slow.
    pub(crate) fn record(&self, peer: u64, round_trip: Duration, now: Instant) {
        let mut links = lock(&self.links);
        let link = links.entry(peer).or_insert(Link { samples: VecDeque::new(), sampled_at: now, next_warning: now });
        link.samples.push_front(round_trip);
        link.samples.truncate(SAMPLES);
        link.sampled_at = now;
        if now >= link.next_warning
            && let Some(slow) = self.evaluate(peer, link)
        {
            link.next_warning = now + WARNING_INTERVAL;
            warn!(
                peer,
                round_trip_ms = slow.round_trip.as_millis() as u64,
                limit_ms = slow.limit.as_millis() as u64,
                remedy = slow.remedy(),
                "the round trip to another control node is too long for the election timeouts"
            );
        }
    }

    pub(crate) fn slow_links(&self, now: Instant) -> Vec<SlowLink> {
        let links = lock(&self.links);
        let recent = links.iter().filter(|(_, link)| now.duration_since(link.sampled_at) <= SAMPLE_AGE_MAX);
        recent.filter_map(|(peer, link)| self.evaluate(*peer, link)).collect()
    }

    fn evaluate(&self, raft_id: u64, link: &Link) -> Option<SlowLink> {
        let exceeds_limit = |sample: &Duration| sample.as_millis() > self.limit.as_millis();
        if link.samples.len() < SAMPLES || !link.samples.iter().all(exceeds_limit) {
            return None;
        }
        // Report the median, because the RPC that was in flight when the link slowed down saw only part of the delay.
        let mut samples = Vec::from(link.samples.clone());
        samples.sort_unstable();
        Some(SlowLink { raft_id, round_trip: samples[SAMPLES / 2], limit: self.limit })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_millis(300);

    #[test]
    fn a_link_is_slow_while_all_recent_samples_exceed_the_limit() {
        let now = Instant::now();
        for (samples, expected) in [
            (&[900, 900, 900, 900][..], None),
            (&[300, 300, 300, 300, 300], None),
            (&[1, 900, 410, 400, 420, 430], Some(420)),
            (&[350, 700, 700, 700, 700], Some(700)),
            (&[400, 400, 400, 400, 400, 1], None),
        ] {
            let round_trips = RoundTrips::new(LIMIT);
            for sample in samples {
                round_trips.record(2, Duration::from_millis(*sample), now);
            }
            let measured = round_trips.slow_links(now).first().map(|link| link.round_trip.as_millis());
            assert_eq!(measured, expected, "{samples:?}");
            assert_eq!(round_trips.slow_links(now + SAMPLE_AGE_MAX * 2), []);
        }
    }

    #[test]
    fn the_remedy_leaves_a_margin() {
        let remedy = SlowLink { raft_id: 2, round_trip: Duration::from_millis(400), limit: LIMIT }.remedy();
        assert!(remedy.contains("--raft-election-min 1000ms and --raft-election-max 2000ms"), "{remedy}");
    }
}
