//! Restores the second copy of every record when a control node leaves, loses its store or joins.
//!
//! The leader polls all stores. After its election, and when the set of stores differs from the one in the `ledger`, it runs a *pass*: it
//! compares what the stores hold, and copies each record that has too few copies, at a limited rate. A planned removal is the same pass,
//! for which the leaving node rejects reports and counts only as a source. The ledger is stored beside the records instead of in Raft, so
//! it needs no feature level.
//!
//! Nothing is copied while a control node runs release 0.5.0 or earlier.

mod leaving;
pub(crate) mod ledger;
mod line_pass;
mod metric_pass;
mod metric_plan;
mod metric_rows;
mod pass;
mod repair;
mod service;
mod survey;
#[cfg(test)]
mod tests;

pub use self::repair::{CopyRepair, Handover, Members};
pub(crate) use self::{leaving::Leaving, service::MESSAGE_BYTES_MAX};
