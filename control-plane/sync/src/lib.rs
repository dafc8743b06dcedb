//! The config stream to data nodes, and the fleet view: who serves which revision.
//!
//! Promise: a data node is told of a change as soon as this node has applied it, with one change in flight and the next
//! spanning all that happened meanwhile; it is never led back within a generation, and another generation reaches it only
//! whole; what it answers is known to the leader without a timer; it is sent elsewhere when its answers reach no leader, and for good when
//! it was removed.
//! Beside it, on whichever node leads, the coordinator of the limits that hold for the cluster, and what data nodes find of the
//! health of VPC links, and the directory in which they find each other.
//! Absent: telemetry, which has a stream of its own.

mod attendance;
mod directory;
mod fleet;
mod health;
mod led;
mod limits;
mod source;
mod stream;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod timing;
mod waf_rates;

pub use directory::DirectoryServer;
pub use fleet::{Fleet, Order};
pub use health::HealthServer;
pub use limits::{Held, LimitServer};
pub use source::{Blocking, Proposer, Source};
pub use stream::{Caller, SyncServer};
pub use waf_rates::WafRateServer;
