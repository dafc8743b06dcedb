//! Decides which presence records must change. The caller supplies the time.

use std::{collections::BTreeMap, time::Duration};

use sluice_model::level;
use sluice_proto::{
    admin::{PeerObservation, peer_observation::Kind},
    raft::{
        Node, Presence, RecordPresence, Session,
        presence::{Absence, State},
    },
};
use tokio::time::Instant;

use super::departures::{Departure, DepartureTracker};
use crate::fleet::{STOPPED, merged::MergedView};

/// How long a node is disconnected or silent before it is missing. A healthy node finds another control node sooner.
const MISSING_AFTER: Duration = Duration::from_secs(7);
/// How long a new leader marks no node as missing. A data node needs up to 5 s to notice a lost stream, and 5 s for its backoff.
const WARM_UP: Duration = Duration::from_secs(11);
/// A longer gap between comparisons means that the leader was paused or had no quorum, so it warms up again.
pub(super) const INTERRUPTION_MIN: Duration = Duration::from_secs(3);
/// A longer time without a leader is an outage, and not just an election.
const OUTAGE_MIN: Duration = Duration::from_secs(10);
/// The interval for recording the event counts and served revocations of connected nodes, which matter if a node and the leader fail together.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum number of records in one command, which then has about 100 KiB.
const BATCH_MAX: usize = 2_000;

/// The parts of the replicated state on which the records depend.
#[derive(Clone, Copy)]
pub(super) struct Members<'a> {
    pub(super) nodes: &'a [Node],
    pub(super) level: u32,
    pub(super) revocation_number: u64,
}

/// The timers of one uninterrupted period of leadership.
pub(super) struct PresenceTracker {
    term: u64,
    started: Instant,
    now: Instant,
    refreshed: Instant,
    /// When this process last knew of a working leader.
    leader_seen: Option<Instant>,
    /// Whether the period began with the end of an outage.
    follows_outage: bool,
    /// When each node that is expected to serve was first found disconnected or silent.
    absent_since: BTreeMap<String, Instant>,
    departures: DepartureTracker,
}

impl PresenceTracker {
    pub(super) fn new(term: u64, now: Instant) -> Self {
        Self {
            term,
            started: now,
            now,
            refreshed: now,
            leader_seen: None,
            follows_outage: false,
            absent_since: BTreeMap::new(),
            departures: DepartureTracker::default(),
        }
    }

    /// Sets the time of the next comparison.
    pub(super) fn advance(&mut self, term: u64, now: Instant) {
        if term != self.term || now - self.now > INTERRUPTION_MIN {
            let follows_outage = self.leader_seen.is_none_or(|seen| now - seen > OUTAGE_MIN);
            *self = Self { follows_outage, ..Self::new(term, now) };
        }
        self.now = now;
        self.see_leader(now);
    }

    /// Records that the cluster had a leader at `time`.
    pub(super) fn see_leader(&mut self, time: Instant) {
        self.leader_seen = self.leader_seen.max(Some(time));
    }

    /// Returns the ephemeral nodes to remove now.
    pub(super) fn departures(&mut self, nodes: &[Node], merged: &MergedView) -> Vec<Departure> {
        self.departures.due(nodes, merged, self.now, self.started + WARM_UP)
    }

    /// Returns the command that brings the members' records up to date, if any differs. It has no stamp.
    pub(super) fn changes(&mut self, members: Members<'_>, merged: &MergedView, now_ms: u64) -> Option<RecordPresence> {
        let is_refresh_due = self.now - self.refreshed >= REFRESH_INTERVAL;
        let live = merged.live_by_node();
        let observations = observations(live.values().copied());
        let was_absent = std::mem::take(&mut self.absent_since);
        let mut command = RecordPresence { is_refresh: true, ..RecordPresence::default() };
        for node in members.nodes.iter().filter(|node| node.role == "data") {
            let live = live.get(node.id.as_str()).copied();
            let last = live.or_else(|| merged.last_session(&node.id));
            let observed = observations.get(node.id.as_str()).copied();
            let seen_running = observed.filter(|peer| peer.kind() == Kind::Running && live.is_none());
            // A node from a lower feature level is presumed to serve.
            let recorded = node.presence.unwrap_or(Presence {
                state: State::Serving.into(),
                since_ms: now_ms,
                ..Presence::default()
            });
            // The record of a missing node can be newer than its last session.
            let report = if recorded.state() == State::Missing { live } else { last };
            let mut next = report.map_or(recorded, |session| with_report(recorded, session));
            next.has_undelivered_reports &= members.level >= level::SIXTH;
            // A node that has only connected may be loading its first configuration.
            let has_left = last.is_some() && live.is_none_or(|session| session.is_silent);
            if seen_running.is_none() && report.is_some_and(|session| session.standing == STOPPED) {
                enter(&mut next, State::Stopped, now_ms);
            } else if live.is_some_and(is_connected) {
                enter(&mut next, State::Serving, now_ms);
                if members.level >= level::SIXTH {
                    next.ahead_number = live.and_then(|session| session.ahead_number).unwrap_or(0);
                }
                let is_recorded = node.presence.is_some()
                    && recorded.state() == State::Serving
                    && recorded.ahead_number == next.ahead_number;
                let has_new_revocation =
                    (recorded.applied_number + 1..=next.applied_number).contains(&members.revocation_number);
                let has_news = has_new_revocation
                    || next.pending_events != recorded.pending_events
                    || next.has_undelivered_reports != recorded.has_undelivered_reports;
                if is_recorded && !(is_refresh_due && has_news) {
                    continue;
                }
            } else if has_left || seen_running.is_some() || matches!(recorded.state(), State::Serving | State::Missing)
            {
                let since = was_absent.get(&node.id).copied().unwrap_or(self.now);
                self.absent_since.insert(node.id.clone(), since);
                let absence = self.now - since;
                if absence >= MISSING_AFTER && self.now - self.started >= WARM_UP {
                    enter(&mut next, State::Missing, now_ms.saturating_sub(absence.as_secs() * 1_000));
                }
                // This is recorded at once, because the next leader cannot know of the outage.
                let is_absent_since_outage =
                    self.follows_outage && since == self.started && recorded.state() == State::Serving;
                next.has_undelivered_reports |= is_absent_since_outage && members.level >= level::SIXTH;
                if next.state() == State::Missing && members.level >= level::SIXTH {
                    next.set_absence(classify_absence(next.absence(), last, merged.was_closed(&node.id), observed));
                    next.applied_number = seen_running.map_or(next.applied_number, |peer| peer.served_number);
                }
            }
            if node.presence != Some(next) && command.nodes.len() < BATCH_MAX {
                command.is_refresh &= next.state == recorded.state;
                command.nodes.insert(node.id.clone(), next);
            }
        }
        if command.nodes.is_empty() {
            return None;
        }
        if is_refresh_due {
            self.refreshed = self.now;
        }
        Some(command)
    }
}

/// Returns whether a node sends heartbeats and has a configuration.
fn is_connected(session: &Session) -> bool {
    !session.is_silent && (!session.generation.is_empty() || session.ahead_number.is_some())
}

/// Returns the observation of each absent node by the connected ones. That it runs outweighs any other.
fn observations<'a>(sessions: impl Iterator<Item = &'a Session>) -> BTreeMap<&'a str, &'a PeerObservation> {
    let reports = sessions.filter(|session| !session.is_silent).filter_map(|session| session.health.as_ref());
    let mut by_node = BTreeMap::new();
    for peer in reports.flat_map(|health| &health.peers) {
        match peer.kind() {
            Kind::Running => drop(by_node.insert(peer.node_id.as_str(), peer)),
            Kind::Exited => drop(by_node.entry(peer.node_id.as_str()).or_insert(peer)),
            Kind::Unreachable => {}
        }
    }
    by_node
}

/// Decides whether a missing node is dead. A firewall can refuse connections too, so any sign of a partition is final.
fn classify_absence(
    recorded: Absence,
    last: Option<&Session>,
    was_closed: bool,
    observed: Option<&PeerObservation>,
) -> Absence {
    let observed = observed.map(PeerObservation::kind);
    let fell_silent = last.is_some_and(|session| session.is_silent);
    if recorded == Absence::CutOff || fell_silent || observed == Some(Kind::Running) {
        Absence::CutOff
    } else if was_closed || observed == Some(Kind::Exited) {
        Absence::Exited
    } else {
        recorded
    }
}

/// Updates a record with the numbers that a session has reported. A new session has none yet.
fn with_report(recorded: Presence, session: &Session) -> Presence {
    let health = session.health.as_ref();
    Presence {
        applied_number: if session.generation.is_empty() { recorded.applied_number } else { session.applied_number },
        pending_events: health.map_or(recorded.pending_events, |health| health.pending_events),
        has_undelivered_reports: health
            .map_or(recorded.has_undelivered_reports, |health| health.has_undelivered_reports),
        ..recorded
    }
}

fn enter(presence: &mut Presence, state: State, since_ms: u64) {
    if presence.state() != state {
        presence.set_state(state);
        presence.since_ms = since_ms;
        presence.set_absence(Absence::Unknown);
    }
}
