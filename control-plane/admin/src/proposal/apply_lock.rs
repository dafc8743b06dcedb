//! Serializes `Apply` calls that create objects.
//!
//! Files identify objects by name, and only `Apply` requires names to be unique. Two concurrent applies of the same files
//! would therefore create everything twice. Changes of domains, certificates and web ACLs share the in-memory mutex.
//!
//! INVARIANT: an apply that creates an object writes the lock row and expects the version that its plan saw, so it is
//! planned on a state that includes every earlier apply, under any leader. The in-memory mutex only avoids wasted plans and
//! keeps short applies from starving a long one.

use std::{sync::Arc, time::Instant};

use sluice_proto::raft::{PutRow, RowChange, Table, row_change};
use sluice_state::{Tables, View};
use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::{
    access::call::leave_by,
    document::resource_kind::row,
    error::{Reason, Refused},
};

/// The key of the lock row. No object has this kind.
const KEY: [&str; 2] = ["Apply", "turn"];

/// The queue of this node's applies. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Turns(Arc<Mutex<()>>);

/// Releases the lock when dropped.
#[derive(Debug)]
pub(crate) struct Turn {
    _held: OwnedMutexGuard<()>,
}

impl Turns {
    /// Waits for those that came before, in their order.
    ///
    /// # Errors
    /// `Unavailable` when they take until `deadline`.
    pub(crate) async fn next(&self, deadline: Instant) -> Result<Turn, Refused> {
        let waited = tokio::time::timeout_at(leave_by(deadline).into(), self.0.clone().lock_owned()).await;
        let late = "timed out waiting for other `apply` requests or changes to finish; try again";
        waited.map(|held| Turn { _held: held }).map_err(|_| Refused::new(Reason::Unavailable, late))
    }
}

/// Returns the write of the lock row for an apply that was planned on `view`.
pub(crate) fn taken<T: Tables>(view: &View<T>) -> RowChange {
    let version = view.get(Table::Owned, &KEY).map_or(0, |row| row.version);
    let row = row(Table::Owned, KEY.map(str::to_owned).to_vec());
    let put = PutRow { row: Some(row), expected_version: Some(version), ..PutRow::default() };
    RowChange { kind: Some(row_change::Kind::Put(put)) }
}

/// Returns whether `change` writes the lock row.
pub(crate) fn is_turn(change: &RowChange) -> bool {
    let Some(row_change::Kind::Put(PutRow { row: Some(row), .. })) = &change.kind else { return false };
    row.table() == Table::Owned && row.key == KEY
}
