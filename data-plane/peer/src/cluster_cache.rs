//! The cache of the whole cluster, as the traffic cores of one node ask it.
//!
//! A key's owner keeps its answer for all, and gives the right to fetch it. What it says is kept here too for a second, so that one node asks
//! once a second for the hottest key, and one at a time for any. Two caches, because a question that waits here for the owner must not
//! make another node wait that takes this one for the owner.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use arc_swap::ArcSwap;
use futures_util::future::BoxFuture;
use sluice_cache::{Answers, Asked, Cache, Entry, Freshness, Key, Lease, Question, Right, Unkept};
use sluice_telemetry::{Counter, Metrics, metric};
use tonic::Code;

use crate::{
    asking::Asker,
    members::{Member, Members},
};

/// How long an answer of another node is given out here before its owner is asked again: for so long a client may miss what another one
/// has refreshed. Its own time to live, and a flush, end it earlier.
const NEAR_MAX: Duration = Duration::from_secs(1);
/// The same where the owner cannot be asked, which may have a newer one meanwhile.
const STAND_IN_MAX: Duration = Duration::from_secs(10);

/// The answers that all data nodes have: what this one keeps for all, what it has of others, and who those are.
#[derive(Debug)]
pub struct ClusterCache {
    pub(crate) own: Cache,
    pub(crate) near: Cache,
    pub(crate) members: Arc<ArcSwap<Members>>,
    pub(crate) asker: Arc<Asker>,
    pub(crate) meters: Meters,
}

impl Answers for ClusterCache {
    fn ask(&self, question: Question, now: Instant) -> BoxFuture<'_, Asked> {
        Box::pin(self.find(question, now))
    }

    fn local_hit(&self, question: Question, now: Instant) -> Option<Arc<Entry>> {
        let is_remote = self.members.load().owner(&question.key).is_some_and(|owner| owner.way.is_some());
        let cache = if is_remote { &self.near } else { &self.own };
        cache.local_hit(question, now)
    }
}

impl ClusterCache {
    /// Lets go of answers that are old; see [`Cache::sweep`].
    pub fn sweep(&self, now: Instant) {
        self.own.sweep(now);
        self.near.sweep(now);
    }

    /// How many answers this node has, for all and of others.
    pub fn entries(&self) -> usize {
        self.own.entries() + self.near.entries()
    }

    /// How many bytes they take.
    pub fn bytes(&self) -> u64 {
        self.own.bytes() + self.near.bytes()
    }

    async fn find(&self, question: Question, now: Instant) -> Asked {
        if question.freshness == Freshness::New {
            self.asker.invalidate_remotely(&self.members.load(), question.key);
        }
        let owner = self.members.load().owner(&question.key).filter(|owner| owner.way.is_some()).cloned();
        let Some(owner) = owner else { return self.own.ask(question, now).await };
        let near = match self.near.ask(question, now).await {
            Asked::Fetch(near) => near,
            found => return found,
        };
        let asked = match self.ask_owner(&owner, question).await {
            Some(asked) => asked,
            // As if there were no other node: what is fetched now is kept here, until the owner is back or another one is.
            None => match self.own.ask(question, Instant::now()).await {
                Asked::Fetch(lease) => {
                    let (key, asker) = (question.key, Arc::clone(&self.asker));
                    Asked::Fetch(Lease::new(StandIn { lease, key, owner, asker }))
                }
                found => found,
            },
        };
        match asked {
            Asked::Hit(entry) => {
                near.keep(brief(&entry));
                Asked::Hit(entry)
            }
            Asked::Fetch(owner) => Asked::Fetch(Lease::new(Both { near, owner })),
            Asked::Pass(unkept) => {
                near.pass(unkept, Instant::now());
                Asked::Pass(unkept)
            }
        }
    }

    /// What the owner says; `None` where it cannot be asked.
    async fn ask_owner(&self, owner: &Arc<Member>, question: Question) -> Option<Asked> {
        if owner.way.as_ref()?.absence.is_on() {
            self.meters.avoided.increment(1);
            return None;
        }
        match self.asker.ask(owner, question).await.ok()? {
            Ok(asked) => {
                self.meters.of(&asked).increment(1);
                Some(asked)
            }
            // One of both has not heard of the other yet, or not any more: it comes or goes.
            Err(status) if status.code() == Code::PermissionDenied => {
                self.meters.avoided.increment(1);
                None
            }
            Err(_) => {
                self.meters.failed.increment(1);
                self.asker.leave_alone(owner, None);
                None
            }
        }
    }
}

/// The same answer, for as long as it is given out where it was asked for.
fn brief(entry: &Entry) -> Entry {
    until(NEAR_MAX, entry)
}

/// The same answer, for so long from now at most.
fn until(most: Duration, entry: &Entry) -> Entry {
    Entry { ttl: entry.ttl.min(entry.age(Instant::now()) + most), ..entry.clone() }
}

/// The right to fetch for all, and that for this node.
struct Both {
    near: Lease,
    owner: Lease,
}

impl Right for Both {
    fn keep(self: Box<Self>, entry: Entry) {
        self.near.keep(brief(&entry));
        self.owner.keep(entry);
    }

    fn pass(self: Box<Self>, unkept: Unkept, now: Instant) {
        self.near.pass(unkept, now);
        self.owner.pass(unkept, now);
    }
}

/// The right to fetch in place of an owner that does not answer.
struct StandIn {
    lease: Lease,
    key: Key,
    owner: Arc<Member>,
    asker: Arc<Asker>,
}

impl Right for StandIn {
    fn keep(self: Box<Self>, entry: Entry) {
        // The owner may have an older one.
        self.asker.leave_alone(&self.owner, Some(self.key));
        self.lease.keep(until(STAND_IN_MAX, &entry));
    }

    fn pass(self: Box<Self>, unkept: Unkept, now: Instant) {
        self.lease.pass(unkept, now);
    }
}

/// What comes of asking other nodes.
pub(crate) struct Meters {
    hits: Counter,
    fetches: Counter,
    passes: Counter,
    failed: Counter,
    avoided: Counter,
}

impl std::fmt::Debug for Meters {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Meters")
    }
}

impl Meters {
    pub(crate) fn register(metrics: &Metrics) -> Self {
        let of = |kind| metrics.counter(&metric::CACHE_ASKS, &[kind]);
        Self { hits: of("hit"), fetches: of("fetch"), passes: of("pass"), failed: of("failed"), avoided: of("avoided") }
    }

    fn of(&self, asked: &Asked) -> &Counter {
        match asked {
            Asked::Hit(_) => &self.hits,
            Asked::Fetch(_) => &self.fetches,
            Asked::Pass(_) => &self.passes,
        }
    }
}
