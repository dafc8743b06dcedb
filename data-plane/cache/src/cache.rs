//! The cache of a data node: shared by its cores, and asked by other nodes.

use std::{sync::Arc, time::Instant};

use futures_util::future::BoxFuture;

use crate::{
    entry::Entry,
    fetches::Fetches,
    kept::Kept,
    key::Key,
    lease::{Lease, Unkept},
};

/// Who has answers: the cache of this node, or of all.
pub trait Answers: Send + Sync {
    /// Finds an answer, or who is to fetch it. Waits for the fetch of another: the caller says for how long, and leaves its place by
    /// dropping the future.
    fn ask(&self, question: Question, now: Instant) -> BoxFuture<'_, Asked>;

    /// Returns the hit that [`Answers::ask`] would return without waiting. After `None`, call `ask`.
    fn local_hit(&self, _question: Question, _now: Instant) -> Option<Arc<Entry>> {
        None
    }
}

/// What somebody asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Question {
    /// Which answer.
    pub key: Key,
    /// The epoch of the stage's cache, as far as who asks has seen it: no answer of an earlier one will do.
    pub epoch: u64,
    /// Whether one that is kept will do.
    pub freshness: Freshness,
}

/// Whether an answer that is kept will do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// It will.
    Kept,
    /// The client wants one that is fetched from now on, which then replaces what is kept.
    New,
}

/// What comes of asking.
#[derive(Debug)]
pub enum Asked {
    /// There is an answer.
    Hit(Arc<Entry>),
    /// Who has asked fetches it, for all others too.
    Fetch(Lease),
    /// Who has asked fetches it for itself: the answer for which it waited was not kept, or none of this key is.
    Pass(Unkept),
}

/// The answers that this node has. Clones share them.
#[derive(Debug, Clone)]
pub struct Cache(Arc<Fetches>);

impl Cache {
    /// A cache whose answers never take more than `bytes_max`. It takes no memory before it has some.
    pub fn new(bytes_max: u64) -> Self {
        Self(Arc::new(Fetches::new(Kept::new(bytes_max))))
    }

    /// Finds an answer, or who is to fetch it; see [`Answers::ask`].
    pub async fn ask(&self, question: Question, now: Instant) -> Asked {
        if let Some(entry) = self.local_hit(question, now) {
            return Asked::Hit(entry);
        }
        match self.0.join(question, now) {
            Ok(asked) => asked,
            // A turn that was never given is that of a fetch that ended in a panic.
            Err(turn) => turn.await.unwrap_or(Asked::Pass(Unkept::One)),
        }
    }

    /// Lets go of the answer of a key, if there is one. Who fetches another one goes on.
    pub fn forget(&self, key: &Key) {
        self.0.kept.remove(key);
    }

    /// Lets go of the answers of keys that are not wanted here any more. Takes as long as a look at each of them.
    pub fn retain(&self, is_wanted: impl Fn(&Key) -> bool) {
        self.0.kept.retain(is_wanted);
    }

    /// Lets go of the answers that are old: others only make room for those that need it. Takes as long as a look at each of them.
    pub fn sweep(&self, now: Instant) {
        self.0.kept.sweep(now);
    }

    /// How many answers there are.
    pub fn entries(&self) -> usize {
        self.0.kept.len()
    }

    /// How many bytes they take.
    pub fn bytes(&self) -> u64 {
        self.0.kept.bytes()
    }
}

impl Answers for Cache {
    fn ask(&self, question: Question, now: Instant) -> BoxFuture<'_, Asked> {
        Box::pin(Self::ask(self, question, now))
    }

    fn local_hit(&self, question: Question, now: Instant) -> Option<Arc<Entry>> {
        match question.freshness {
            Freshness::Kept => self.0.kept.find(&question.key, question.epoch, now),
            Freshness::New => None,
        }
    }
}

#[cfg(test)]
mod tests;
