//! Limits of the cluster: the coordinator, which runs where the cluster is led, and the streams of data nodes to it.
//!
//! Promise: tokens are given out by one node at a time: it stops before another can have been elected, and begins with what data
//! nodes say that they hold; credits of quotas are given out by the replicated state alone. Absent: what a limit is, which data nodes know from
//! their configuration; the arithmetic (`sluice-limit`).

mod lead;
mod settle;
mod stream;
mod term;

use std::sync::Arc;

use sluice_identity::Peer;
use sluice_proto::limit::{Batch, FromCoordinator, FromNode, Hello, SettleReply, SettleRequest};
use sluice_raft::Raft;
use sluice_rpc::limit::coordinator_server::{Coordinator, CoordinatorServer};
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio_stream::{StreamExt as _, adapters::Map, wrappers::ReceiverStream};
use tonic::{Request, Response, Status, Streaming};

use crate::{
    fleet::Fleet,
    source::{Proposer, Source},
};

/// Messages that wait for the coordinator, of all nodes: less than 1 MB, of 128 keys each. More wait in their streams, as bytes.
const EVENTS_MAX: usize = 16;
/// Messages that wait for one data node to read them.
const OUTGOING_MAX: usize = 512;
/// Of those, answers to what it said. While so many wait, no more is read of what it says: one with 100,000 keys that tells all it
/// holds would get 800 at once, as other nodes do in the same moment.
const ANSWERS_MAX: usize = 16;

/// What streams tell the coordinator.
enum Event {
    /// A data node has said who it is.
    Joined {
        node_id: String,
        hello: Hello,
        out: Outgoing,
        /// Answered with the number by which it is known, unless there have been too many, or nobody coordinates here.
        number: oneshot::Sender<sluice_limit::Node>,
    },
    /// An operator asks who holds what of these limits.
    Asked { limits: Vec<u128>, held: oneshot::Sender<Vec<Vec<Held>>> },
    /// A data node has said something, to which there is one answer.
    Said {
        node: sluice_limit::Node,
        /// Dead once the coordinator has closed the stream. `node` may then denote another process.
        stream: mpsc::WeakSender<Told>,
        batch: Batch,
        turn: Turn,
    },
}

/// What is held of a limit.
#[derive(Debug, Clone, PartialEq)]
pub struct Held {
    /// Id of the data node; `None` for what nobody has.
    pub node_id: Option<String>,
    /// Its part of the rate, tokens per second.
    pub rate: f64,
    /// Tokens that it has, or had when it last reported.
    pub tokens: f64,
    /// For how many seconds both are still kept back for a data node that is not heard.
    pub kept_back_for: Option<f64>,
}

/// One of the answers that may wait for a data node; it ends when the node takes the answer.
type Turn = OwnedSemaphorePermit;

/// What a data node is told, and the turn of an answer.
type Told = (Result<FromCoordinator, Status>, Option<Turn>);

type Outgoing = mpsc::Sender<Told>;

/// Serves the streams of data nodes. Clones share what they hold.
#[derive(Clone)]
pub struct LimitServer<S: Source = Raft> {
    fleet: Fleet<S>,
    events: mpsc::Sender<Event>,
    reachable: Arc<settle::ReachableProcesses>,
}

impl<S: Source> std::fmt::Debug for LimitServer<S> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("LimitServer").field("fleet", &self.fleet).finish_non_exhaustive()
    }
}

impl<S: Source> LimitServer<S> {
    /// Starts the coordinator, which works whenever this node leads, as a task of the fleet's.
    pub fn start(fleet: &Fleet<S>) -> Self {
        let (events, said) = mpsc::channel(EVENTS_MAX);
        let fleet = fleet.for_task();
        let running = lead::run(fleet.inner.source.clone(), said);
        fleet.inner.tasks.spawn(fleet.inner.stop.clone().run_until_cancelled_owned(running));
        Self { fleet, events, reachable: Arc::default() }
    }

    /// Who holds what of these limits; nothing of those that are not in use, or where this node does not lead.
    pub async fn held(&self, limits: Vec<u128>) -> Vec<Vec<Held>> {
        let (held, answer) = oneshot::channel();
        if self.events.send(Event::Asked { limits, held }).await.is_err() {
            return Vec::new();
        }
        // Who leads no more drops the question.
        answer.await.unwrap_or_default()
    }

    /// The service for the port that data nodes call.
    pub fn into_service(self) -> CoordinatorServer<Self> {
        CoordinatorServer::from_arc(Arc::new(self))
    }
}

#[tonic::async_trait]
impl<S: Proposer> Coordinator for LimitServer<S> {
    type ShareStream = Map<ReceiverStream<Told>, fn(Told) -> Result<FromCoordinator, Status>>;

    async fn share(&self, request: Request<Streaming<FromNode>>) -> Result<Response<Self::ShareStream>, Status> {
        let node_id = Peer::data_node(&request)?;
        let (out, outgoing) = mpsc::channel(OUTGOING_MAX);
        let serving = stream::serve(self.clone(), request.into_inner(), out, node_id);
        let inner = &self.fleet.inner;
        inner.tasks.spawn(inner.stop.clone().run_until_cancelled_owned(serving));
        let taken: fn(Told) -> _ = |(message, _turn)| message;
        Ok(Response::new(ReceiverStream::new(outgoing).map(taken)))
    }

    async fn settle(&self, request: Request<SettleRequest>) -> Result<Response<SettleReply>, Status> {
        let node_id = Peer::data_node(&request)?;
        settle::settle(&self.fleet, &self.reachable, node_id, request.into_inner()).await.map(Response::new)
    }
}
