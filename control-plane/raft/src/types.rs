//! The type parameters for openraft.
//!
//! The proposing node encodes a command once; the same bytes are then replicated and stored.

use std::fmt;

use bytes::Bytes;
use openraft::{BasicNode, alias};
use sluice_proto::raft::Outcome;

openraft::declare_raft_types!(
    /// The openraft type configuration, in which log entries hold protobuf-encoded commands.
    pub TypeConfig:
        D = EncodedCommand,
        R = CommandReply,
        NodeId = u64,
        Node = BasicNode,
        AsyncRuntime = openraft_rt_tokio::TokioRuntime,
);

pub(crate) type Entry = alias::EntryOf<TypeConfig>;
pub(crate) type LogId = alias::LogIdOf<TypeConfig>;
pub(crate) type Vote = alias::VoteOf<TypeConfig>;
pub(crate) type Membership = openraft::Membership<u64, BasicNode>;
pub(crate) type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
pub(crate) type Snapshot = alias::SnapshotOf<TypeConfig, crate::machine::StateImage>;
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;

/// A `sluice.raft.v1.Command` as bytes. Cloning shares them.
#[derive(Clone, PartialEq, Eq)]
pub struct EncodedCommand(pub Bytes);

impl fmt::Debug for EncodedCommand {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "command of {} bytes", self.0.len())
    }
}

impl fmt::Display for EncodedCommand {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, formatter)
    }
}

/// The state machine's response to a command.
#[derive(Debug, Clone, Default)]
pub struct CommandReply {
    /// The result of the command.
    pub outcome: Outcome,
    /// The configuration revision number after this command.
    pub number: u64,
}
