//! Tests the rules for presence records, one second at a time.

use std::time::Duration;

use sluice_proto::{
    admin::{NodeHealth, PeerObservation, peer_observation::Kind},
    raft::{Node, Presence, RemovedNode, Session, SessionReport, presence::State},
};
use tokio::time::Instant;

use super::tracker::{Members, PresenceTracker};
use crate::fleet::{STOPPED, merged::MergedView};

struct Leader {
    tracker: PresenceTracker,
    merged: MergedView,
    nodes: Vec<Node>,
    removed: Vec<RemovedNode>,
    revocation_number: u64,
    start: Instant,
    second: u64,
    term: u64,
}

impl Leader {
    fn new(nodes: usize, presence: Option<Presence>) -> Self {
        let node = |index| Node { id: format!("d{index}"), role: "data".into(), presence, ..Node::default() };
        let nodes = (0..nodes).map(node).collect();
        let start = Instant::now();
        Self {
            tracker: PresenceTracker::new(1, start),
            merged: MergedView::default(),
            nodes,
            removed: Vec::new(),
            revocation_number: 0,
            start,
            second: 0,
            term: 1,
        }
    }

    /// Returns a leader whose only node has served for 20 s.
    fn warm() -> Self {
        let mut leader = Self::new(1, Some(Presence::default()));
        leader.run(20, &[session(0, 1, 0)]);
        leader
    }

    /// Reports the same sessions each second, and returns the number of commands.
    fn run(&mut self, seconds: u64, sessions: &[Session]) -> usize {
        let mut commands = 0;
        for _ in 0..seconds {
            self.second += 1;
            let now = self.start + Duration::from_secs(self.second);
            let report =
                SessionReport { sequence: self.second, full: true, sessions: sessions.to_vec(), ..Default::default() };
            self.merged.take(report, now);
            self.tracker.advance(self.term, now);
            for departure in self.tracker.departures(&self.nodes, &self.merged) {
                self.nodes.retain(|node| node.id != departure.record.id);
                self.removed.push(departure.record);
            }
            let members =
                Members { nodes: &self.nodes, level: sluice_model::LEVEL, revocation_number: self.revocation_number };
            let Some(command) = self.tracker.changes(members, &self.merged, self.second * 1_000) else { continue };
            commands += 1;
            for node in &mut self.nodes {
                node.presence = command.nodes.get(&node.id).copied().or(node.presence);
            }
        }
        commands
    }

    fn elect(&mut self) {
        self.term += 1;
        self.merged = MergedView::default();
    }

    fn record(&self) -> Presence {
        self.nodes[0].presence.unwrap()
    }
}

fn session(index: usize, applied_number: u64, pending_events: u64) -> Session {
    Session {
        session_id: format!("s{index}"),
        node_id: format!("d{index}"),
        generation: "g".into(),
        applied_number,
        health: Some(NodeHealth { pending_events, ..NodeHealth::default() }),
        ..Session::default()
    }
}

#[test]
fn a_thousand_nodes_need_one_command_and_new_revisions_need_none() {
    let mut leader = Leader::new(1_000, Some(Presence::default()));
    assert_eq!(leader.run(20, &[]), 0, "nodes that never connected are not missing");
    for (revision, commands) in [(1, 1), (2, 0)] {
        let sessions: Vec<_> = (0..1_000).map(|index| session(index, revision, 0)).collect();
        assert_eq!(leader.run(10, &sessions), commands);
    }
    assert!(leader.nodes.iter().all(|node| node.presence.unwrap().state() == State::Serving));
}

#[test]
fn a_dead_or_silent_node_is_missing_until_it_returns() {
    for remaining in [vec![], vec![Session { is_silent: true, ..session(0, 5, 16) }]] {
        let mut leader = Leader::warm();
        leader.run(1, &[session(0, 5, 16)]);
        leader.run(7, &remaining);
        assert_eq!(leader.record().state(), State::Serving);
        leader.run(1, &remaining);
        let missing = Presence {
            state: State::Missing.into(),
            since_ms: 22_000,
            applied_number: 5,
            pending_events: 16,
            absence: leader.record().absence,
            ..Presence::default()
        };
        assert_eq!(leader.record(), missing);
        leader.elect();
        assert_eq!(leader.run(1_000, &remaining), 0);
        leader.run(1, &[session(0, 5, 16)]);
        assert_eq!(leader.record().state(), State::Serving);
    }
}

#[test]
fn nodes_get_time_to_reconnect_after_an_election_or_a_pause() {
    let interruptions: [fn(&mut Leader); 2] = [Leader::elect, |leader| leader.second += 60];
    for interrupt in interruptions {
        let mut leader = Leader::warm();
        leader.run(3, &[]);
        interrupt(&mut leader);
        leader.run(11, &[]);
        assert_eq!(leader.record().state(), State::Serving);
        leader.run(1, &[]);
        assert_eq!(leader.record().state(), State::Missing);
    }
}

#[test]
fn event_counts_are_written_rarely_and_survive_the_leader() {
    let mut leader = Leader::warm();
    let commands: usize = (1..=16).map(|events| leader.run(1, &[session(0, 1, events)])).sum();
    assert_eq!(commands, 4);
    leader.elect();
    leader.run(20, &[]);
    assert_eq!(leader.record().pending_events, 16);
}

#[test]
fn a_stopped_node_never_becomes_missing() {
    let mut leader = Leader::warm();
    leader.run(1, &[Session { standing: STOPPED, ..session(0, 1, 3) }]);
    assert_eq!(leader.run(20, &[]), 0);
    leader.elect();
    assert_eq!(leader.run(20, &[]), 0);
    assert_eq!((leader.record().state(), leader.record().pending_events), (State::Stopped, 3));
}

#[test]
fn a_leftover_session_does_not_hide_the_running_process() {
    let old = Session { session_id: "old".into(), incarnation: "old".into(), ..session(0, 1, 0) };
    for leftover in [Session { standing: STOPPED, ..old.clone() }, Session { is_silent: true, ..old }] {
        assert_eq!(Leader::warm().run(20, &[session(0, 1, 0), leftover]), 0);
    }
}

#[test]
fn an_absent_node_from_a_lower_level_becomes_missing() {
    let mut leader = Leader::new(1, None);
    leader.run(10, &[]);
    assert_eq!(leader.record().state(), State::Serving);
    leader.run(1, &[]);
    assert_eq!(leader.record().state(), State::Missing);
}

/// Returns the session of node 1, which has observed node 0.
fn observer(kind: Kind) -> Session {
    let peers = vec![PeerObservation { node_id: "d0".into(), kind: kind.into(), served_number: 3 }];
    Session { health: Some(NodeHealth { peers, ..NodeHealth::default() }), ..session(1, 9, 0) }
}

/// Returns a leader with two nodes that have served for 20 s. The first is ephemeral, with a timeout of 30 s.
fn with_ephemeral_node() -> Leader {
    let mut leader = Leader::new(2, Some(Presence::default()));
    leader.nodes[0].ephemeral_timeout_ms = 30_000;
    leader.run(20, &[session(0, 1, 0), session(1, 1, 0)]);
    leader
}

#[test]
fn a_stopped_node_that_a_peer_sees_running_is_missing_from_then_on() {
    let mut leader = with_ephemeral_node();
    leader.run(1, &[Session { standing: STOPPED, ..session(0, 1, 0) }]);
    leader.run(5, &[observer(Kind::Running)]);
    leader.run(5, &[session(1, 9, 0)]);
    assert_eq!(leader.record().state(), State::Stopped, "the observation was from before the stop");
    leader.run(9, &[observer(Kind::Running)]);
    leader.run(2, &[session(1, 9, 0)]);
    assert_eq!((leader.record().state(), leader.record().applied_number), (State::Missing, 3));
}

#[test]
fn the_record_of_a_connected_node_follows_revocations() {
    let mut leader = Leader::warm();
    assert_eq!(leader.run(10, &[session(0, 5, 0)]), 0);
    leader.revocation_number = 6;
    assert_eq!(leader.run(10, &[session(0, 7, 0)]), 1);
    assert_eq!(leader.record().applied_number, 7);
}

#[test]
fn an_ephemeral_node_leaves_at_once_only_if_it_has_delivered_everything() {
    for (is_leaving, events) in [(true, 0), (false, 2)] {
        let mut leader = with_ephemeral_node();
        let health = NodeHealth { is_leaving, pending_events: events, ..NodeHealth::default() };
        leader.run(1, &[Session { standing: STOPPED, health: Some(health), ..session(0, 1, 0) }]);
        assert_eq!(leader.removed.len(), usize::from(is_leaving));
        leader.run(32, &[]);
        let [removed] = &leader.removed[..] else { panic!("only the ephemeral node is removed") };
        assert_eq!((removed.lost_events, removed.has_lost_reports), (events, !is_leaving));
    }
}

#[test]
fn a_vanished_ephemeral_node_may_be_serving_unless_it_has_exited() {
    for (was_silent, kind, expected) in [
        (false, Kind::Exited, false),
        (false, Kind::Running, true),
        (false, Kind::Unreachable, true),
        (true, Kind::Exited, true),
    ] {
        let mut leader = with_ephemeral_node();
        leader.run(1, &[Session { is_silent: was_silent, ..session(0, 1, 0) }, session(1, 1, 0)]);
        leader.run(35, &[observer(kind)]);
        assert!(leader.removed.is_empty());
        leader.run(5, &[observer(kind)]);
        assert_eq!(leader.removed[0].may_be_serving, expected, "{was_silent} {kind:?}");
        assert_eq!(leader.removed[0].has_lost_reports, expected, "{was_silent} {kind:?}");
    }
}

#[test]
fn time_without_a_leader_or_without_any_data_node_does_not_count_as_an_absence() {
    let mut leader = with_ephemeral_node();
    leader.run(30, &[session(1, 1, 0)]);
    leader.second += 3_600;
    leader.run(40, &[session(1, 1, 0)]);
    leader.run(1, &[session(0, 1, 0), session(1, 1, 0)]);
    leader.run(3_600, &[]);
    assert!(leader.removed.is_empty());
    leader.run(31, &[session(1, 1, 0)]);
    assert_eq!(leader.removed.len(), 1);
}

#[test]
fn a_node_that_vanishes_during_an_outage_has_lost_its_reports() {
    for (seconds_without_leader, seconds_connected, expected) in [(3, 0, false), (60, 0, true), (60, 5, false)] {
        let mut leader = with_ephemeral_node();
        leader.second += seconds_without_leader;
        leader.elect();
        leader.run(seconds_connected, &[session(0, 1, 0), session(1, 1, 0)]);
        leader.run(60, &[observer(Kind::Exited)]);
        assert_eq!(leader.removed[0].has_lost_reports, expected, "{seconds_without_leader} {seconds_connected}");
    }
}

#[test]
fn the_next_leader_knows_that_a_node_vanished_during_an_outage() {
    let mut leader = with_ephemeral_node();
    leader.second += 60;
    for seconds in [1, 60] {
        leader.elect();
        leader.run(seconds, &[observer(Kind::Exited)]);
    }
    assert!(leader.removed[0].has_lost_reports);
}

#[test]
fn the_record_has_the_backlog_of_the_last_report() {
    let mut leader = Leader::warm();
    for (standing, has_undelivered_reports) in [(0, true), (0, false), (STOPPED, true)] {
        let health = NodeHealth { has_undelivered_reports, ..NodeHealth::default() };
        leader.run(6, &[Session { standing, health: Some(health), ..session(0, 1, 0) }]);
        assert_eq!(leader.record().has_undelivered_reports, has_undelivered_reports);
    }
}
