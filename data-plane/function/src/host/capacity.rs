//! Decides whether a function may start another process, within the node's limits on processes and memory and its owner's share of them.

use sluice_model::{Digest, fair_share::FairShare};

use super::Host;
use crate::{pool::Pool, runtime::program::memory_mib};

fn memory_bytes(pool: &Pool) -> u64 {
    u64::from(memory_mib(&pool.installed.function.document).unsigned_abs()) << 20
}

impl Host {
    /// Limits the sum of the processes' memory sizes, so that they cannot get the whole node killed.
    #[must_use]
    pub fn with_memory_limit(mut self, bytes: Option<u64>) -> Self {
        self.memory_bytes_max = bytes;
        self
    }

    /// Returns whether another process of a function fits. On a node without any process, it always does.
    pub(super) fn has_capacity_for(&self, digest: Digest) -> bool {
        let Some(wanting) = self.pools.get(&digest) else { return false };
        let fits = |capacity: u64, size: fn(&Pool) -> u64| {
            let mut share = FairShare::new(capacity);
            share.set_users((!self.has_teams).then_some(1));
            self.pools.values().for_each(|pool| share.add(&pool.owner(), pool.running as u64 * size(pool)));
            share.admits(&wanting.owner(), size(wanting))
        };
        fits(self.settings.processes_max as u64, |_| 1)
            && self.memory_bytes_max.is_none_or(|bytes| self.running == 0 || fits(bytes, memory_bytes))
    }
}
