//! Key sets of issuers, as one core knows them.
//!
//! Promise: who brings a key that is known waits for nobody: an old set is fetched again behind him. Who brings an unknown one has the
//! set fetched, for an issuer may have changed its keys, but not more often than every [`AGAIN_AFTER`]. While an issuer cannot be reached,
//! its last keys hold.

use std::{
    cell::RefCell,
    rc::Rc,
    time::{Duration, Instant},
};

use ahash::AHashMap;
use futures_util::{
    FutureExt as _,
    future::{LocalBoxFuture, Shared},
};
use sluice_jwk::{Algorithm, Key, Keys};
use sluice_model::limits;
use tokio::task::spawn_local;

/// How long a set is not fetched again for a key that it has.
const FRESH_FOR: Duration = Duration::from_secs(300);
/// The time between two fetches of one set.
const AGAIN_AFTER: Duration = Duration::from_secs(10);

/// What comes of fetching a set: its keys, or why there are none, for logs.
pub type Fetched = Result<Rc<Keys>, Rc<str>>;
type Fetching = Shared<LocalBoxFuture<'static, Fetched>>;

/// The key sets of one core, by issuer. Clones share them.
#[derive(Clone, Default)]
pub struct KeySets(Rc<RefCell<AHashMap<Box<str>, KeySet>>>);

struct KeySet {
    keys: Option<Rc<Keys>>,
    /// The last fetch, which may be under way.
    fetching: Fetching,
    began: Instant,
}

impl std::fmt::Debug for KeySets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KeySets").field("issuers", &self.0.borrow().len()).finish()
    }
}

impl KeySets {
    /// Returns an RS256 key of an issuer, whose set `fetch` gets; `None` when the issuer has no such key. Must be called within a `LocalSet`.
    ///
    /// # Errors
    /// Why the issuer's keys are not known.
    pub async fn find<F>(
        &self,
        issuer: &str,
        key_id: &str,
        now: Instant,
        fetch: impl FnOnce() -> F,
    ) -> Result<Option<Rc<Key>>, Rc<str>>
    where
        F: Future<Output = Fetched> + 'static,
    {
        self.find_for(issuer, (key_id, Algorithm::Rs256), now, fetch).await
    }

    /// Like [`Self::find`], for any algorithm.
    ///
    /// # Errors
    /// Why the issuer's keys are not known.
    pub async fn find_for<F>(
        &self,
        issuer: &str,
        (key_id, algorithm): (&str, Algorithm),
        now: Instant,
        fetch: impl FnOnce() -> F,
    ) -> Result<Option<Rc<Key>>, Rc<str>>
    where
        F: Future<Output = Fetched> + 'static,
    {
        let (known, age) = self.known(issuer, (key_id, algorithm), now);
        match known {
            Some(key) if age < FRESH_FOR => return Ok(Some(key)),
            Some(key) => {
                // It goes on when this request has gone.
                drop(spawn_local(self.fetching(issuer, now, fetch)));
                return Ok(Some(key));
            }
            None => {}
        }
        let fetched = self.fetching(issuer, now, fetch).await;
        match fetched {
            Ok(keys) => Ok(keys.find_for(key_id, algorithm)),
            // The issuer was reached before: the key is none of its last ones.
            Err(_) if self.0.borrow().get(issuer).is_some_and(|set| set.keys.is_some()) => Ok(None),
            Err(why) => Err(why),
        }
    }

    fn known(&self, issuer: &str, (key_id, algorithm): (&str, Algorithm), now: Instant) -> (Option<Rc<Key>>, Duration) {
        let sets = self.0.borrow();
        let Some(set) = sets.get(issuer) else { return (None, Duration::MAX) };
        (set.keys.as_ref().and_then(|keys| keys.find_for(key_id, algorithm)), now.saturating_duration_since(set.began))
    }

    /// The last fetch, or a new one where that is long enough ago.
    fn fetching<F>(&self, issuer: &str, now: Instant, fetch: impl FnOnce() -> F) -> Fetching
    where
        F: Future<Output = Fetched> + 'static,
    {
        let mut sets = self.0.borrow_mut();
        let last = sets.get(issuer);
        if let Some(set) = last.filter(|set| now.saturating_duration_since(set.began) < AGAIN_AFTER) {
            return set.fetching.clone();
        }
        let keys = last.and_then(|set| set.keys.clone());
        let (fetch, all, name) = (fetch(), Rc::downgrade(&self.0), Box::<str>::from(issuer));
        let fetching = async move {
            let fetched = fetch.await;
            if let (Ok(keys), Some(all)) = (&fetched, all.upgrade())
                && let Some(set) = all.borrow_mut().get_mut(&name)
            {
                set.keys = Some(Rc::clone(keys));
            }
            fetched
        };
        let fetching = fetching.boxed_local().shared();
        if sets.len() >= limits::ISSUERS_MAX && !sets.contains_key(issuer) {
            // Issuers come from configuration: most of these are no longer in it.
            sets.clear();
        }
        sets.insert(issuer.into(), KeySet { keys, fetching: fetching.clone(), began: now });
        fetching
    }
}

#[cfg(test)]
mod tests;
