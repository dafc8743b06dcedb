//! This machine's clock, which may be wrong. Use `Replica::now_ms` for any time that is stored.

use std::time::{SystemTime, UNIX_EPOCH};

use prost_types::Timestamp;

/// Milliseconds since the epoch, never before `previous`.
pub(crate) fn now_ms(previous: u64) -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX).max(previous)
}

/// Seconds since the epoch.
pub(crate) fn now_seconds() -> i64 {
    i64::try_from(now_ms(0) / 1_000).unwrap_or(i64::MAX)
}

/// Formats Unix milliseconds in UTC, to the second, as `sluice` prints them.
pub(crate) fn utc(time_ms: u64) -> String {
    let seconds = i64::try_from(time_ms / 1000).unwrap_or(i64::MAX);
    Timestamp { seconds, nanos: 0 }.to_string().replacen('T', " ", 1)
}
