//! The control plane's services for data nodes: configuration streaming, the fleet view, and coordination by the leader.
//!
//! # Layers
//!
//! - `source` abstracts Raft, so that tests run without it.
//! - `fleet` tracks which data node serves which revision, and reports that to the leader.
//! - `stream` sends deltas and snapshots from any control node to its data nodes.
//! - `limits`, `waf_rates`, `queue_permits`, `health` and `directory` run on the leader. They coordinate rate limits and quotas, web ACL
//!   counts, the concurrency of event source mappings, VPC link health checks and peer discovery.
//!
//! # Invariants
//!
//! - A change is sent as soon as this node has applied it. One update per stream is in flight, and the next includes all later changes.
//! - Within a generation, a data node's revision never decreases. A new generation, which a restore creates, is sent as a full snapshot.
//! - Acknowledgements are forwarded to the leader without waiting for a timer.
//! - A control node that cannot reach a leader redirects its data nodes. A removed data node is disconnected permanently.
//!
//! `sluice-observe` receives metrics and logs.

mod compat;
mod directory;
mod fleet;
mod health;
mod leader_state;
mod limits;
mod liveness;
mod queue_permits;
mod source;
mod stream;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod timing;
mod waf_rates;

#[doc(hidden)]
pub use compat::*;
pub use directory::DirectoryServer;
pub use fleet::{DrainCommand, Fleet};
pub use health::HealthServer;
pub use limits::{LimitAllocation, LimitServer};
pub use queue_permits::QueuePermitServer;
pub use source::{BlockingMode, Proposer, Source};
pub use stream::{Caller, SyncServer};
pub use waf_rates::WafRateServer;
