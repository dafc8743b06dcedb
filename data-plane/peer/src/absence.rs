//! An owner that could not be asked, and what was fetched in its stead.
//!
//! Promise: it is asked again only once it has forgotten the answers of which this node has newer ones. So nobody who was sent
//! one of these here is then sent the one before. Absent: the right moment for other nodes, which may ask it earlier.

use std::{
    collections::HashSet,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use sluice_cache::{Cache, Key};
use sluice_identity::Channel;
use sluice_rpc::peer::cache_client::CacheClient;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};
use tracing::warn;

use crate::{
    asking::{Asker, HEARING_MAX, not_heard},
    members::{Locality, Member, Members, Way},
    wire,
};

/// Between two calls of an owner that does not answer.
const CALL_EVERY: Duration = Duration::from_secs(1);
/// Keys that are remembered for one owner. So many stand for all that it keeps.
pub(crate) const MISSED_MAX: usize = 16 * 1024;

/// Whether an owner is left alone, and what it has to forget first.
#[derive(Debug, Default)]
pub(crate) struct Absence {
    /// Changed under the lock only.
    is_on: AtomicBool,
    missed: Mutex<HashSet<Key>>,
}

impl Absence {
    /// Whether the owner is not to be asked.
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Relaxed)
    }

    /// The owner cannot be asked, or has missed newer answers of these keys; whether that begins its absence.
    fn begin(&self, missed: impl IntoIterator<Item = Key>) -> bool {
        let mut known = self.missed();
        let room = MISSED_MAX - known.len();
        known.extend(missed.into_iter().take(room));
        !self.is_on.swap(true, Relaxed)
    }

    /// What the owner has to be told.
    fn take(&self) -> HashSet<Key> {
        std::mem::take(&mut self.missed())
    }

    /// The owner was told; whether that was all, and its absence is over.
    fn end(&self) -> bool {
        let is_over = self.missed().is_empty();
        if is_over {
            self.is_on.store(false, Relaxed);
        }
        is_over
    }

    fn missed(&self) -> MutexGuard<'_, HashSet<Key>> {
        self.missed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Asker {
    /// Makes the other locations drop their entry for `key`. Invalidations are batched, and retried until they arrive.
    pub(crate) fn invalidate_remotely(&self, members: &Members, key: Key) {
        members.remote_owners(&key).for_each(|owner| self.leave_alone(owner, Some(key)));
    }

    /// Leaves an owner alone that cannot be asked, or has `missed` a newer answer than its own, until it was told.
    pub(crate) fn leave_alone(&self, owner: &Arc<Member>, missed: Option<Key>) {
        if owner.way.as_ref().is_some_and(|way| way.absence.begin(missed)) {
            let recalling = recall(Arc::downgrade(owner), self.own.clone());
            self.tasks.spawn_on(self.stop.clone().run_until_cancelled_owned(recalling), &self.runtime);
        }
    }
}

/// Calls an owner until it has heard all that it has missed, or is not on the list any more.
async fn recall(owner: Weak<Member>, own: Cache) {
    let mut is_news = true;
    loop {
        sleep(CALL_EVERY).await;
        let Some(owner) = owner.upgrade() else { return };
        let Some(Way { channel, absence }) = &owner.way else { return };
        let missed = absence.take();
        match tell(channel.clone(), &missed).await {
            Ok(()) => {
                if owner.locality == Locality::Local {
                    // The local copies would be stale during the owner's next absence.
                    missed.iter().for_each(|key| own.forget(key));
                }
                if absence.end() {
                    return;
                }
            }
            Err(status) => {
                absence.begin(missed);
                // One of both may not have heard of the other yet, or not any more: it comes or goes.
                if is_news && status.code() != Code::PermissionDenied {
                    let (address, error) = (&owner.address, status.message());
                    match owner.locality {
                        Locality::Local => {
                            warn!(peer = %owner.node_id, %address, error, "another data node that holds part \
                            of the shared response cache is unreachable; caching those responses on this node until it recovers")
                        }
                        Locality::Remote => {
                            warn!(peer = %owner.node_id, %address, error, "cannot send cache invalidations \
                            to a data node in another location; retrying")
                        }
                    }
                    is_news = false;
                }
            }
        }
    }
}

/// Has an owner forget its answers of these keys.
async fn tell(channel: Channel, missed: &HashSet<Key>) -> Result<(), Status> {
    let mut owner = CacheClient::new(channel);
    match timeout(HEARING_MAX, owner.forget(wire::outdated(missed))).await {
        Err(_) => Err(not_heard()),
        // An earlier release goes on with what it has.
        Ok(Err(status)) if status.code() == Code::Unimplemented => Ok(()),
        Ok(heard) => heard.map(drop),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: usize) -> Key {
        Key(*blake3::hash(&number.to_be_bytes()).as_bytes())
    }

    #[test]
    fn an_absence_ends_when_the_owner_was_told_all_that_it_has_missed() {
        let absence = Absence::default();
        assert!(!absence.is_on());
        assert!(absence.begin(None) && !absence.begin([key(1)]), "it begins once");
        assert_eq!(absence.take(), HashSet::from([key(1)]));
        assert!(!absence.begin([key(2)]));
        assert!(!absence.end() && absence.is_on(), "that was fetched while the owner was told of the first");
        assert_eq!(absence.take(), HashSet::from([key(2)]));
        assert!(absence.end() && !absence.is_on());
        assert!(absence.begin([key(3)]));
    }

    #[test]
    fn no_more_keys_are_remembered_than_stand_for_all() {
        let absence = Absence::default();
        for number in 0..2 * MISSED_MAX {
            absence.begin([key(number)]);
        }
        let missed = absence.take();
        assert_eq!(missed.len(), MISSED_MAX);
        assert!(wire::outdated(&missed).all);
        absence.begin(missed.iter().copied().chain([key(MISSED_MAX)]));
        assert_eq!(absence.take(), missed);
    }
}
