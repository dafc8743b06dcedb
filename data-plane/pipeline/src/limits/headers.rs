//! What a client is told of limits, where its stage says so: when to come again, if one refused its request, else what is left.
//!
//! RFC 9110, section 10.2.3 (`Retry-After`); draft-ietf-httpapi-ratelimit-headers-10 (`RateLimit`, `RateLimit-Policy`). AWS sends none
//! of them. Absent: what is left in the whole cluster, which no node knows: it is what the node that answers has seen.

use std::time::{Instant, SystemTime};

use http::{HeaderMap, HeaderName, HeaderValue, header};
use sluice_compile::{CompiledPlan, CompiledStage, Throttle, ThrottleId};
use sluice_limit::Shortage;
use sluice_model::day::DAY_MS;

use crate::limits::{Demands, Limits};
use crate::util::time::epoch_ms;

const RATE_LIMIT: HeaderName = HeaderName::from_static("ratelimit");
/// Seconds after which it is worth to ask again for a credit that may come: as long as a data node asks for none after a no.
const PASSING_S: u64 = 1;
const RATE_LIMIT_POLICY: HeaderName = HeaderName::from_static("ratelimit-policy");

/// A limit as its headers have it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Limited {
    policy: &'static str,
    /// Requests in so many seconds.
    quota: u64,
    window_s: u64,
    room: Room,
}

/// Room for the next requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Room {
    /// None for so many seconds: the request is refused.
    In { retry_s: u64 },
    /// For so many.
    For(u64),
    /// Nobody looked.
    Unknown,
}

impl Limited {
    /// The rate of those that a request to `stage` met which refused it, if the stage says so.
    pub(crate) fn refused(
        policy: &'static str,
        stage: &CompiledStage,
        limits: &dyn Limits,
        (met, id): (&Demands, ThrottleId),
    ) -> Option<Self> {
        let throttle = met.iter().find(|demand| demand.id == id).filter(|_| stage.rate_limit_headers)?;
        if throttle.limit.burst() == 0 {
            // There will be no room, whenever it comes again.
            return Some(Self { policy, quota: 0, window_s: 1, room: Room::For(0) });
        }
        let next_s = limits.next_in(Instant::now(), throttle).map(|next_in| next_in.as_secs_f64());
        // Where nobody knows, it is as long as a token takes.
        let retry_s = seconds(next_s.unwrap_or_else(|| 1.0 / throttle.limit.rate_per_s()));
        Some(Self { room: Room::In { retry_s }, ..Self::within(policy, throttle, None) })
    }

    /// A rate that let the request in, and what is left of it.
    pub(crate) fn within(policy: &'static str, throttle: &Throttle, left: Option<u64>) -> Self {
        let (rate, burst) = (throttle.limit.rate_per_s(), throttle.limit.burst());
        let window_s = seconds(f64::from(burst) / rate);
        Self { policy, quota: burst.into(), window_s, room: left.map_or(Room::Unknown, Room::For) }
    }

    /// The quota of a plan, of which a request got nothing; `None` for one without.
    pub(crate) fn by_quota(plan: &CompiledPlan, now: SystemTime, shortage: Shortage) -> Option<Self> {
        let now_ms = epoch_ms(now);
        let quota = plan.quota_at(now_ms)?;
        let window_s = u64::from(quota.until_day - quota.from_day) * DAY_MS / 1_000;
        let retry_s = match shortage {
            Shortage::UsedUp => (u64::from(quota.until_day) * DAY_MS).saturating_sub(now_ms).div_ceil(1_000),
            Shortage::Passing => PASSING_S,
        };
        Some(Self { policy: "quota", quota: quota.limit, window_s, room: Room::In { retry_s } })
    }

    /// Puts its headers on a response, beside those of a backend that has limits of its own: the fields are lists.
    pub(crate) fn tell(&self, headers: &mut HeaderMap) {
        let Self { policy, quota, window_s, room } = self;
        let mut put = |name: HeaderName, text: String| {
            if let Ok(value) = HeaderValue::from_str(&text) {
                headers.append(name, value);
            }
        };
        put(RATE_LIMIT_POLICY, format!("\"{policy}\";q={quota};w={window_s}"));
        match room {
            Room::In { retry_s } => {
                put(RATE_LIMIT, format!("\"{policy}\";r=0;t={retry_s}"));
                headers.insert(header::RETRY_AFTER, HeaderValue::from(*retry_s));
            }
            Room::For(left) => put(RATE_LIMIT, format!("\"{policy}\";r={left}")),
            Room::Unknown => {}
        }
    }
}

/// Whole seconds, and one at least. A rate is kept a little lower than it was set.
fn seconds(time_s: f64) -> u64 {
    // A cast from float to integer saturates.
    ((time_s - 0.01).ceil() as u64).max(1)
}
