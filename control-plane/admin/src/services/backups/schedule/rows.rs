//! The rows of the schedule. Each slot has a status row, and a row with the check result of each control node.

use std::time::{Duration, Instant};

use prost::Message as _;
use sluice_plan::{
    StateView,
    command::change,
    document::resource_kind::row,
    error::AdminError,
    planner::{put_row, removal},
};
use sluice_proto::{
    admin::BackupStatus,
    raft::{PutRow, RowChange, Stamp, Table},
};

use crate::{access::call::Call, node::replica::Replica, proposal::propose, services::admin::Admin};

/// The slot of the schedule in effect.
pub(super) const CURRENT: &str = "current";
/// The slot of a schedule whose destination the nodes are checking.
pub(super) const CANDIDATE: &str = "candidate";
const STATUS: &str = "status";

/// How often each node reads the rows.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);
pub(super) const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
const SLOT_ROWS_MAX: usize = 1_000;

/// Returns the version and the content of a slot's status row.
pub(super) fn status(view: &StateView, slot: &str) -> Option<(u64, BackupStatus)> {
    let stored = view.get(Table::BackupSchedule, &[slot, STATUS])?;
    Some((stored.version, BackupStatus::decode(stored.bytes).ok()?))
}

pub(super) fn put_status(slot: &str, status: &BackupStatus, expected_version: Option<u64>) -> RowChange {
    put(slot, STATUS, status.encode_to_vec(), expected_version)
}

/// Returns the error that a node has reported for the check `check_id`. It is empty if the check passed.
pub(super) fn check_error(view: &StateView, slot: &str, node_id: &str, check_id: u64) -> Option<String> {
    let stored = view.get(Table::BackupSchedule, &[slot, node_id])?;
    let text = String::from_utf8_lossy(&stored.bytes);
    text.strip_prefix(&format!("{check_id} ")).map(str::to_owned)
}

pub(super) fn put_check_error(slot: &str, node_id: &str, check_id: u64, error: &str) -> RowChange {
    put(slot, node_id, format!("{check_id} {error}").into_bytes(), None)
}

fn put(slot: &str, id: &str, document: Vec<u8>, expected_version: Option<u64>) -> RowChange {
    let row = Some(row(Table::BackupSchedule, vec![slot.to_owned(), id.to_owned()]));
    put_row(PutRow { row, document: document.into(), expected_version, ..PutRow::default() })
}

/// Returns the changes that empty a slot.
pub(super) fn removals(view: &StateView, slot: &str) -> Vec<RowChange> {
    let stored = view.list(Table::BackupSchedule, &[slot], None, SLOT_ROWS_MAX).items;
    stored.into_iter().map(|(key, _)| removal(row(Table::BackupSchedule, key), None)).collect()
}

/// Commits rows as this node, without an audit entry. Returns their version.
pub(super) async fn commit<R: Replica>(admin: &Admin<R>, rows: Vec<RowChange>) -> Result<u64, AdminError> {
    let actor = format!("node:{}", admin.about.node_id);
    let command = change(Stamp { actor, time_ms: admin.replica.now_ms(), ..Stamp::default() }, rows);
    Ok(Box::pin(propose::anywhere(&admin.replica, command, Instant::now() + LEADER_TIMEOUT)).await?.version)
}

/// Commits rows on the leader, with `summary` in the audit trail.
pub(super) async fn commit_for<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    summary: String,
    rows: Vec<RowChange>,
) -> Result<(), AdminError> {
    let mut stamp = call.stamp(admin.replica.now_ms(), None);
    if let Some(audit) = &mut stamp.audit {
        audit.rows = vec![summary];
    }
    propose::here(&admin.replica, change(stamp, rows), call.deadline).await.map(drop)
}
