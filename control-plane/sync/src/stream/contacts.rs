//! Assigns each data node the peers with which it exchanges its status.
//!
//! The members form a ring, in the order of their random IDs. A node gets the members that follow it, so each absent member is the
//! contact of a few serving ones, and the work of a node does not grow with the fleet. A node that was removed while it was cut off
//! stays in the ring, so that it keeps learning of revocations after its own contacts are replaced.

use std::cmp::Reverse;

use sluice_proto::{
    raft::{Node, RemovedNode, presence::State},
    sync::{Contact, Contacts},
};

/// The serving peers of one node. It calls them only while no control node confirms it.
const SERVING_CONTACTS: usize = 8;
/// The serving nodes that call one absent member.
const WATCHERS: usize = 3;
const CONTACTS_MAX: usize = 256;
/// The latest removed nodes that are still called.
const REMOVED_CONTACTS_MAX: usize = 32;
/// The latest removed nodes that data nodes distrust while no control node confirms them.
const REMOVED_IDS_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(super) struct Ring {
    /// The data nodes whose peer address is known, ordered by ID.
    contacts: Vec<Contact>,
    removed_node_ids: Vec<String>,
}

impl Ring {
    pub(super) fn new(nodes: Vec<Node>, mut removed: Vec<RemovedNode>) -> Self {
        // Autoscaling removes many nodes that have exited. Listing those would change every node's contacts each time.
        removed.retain(|node| node.role == "data" && (node.may_be_serving || !node.is_automatic));
        removed.sort_by_key(|node| Reverse(node.removed_ms));
        removed.truncate(REMOVED_IDS_MAX);
        let member = |node: Node| Contact {
            state: node.presence.unwrap_or_default().state,
            node_id: node.id,
            address: node.data_peer_address,
        };
        // Nobody reports observations of a stopped node.
        let former = |node: &RemovedNode| Contact {
            state: State::Stopped.into(),
            node_id: node.id.clone(),
            address: node.peer_address.clone(),
        };
        let cut_off = removed.iter().filter(|node| node.may_be_serving).take(REMOVED_CONTACTS_MAX);
        let mut contacts: Vec<Contact> = nodes.into_iter().map(member).chain(cut_off.map(former)).collect();
        contacts.retain(|contact| !contact.address.is_empty());
        contacts.sort_by(|left, right| left.node_id.cmp(&right.node_id));
        Self { contacts, removed_node_ids: removed.into_iter().map(|node| node.id).collect() }
    }

    pub(super) fn contacts_of(&self, node_id: &str) -> Contacts {
        let position = self.contacts.partition_point(|contact| contact.node_id.as_str() <= node_id);
        let (before, after) = self.contacts.split_at(position);
        let mut nodes = Vec::new();
        let mut serving = 0;
        for contact in after.iter().chain(before).filter(|contact| contact.node_id != node_id) {
            if contact.state() == State::Serving {
                serving += 1;
                nodes.push(contact.clone());
            } else if serving < WATCHERS && nodes.len() < CONTACTS_MAX {
                nodes.push(contact.clone());
            }
            if serving == SERVING_CONTACTS {
                break;
            }
        }
        Contacts { nodes, removed_node_ids: self.removed_node_ids.clone() }
    }
}

#[cfg(test)]
mod tests {
    use sluice_proto::raft::Presence;

    use super::*;

    #[test]
    fn each_absent_member_has_three_watchers_and_each_node_eight_serving_contacts() {
        let is_absent = |index: &usize| index % 5 < 2;
        let node = |index: usize| {
            let state = if is_absent(&index) { State::Stopped } else { State::Serving };
            let presence = Some(Presence { state: state.into(), ..Presence::default() });
            Node { id: format!("{index:02}"), data_peer_address: "host:1".into(), presence, ..Node::default() }
        };
        let ring = Ring::new((0..50).map(node).collect(), Vec::new());
        let mut watchers = [0; 50];
        for index in (0..50).filter(|index| !is_absent(index)) {
            let contacts = ring.contacts_of(&format!("{index:02}")).nodes;
            assert_eq!(contacts.iter().filter(|contact| contact.state() == State::Serving).count(), 8);
            for contact in contacts {
                watchers[contact.node_id.parse::<usize>().unwrap()] += 1;
            }
        }
        assert!((0..50).filter(is_absent).all(|index| watchers[index] == 3), "{watchers:?}");
    }

    #[test]
    fn a_removed_node_is_distrusted_if_it_may_run_and_called_if_it_was_cut_off() {
        let removed = |id: &str, is_automatic, may_be_serving| RemovedNode {
            id: id.into(),
            role: "data".into(),
            is_automatic,
            peer_address: "host:1".into(),
            may_be_serving,
            ..RemovedNode::default()
        };
        let all = vec![removed("left", true, false), removed("cut", true, true), removed("stolen", false, false)];
        let contacts = Ring::new(Vec::new(), all).contacts_of("member");
        assert_eq!(contacts.removed_node_ids, ["cut", "stolen"]);
        assert_eq!(contacts.nodes.iter().map(|contact| &contact.node_id).collect::<Vec<_>>(), ["cut"]);
    }
}
