//! Decides whether a data node's configuration is too outdated for the node to be ready. The caller supplies the time.
//!
//! The node must serve every revocation that a control node reports. Through a peer, it is bound only to revisions that half of all data
//! nodes serve, so peers never take most nodes out of service.

use std::{collections::VecDeque, time::Duration};

use sluice_proto::{peer::NodeStatus, sync::Confirmation};
use tokio::time::Instant;

/// How long a node may lack a required revision. It covers a change of control node, and leaves 8 s of the guarantee's 15 to hear of it.
const GRACE: Duration = Duration::from_secs(7);
/// How long a requirement lasts after the last sign that another node meets it. It outlasts an election.
const REQUIREMENT_TTL: Duration = Duration::from_secs(10);
/// The age up to which a confirmation counts as recent. In a healthy cluster, it is at most about 2.5 s.
const RECENT: Duration = Duration::from_secs(4);
/// The most unserved revisions that are tracked apart.
const PENDING_MAX: usize = 32;

/// The reason that a node is not ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outdated {
    Revocation,
    Revision,
    Age,
}

/// Revisions that the node does not serve yet, in ascending order, each with a time.
#[derive(Debug, Default)]
struct Pending(VecDeque<(u64, Instant)>);

impl Pending {
    fn add(&mut self, number: u64, time: Instant) {
        let is_full = self.0.len() == PENDING_MAX;
        match self.0.back_mut() {
            Some((last, _)) if *last >= number => {}
            // The earlier time errs towards leaving service.
            Some((last, _)) if is_full => *last = number,
            _ => self.0.push_back((number, time)),
        }
    }

    /// Removes the revisions up to `served`, and returns the time of the last one.
    fn remove_served(&mut self, served: u64) -> Option<Instant> {
        let count = self.0.partition_point(|(number, _)| *number <= served);
        self.0.drain(..count).next_back().map(|(_, time)| time)
    }
}

/// Revisions that the node must serve, each by a deadline.
#[derive(Debug, Default)]
struct Requirements {
    pending: Pending,
    expires: Option<Instant>,
}

impl Requirements {
    fn require(&mut self, number: u64, deadline: Instant, now: Instant) {
        self.pending.add(number, deadline);
        self.renew(number, now);
    }

    /// Records that another node has revision `number`.
    fn renew(&mut self, number: u64, now: Instant) {
        if self.pending.0.front().is_some_and(|(required, _)| *required <= number) {
            self.expires = Some(now + REQUIREMENT_TTL);
        }
    }

    fn is_overdue(&self, now: Instant) -> bool {
        self.pending.0.front().is_some_and(|(_, deadline)| *deadline <= now) && Some(now) <= self.expires
    }
}

#[derive(Debug, Default)]
pub(super) struct Rules {
    max_age: Option<Duration>,
    served: u64,
    /// The most recent confirmation from a control node, and when a quorum had confirmed the leader.
    own_confirmation: Option<(Confirmation, Instant)>,
    /// The latest revocation that half of all data nodes have served. Peers learn it even while no control node runs.
    half_revocation: u64,
    /// When the served revision was last known to be the latest.
    current_at: Option<Instant>,
    /// Whether the node may be receiving traffic. Until then, a missing revision has no grace, so the node does not enter service.
    has_started: bool,
    /// The later revisions, each with a time at which it was the latest.
    latest: Pending,
    revocations: Requirements,
    /// These bind only a node without a stream. A connected node that is slow to apply a large change stays ready.
    revisions: Requirements,
}

impl Rules {
    pub(super) fn new(max_age: Option<Duration>, current_at: Option<Instant>, half_revocation: u64) -> Self {
        Self { max_age, current_at, half_revocation, ..Self::default() }
    }

    /// Sets the revision that the node serves. Call it before any other method.
    pub(super) fn set_served(&mut self, served: u64) {
        self.served = served;
        self.revocations.pending.remove_served(served);
        self.revisions.pending.remove_served(served);
        if let Some(time) = self.latest.remove_served(served) {
            self.record_current(time);
        }
    }

    pub(super) fn served(&self) -> u64 {
        self.served
    }

    pub(super) fn half_revocation(&self) -> u64 {
        self.half_revocation
    }

    pub(super) fn current_at(&self) -> Option<Instant> {
        self.current_at
    }

    /// Takes a control node's confirmation. Its revocations count even if it has lost the leader, because they are committed.
    pub(super) fn take_from_control(&mut self, confirmation: Confirmation, now: Instant) {
        self.require_revocation(confirmation.revocation_number, now);
        let Some(time) = recent_time(&confirmation, now) else { return };
        self.take_recent(&confirmation, time, now);
        if self.own_confirmation.is_none_or(|(_, known)| known <= time) {
            self.own_confirmation = Some((confirmation, time));
            // The half falls when nodes disconnect, as they do at the start of an outage. Only a rollback lowers the revocation.
            self.half_revocation =
                self.half_revocation.max(confirmation.half_number).min(confirmation.revocation_number);
        }
    }

    /// Takes another data node's status. Returns whether a control node has just confirmed that node.
    pub(super) fn take_from_peer(&mut self, status: &NodeStatus, now: Instant) -> bool {
        // A peer can add nothing to a control node's word, and may have been removed.
        if self.recent_confirmation(now).is_some() {
            return status.confirmation.is_some_and(|confirmation| recent_time(&confirmation, now).is_some());
        }
        // Without this, an outdated node would be in service while the control nodes are down, although others are current.
        if !status.is_draining {
            self.require_revocation(status.half_revocation_number.min(status.served_number), now);
            self.revocations.renew(status.served_number, now);
            self.revisions.renew(status.served_number, now);
        }
        let Some(confirmation) = &status.confirmation else { return false };
        let Some(time) = recent_time(confirmation, now) else { return false };
        self.require_revocation(confirmation.revocation_number.min(confirmation.half_number), now);
        self.take_recent(confirmation, time, now);
        true
    }

    fn take_recent(&mut self, confirmation: &Confirmation, time: Instant, now: Instant) {
        if confirmation.half_number > self.served {
            self.revisions.require(confirmation.half_number, self.deadline(now), now);
        }
        if confirmation.number > self.served {
            self.latest.add(confirmation.number, time);
        } else {
            self.record_current(time);
        }
    }

    fn require_revocation(&mut self, number: u64, now: Instant) {
        if number > self.served {
            self.revocations.require(number, self.deadline(now), now);
        }
    }

    fn deadline(&self, now: Instant) -> Instant {
        if self.has_started { now + GRACE } else { now }
    }

    fn record_current(&mut self, time: Instant) {
        self.current_at = self.current_at.max(Some(time));
        self.finish_start();
    }

    /// Records that the starting node has learned what it can. If every node restarted during an outage of the control plane, its first
    /// revocation would otherwise take them all out of service at once.
    pub(super) fn finish_start(&mut self) {
        self.has_started = true;
    }

    /// Returns the node's own confirmation with its present age, if it is recent.
    pub(super) fn recent_confirmation(&self, now: Instant) -> Option<Confirmation> {
        let (confirmation, time) = self.own_confirmation?;
        let age = now.saturating_duration_since(time);
        (age <= RECENT).then_some(Confirmation { age_ms: u64::try_from(age.as_millis()).ok(), ..confirmation })
    }

    /// Returns whether the node has heard of a revision that it does not serve.
    pub(super) fn is_behind(&self) -> bool {
        !self.latest.0.is_empty() || !self.revocations.pending.0.is_empty()
    }

    pub(super) fn verdict(&self, is_connected: bool, now: Instant) -> Option<Outdated> {
        let is_too_old = |max_age| self.current_at.is_none_or(|time| now.saturating_duration_since(time) > max_age);
        if self.revocations.is_overdue(now) {
            Some(Outdated::Revocation)
        } else if !is_connected && self.revisions.is_overdue(now) {
            Some(Outdated::Revision)
        } else if self.max_age.is_some_and(is_too_old) {
            Some(Outdated::Age)
        } else {
            None
        }
    }
}

/// Returns when a quorum confirmed the leader, if that is recent.
pub(crate) fn recent_time(confirmation: &Confirmation, now: Instant) -> Option<Instant> {
    let age = Duration::from_millis(confirmation.age_ms?);
    if age <= RECENT { now.checked_sub(age) } else { None }
}

#[cfg(test)]
mod tests;
