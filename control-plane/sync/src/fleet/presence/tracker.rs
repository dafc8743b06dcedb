//! Decides which presence records must change. The caller supplies the time.

use std::{collections::BTreeMap, time::Duration};

use sluice_proto::raft::{Node, Presence, RecordPresence, Session, presence::State};
use tokio::time::Instant;

use crate::fleet::{STOPPED, merged::MergedView};

/// How long a node is disconnected or silent before it is missing. A healthy node finds another control node sooner.
const MISSING_AFTER: Duration = Duration::from_secs(7);
/// How long a new leader marks no node as missing. A data node needs up to 5 s to notice a lost stream, and 5 s for its backoff.
const WARM_UP: Duration = Duration::from_secs(11);
/// A longer gap between comparisons means that the leader was paused or had no quorum, so it warms up again.
pub(super) const INTERRUPTION_MIN: Duration = Duration::from_secs(3);
/// The interval for recording the changed event counts of connected nodes, which matter if a node and the leader fail together.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum number of records in one command, which then has about 100 KiB.
const BATCH_MAX: usize = 2_000;

/// The timers of one uninterrupted period of leadership.
pub(super) struct PresenceTracker {
    term: u64,
    started: Instant,
    now: Instant,
    refreshed: Instant,
    /// When each node that is expected to serve was first found disconnected or silent.
    absent_since: BTreeMap<String, Instant>,
}

impl PresenceTracker {
    pub(super) fn new(term: u64, now: Instant) -> Self {
        Self { term, started: now, now, refreshed: now, absent_since: BTreeMap::new() }
    }

    /// Sets the time of the next comparison.
    pub(super) fn advance(&mut self, term: u64, now: Instant) {
        if term != self.term || now - self.now > INTERRUPTION_MIN {
            *self = Self::new(term, now);
        }
        self.now = now;
    }

    /// Returns the command that brings the records of `nodes` up to date, if any differs. It has no stamp.
    pub(super) fn changes(&mut self, nodes: &[Node], merged: &MergedView, now_ms: u64) -> Option<RecordPresence> {
        let is_refresh_due = self.now - self.refreshed >= REFRESH_INTERVAL;
        let live = merged.live_by_node();
        let was_absent = std::mem::take(&mut self.absent_since);
        let mut command = RecordPresence { is_refresh: true, ..RecordPresence::default() };
        for node in nodes.iter().filter(|node| node.role == "data") {
            let live = live.get(node.id.as_str()).copied();
            let last = live.or_else(|| merged.last_session(&node.id));
            // A node from a lower feature level is presumed to serve.
            let recorded = node.presence.unwrap_or(Presence {
                state: State::Serving.into(),
                since_ms: now_ms,
                ..Presence::default()
            });
            let mut next = last.map_or(recorded, |session| with_report(recorded, session));
            let is_connected = live.is_some_and(|session| !session.is_silent && !session.generation.is_empty());
            // A node that has only connected may be loading its first configuration.
            let has_left = last.is_some() && live.is_none_or(|session| session.is_silent);
            if last.is_some_and(|session| session.standing == STOPPED) {
                enter(&mut next, State::Stopped, now_ms);
            } else if is_connected {
                enter(&mut next, State::Serving, now_ms);
                let is_recorded = node.presence.is_some() && recorded.state() == State::Serving;
                let needs_refresh = is_refresh_due && next.pending_events != recorded.pending_events;
                if is_recorded && !needs_refresh {
                    continue;
                }
            } else if has_left || recorded.state() == State::Serving {
                let since = was_absent.get(&node.id).copied().unwrap_or(self.now);
                self.absent_since.insert(node.id.clone(), since);
                let absence = self.now - since;
                if absence >= MISSING_AFTER && self.now - self.started >= WARM_UP {
                    enter(&mut next, State::Missing, now_ms.saturating_sub(absence.as_secs() * 1_000));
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

/// Updates a record with the numbers that a session has reported. A new session has none yet.
fn with_report(recorded: Presence, session: &Session) -> Presence {
    Presence {
        applied_number: if session.generation.is_empty() { recorded.applied_number } else { session.applied_number },
        pending_events: session.health.as_ref().map_or(recorded.pending_events, |health| health.pending_events),
        ..recorded
    }
}

fn enter(presence: &mut Presence, state: State, since_ms: u64) {
    if presence.state() != state {
        presence.set_state(state);
        presence.since_ms = since_ms;
    }
}
