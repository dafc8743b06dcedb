//! Batches the audit entries of rejected calls and proposes them.
//!
//! A node proposes at most one command of 32 entries every two seconds. Identical calls become one entry with a count, and
//! the overflow is counted in the next entry. A stopping node proposes the pending entries at once.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use sluice_model::limits::{RECORDED_CALLS_MAX, TIME_AHEAD_MS_MAX};
use sluice_proto::raft::{AuditEntry, Stamp};
use sluice_telemetry::{Counter, Metrics, bound, metric};
use tokio::sync::{Notify, Semaphore};
use tracing::debug;

use crate::{node::replica::Replica, proposal::propose, services::audit::record};

/// How long entries are collected before they are proposed.
const COLLECT: Duration = Duration::from_secs(2);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Minimum interval between audit entries for a removed node's denied calls. Such a node retries several times a second until it exits.
const REMOVED_NODE_INTERVAL: Duration = Duration::from_secs(3_600);

/// Batches audit entries for the Raft log. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Recorder {
    waiting: Arc<Mutex<PendingEntries>>,
    some: Arc<Notify>,
    /// One permit, which is held while a batch is proposed.
    proposing: Arc<Semaphore>,
    lost: Counter,
    /// When a denial of each removed node was last recorded, by actor.
    removed_nodes: Arc<Mutex<BTreeMap<String, Instant>>>,
}

#[derive(Debug, Default)]
struct PendingEntries {
    /// Pending entries, with identical calls merged.
    entries: BTreeMap<MergeKey, AuditEntry>,
    /// Number of calls dropped without an audit entry.
    dropped: u64,
}

/// Key for merging identical calls: actor, address without the port, method, outcome and attempted changes.
type MergeKey = (String, String, String, String, Vec<String>);

fn likeness(entry: &AuditEntry) -> MergeKey {
    let call = entry.call.clone().unwrap_or_default();
    let host = call.address.rsplit_once(':').map_or(call.address.as_str(), |(host, _)| host);
    (entry.actor.clone(), host.to_owned(), call.method, entry.outcome.clone(), call.rows)
}

impl Recorder {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let lost = metrics.counter(&metric::BOUNDS_HIT, &[bound::REFUSED_CALLS]);
        Self {
            waiting: Arc::default(),
            some: Arc::default(),
            proposing: Arc::new(Semaphore::new(1)),
            lost,
            removed_nodes: Arc::default(),
        }
    }

    /// Returns whether a denied call of this removed node is the first in [`REMOVED_NODE_INTERVAL`].
    pub(super) fn should_record_removed_node(&self, actor: &str) -> bool {
        let mut recorded = self.removed_nodes.lock().unwrap_or_else(PoisonError::into_inner);
        let is_recent = |at: &Instant| at.elapsed() < REMOVED_NODE_INTERVAL;
        if recorded.get(actor).is_some_and(is_recent) {
            return false;
        }
        recorded.retain(|_, at| is_recent(at));
        recorded.insert(actor.to_owned(), Instant::now());
        true
    }

    /// Queues an audit entry without waiting.
    pub(crate) fn take(&self, entry: AuditEntry) {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let has_room = waiting.entries.len() < RECORDED_CALLS_MAX;
        match waiting.entries.get_mut(&likeness(&entry)) {
            Some(same) => {
                same.count = same.count.max(1) + 1;
                same.time_ms = entry.time_ms;
            }
            None if has_room => {
                waiting.entries.insert(likeness(&entry), entry);
            }
            None => {
                waiting.dropped += 1;
                self.lost.increment(1);
            }
        }
        self.some.notify_one();
    }

    /// Proposes queued entries in batches until the future is dropped.
    pub(crate) async fn write<R: Replica>(self, replica: R, node_id: String) {
        loop {
            self.some.notified().await;
            tokio::time::sleep(COLLECT).await;
            self.flush(&replica, &node_id).await;
        }
    }

    /// Proposes the queued entries, after any batch that is in flight.
    pub(crate) async fn flush<R: Replica>(&self, replica: &R, node_id: &str) {
        let _turn = self.proposing.acquire().await;
        let Some(mut entries) = self.collected() else { return };
        let calls: u64 = entries.iter().map(|entry| entry.count.max(1)).sum();
        let dropped: u64 = entries.iter().map(|entry| entry.dropped).sum();
        let time_ms = replica.now_ms();
        // The entries were dated with this machine's clock.
        for entry in entries.iter_mut().filter(|entry| entry.time_ms.abs_diff(time_ms) > TIME_AHEAD_MS_MAX) {
            entry.time_ms = time_ms;
        }
        let stamp = Stamp { actor: format!("node:{node_id}"), time_ms, ..Stamp::default() };
        let proposed = propose::anywhere(replica, record(stamp, entries), Instant::now() + PROPOSE_TIMEOUT).await;
        if let Err(error) = proposed {
            debug!(reason = %error.message, "could not record denied admin requests in the audit trail");
            self.lost.increment(calls);
            self.waiting.lock().unwrap_or_else(PoisonError::into_inner).dropped += calls + dropped;
        }
    }

    /// Drains the queued entries in time order. The count of dropped calls is retained until there is an entry to report it.
    pub(crate) fn collected(&self) -> Option<Vec<AuditEntry>> {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        if waiting.entries.is_empty() {
            return None;
        }
        let PendingEntries { entries, dropped } = std::mem::take(&mut *waiting);
        drop(waiting);
        let mut entries: Vec<_> = entries.into_values().collect();
        entries.sort_by_key(|entry| entry.time_ms);
        let first = entries.first_mut()?;
        first.dropped = dropped;
        Some(entries)
    }
}
