//! Implements openraft's network trait as a gRPC client.
//!
//! Every call has a deadline. An unreachable peer, or the wrong node at a peer's address, causes backoff. An invalid response is an error.

use std::{
    future::Future,
    sync::Arc,
    time::{Duration, Instant},
};

use openraft::{
    errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable},
    network::{RPCOption, RPCTypes, RaftNetworkV2},
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
    storage::Snapshot,
};
use sluice_identity::{Backoff, Channel};
use sluice_proto::raft as message;
use sluice_rpc::raft::raft_client::RaftClient;
use tonic::{Code, Request, Response, Status};

use super::{Lane, Network, ack_tracker::LostEntriesError, image};
use crate::{
    durable::{Durable, MessageError},
    machine::StateImage,
    types::{LogId, TypeConfig, Vote},
};

type Leader = openraft::alias::CommittedLeaderIdOf<TypeConfig>;

/// The gRPC client that sends Raft RPCs to one other control node.
pub(crate) struct PeerClient {
    pub(super) network: Arc<Network>,
    pub(super) target: u64,
    pub(super) address: String,
    pub(super) lane: Lane,
}

impl PeerClient {
    fn client(&self, lane: Lane) -> Result<RaftClient<Channel>, RPCError<TypeConfig>> {
        // Look up the address for each call, because openraft reuses this client after a member's address changes.
        let address = self.network.address(self.target, &self.address);
        self.network.client(&address, lane).map_err(|failure| Unreachable::new(&failure).into())
    }

    /// Waits at most `limit` for a response.
    async fn within<T>(
        &self,
        action: RPCTypes,
        limit: Duration,
        response: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, RPCError<TypeConfig>> {
        match tokio::time::timeout(limit, response).await {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => Err(self.failure(action, limit, &status)),
            Err(_) => Err(self.timeout(action, limit)),
        }
    }

    fn failure(&self, action: RPCTypes, limit: Duration, status: &Status) -> RPCError<TypeConfig> {
        if sluice_identity::says_removed(status) {
            self.network.told_removed.send_replace(true);
        }
        match status.code() {
            Code::DeadlineExceeded | Code::Cancelled => self.timeout(action, limit),
            // The peer is down, is the wrong node or does not serve Raft, so an immediate retry would not help.
            Code::Unavailable
            | Code::FailedPrecondition
            | Code::Unauthenticated
            | Code::PermissionDenied
            | Code::Unimplemented => Unreachable::new(status).into(),
            _ => NetworkError::new(status).into(),
        }
    }

    fn timeout(&self, action: RPCTypes, timeout: Duration) -> RPCError<TypeConfig> {
        Timeout { action, id: self.network.raft_id, target: self.target, timeout }.into()
    }

    /// Records the peer's acknowledgement, or fails if its response contradicts an earlier one.
    fn check_response(
        &self,
        rpc: &AppendEntriesRequest<TypeConfig>,
        response: &AppendEntriesResponse<TypeConfig>,
    ) -> Result<(), LostEntriesError> {
        let acknowledged = &self.network.acknowledged;
        match response {
            AppendEntriesResponse::Success => {
                let last = rpc.entries.last().map(|entry| &entry.log_id).or(rpc.prev_log_id.as_ref());
                acknowledged.note(self.target, rpc.vote, last);
            }
            AppendEntriesResponse::PartialSuccess(last) => {
                acknowledged.note(self.target, rpc.vote, last.as_ref());
            }
            AppendEntriesResponse::Conflict => {
                acknowledged.check(self.target, rpc.vote, rpc.prev_log_id.as_ref())?;
            }
            AppendEntriesResponse::HigherVote(_) => {}
        }
        Ok(())
    }

    async fn request_vote(
        &self,
        kind: Ballot,
        rpc: VoteRequest<TypeConfig>,
        option: &RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let mut client = self.client(Lane::Urgent)?;
        let limit = option.hard_ttl();
        let request = within(
            limit,
            message::VoteRequest {
                cluster_id: self.network.cluster_id.clone(),
                target: self.target,
                vote: Some(rpc.vote.to_message()),
                last_log_id: rpc.last_log_id.as_ref().map(Durable::to_message),
                leadership_transfer: rpc.leadership_transfer,
                leadership_transfer_from: None,
            },
        );
        let reply = match kind {
            Ballot::Vote => self.within(RPCTypes::Vote, limit, client.vote(request)).await?,
            Ballot::PreVote => self.within(RPCTypes::Vote, limit, client.pre_vote(request)).await?,
        };
        let vote = required(reply.vote)?;
        let last_log_id = reply.last_log_id.map(LogId::from_message).transpose().map_err(invalid_response)?;
        Ok(VoteResponse::new(vote, last_log_id, reply.granted))
    }
}

enum Ballot {
    Vote,
    PreVote,
}

/// Wraps `message` in a request with the gRPC timeout `limit`.
fn within<T>(limit: Duration, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(limit);
    request
}

fn required(vote: Option<message::Vote>) -> Result<Vote, RPCError<TypeConfig>> {
    let vote = vote.ok_or(MessageError::Missing { what: "a response", field: "a vote" });
    vote.and_then(Vote::from_message).map_err(invalid_response)
}

fn invalid_response(malformed: MessageError) -> RPCError<TypeConfig> {
    NetworkError::new(&malformed).into()
}

impl RaftNetworkV2<TypeConfig> for PeerClient {
    type SnapshotData = StateImage;

    fn backoff(&self) -> Option<openraft::network::Backoff> {
        let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_millis(500));
        Some(openraft::network::Backoff::new(std::iter::repeat_with(move || backoff.next_delay())))
    }

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>> {
        let mut client = self.client(self.lane)?;
        // openraft's timeout is one heartbeat interval. Entries need longer, because the peer syncs them before responding.
        let append_timeout = if rpc.entries.is_empty() { Duration::ZERO } else { self.network.append_timeout };
        let entries: Vec<_> = rpc.entries.iter().map(Durable::to_message).collect();
        // An entry cannot be split, so a fixed timeout would stop replication over a slow link.
        let mebibytes = entries.iter().map(prost::Message::encoded_len).sum::<usize>() >> 20;
        let limit = option.hard_ttl().max(append_timeout * mebibytes.max(1) as u32);
        let request = within(
            limit,
            message::AppendRequest {
                cluster_id: self.network.cluster_id.clone(),
                target: self.target,
                vote: Some(rpc.vote.to_message()),
                prev_log_id: rpc.prev_log_id.as_ref().map(Durable::to_message),
                entries,
                leader_commit: rpc.leader_commit.as_ref().map(Durable::to_message),
                wall_ms: self.network.records.wall_ms(),
                cluster_ms: self.network.records.cluster_ms(),
            },
        );
        let sent = Instant::now();
        let reply = self.within(RPCTypes::AppendEntries, limit, client.append(request)).await?;
        self.network.records.heard(self.target, reply.wall_ms, sent.elapsed() / 2, Some(reply.free_bytes));
        let response = append_response(reply, rpc.prev_log_id.is_some())?;
        self.check_response(&rpc, &response).map_err(|forgot| Unreachable::new(&forgot))?;
        Ok(response)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.request_vote(Ballot::Vote, rpc, &option).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.request_vote(Ballot::PreVote, rpc, &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<Leader, u64, openraft::BasicNode, StateImage>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let StateImage::Checkpoint(checkpoint) = snapshot.snapshot else {
            return Err(NetworkError::from_string(
                "internal error: the Raft snapshot to send is one that was received, not a local checkpoint",
            )
            .into());
        };
        let last = snapshot.meta.last_log_id;
        let begin = message::SnapshotBegin {
            cluster_id: self.network.cluster_id.clone(),
            target: self.target,
            vote: Some(vote.to_message()),
            meta: Some(snapshot.meta.to_message()),
        };
        let mut client = self.client(Lane::Snapshot)?;
        let limit = option.hard_ttl();
        let sent = client.install_snapshot(within(limit, image::stream(begin, checkpoint)));
        // Cancel safe: the receiver discards a partial snapshot, and openraft sends it again.
        let reply = tokio::select! {
            closed = cancel => return Err(closed.into()),
            reply = self.within(RPCTypes::InstallSnapshot, limit, sent) => reply?,
        };
        let theirs = required(reply.vote)?;
        if theirs == vote {
            self.network.acknowledged.note(self.target, vote, last.as_ref());
        }
        Ok(SnapshotResponse::new(theirs))
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        use message::transfer_leader_reply::Refusal;
        let mut client = self.client(Lane::Urgent)?;
        let limit = option.hard_ttl();
        let request = within(
            limit,
            message::TransferLeaderRequest {
                cluster_id: self.network.cluster_id.clone(),
                target: self.target,
                from_leader: Some(rpc.from_leader().to_message()),
                to_node_id: *rpc.to_node_id(),
                last_log_id: rpc.last_log_id().map(Durable::to_message),
            },
        );
        let reply = self.within(RPCTypes::TransferLeader, limit, client.transfer_leader(request)).await?;
        Ok(match reply.refusal {
            None => Ok(()),
            Some(Refusal::VoteChanged(vote)) => Err(TransferLeaderError::VoteChanged {
                expected: *rpc.from_leader(),
                actual: Vote::from_message(vote).map_err(invalid_response)?,
            }),
            Some(Refusal::LogNotFlushed(flushed)) => Err(TransferLeaderError::LogNotFlushed {
                expected: rpc.last_log_id().copied(),
                actual: flushed.actual.map(LogId::from_message).transpose().map_err(invalid_response)?,
            }),
        })
    }
}

/// Converts an AppendEntries response to openraft's type. A conflict response is valid only if the request had a previous log ID, as
/// indicated by `follows`.
fn append_response(
    reply: message::AppendReply,
    follows: bool,
) -> Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>> {
    use message::append_reply::Kind;
    Ok(match reply.kind {
        Some(Kind::Success(_)) => AppendEntriesResponse::Success,
        Some(Kind::Conflict(_)) if follows => AppendEntriesResponse::Conflict,
        Some(Kind::HigherVote(vote)) => {
            AppendEntriesResponse::HigherVote(Vote::from_message(vote).map_err(invalid_response)?)
        }
        Some(Kind::PartialSuccess(last)) => {
            AppendEntriesResponse::PartialSuccess(Some(LogId::from_message(last).map_err(invalid_response)?))
        }
        Some(Kind::Conflict(_)) | None => {
            let problem = "another control node sent an invalid response to a replication (Raft append) request";
            return Err(NetworkError::from_string(problem).into());
        }
    })
}
