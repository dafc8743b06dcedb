//! Lets the reads of one client request share a read barrier, which costs a round trip to the leader and one to a majority.
//!
//! INVARIANT: the barrier starts after the request arrives, so every later view includes all changes that were acknowledged before the
//! request. Sharing ends before the request can write, because the reads that follow must see that write or the one that it lost to.
//! Unlike a leader lease, this does not depend on clocks.

use std::{
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::time::Instant;

/// How long a barrier is reused. Without a limit, a client could delay its body to use a revoked key on a partitioned node.
pub(crate) const REUSE_MAX: Duration = Duration::from_millis(250);

/// The first read barrier of a client request; a request extension of its admin calls.
#[derive(Debug, Default)]
pub(crate) struct SharedBarrier {
    passed_at: OnceLock<Instant>,
    has_ended: AtomicBool,
}

impl SharedBarrier {
    /// Records that a barrier of this request completed at `time`.
    pub(crate) fn record(&self, time: Instant) {
        self.passed_at.get_or_init(|| time);
    }

    /// Makes each later read wait for its own barrier.
    pub(crate) fn end(&self) {
        self.has_ended.store(true, Ordering::Release);
    }

    pub(crate) fn is_reusable(&self) -> bool {
        !self.has_ended.load(Ordering::Acquire) && self.passed_at.get().is_some_and(|time| time.elapsed() < REUSE_MAX)
    }
}
