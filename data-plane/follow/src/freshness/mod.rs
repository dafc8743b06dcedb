//! Tracks whether the node's configuration is recent enough to serve, even while the node has no stream.
//!
//! Control nodes confirm the cluster's revision in each heartbeat. A node without a recent confirmation requests one from them and from its
//! peers, who also supply the control nodes' addresses. `rules` decides, `calls` makes the requests, and `saved` outlasts a restart.

mod calls;
mod observations;
mod rules;
mod saved;
mod transport;

use std::{
    collections::BTreeSet,
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use sluice_proto::{
    peer::{NodeStatus, SavedContacts},
    sync::{Beat, Confirmation, Contact},
};
use tokio::{sync::watch, time::Instant};

pub(crate) use self::{calls::StatusCalls, rules::recent_time};
use self::{
    observations::Observations,
    rules::{Outdated, Rules},
};
pub use self::{saved::saved_control_addresses, transport::StatusTransport};
use crate::{
    cell::SnapshotCell,
    drain::DrainState,
    follower::FollowStatus,
    settings::{FollowOptions, FollowSettings},
};

/// The most control node addresses that a peer can supply.
const CONTROL_ADDRESSES_MAX: usize = 32;
/// The saved time of the last confirmation is rounded down to this part of the maximum age, so that it rarely changes.
const AGE_STEPS: u32 = 10;

/// A data node's knowledge of how current its configuration is. Clones share it.
#[derive(Clone)]
pub struct Freshness {
    shared: Arc<Shared>,
}

struct Shared {
    node_id: String,
    max_age: Option<Duration>,
    cell: SnapshotCell,
    status: watch::Receiver<FollowStatus>,
    drain_state: watch::Receiver<DrainState>,
    /// The control nodes whose last response had a recent confirmation.
    promising: watch::Sender<BTreeSet<String>>,
    knowledge: Mutex<Knowledge>,
}

struct Knowledge {
    rules: Rules,
    control_addresses: Vec<String>,
    contacts: Vec<Contact>,
    removed_node_ids: Vec<String>,
    observations: Observations,
}

impl fmt::Debug for Freshness {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Freshness").field("node_id", &self.shared.node_id).finish_non_exhaustive()
    }
}

impl Freshness {
    pub(crate) fn new(
        settings: &FollowSettings,
        options: &FollowOptions,
        cell: SnapshotCell,
        status: watch::Receiver<FollowStatus>,
        drain_state: watch::Receiver<DrainState>,
    ) -> Self {
        let saved = saved::read(&settings.data_dir);
        // A time in the future is unusable.
        let age = saved.current_ms.and_then(|ms| (UNIX_EPOCH + Duration::from_millis(ms)).elapsed().ok());
        let current_at = age.and_then(|age| Instant::now().checked_sub(age));
        let knowledge = Knowledge {
            rules: Rules::new(options.max_age, current_at, saved.half_revocation_number),
            control_addresses: saved.control_addresses,
            contacts: saved.peers,
            removed_node_ids: saved.removed_node_ids,
            observations: Observations::default(),
        };
        let shared = Shared {
            node_id: settings.node_id.clone(),
            max_age: options.max_age,
            cell,
            status,
            drain_state,
            promising: watch::Sender::default(),
            knowledge: Mutex::new(knowledge),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Returns why the node's configuration is too outdated for the node to be ready, if it is.
    pub fn outdated(&self) -> Option<&'static str> {
        let is_connected = self.is_connected();
        Some(match self.knowledge().rules.verdict(is_connected, Instant::now())? {
            Outdated::Revocation => "the node's configuration lacks a revocation",
            Outdated::Revision => "the node is disconnected, and other data nodes have a newer configuration",
            Outdated::Age => "the node's configuration is older than max_config_age",
        })
    }

    /// Takes the status of the data node that is authenticated as `caller_id`, and returns this node's.
    pub fn exchange(&self, caller_id: &str, mut theirs: NodeStatus) -> NodeStatus {
        caller_id.clone_into(&mut theirs.node_id);
        self.take_from_peer(theirs);
        self.own_status()
    }

    fn own_status(&self) -> NodeStatus {
        let is_connected = self.is_connected();
        let is_draining = *self.shared.drain_state.borrow() != DrainState::Serving;
        let knowledge = self.knowledge();
        NodeStatus {
            node_id: self.shared.node_id.clone(),
            served_number: knowledge.rules.served(),
            is_connected,
            is_draining,
            confirmation: knowledge.rules.recent_confirmation(Instant::now()),
            control_addresses: knowledge.control_addresses.clone(),
            half_revocation_number: knowledge.rules.half_revocation(),
        }
    }

    fn take_from_peer(&self, mut status: NodeStatus) {
        // A loopback address of a node on another machine leads back to this one.
        if status.node_id == self.shared.node_id {
            return;
        }
        let is_connected = self.is_connected();
        let mut knowledge = self.knowledge();
        // It still gets this node's status, from which it learns that it is outdated.
        if knowledge.removed_node_ids.contains(&status.node_id) {
            return;
        }
        knowledge.observations.record_status(&status, Instant::now());
        let is_confirmed = knowledge.rules.take_from_peer(&status, Instant::now());
        let has_addresses = is_confirmed && status.is_connected && !status.control_addresses.is_empty();
        status.control_addresses.truncate(CONTROL_ADDRESSES_MAX);
        if has_addresses && !is_connected {
            knowledge.control_addresses = status.control_addresses;
        }
    }

    /// Takes the addresses that the node's own control node lists.
    pub(crate) fn take_control_addresses(&self, addresses: &[String]) {
        addresses.clone_into(&mut self.knowledge().control_addresses);
    }

    /// Takes a control node's heartbeat.
    pub(crate) fn take_beat(&self, beat: &Beat) {
        // Releases up to 0.5.0 send no confirmation, but send heartbeats only while they have a leader.
        let number = beat.revision.as_ref().map_or(0, |revision| revision.number);
        let implied = Confirmation { number, age_ms: Some(0), ..Confirmation::default() };
        let mut knowledge = self.knowledge();
        knowledge.rules.take_from_control(beat.confirmation.unwrap_or(implied), Instant::now());
        if let Some(contacts) = &beat.contacts {
            knowledge.contacts.clone_from(&contacts.nodes);
            knowledge.removed_node_ids.clone_from(&contacts.removed_node_ids);
        }
    }

    /// Returns the addresses of the control nodes, from the node's last stream or a confirmed peer.
    pub(crate) fn control_addresses(&self) -> Vec<String> {
        self.knowledge().control_addresses.clone()
    }

    /// Watches the control nodes that have just responded with a recent confirmation.
    pub(crate) fn promising_addresses(&self) -> watch::Receiver<BTreeSet<String>> {
        self.shared.promising.subscribe()
    }

    /// Returns whether a control node has responded that can give this node a newer revision.
    pub(crate) fn can_catch_up(&self) -> bool {
        self.knowledge().rules.is_behind() && !self.shared.promising.borrow().is_empty()
    }

    fn to_saved(&self) -> SavedContacts {
        let knowledge = self.knowledge();
        let current_ms = |max_age: Duration| {
            let time = SystemTime::now().checked_sub(knowledge.rules.current_at()?.elapsed())?;
            let ms = time.duration_since(UNIX_EPOCH).ok()?.as_millis();
            u64::try_from(ms - ms.checked_rem((max_age / AGE_STEPS).as_millis())?).ok()
        };
        SavedContacts {
            control_addresses: knowledge.control_addresses.clone(),
            peers: knowledge.contacts.clone(),
            current_ms: self.shared.max_age.and_then(current_ms),
            half_revocation_number: knowledge.rules.half_revocation(),
            removed_node_ids: knowledge.removed_node_ids.clone(),
        }
    }

    fn is_connected(&self) -> bool {
        self.shared.status.borrow().control.is_some()
    }

    fn knowledge(&self) -> MutexGuard<'_, Knowledge> {
        let mut knowledge = self.shared.knowledge.lock().unwrap_or_else(PoisonError::into_inner);
        knowledge.rules.set_served(self.shared.cell.load().map_or(0, |served| served.snapshot.revision.number));
        knowledge
    }
}
