//! The local rate limit and quota buckets against which requests are checked.

mod caller_shares;
pub(super) mod counters;
pub(super) mod dormant;
pub(super) mod per_core;
pub(super) mod registry;
pub(super) mod waiter;
