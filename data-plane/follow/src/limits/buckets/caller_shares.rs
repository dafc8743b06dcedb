//! Divides one shard's capacity for the buckets of callers among owners. A cluster without teams records nothing here.

use ahash::AHashMap;
use sluice_compile::ThrottleId;
use sluice_model::{fair_share::FairShare, owner::OwnerId};

use super::registry::{SHARD_CALLERS_MAX, shrink_if_sparse};

#[derive(Debug)]
pub(super) struct CallerShares {
    shares: FairShare<OwnerId>,
    /// The owner to which each bucket counts.
    claims: AHashMap<ThrottleId, OwnerId>,
}

impl Default for CallerShares {
    fn default() -> Self {
        Self { shares: FairShare::new(SHARD_CALLERS_MAX as u64), claims: AHashMap::new() }
    }
}

impl CallerShares {
    /// Counts the bucket `id` towards `owner`, unless it is counted already. Returns `false` if that would exceed the owner's share.
    pub(super) fn claim(&mut self, id: ThrottleId, owner: &OwnerId, owner_count: usize) -> bool {
        if self.claims.contains_key(&id) {
            return true;
        }
        self.shares.set_users(Some(owner_count as u64));
        if !self.shares.admits(owner, 1) {
            return false;
        }
        self.shares.add(owner, 1);
        self.claims.insert(id, owner.clone());
        true
    }

    /// Releases the claims whose buckets were dropped, or were never created because another limit rejected the request.
    pub(super) fn release_missing(&mut self, mut exists: impl FnMut(ThrottleId) -> bool) {
        for (_, owner) in self.claims.extract_if(|id, _| !exists(*id)) {
            self.shares.remove(&owner, 1);
        }
        shrink_if_sparse(&mut self.claims);
    }
}
