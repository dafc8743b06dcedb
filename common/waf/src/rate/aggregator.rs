//! Sums the data nodes' counts on the leader.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use ahash::AHashMap;
use sluice_proto::limit::{WafRatesReply, WafRatesRequest};

use super::{Counts, decayed, decode, encode};

/// A new leader waits this long for all nodes to report before its sums replace theirs.
const WARM_UP: Duration = Duration::from_millis(2_500);
/// Limits the cost of summing, which is proportional to all reports together.
const SUM_INTERVAL: Duration = Duration::from_millis(250);
/// After this time without a report, a node no longer counts as running.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);
/// The most processes whose reports are stored. The oldest report is dropped first.
const PROCESSES_MAX: usize = 256;

/// The leader's state for one term.
#[derive(Debug)]
pub struct RateAggregator {
    started: Instant,
    /// By incarnation.
    processes: AHashMap<u64, Process>,
    sums: Counts,
    summed: Instant,
}

#[derive(Debug)]
struct Process {
    latest: Report,
    /// The report that is included in the sums.
    summed: Option<Report>,
}

#[derive(Debug, Clone)]
struct Report {
    counts: Arc<Counts>,
    received: Instant,
}

impl RateAggregator {
    /// Starts a term without any counts.
    pub fn new(now: Instant) -> Self {
        Self { started: now, processes: AHashMap::new(), sums: Counts::default(), summed: now }
    }

    /// Stores a node's counts, and returns the sums of the other nodes.
    pub fn exchange(&mut self, request: &WafRatesRequest, now: Instant) -> WafRatesReply {
        let latest = Report { counts: Arc::new(decode(&request.rules)), received: now };
        let summed = self.processes.remove(&request.incarnation).and_then(|process| process.summed);
        if self.processes.len() >= PROCESSES_MAX {
            let oldest = self.processes.iter().map(|(id, process)| (process.latest.received, *id)).min();
            self.processes.retain(|id, _| oldest.is_none_or(|(_, oldest)| oldest != *id));
        }
        self.processes.insert(request.incarnation, Process { latest, summed });
        if now.saturating_duration_since(self.started) < WARM_UP {
            return WafRatesReply::default();
        }
        if now.saturating_duration_since(self.summed) >= SUM_INTERVAL {
            self.sum(now);
        }
        let own = self.processes.get(&request.incarnation).and_then(|process| process.summed.as_ref());
        let others = self.sums.iter().map(|(id, sum)| {
            let count = own.and_then(|own| {
                Some(decayed(*own.counts.get(id)?, id.window_s, self.summed.saturating_duration_since(own.received)))
            });
            (*id, sum.saturating_sub(count.unwrap_or(0)))
        });
        let is_running = |process: &&Process| now.saturating_duration_since(process.latest.received) < NODE_TIMEOUT;
        let nodes = self.processes.values().filter(is_running).count() as u32;
        WafRatesReply { is_current: true, nodes, rules: encode(others) }
    }

    fn sum(&mut self, now: Instant) {
        let mut sums = Counts::default();
        self.processes.retain(|_, process| {
            let age = now.saturating_duration_since(process.latest.received);
            let mut is_needed = age < NODE_TIMEOUT;
            for (id, count) in process.latest.counts.iter() {
                let (count, sum) = (decayed(*count, id.window_s, age), sums.entry(*id).or_default());
                *sum = sum.saturating_add(count);
                is_needed |= count > 0;
            }
            process.summed = Some(process.latest.clone());
            is_needed
        });
        // Retains only as many keys as a reply can hold.
        self.sums = decode(&encode(sums.into_iter()));
        self.summed = now;
    }
}
