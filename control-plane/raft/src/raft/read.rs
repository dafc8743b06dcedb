//! Linearizable reads on any node.

use std::time::Instant;

use openraft::{
    ReadPolicy,
    errors::{ForwardToLeader, LinearizableReadError, RaftError},
};
use sluice_proto::raft::ReadIndexRequest;
use tokio::time::timeout_at;
use tonic::Request;

use super::Raft;
use crate::{ReadBarrierError, network::Lane};

/// The presumed leader's response to a read index request.
enum ReadIndexResponse {
    /// The log index that covers every write acknowledged before the request.
    Index(u64),
    /// The node is not the leader, or could not confirm its leadership.
    NotConfirmed,
}

impl Raft {
    /// Waits until this node has applied every write that the cluster acknowledged before the call. A subsequent [`Raft::view`] is then
    /// linearizable.
    ///
    /// # Errors
    /// `Timeout` when no leader confirmed itself before the deadline or this node did not catch up; `Stopped`.
    pub async fn read_barrier(&self, deadline: Instant) -> Result<(), ReadBarrierError> {
        let deadline = tokio::time::Instant::from_std(deadline);
        loop {
            let leadership = *self.inner.leadership.borrow();
            let response = match leadership.leader {
                Some(leader) if leader == self.raft_id() => timeout_at(deadline, self.own_index()).await,
                Some(leader) => timeout_at(deadline, self.index_of(leader)).await,
                None => Ok(Ok(ReadIndexResponse::NotConfirmed)),
            };
            let late = || ReadBarrierError::Timeout { leader: leadership.leader };
            match response.map_err(|_| late())?? {
                ReadIndexResponse::Index(index) => return self.applied(index, deadline).await.map_err(|_| late()),
                ReadIndexResponse::NotConfirmed if self.wait_for_leader(deadline).await => {}
                ReadIndexResponse::NotConfirmed => return Err(late()),
            }
        }
    }

    async fn own_index(&self) -> Result<ReadIndexResponse, ReadBarrierError> {
        match self.inner.core.get_read_linearizer(ReadPolicy::ReadIndex).await {
            Ok(found) => Ok(ReadIndexResponse::Index(found.read_log_id().index())),
            Err(RaftError::APIError(
                LinearizableReadError::ForwardToLeader(ForwardToLeader { .. })
                | LinearizableReadError::QuorumNotEnough(_),
            )) => Ok(ReadIndexResponse::NotConfirmed),
            Err(RaftError::Fatal(_)) => Err(ReadBarrierError::Stopped),
        }
    }

    async fn index_of(&self, leader: u64) -> Result<ReadIndexResponse, ReadBarrierError> {
        let network = &self.inner.network;
        let client = self.address_of(leader).and_then(|address| network.client(&address, Lane::Urgent).ok());
        let Some(mut client) = client else { return Ok(ReadIndexResponse::NotConfirmed) };
        let question = ReadIndexRequest { cluster_id: network.cluster_id.clone(), target: leader };
        let mut request = Request::new(question);
        // Allow time for the leader to reach a quorum. After a timeout, the caller looks up the leader again.
        request.set_timeout(network.timeouts.message);
        let index = match client.read_index(request).await {
            Ok(reply) => reply.into_inner().read_log_id.map(|id| id.index),
            Err(_) => None,
        };
        Ok(index.map_or(ReadIndexResponse::NotConfirmed, ReadIndexResponse::Index))
    }

    async fn applied(&self, index: u64, deadline: tokio::time::Instant) -> Result<(), tokio::time::error::Elapsed> {
        let mut applied = self.inner.states.applied();
        let reached = applied.wait_for(|applied| applied.is_some_and(|applied| applied >= index));
        // The sender lives in `states`, which this handle holds: the wait ends by the index or the deadline.
        timeout_at(deadline, reached).await.map(drop)
    }
}
