//! The timeouts of Raft's RPCs.
//!
//! openraft suggests one heartbeat interval for an append, which is less than a round trip between regions. It accepts a later response
//! and dates the leader's lease from the request, so a longer timeout is safe.

use std::time::Duration;

use openraft::{EntryPayload, raft::AppendEntriesRequest};

use crate::{RaftSettings, types::TypeConfig};

/// The RPC timeouts that follow from a node's election timeouts.
#[derive(Debug, Clone, Copy)]
pub struct RpcTimeouts {
    /// The timeout of an RPC without log entries. It exceeds the lease, so that a link that is too slow to use can still be measured.
    pub message: Duration,
    per_mebibyte: Duration,
}

impl RpcTimeouts {
    /// Derives the timeouts from `settings`.
    pub fn new(settings: &RaftSettings) -> Self {
        Self { message: settings.election_max * 2, per_mebibyte: settings.election_min }
    }

    /// Returns the timeout of `request`. An entry cannot be split, so a fixed timeout would stop replication over a narrow link.
    pub fn append(&self, request: &AppendEntriesRequest<TypeConfig>) -> Duration {
        let sizes = request.entries.iter().map(|entry| match &entry.payload {
            EntryPayload::Normal(command) => command.0.len(),
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        });
        let mebibytes = sizes.sum::<usize>() >> 20;
        self.message + self.per_mebibyte * mebibytes as u32
    }
}
