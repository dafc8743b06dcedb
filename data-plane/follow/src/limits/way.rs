//! The way to the coordinator: the control node that leads.
//!
//! Promise: who says that it leads is believed unless a newer term was heard.

use std::{collections::HashMap, time::Duration};

use rand::seq::SliceRandom as _;
use sluice_identity::{Channel, Dialer, NodeRole, Purpose};
use sluice_proto::limit::{FromCoordinator, FromNode, Hello, from_coordinator, from_node};
use sluice_rpc::limit::coordinator_client::CoordinatorClient;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::{StreamExt as _, wrappers::ReceiverStream};
use tonic::Streaming;
use tracing::info;

use crate::compiler::Held;

/// For a control node to say whether it leads.
const WELCOME_MAX: Duration = Duration::from_secs(1);
/// Between two rounds over all control nodes.
const PAUSE: Duration = Duration::from_millis(100);
/// All data nodes search at once while the control nodes elect a leader. Each adds a random delay of up to this much per
/// data node to its pauses, so that a large fleet does not overload the control nodes.
const SPREAD_PER_NODE: Duration = Duration::from_micros(500);
/// The limit on that delay: a new leader waits 1.5 s for the nodes' reports of slow buckets.
const SPREAD_MAX: Duration = Duration::from_millis(500);
/// Messages that wait to be sent.
const OUTGOING_MAX: usize = 64;

/// A stream to the coordinator.
pub(super) struct Stream {
    pub(super) out: mpsc::Sender<FromNode>,
    pub(super) incoming: Streaming<FromCoordinator>,
    /// For other calls of the same control node.
    pub(super) leader: Channel,
    /// The time from dialing to the coordinator's first message: at least one round trip.
    pub(super) handshake: Duration,
}

/// Who may lead, and what this node says to who does.
pub(crate) struct Way {
    dialer: Dialer,
    /// Control nodes of the settings.
    control: Vec<String>,
    /// Those that were learned.
    holds: watch::Receiver<Held>,
    /// Its `members_term` is the newest term that was heard: who leads an older one does not know that it was replaced.
    hello: Hello,
    /// Who leads, as another node said.
    hint: Option<String>,
}

impl Way {
    /// The way of a process that begins now.
    pub(crate) fn new(cluster_id: String, dialer: Dialer, control: Vec<String>, holds: watch::Receiver<Held>) -> Self {
        let incarnation = format!("{:016x}", rand::random::<u64>());
        let hello = Hello { cluster_id, incarnation, ..Hello::default() };
        Self { dialer, control, holds, hello, hint: None }
    }

    /// These data nodes share limits now; none: those that did before.
    pub(super) fn are_members(&mut self, members: Vec<String>) {
        if !members.is_empty() {
            self.hello.members = members;
        }
    }

    /// A stream to the coordinator, as soon as there is one. Cancel-safe: a search that is given up begins anew.
    ///
    /// `nodes` is the last known number of data nodes, or `u32::MAX`.
    pub(super) async fn coordinator(&mut self, nodes: u32) -> Stream {
        // Connections to control nodes that responded. Reusing them saves a TLS handshake per node and round.
        let mut open = HashMap::new();
        loop {
            for address in self.candidates() {
                if let Some(stream) = self.ask(&address, &mut open).await {
                    return stream;
                }
                // Who was hinted at goes first.
                if let Some(hint) = self.hint.take()
                    && let Some(stream) = self.ask(&hint, &mut open).await
                {
                    return stream;
                }
            }
            let spread = if nodes == u32::MAX { Duration::ZERO } else { (SPREAD_PER_NODE * nodes).min(SPREAD_MAX) };
            sleep(PAUSE + spread.mul_f64(rand::random())).await;
        }
    }

    async fn ask(&mut self, address: &str, open: &mut HashMap<String, Channel>) -> Option<Stream> {
        let dialed = Instant::now();
        let channel =
            open.remove(address).or_else(|| self.dialer.channel(address, NodeRole::Control, Purpose::Sync).ok())?;
        let (out, outgoing) = mpsc::channel(OUTGOING_MAX);
        out.try_send(FromNode { kind: Some(from_node::Kind::Hello(self.hello.clone())) }).ok()?;
        let mut coordinator = CoordinatorClient::new(channel.clone());
        let stream = timeout(WELCOME_MAX, coordinator.share(ReceiverStream::new(outgoing))).await.ok()?;
        let mut incoming = stream.ok()?.into_inner();
        let first = timeout(WELCOME_MAX, incoming.next()).await.ok()??.ok()?;
        match first.kind? {
            from_coordinator::Kind::Welcome(welcome) if welcome.term >= self.hello.members_term => {
                info!(control = %address, term = welcome.term, "connected to the leader for cluster-wide limits");
                (self.hello.members, self.hello.members_term) = (welcome.members, welcome.term);
                Some(Stream { out, incoming, leader: channel, handshake: dialed.elapsed() })
            }
            from_coordinator::Kind::NotCoordinator(other) => {
                self.hint = Some(other.leader).filter(|leader| !leader.is_empty() && leader != address);
                open.insert(address.to_owned(), channel);
                None
            }
            _ => None,
        }
    }

    fn candidates(&self) -> Vec<String> {
        let mut all = self.control.clone();
        let holds = self.holds.borrow();
        all.extend(holds.control_addresses.iter().filter(|learned| !self.control.contains(learned)).cloned());
        all.shuffle(&mut rand::rng());
        all
    }
}
