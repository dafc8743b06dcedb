//! One target that this node probes, with all addresses that it stands for.
//!
//! Promise: the time that a target takes to answer does not move its next probe, as on AWS; what a name stood for is probed on
//! while it cannot be resolved.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use rand::RngExt as _;
use sluice_integrate::Prober;
use sluice_model::{check::health_check::HealthCheck, target::Target};
use sluice_proto::health::{AddressHealth, State, TargetHealth};
use sluice_telemetry::Counter;
use tokio::{
    sync::{Semaphore, mpsc},
    time::{sleep, sleep_until, timeout},
};
use tracing::{info, warn};

use crate::checked::Checked;

/// The first probes of targets that come at once begin within this time.
const BEGINS_WITHIN: Duration = Duration::from_secs(1);
/// Addresses of one target that are probed: as many as a traffic core calls of a link.
const ADDRESSES_MAX: usize = 256;

/// What the probes of all targets of a node share.
#[derive(Debug, Clone)]
pub(crate) struct Shared {
    pub(crate) prober: Prober,
    /// Probes of the node at once.
    pub(crate) turns: Arc<Semaphore>,
    /// Told of each round of probes.
    pub(crate) out: mpsc::Sender<TargetHealth>,
    pub(crate) passed: Counter,
    pub(crate) failed: Counter,
}

/// A target of a link.
pub(crate) struct Watched {
    pub(crate) link_id: String,
    /// As the document of the link has it.
    pub(crate) text: String,
    pub(crate) target: Target,
    pub(crate) check: HealthCheck,
    /// Probes of the link at once: its dead targets hold up no others.
    pub(crate) turns: Arc<Semaphore>,
    pub(crate) shared: Shared,
}

impl Watched {
    /// Probes until it is dropped. Of an address that is in `unhealthy` that is known already.
    pub(crate) async fn run(self, mut unhealthy: BTreeSet<SocketAddr>) {
        let mut addresses: Vec<Checked> = Vec::new();
        let first = BEGINS_WITHIN.mul_f64(rand::rng().random_range(0.0..1.0));
        sleep(first).await;
        loop {
            let next = Instant::now() + self.check.interval.mul_f64(rand::rng().random_range(0.9..1.1));
            let resolved = self.shared.prober.link_addresses(&self.link_id, &self.target);
            let resolved = timeout(self.check.timeout, resolved).await;
            let unresolved = match resolved.unwrap_or_else(|late| Err(late.into())) {
                Ok(found) => {
                    let of = |address: SocketAddr| {
                        let known = addresses.iter().find(|known| known.address == address).cloned();
                        let state = if unhealthy.contains(&address) { State::Unhealthy } else { State::Initial };
                        known.unwrap_or_else(|| Checked::new(address, state))
                    };
                    addresses = found.into_iter().take(ADDRESSES_MAX).map(of).collect();
                    // From now on the node knows by itself.
                    unhealthy = BTreeSet::new();
                    None
                }
                Err(error) => Some(error.to_string()),
            };
            join_all(addresses.iter_mut().map(|address| self.probe(address))).await;
            let health = self.health(&addresses, unresolved);
            if self.shared.out.send(health).await.is_err() {
                return;
            }
            sleep_until(next.into()).await;
        }
    }

    async fn probe(&self, checked: &mut Checked) {
        let Shared { prober, turns, passed, failed, .. } = &self.shared;
        let _turns = (self.turns.acquire().await, turns.acquire().await);
        let outcome = prober.probe(&self.check, &self.target, checked.address).await;
        if outcome.is_ok() { passed } else { failed }.increment(1);
        let before = checked.state;
        checked.take(outcome, &self.check);
        let (vpc_link, address) = (&self.link_id, checked.address);
        match (before, checked.state) {
            (State::Initial | State::Healthy, State::Unhealthy) => {
                let why = checked.health().description;
                warn!(vpc_link, %address, why, "VPC link target is unhealthy");
            }
            (State::Unhealthy, State::Healthy) => info!(vpc_link, %address, "VPC link target is healthy again"),
            _ => {}
        }
    }

    /// What the cluster is told; of a name that leads nowhere, why.
    fn health(&self, addresses: &[Checked], unresolved: Option<String>) -> TargetHealth {
        let mut health: Vec<_> = addresses.iter().map(Checked::health).collect();
        if let Some(description) = unresolved.filter(|_| health.is_empty()) {
            health.push(AddressHealth { description, ..AddressHealth::default() });
        }
        TargetHealth { vpc_link_id: self.link_id.clone(), target: self.text.clone(), addresses: health }
    }
}
