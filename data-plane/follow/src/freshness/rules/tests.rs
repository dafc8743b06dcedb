//! Tests the rules of readiness, with times in seconds.

use super::*;

struct Node {
    rules: Rules,
    start: Instant,
}

impl Node {
    /// Returns a node that starts with revision 5 at second 0.
    fn started(max_age: Option<u64>) -> Self {
        let mut rules = Rules::new(max_age.map(Duration::from_secs), None, 0);
        rules.set_served(5);
        Self { rules, start: Instant::now() }
    }

    fn current(max_age: Option<u64>) -> Self {
        let mut node = Self::started(max_age);
        node.hears_control(0, confirmation(5, 0, 5));
        node
    }

    fn at(&self, second: u64) -> Instant {
        self.start + Duration::from_secs(second)
    }

    fn hears_control(&mut self, second: u64, confirmation: Confirmation) {
        self.rules.take_from_control(confirmation, self.at(second));
    }

    fn hears_peer(&mut self, second: u64, served_number: u64, confirmation: Option<Confirmation>) {
        self.rules
            .take_from_peer(&NodeStatus { served_number, confirmation, ..NodeStatus::default() }, self.at(second));
    }

    fn disconnected(&self, second: u64) -> Option<Outdated> {
        self.rules.verdict(false, self.at(second))
    }
}

fn confirmation(number: u64, revocation_number: u64, half_number: u64) -> Confirmation {
    Confirmation { number, revocation_number, half_number, age_ms: Some(0) }
}

#[test]
fn each_revocation_has_its_own_deadline() {
    let mut node = Node::current(None);
    node.hears_control(1, confirmation(6, 6, 0));
    node.hears_control(3, confirmation(7, 7, 0));
    assert_eq!([node.disconnected(7), node.disconnected(8)], [None, Some(Outdated::Revocation)]);
    node.rules.set_served(6);
    assert_eq!([node.disconnected(9), node.disconnected(10)], [None, Some(Outdated::Revocation)]);
    node.rules.set_served(7);
    assert_eq!(node.disconnected(10), None);
}

#[test]
fn a_node_that_entered_service_alone_has_time_to_apply_a_revocation() {
    let mut node = Node::started(None);
    node.rules.finish_start();
    node.hears_control(1, confirmation(6, 6, 0));
    assert_eq!([node.disconnected(7), node.disconnected(8)], [None, Some(Outdated::Revocation)]);
}

#[test]
fn a_peer_binds_a_node_only_to_what_half_of_the_nodes_serve_and_only_if_it_was_just_confirmed() {
    for (from_peer, expected) in [
        (confirmation(9, 9, 5), None),
        (confirmation(9, 9, 9), Some(Outdated::Revocation)),
        (confirmation(9, 0, 9), Some(Outdated::Revision)),
        (Confirmation { age_ms: Some(5_000), ..confirmation(9, 9, 9) }, None),
        (Confirmation { age_ms: None, ..confirmation(9, 9, 9) }, None),
    ] {
        let mut node = Node::started(None);
        node.hears_peer(0, 9, Some(from_peer));
        assert_eq!(node.disconnected(0), expected, "{from_peer:?}");
    }
}

#[test]
fn a_connected_node_stays_ready_while_it_lacks_no_revocation() {
    let mut node = Node::current(None);
    node.hears_control(1, confirmation(9, 5, 9));
    assert_eq!(node.rules.verdict(true, node.at(9)), None);
    assert_eq!(node.disconnected(9), Some(Outdated::Revision));
}

#[test]
fn without_control_nodes_an_outdated_node_returns_when_no_current_peer_is_left() {
    let mut node = Node::started(None);
    node.hears_peer(0, 9, Some(confirmation(9, 9, 9)));
    node.hears_peer(60, 9, None);
    node.hears_peer(65, 5, None);
    assert_eq!([node.disconnected(70), node.disconnected(71)], [Some(Outdated::Revocation), None]);
}

#[test]
fn the_age_counts_from_when_the_served_revision_was_the_latest() {
    assert_eq!(Node::started(Some(20)).disconnected(0), Some(Outdated::Age));
    let mut node = Node::current(Some(20));
    node.hears_peer(10, 5, Some(confirmation(5, 0, 5)));
    node.hears_control(15, confirmation(6, 0, 0));
    assert_eq!([node.disconnected(30), node.disconnected(31)], [None, Some(Outdated::Age)]);
    node.rules.set_served(6);
    assert_eq!([node.disconnected(35), node.disconnected(36)], [None, Some(Outdated::Age)]);
}

#[test]
fn a_node_that_starts_during_an_outage_learns_the_revocation_that_half_of_the_nodes_served() {
    let mut peer = Node::started(None);
    for (second, half_number, expected) in [(0, 5, 5), (1, 9, 8), (2, 0, 8)] {
        peer.hears_control(second, confirmation(9, 8, half_number));
        assert_eq!(peer.rules.half_revocation(), expected);
    }
    let status = NodeStatus { served_number: 9, half_revocation_number: 8, ..NodeStatus::default() };
    let mut node = Node::started(None);
    node.rules.take_from_peer(&status, node.at(0));
    assert_eq!([node.disconnected(0), node.disconnected(11)], [Some(Outdated::Revocation), None]);
}

#[test]
fn a_node_that_a_control_node_confirms_is_bound_by_no_peer() {
    let mut node = Node::current(None);
    node.hears_peer(1, 99, Some(confirmation(99, 99, 99)));
    assert_eq!(node.disconnected(9), None);
}
