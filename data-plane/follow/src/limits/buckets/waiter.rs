//! Lets a request wait for a token or a quota credit from the leader.

use std::{
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use sluice_limit::{Shortage, TakeOutcome, timing::REQUEST_TIMEOUT_MAX};
use tokio::time::timeout;

use super::registry::{BucketEntry, BucketRegistry};
use crate::limits::ELECTION_MAX;

/// The longest that a request waits for a rate limit token. It is a safety net that outlasts two consecutive calls to the leader.
const TOKEN_TIMEOUT: Duration = Duration::from_millis((REQUEST_TIMEOUT_MAX * 2.5 * 1e3) as u64);
/// The longest wait for a quota credit. It is a safety net that outlasts the batch that requests the credit, and those before it:
/// the one in flight, or the two that the previous process saved in an outage.
const CREDIT_TIMEOUT: Duration = ELECTION_MAX.saturating_add(Duration::from_millis(500)).saturating_mul(3);

/// A request's pending wait for a token or a quota credit. Dropping it cancels the wait.
#[derive(Debug)]
pub struct TokenWaiter {
    buckets: Arc<BucketRegistry>,
    handle: Arc<BucketEntry>,
    is_over: bool,
}

impl TokenWaiter {
    pub(super) fn new(buckets: Arc<BucketRegistry>, handle: Arc<BucketEntry>) -> Self {
        Self { buckets, handle, is_over: false }
    }

    /// Waits for a token, and returns whether the request got one.
    pub async fn taken(mut self) -> bool {
        self.wait().await
    }

    /// Waits for a quota credit.
    ///
    /// # Errors
    /// Returns the reason that no credit is available.
    pub async fn counted(mut self) -> Result<(), Shortage> {
        if self.wait().await {
            return Ok(());
        }
        Err(self.handle.bucket.shortage(self.buckets.now_ns(Instant::now())))
    }

    async fn wait(&mut self) -> bool {
        let limit = if self.handle.holds_credits() { CREDIT_TIMEOUT } else { TOKEN_TIMEOUT };
        let fate = timeout(limit, self.fate()).await;
        // After a timeout, `drop` leaves the queue.
        self.is_over = fate.is_ok();
        fate == Ok(TakeOutcome::Admitted)
    }

    async fn fate(&self) -> TakeOutcome {
        // Requests wait in order. On a slow link, later ones could otherwise take every token that arrives for this one.
        let _turn = self.handle.turn.acquire().await;
        loop {
            let mut retry = pin!(self.handle.retry.notified());
            // Register before checking the bucket, so that no notification is missed.
            retry.as_mut().enable();
            let result = self.handle.bucket.retake(self.buckets.now_ns(Instant::now()));
            if result.asks || self.handle.holds_credits() && result.fate == TakeOutcome::Waits {
                self.buckets.request_refill(&self.handle);
            }
            if result.fate != TakeOutcome::Waits {
                return result.fate;
            }
            retry.await;
        }
    }
}

impl Drop for TokenWaiter {
    fn drop(&mut self) {
        if !self.is_over {
            self.handle.bucket.leave();
        }
    }
}
