//! Obtains rate limit tokens and leases from the leader.

pub(super) mod client;
pub(super) mod connector;
mod health;
pub(super) mod keepalive;
mod node_count;
mod round_trip;
#[cfg(test)]
mod simulation;
pub(super) mod tracker;
