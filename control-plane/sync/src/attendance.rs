//! Which data nodes are there, as the control node that leads hears it: they call once a second.
//!
//! Promise: one that is silent is gone; a leader that has only begun to listen says so rather than take for gone whom it has
//! not heard yet. Absent: clocks, and whether this node still leads.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// How long a leader listens before it says anything, in a new term and where it has heard nobody for a while: data nodes find it within a second, and call every second.
pub(crate) const LISTENS_FOR: Duration = Duration::from_secs(3);
/// A data node that says nothing for so long is gone.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(4);

/// The data nodes that were heard in one term, and what each says of itself.
#[derive(Debug)]
pub(crate) struct Attendance<T> {
    began: Instant,
    nodes: BTreeMap<String, Attendee<T>>,
    /// The same nodes, ordered by their last heartbeat, so that finding the silent ones needs no scan.
    heartbeats: BTreeSet<(Instant, String)>,
}

/// One that is there.
#[derive(Debug)]
struct Attendee<T> {
    /// When it came.
    came: Instant,
    /// When it was heard last.
    heard: Instant,
    says: T,
}

impl<T: PartialEq> Attendance<T> {
    /// That of a term which begins now.
    pub(crate) fn begin(now: Instant) -> Self {
        Self { began: now, nodes: BTreeMap::new(), heartbeats: BTreeSet::new() }
    }

    /// Hears a data node; whether others are there since, or one says something else of itself.
    pub(crate) fn hear(&mut self, now: Instant, node_id: &str, says: T) -> bool {
        let is_silent = |heard: Instant| now.saturating_duration_since(heard) > SILENCE_MAX;
        if self.heartbeats.last().is_none_or(|(heard, _)| is_silent(*heard)) {
            // It was this node that was cut off: the others will come back too.
            self.began = now;
        }
        let known = self.remove(node_id);
        let mut has_changed = known.as_ref().is_none_or(|known| known.says != says);
        let came = known.map_or(now, |known| known.came);
        self.nodes.insert(node_id.to_owned(), Attendee { came, heard: now, says });
        self.heartbeats.insert((now, node_id.to_owned()));
        while let Some((_, silent)) = self.heartbeats.first().filter(|(heard, _)| is_silent(*heard)).cloned() {
            self.remove(&silent);
            has_changed = true;
        }
        has_changed
    }

    /// A data node says that it is about to go; whether it was there.
    pub(crate) fn leave(&mut self, node_id: &str) -> bool {
        self.remove(node_id).is_some()
    }

    fn remove(&mut self, node_id: &str) -> Option<Attendee<T>> {
        let (node_id, node) = self.nodes.remove_entry(node_id)?;
        self.heartbeats.remove(&(node.heard, node_id));
        Some(node)
    }

    /// Returns a data node's last report.
    pub(crate) fn get(&self, node_id: &str) -> Option<&T> {
        self.nodes.get(node_id).map(|node| &node.says)
    }

    /// Whether it is too early to say who is there.
    pub(crate) fn listens(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.began) < LISTENS_FOR
    }

    /// For how long a data node has been there without a break; `None` where that is longer than anyone was listened to.
    pub(crate) fn present_for(&self, now: Instant, node_id: &str) -> Option<Duration> {
        let came = self.nodes.get(node_id)?.came;
        (came >= self.began + LISTENS_FOR).then(|| now.saturating_duration_since(came))
    }

    /// Those that are there, by id.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = (&String, &T)> {
        self.nodes.iter().map(|(id, node)| (id, &node.says))
    }
}
