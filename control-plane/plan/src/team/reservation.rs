//! Logs, metrics and usage outlive their object and are stored under its ID. Until they expire, other teams cannot reuse that ID.

use prost::Message as _;
use sluice_model::{day::DAY_MS, log_group::RETENTION_DAYS_MAX, team::kind_name};
use sluice_proto::{
    model::{TeamReservation, WebAcl},
    raft::{PutRow, RowChange, Table},
};

use super::{
    rows::{ObjectId, is_deletion, put_of, target},
    uses::metric_name,
};
use crate::{
    StateView,
    document::change::{put_row, removal},
    document::resource_kind::row,
    error::AdminError,
};

/// More than the 15 months for which metrics are stored.
const METRICS_DAYS: u64 = 460;
/// The number of reservations that a deletion examines for expiry.
const CLEANUP_ROWS: usize = 4;

/// Returns the key of an object's reservation, and its duration in days.
fn reservation(object: &ObjectId, document: &[u8]) -> Option<(Vec<String>, u64)> {
    let (id, days) = match object.table {
        Table::RestApi | Table::Plan | Table::VpcLink => (object.id.clone(), METRICS_DAYS),
        Table::WebAcl => {
            (blake3::hash(metric_name(&WebAcl::decode(document).ok()?).as_bytes()).to_string(), METRICS_DAYS)
        }
        Table::Function | Table::LogGroup => (object.id.clone(), RETENTION_DAYS_MAX + 1),
        _ => return None,
    };
    Some((vec![kind_name(object.table)?.to_owned(), id], days))
}

fn changed_object(change: &RowChange) -> Option<ObjectId> {
    ObjectId::from_row(&target(change).filter(|row| kind_name(row.table()).is_some())?)
}

/// Returns whether `team` was the last to delete an object with this ID. The reservation may have expired.
pub(super) fn is_reserved_for(view: &StateView, object: &ObjectId, team: &str) -> bool {
    let stored = reservation(object, &[]).and_then(|(key, _)| view.get(Table::TeamReservation, &key));
    stored.and_then(|stored| TeamReservation::decode(stored.bytes).ok()).is_some_and(|reserved| reserved.team == team)
}

/// Rejects the creation of an object whose ID is reserved for another owner.
pub(super) fn check(view: &StateView, team: &str, now_ms: u64, change: &RowChange) -> Result<(), AdminError> {
    let Some(object) = changed_object(change) else { return Ok(()) };
    let document = put_of(change).map(|(_, put)| put.document.clone()).unwrap_or_default();
    let Some(requested) = reservation(&object, &document).filter(|_| !is_deletion(change)) else { return Ok(()) };
    let current = view.get(object.table, &[&object.id]).and_then(|stored| reservation(&object, &stored.bytes));
    let stored = view.get(Table::TeamReservation, &requested.0);
    let reserved = stored.and_then(|stored| TeamReservation::decode(stored.bytes).ok());
    if reserved.is_some_and(|reserved| reserved.team != team && reserved.expires_ms > now_ms)
        && current != Some(requested)
    {
        return Err(AdminError::conflict(format!(
            "the name of {object} was used outside team {team}, and its logs or metrics remain; use another name"
        )));
    }
    Ok(())
}

/// Adds a reservation for each deleted object, and removes a few expired ones.
pub(super) fn reserve_deleted(view: &StateView, now_ms: u64, rows: &mut Vec<RowChange>) {
    let deleted: Vec<ObjectId> = rows.iter().filter(|change| is_deletion(change)).filter_map(changed_object).collect();
    let planned_rows = rows.len();
    for object in deleted {
        let stored = view.get(object.table, &[&object.id]);
        let Some((key, days)) = stored.and_then(|stored| reservation(&object, &stored.bytes)) else { continue };
        if rows.len() == planned_rows {
            let mut next = view.list::<&str>(Table::TeamReservation, &[], Some(key.as_slice()), CLEANUP_ROWS).items;
            next.retain(|(_, one)| {
                TeamReservation::decode(one.bytes.clone()).is_ok_and(|one| one.expires_ms <= now_ms)
            });
            rows.extend(
                next.into_iter().map(|(key, one)| removal(row(Table::TeamReservation, key), Some(one.version))),
            );
        }
        let reserved = TeamReservation { team: object.ownership(view).team, expires_ms: now_ms + days * DAY_MS };
        let (row, document) = (Some(row(Table::TeamReservation, key)), reserved.encode_to_vec().into());
        rows.push(put_row(PutRow { row, document, ..PutRow::default() }));
    }
}
