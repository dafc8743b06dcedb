//! Aliases for the openraft types of `sluice-raft`.

use openraft::alias;
pub(crate) use sluice_raft::simulation::{CommandReply, EncodedCommand, TypeConfig};

pub(crate) type Entry = alias::EntryOf<TypeConfig>;
pub(crate) type LogId = alias::LogIdOf<TypeConfig>;
pub(crate) type Vote = alias::VoteOf<TypeConfig>;
pub(crate) type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;
pub(crate) type Snapshot = alias::SnapshotOf<TypeConfig, super::machine::Image>;
pub(crate) type Core = openraft::Raft<TypeConfig, super::machine::Machine>;
