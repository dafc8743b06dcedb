//! The replicated state machine: applies Raft commands to an ordered key-value store, and provides typed reads.
//!
//! The crate has no clock, randomness or I/O; each command contains everything needed to apply it. Documents are validated before they are
//! proposed, not here.
//!
//! # Layers
//!
//! - [`apply()`] runs a command against a [`Draft`], which buffers the writes. [`View`] reads the state.
//! - [`TeamScope`] hides the rows that an owner has no access to. Changes are planned on an [`OwnerView`].
//! - `keys` and `rows` encode the rows and indexes; `quota` implements quota arithmetic.
//! - [`Tables`] abstracts the store: RocksDB in `sluice-raft`, or [`MemoryTables`] in tests.
//!
//! # Terms
//!
//! - A row's *version* is the log index of the command that last wrote it.
//! - A row is *visible* if data nodes receive it. The *revision number* increases with each command that changes a visible row.
//! - The *generation* is an ID that changes when a backup is restored.
//! - A *part* is one of the 64 content-addressed shards of an API's definition.
//! - A command's *stamp* contains its actor, time and request ID.
//!
//! # Invariants
//!
//! - The same log produces the same bytes on every node and in every release, regardless of batching.
//! - No command causes a panic, however malformed it is.
//! - Commands are atomic. A rejected one changes only the request records and the state's time.

#![cfg_attr(not(test), deny(clippy::wildcard_enum_match_arm))]

mod apply;
mod compat;
mod draft;
mod entry_size;
mod full_disk;
mod keys;
mod level;
mod memory;
mod name_filter;
mod on_restore;
mod owner_view;
mod quota;
mod rows;
mod stamp;
mod tables;
mod team_scope;
mod view;

pub use apply::{ChangeSet, CommandResult, apply, apply_encoded, sealing_key};
#[doc(hidden)]
pub use compat::*;
pub use draft::{Draft, Writes};
pub use entry_size::entry_bytes_max;
pub use full_disk::passes_full_disk;
pub use level::level_of;
pub use memory::MemoryTables;
pub use name_filter::has_generated_ids;
pub use on_restore::{OnRestore, is_history, on_restore};
pub use owner_view::{AllOwners, OwnerView};
pub use stamp::stamp_mut;
pub use tables::{Rows, Tables};
pub use team_scope::{Rescope, TeamScope, Unscoped};
pub use view::{
    AuditKey, DailyKeyUsage, Delta, DeltaEntry, EntryPage, LogCutoffs, Page, RemovedRow, StoredDocument, TeamCounter,
    UsageProcesses, View, VisibleRow,
};

#[cfg(test)]
mod tests;
