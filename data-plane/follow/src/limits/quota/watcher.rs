//! Detects changes to usage plan quotas. While the configuration is unchanged, a check costs one atomic load.

use std::sync::Arc;

use sluice_compile::Snapshot;
use tokio::sync::watch;

use crate::{cell::SnapshotCell, compiler::ConfigStatus};

/// The time in seconds within which all data nodes should see a quota change and return their unused credits to the leader.
const PROPAGATION_MAX: f64 = 1.0;

/// Watches the served configuration for changes to quotas.
pub(crate) struct QuotaWatcher {
    cell: SnapshotCell,
    /// Notified after a new snapshot is published in `cell`.
    config: watch::Receiver<ConfigStatus>,
    /// The version of `cell` at the last check.
    version: u64,
    /// A hash of the last snapshot's quotas; `None` before the first snapshot.
    quotas: Option<u128>,
    /// When the quotas last changed, in seconds on the caller's clock.
    changed: f64,
}

impl QuotaWatcher {
    /// Creates a watcher for the snapshots published in `cell`.
    pub(crate) fn of(cell: SnapshotCell, config: watch::Receiver<ConfigStatus>) -> Self {
        Self { cell, config, version: 0, quotas: None, changed: f64::NEG_INFINITY }
    }

    /// Waits for another configuration. Cancel-safe.
    pub(super) async fn config_changed(&mut self) {
        if self.config.changed().await.is_err() {
            // The sender is gone, so the configuration will not change again.
            std::future::pending::<()>().await;
        }
    }

    /// Returns the current snapshot if any quota has changed since the previous call.
    pub(super) fn changed(&mut self, now: f64) -> Option<Arc<Snapshot>> {
        let version = self.cell.version();
        if version == self.version {
            return None;
        }
        self.version = version;
        let snapshot = self.cell.load()?.snapshot;
        let quotas = snapshot.quotas();
        let before = self.quotas.replace(quotas)?;
        if before == quotas {
            return None;
        }
        self.changed = now;
        Some(snapshot)
    }

    /// Returns the requests of one key of a plan that each of `nodes` data nodes may admit without a leader.
    pub(super) fn overdraft(&self, plan_id: &str, nodes: u32) -> u64 {
        self.cell.load().and_then(|config| Some(config.snapshot.plan(plan_id)?.overdraft(nodes))).unwrap_or(0)
    }

    /// Returns whether a quota changed so recently that other data nodes may not have returned their old credits yet.
    pub(super) fn changed_recently(&self, now: f64) -> bool {
        now - self.changed < PROPAGATION_MAX
    }
}
