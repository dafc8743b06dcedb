//! Tests the presence records of data nodes.

use sluice_model::level;
use sluice_proto::raft::{
    Node, Presence, PutNode, RaiseLevel, RecordPresence, command::Kind, presence::State, rejected::Code,
};

use super::cluster::{Cluster, code, done, node, stamped};

fn presence(state: State) -> Presence {
    Presence { state: state.into(), ..Presence::default() }
}

/// Announces a data node, which claims to be missing.
fn put(id: &str) -> Kind {
    Kind::PutNode(PutNode {
        stamp: None,
        node: Some(Node { presence: Some(presence(State::Missing)), ..node(id, "data", 0) }),
    })
}

fn record(nodes: &[(&str, State)]) -> Kind {
    let nodes = nodes.iter().map(|&(id, state)| (id.to_owned(), presence(state))).collect();
    Kind::RecordPresence(RecordPresence { nodes, ..RecordPresence::default() })
}

#[test]
fn only_the_leaders_record_changes_which_nodes_serve() {
    let mut cluster = Cluster::founded();
    done(cluster.apply(Kind::PutNode(PutNode { stamp: None, node: Some(node("old", "data", 0)) })));
    assert_eq!(code(cluster.apply(record(&[("old", State::Serving)]))), Code::Level);
    assert_eq!(cluster.view().serving_data_nodes(), None);

    done(cluster.apply(Kind::RaiseLevel(RaiseLevel { stamp: None, level: level::FIFTH })));
    done(cluster.apply(put("new")));
    done(cluster.apply(put("old")));
    assert_eq!(cluster.view().serving_data_nodes().unwrap(), ["old"]);

    let revision = cluster.view().revision();
    done(cluster.apply(record(&[("old", State::Missing), ("new", State::Serving), ("removed", State::Serving)])));
    done(cluster.apply(put("new")));
    assert_eq!(cluster.view().serving_data_nodes().unwrap(), ["new"]);
    assert_eq!(cluster.view().revision(), revision);
}

#[test]
fn a_full_disk_admits_a_change_of_state_but_no_refresh() {
    for is_refresh in [false, true] {
        let command = stamped(Kind::RecordPresence(RecordPresence { is_refresh, ..Default::default() }), 0, None);
        assert_eq!(crate::passes_full_disk(&command), !is_refresh);
    }
}
