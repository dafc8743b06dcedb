//! The task that calls control nodes and peers for their status.
//!
//! A node without a stream or a recent confirmation calls all of them. Any other node calls its absent contacts, which may be running
//! without knowing a valid address, and one serving contact to check the link.

use std::{collections::BTreeMap, error::Error as _, io, path::PathBuf, time::Duration};

use sluice_identity::NodeRole;
use sluice_proto::{
    admin::{NodeHealth, peer_observation::Kind},
    peer::NodeStatus,
    raft::presence::State,
    sync::Confirmation,
};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, timeout},
};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};
use tracing::{error, info};

use super::{Freshness, StatusTransport, recent_time, saved::ContactsFile};
use crate::{first_contact::FirstContact, threads::ThreadMode};

const TICK: Duration = Duration::from_millis(500);
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval of an unconfirmed node's calls.
const SEARCH_INTERVAL: Duration = Duration::from_millis(1_500);
/// The interval of calls to an absent peer, and to a serving one after a failure.
const WATCH_INTERVAL: Duration = Duration::from_secs(3);
const LINK_CHECK_INTERVAL: Duration = Duration::from_secs(15);
/// The failures in a row after which a serving peer is unreachable. They take longer than the leader needs to notice a crash.
const FAILURES_MAX: u32 = 4;

/// A node to call.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Control { address: String },
    Peer { address: String, node_id: String, state: State },
}

enum Response {
    Control(Confirmation),
    Peer(NodeStatus),
}

/// The state of the calls to one node.
struct Link<C> {
    /// Retained only between frequent calls.
    connection: Option<C>,
    last_call: Option<Instant>,
    is_in_flight: bool,
    failures: u32,
}

impl<C> Default for Link<C> {
    fn default() -> Self {
        Self { connection: None, last_call: None, is_in_flight: false, failures: 0 }
    }
}

type Calls = JoinSet<(Target, Result<Response, Status>)>;
type Links<T> = BTreeMap<Target, Link<<T as StatusTransport>::Connection>>;

pub(crate) struct StatusCalls<T: StatusTransport> {
    pub(crate) freshness: Freshness,
    pub(crate) transport: T,
    /// The control node addresses from the settings.
    pub(crate) configured: Vec<String>,
    pub(crate) health: watch::Sender<NodeHealth>,
    pub(crate) first_contact: watch::Receiver<FirstContact>,
    /// Cancelled once a starting node has learned what it can.
    pub(crate) informed: CancellationToken,
    pub(crate) directory: PathBuf,
    pub(crate) threads: ThreadMode,
}

impl<T: StatusTransport> StatusCalls<T> {
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut file = ContactsFile::new(&self.directory, self.threads);
        stop.run_until_cancelled(self.call_forever(&mut file)).await;
        file.finish().await;
        file.update(self.freshness.to_saved()).await;
        file.finish().await;
    }

    async fn call_forever(&mut self, file: &mut ContactsFile) {
        // Most nodes connect at once, and need no call.
        let _ =
            timeout(SEARCH_INTERVAL, self.first_contact.wait_for(|contact| *contact != FirstContact::Pending)).await;
        let mut links = Links::<T>::new();
        let mut calls = Calls::new();
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            // Both branches are cancel-safe.
            tokio::select! {
                biased;
                Some(Ok((target, result))) = calls.join_next() => self.finish_call(&mut links, &target, result),
                _ = ticks.tick() => {
                    self.report();
                    file.update(self.freshness.to_saved()).await;
                }
            }
            self.start_calls(&mut links, &mut calls);
            if links.values().all(|link| !link.is_in_flight || link.failures > 0) {
                self.freshness.knowledge().rules.finish_start();
                self.informed.cancel();
            }
        }
    }

    fn start_calls(&self, links: &mut Links<T>, calls: &mut Calls) {
        let own = self.freshness.own_status();
        let is_searching = !own.is_connected || own.confirmation.is_none();
        let targets = if is_searching { self.all_targets() } else { self.watched_targets() };
        links.retain(|target, link| link.is_in_flight || targets.contains(target));
        if !is_searching {
            self.freshness.shared.promising.send_if_modified(|addresses| !std::mem::take(addresses).is_empty());
        }
        for target in targets {
            let link = links.entry(target.clone()).or_default();
            let is_link_check = matches!(target, Target::Peer { state: State::Serving, .. }) && link.failures == 0;
            let interval = match (is_searching, is_link_check) {
                (true, _) => SEARCH_INTERVAL,
                (false, true) => LINK_CHECK_INTERVAL,
                (false, false) => WATCH_INTERVAL,
            };
            if link.is_in_flight || link.last_call.is_some_and(|time| time.elapsed() < interval) {
                continue;
            }
            link.last_call = Some(Instant::now());
            let Some(connection) = link.connection.take().or_else(|| self.connection(&target)) else { continue };
            link.connection = is_searching.then(|| connection.clone());
            link.is_in_flight = true;
            calls.spawn(call::<T>(target, connection, own.clone()));
        }
    }

    fn connection(&self, target: &Target) -> Option<T::Connection> {
        match target {
            Target::Control { address } => self.transport.connection(address, NodeRole::Control),
            Target::Peer { address, .. } => self.transport.connection(address, NodeRole::Data),
        }
    }

    fn all_targets(&self) -> Vec<Target> {
        let addresses = self.configured.iter().cloned().chain(self.freshness.control_addresses());
        addresses.map(|address| Target::Control { address }).chain(self.peers()).collect()
    }

    fn watched_targets(&self) -> Vec<Target> {
        let is_serving = |target: &Target| matches!(target, Target::Peer { state: State::Serving, .. });
        let (serving, mut targets): (Vec<_>, Vec<_>) = self.peers().into_iter().partition(is_serving);
        targets.extend(serving.into_iter().next());
        targets
    }

    fn peers(&self) -> Vec<Target> {
        let contacts = self.freshness.knowledge().contacts.clone();
        let peers = contacts.into_iter().map(|peer| Target::Peer {
            state: peer.state(),
            address: peer.address,
            node_id: peer.node_id,
        });
        peers.collect()
    }

    fn finish_call(&self, links: &mut Links<T>, target: &Target, result: Result<Response, Status>) {
        let link = links.entry(target.clone()).or_default();
        link.is_in_flight = false;
        // A node of release 0.5.0 responds that it lacks the method.
        let has_responded = result.as_ref().map_or_else(is_from_server, |_| true);
        link.failures = if has_responded { 0 } else { link.failures + 1 };
        if !has_responded {
            link.connection = None;
        }
        let now = Instant::now();
        match (target, result) {
            (Target::Control { address }, Ok(Response::Control(confirmation))) => {
                self.freshness.knowledge().rules.take_from_control(confirmation, now);
                self.set_promising(address, recent_time(&confirmation, now).is_some());
            }
            (Target::Control { address }, _) => self.set_promising(address, false),
            (Target::Peer { node_id, state, .. }, result) => {
                let has_exited = match &result {
                    Ok(Response::Peer(status)) => status.node_id != *node_id,
                    Ok(Response::Control(_)) => false,
                    Err(status) => is_refused(status),
                };
                if has_exited && *state == State::Missing {
                    self.freshness.knowledge().observations.record_failure(node_id, Kind::Exited, now);
                } else if link.failures >= FAILURES_MAX && *state == State::Serving {
                    self.freshness.knowledge().observations.record_failure(node_id, Kind::Unreachable, now);
                }
                // A removed node is called only to inform it, and could respond under any ID.
                let is_removed = self.freshness.knowledge().removed_node_ids.contains(node_id);
                if let Ok(Response::Peer(status)) = result
                    && !is_removed
                {
                    self.freshness.take_from_peer(status);
                }
            }
        }
    }

    fn set_promising(&self, address: &str, is_promising: bool) {
        self.freshness.shared.promising.send_if_modified(|addresses| {
            if is_promising { addresses.insert(address.to_owned()) } else { addresses.remove(address) }
        });
    }

    /// Publishes the node's readiness and observations for its heartbeats, and logs a change of readiness.
    fn report(&self) {
        let outdated = self.freshness.outdated().filter(|_| self.freshness.shared.cell.load().is_some());
        let peers = self.freshness.knowledge().observations.recent(Instant::now());
        let was_outdated = self.health.borrow().is_outdated;
        match (outdated, was_outdated) {
            (Some(reason), false) => error!(reason, "this node is not ready until it has caught up with the cluster"),
            (None, true) => info!("this node's configuration no longer keeps it out of service"),
            _ => {}
        }
        self.health.send_modify(|health| {
            health.is_outdated = outdated.is_some();
            health.peers = peers;
        });
    }
}

async fn call<T: StatusTransport>(
    target: Target,
    connection: T::Connection,
    own: NodeStatus,
) -> (Target, Result<Response, Status>) {
    let response = async {
        match target {
            Target::Control { .. } => T::confirm(connection).await.map(Response::Control),
            Target::Peer { .. } => T::exchange(connection, own).await.map(Response::Peer),
        }
    };
    let result = timeout(CALL_TIMEOUT, response).await;
    (target, result.unwrap_or_else(|_| Err(Status::deadline_exceeded("the node did not respond"))))
}

fn is_from_server(status: &Status) -> bool {
    matches!(status.code(), Code::Unimplemented | Code::PermissionDenied)
}

/// Returns whether the host is up, and nothing listens on the port.
fn is_refused(status: &Status) -> bool {
    let mut causes = std::iter::successors(status.source(), |&cause| cause.source());
    causes.any(|cause| {
        cause.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    })
}
