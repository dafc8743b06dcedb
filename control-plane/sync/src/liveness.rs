//! Tracks which data nodes are alive, from the heartbeats that they send to the leader every second.
//!
//! A silent node expires. A new leader has a warm-up period, so that it does not mistake nodes that have not called yet for dead ones. The
//! caller supplies the time and checks leadership.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// How long a leader collects heartbeats before it trusts its list of live data nodes. This allows a second for nodes to find the leader,
/// and time for their next heartbeat. The wait restarts if all heartbeats stop.
pub(crate) const WARM_UP: Duration = Duration::from_secs(3);
/// A data node expires after this long without a heartbeat.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(4);

/// The live data nodes in one Raft term, each with its last report.
#[derive(Debug)]
pub(crate) struct LivenessTracker<T> {
    began: Instant,
    nodes: BTreeMap<String, LiveNode<T>>,
    /// An index of the live nodes by last heartbeat time, used to find expired nodes without a scan.
    heartbeats: BTreeSet<(Instant, String)>,
}

/// A live data node.
#[derive(Debug)]
struct LiveNode<T> {
    /// The time of the node's first heartbeat.
    came: Instant,
    /// The time of the node's last heartbeat.
    heard: Instant,
    last_report: T,
}

impl<T: PartialEq> LivenessTracker<T> {
    /// Creates an empty tracker for a term that starts at `now`.
    pub(crate) fn begin(now: Instant) -> Self {
        Self { began: now, nodes: BTreeMap::new(), heartbeats: BTreeSet::new() }
    }

    /// Records a heartbeat and expires silent nodes. Returns whether the set of nodes or this node's report changed.
    pub(crate) fn record_heartbeat(&mut self, now: Instant, node_id: &str, last_report: T) -> bool {
        let is_silent = |heard: Instant| now.saturating_duration_since(heard) > SILENCE_MAX;
        if self.heartbeats.last().is_none_or(|(heard, _)| is_silent(*heard)) {
            // If all nodes were silent, the leader itself was partitioned. Warm up again while they reconnect.
            self.began = now;
        }
        let known = self.remove(node_id);
        let mut has_changed = known.as_ref().is_none_or(|known| known.last_report != last_report);
        let came = known.map_or(now, |known| known.came);
        self.nodes.insert(node_id.to_owned(), LiveNode { came, heard: now, last_report });
        self.heartbeats.insert((now, node_id.to_owned()));
        while let Some((_, silent)) = self.heartbeats.first().filter(|(heard, _)| is_silent(*heard)).cloned() {
            self.remove(&silent);
            has_changed = true;
        }
        has_changed
    }

    /// Removes a data node that is shutting down. Returns whether it was present.
    pub(crate) fn leave(&mut self, node_id: &str) -> bool {
        self.remove(node_id).is_some()
    }

    fn remove(&mut self, node_id: &str) -> Option<LiveNode<T>> {
        let (node_id, node) = self.nodes.remove_entry(node_id)?;
        self.heartbeats.remove(&(node.heard, node_id));
        Some(node)
    }

    /// Returns a data node's last report.
    pub(crate) fn get(&self, node_id: &str) -> Option<&T> {
        self.nodes.get(node_id).map(|node| &node.last_report)
    }

    /// Returns whether the tracker is still warming up, so that its list may be incomplete.
    pub(crate) fn is_warming_up(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.began) < WARM_UP
    }

    /// Returns how long a data node has been sending heartbeats. Returns `None` if the node is absent, or was first seen during the
    /// leader's warm-up and so may have started earlier.
    pub(crate) fn present_for(&self, now: Instant, node_id: &str) -> Option<Duration> {
        let came = self.nodes.get(node_id)?.came;
        (came >= self.began + WARM_UP).then(|| now.saturating_duration_since(came))
    }

    /// Returns the time since the first heartbeat that this leader received from a live node.
    pub(crate) fn tracked_for(&self, now: Instant, node_id: &str) -> Option<Duration> {
        Some(now.saturating_duration_since(self.nodes.get(node_id)?.came))
    }

    /// Returns the number of live nodes.
    pub(crate) fn count(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the live nodes and their last reports, sorted by ID.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = (&String, &T)> {
        self.nodes.iter().map(|(id, node)| (id, &node.last_report))
    }
}
