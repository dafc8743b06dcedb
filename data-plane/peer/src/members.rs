//! The data nodes of the cluster, as this one was told of them.

use std::sync::Arc;

use sluice_cache::Key;
use sluice_identity::Channel;
use sluice_proto::peer::DataNode;

use crate::{
    absence::Absence,
    rendezvous::{Seed, owner},
};

/// All of them.
#[derive(Debug, Default)]
pub(crate) struct Members(Vec<Arc<Member>>);

/// One data node.
#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) node_id: String,
    pub(crate) address: String,
    seed: Seed,
    /// None to this node itself, and to one that may not be called.
    pub(crate) way: Option<Way>,
}

/// The way to another data node.
#[derive(Debug)]
pub(crate) struct Way {
    pub(crate) channel: Channel,
    pub(crate) absence: Absence,
}

impl Members {
    /// Those of a new list. Who was known before at the same address keeps its connection, and what is known of it.
    pub(crate) fn listed(&self, nodes: Vec<DataNode>, dial: impl Fn(&DataNode) -> Option<Channel>) -> Self {
        let member = |node: DataNode| {
            let known = self.0.iter().find(|known| known.node_id == node.node_id && known.address == node.address);
            known.cloned().unwrap_or_else(|| {
                let way = dial(&node).map(|channel| Way { channel, absence: Absence::default() });
                let DataNode { node_id, address, .. } = node;
                Arc::new(Member { seed: Seed::of(&node_id), node_id, address, way })
            })
        };
        Self(nodes.into_iter().map(member).collect())
    }

    /// Who keeps the answers of a key for all; `None` before anyone is known.
    pub(crate) fn owner(&self, key: &Key) -> Option<&Arc<Member>> {
        owner(self.0.iter().map(|member| (member.seed, member)), &key.0)
    }

    pub(crate) fn has(&self, node_id: &str) -> bool {
        self.0.iter().any(|member| member.node_id == node_id)
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(node_id: &str, address: &str) -> DataNode {
        DataNode { node_id: node_id.into(), address: address.into(), ..DataNode::default() }
    }

    #[test]
    fn who_stays_where_it_was_is_the_same_member() {
        let before = Members::default().listed(vec![node("a", "h:1"), node("b", "h:2")], |_| None);
        let after = before.listed(vec![node("a", "h:1"), node("b", "h:3"), node("c", "h:4")], |_| None);
        assert!(Arc::ptr_eq(&before.0[0], &after.0[0]) && !Arc::ptr_eq(&before.0[1], &after.0[1]));
        assert!(after.has("c") && !after.has("d"));
    }
}
