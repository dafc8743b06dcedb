//! Drain commands from the cluster, and the drain state that the node reports back. The server does the draining.

use sluice_proto::sync;

/// A command from the cluster to this data node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum NodeCommand {
    /// Serve traffic normally.
    #[default]
    Serve,
    /// Direct clients to other nodes until a `Serve` command arrives.
    Drain,
    /// Drain and stop, because the node is about to be removed. This command cannot be undone.
    Leave,
}

/// A data node's progress in draining its client connections.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DrainState {
    /// The node serves clients normally.
    #[default]
    Serving,
    /// The node directs clients to other nodes, but still serves their requests.
    Draining,
    /// All clients have disconnected.
    Drained,
    /// The node no longer serves. It exits or, after [`NodeCommand::Leave`], waits to be removed.
    Stopped,
}

impl NodeCommand {
    /// Returns the command that applies after receiving the `drain` message. `Leave` is never revoked.
    pub(crate) fn after(self, drain: &sync::Drain) -> Self {
        if self == Self::Leave || drain.leave {
            Self::Leave
        } else if drain.undo {
            Self::Serve
        } else {
            Self::Drain
        }
    }
}

impl DrainState {
    /// Converts the drain state to its protobuf form. A leaving node reports `Draining` until it stops, because the leader would take
    /// `Drained` to mean that it has finished.
    pub(crate) fn to_message(self, order: NodeCommand) -> sync::Standing {
        match self {
            Self::Stopped => sync::Standing::Stopped,
            _ if order == NodeCommand::Leave => sync::Standing::Draining,
            Self::Serving => sync::Standing::Serving,
            Self::Draining => sync::Standing::Draining,
            Self::Drained => sync::Standing::Drained,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leaving_node_ignores_later_orders_and_reports_draining_until_it_has_stopped() {
        let undo = sync::Drain { undo: true, leave: false };
        assert_eq!(NodeCommand::Drain.after(&undo), NodeCommand::Serve);
        let leaving = NodeCommand::Drain.after(&sync::Drain { undo: false, leave: true });
        assert_eq!([leaving, leaving.after(&undo), leaving.after(&sync::Drain::default())], [NodeCommand::Leave; 3]);
        for standing in [DrainState::Serving, DrainState::Drained] {
            assert_eq!(standing.to_message(leaving), sync::Standing::Draining);
        }
        assert_eq!(DrainState::Stopped.to_message(leaving), sync::Standing::Stopped);
    }
}
