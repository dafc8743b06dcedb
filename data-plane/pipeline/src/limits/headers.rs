//! The rate limit response headers, for stages that enable them: when to retry, or how many requests remain.
//!
//! RFC 9110, section 10.2.3 (`Retry-After`); draft-ietf-httpapi-ratelimit-headers-10 (`RateLimit`, `RateLimit-Policy`).
//! AWS sends none of them. The values are those of the responding node; no node knows the cluster-wide remainder.

use std::time::{Instant, SystemTime};

use http::{HeaderMap, HeaderName, HeaderValue, header};
use sluice_compile::{CompiledPlan, CompiledStage, Throttle, ThrottleId};
use sluice_limit::Shortage;
use sluice_model::day::DAY_MS;

use crate::limits::{Demands, Limits};
use crate::util::time::epoch_ms;

const RATE_LIMIT: HeaderName = HeaderName::from_static("ratelimit");
/// The `Retry-After` seconds when a quota is temporarily unavailable. A data node waits this long before it asks the leader for more quota.
const RETRY_S: u64 = 1;
const RATE_LIMIT_POLICY: HeaderName = HeaderName::from_static("ratelimit-policy");

/// The state of one limit, for the response headers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RateLimitStatus {
    policy: &'static str,
    /// Requests per `window_s`.
    quota: u64,
    window_s: u64,
    remaining: RemainingCapacity,
}

/// The remaining capacity of a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RemainingCapacity {
    /// The request was rejected; capacity returns after this many seconds.
    In { retry_s: u64 },
    /// The number of requests left.
    For(u64),
    /// This node does not know the remaining capacity.
    Unknown,
}

impl RateLimitStatus {
    /// Returns the rate limit header values for a request that the limit `id` throttled. `None` if the stage does not enable these headers.
    pub(crate) fn refused(
        policy: &'static str,
        stage: &CompiledStage,
        limits: &dyn Limits,
        (met, id): (&Demands, ThrottleId),
    ) -> Option<Self> {
        let throttle = met.iter().find(|demand| demand.id == id).filter(|_| stage.rate_limit_headers)?;
        if throttle.limit.burst() == 0 {
            // No retry can succeed.
            return Some(Self { policy, quota: 0, window_s: 1, remaining: RemainingCapacity::For(0) });
        }
        let next_s = limits.next_in(Instant::now(), throttle).map(|next_in| next_in.as_secs_f64());
        // If unknown, use the refill time of one token.
        let retry_s = seconds(next_s.unwrap_or_else(|| 1.0 / throttle.limit.rate_per_s()));
        Some(Self { remaining: RemainingCapacity::In { retry_s }, ..Self::within(policy, throttle, None) })
    }

    /// Returns the rate limit header values for a request that `throttle` allowed. `left` is the number of remaining tokens, if known.
    pub(crate) fn within(policy: &'static str, throttle: &Throttle, left: Option<u64>) -> Self {
        let rate = throttle.limit.rate_per_s();
        let burst = throttle.limit.burst();
        let window_s = seconds(f64::from(burst) / rate);
        Self {
            policy,
            quota: burst.into(),
            window_s,
            remaining: left.map_or(RemainingCapacity::Unknown, RemainingCapacity::For),
        }
    }

    /// Returns the rate limit header values for a request that the usage plan's quota rejected. Returns `None` if the plan has no quota.
    pub(crate) fn by_quota(plan: &CompiledPlan, now: SystemTime, shortage: Shortage) -> Option<Self> {
        let now_ms = epoch_ms(now);
        let quota = plan.quota_at(now_ms)?;
        let window_s = u64::from(quota.until_day - quota.from_day) * DAY_MS / 1_000;
        let retry_s = match shortage {
            Shortage::UsedUp => (u64::from(quota.until_day) * DAY_MS).saturating_sub(now_ms).div_ceil(1_000),
            Shortage::Passing => RETRY_S,
        };
        Some(Self { policy: "quota", quota: quota.limit, window_s, remaining: RemainingCapacity::In { retry_s } })
    }

    /// Appends the rate limit headers to a response, preserving any values that the backend set.
    pub(crate) fn add_to(&self, headers: &mut HeaderMap) {
        let Self { policy, quota, window_s, remaining } = self;
        let mut put = |name: HeaderName, text: String| {
            if let Ok(value) = HeaderValue::from_bytes(text.as_bytes()) {
                headers.append(name, value);
            }
        };
        put(RATE_LIMIT_POLICY, format!("\"{policy}\";q={quota};w={window_s}"));
        match remaining {
            RemainingCapacity::In { retry_s } => {
                put(RATE_LIMIT, format!("\"{policy}\";r=0;t={retry_s}"));
                headers.insert(header::RETRY_AFTER, HeaderValue::from(*retry_s));
            }
            RemainingCapacity::For(left) => put(RATE_LIMIT, format!("\"{policy}\";r={left}")),
            RemainingCapacity::Unknown => {}
        }
    }
}

/// Rounds up to whole seconds, with a minimum of one. A tiny excess is ignored, because stored rates are slightly lower than configured.
fn seconds(time_s: f64) -> u64 {
    // A cast from float to integer saturates.
    ((time_s - 0.01).ceil() as u64).max(1)
}
