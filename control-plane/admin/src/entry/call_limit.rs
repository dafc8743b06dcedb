//! Limits the rate of each team's management calls on this control node.
//!
//! A request counts once, on the node that receives it. The admin calls that implement an AWS operation or a stack do not count, so
//! throttling never interrupts one.

use std::{
    collections::HashMap,
    num::NonZeroU32,
    sync::{Arc, Mutex, PoisonError},
};

use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use prost::Message as _;
use sluice_proto::{admin::ErrorDetails, model::Team};
use tonic::{Code, Status};

/// The error code of a call that exceeds the limit. The call has not been executed.
pub(super) const THROTTLED: &str = "throttled";
/// The burst, in seconds of the rate. One command or console page makes several calls at once.
const BURST_SECONDS: NonZeroU32 = NonZeroU32::new(5).expect("not zero");

struct Bucket {
    rate: NonZeroU32,
    limiter: DefaultDirectRateLimiter,
}

impl Bucket {
    fn new(rate: NonZeroU32) -> Self {
        let quota = Quota::per_second(rate).allow_burst(rate.saturating_mul(BURST_SECONDS));
        Self { rate, limiter: RateLimiter::direct(quota) }
    }
}

/// One token bucket for each team that has a limit. Clones share the buckets.
#[derive(Clone, Default)]
pub(super) struct CallLimiter(Arc<Mutex<HashMap<String, Bucket>>>);

impl CallLimiter {
    /// Counts one call of a member of `team`.
    ///
    /// # Errors
    /// `ResourceExhausted`, with the code [`THROTTLED`].
    pub(super) fn check(&self, team: &Team) -> Result<(), Status> {
        let Some(rate) = team.management_rate_limit.and_then(NonZeroU32::new) else { return Ok(()) };
        let mut buckets = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let bucket = buckets.entry(team.name.clone()).or_insert_with(|| Bucket::new(rate));
        if bucket.rate != rate {
            *bucket = Bucket::new(rate);
        }
        bucket.limiter.check().map_err(|_| {
            let message = format!(
                "team {} exceeds its management call rate of {rate} per second; retry later, or ask an admin to raise it",
                team.name
            );
            let details = ErrorDetails { code: THROTTLED.to_owned(), ..ErrorDetails::default() };
            Status::with_details(Code::ResourceExhausted, message, details.encode_to_vec().into())
        })
    }
}
