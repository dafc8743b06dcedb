//! The key encoding of the state's key-value store.
//!
//! The first byte, 1 to 12, selects a key space; other values are free for the storage layer. A table is one byte, and numbers and times
//! are big-endian. A variable-length field that is not last has a length prefix, so prefix scans are unambiguous.

use sluice_model::{part::join_key, team};
use sluice_proto::raft::{RowRef, Table};

/// The key of the state machine's revision number, digest and counters.
pub(crate) const PROGRESS: &[u8] = &[1, 0];
/// The key of the cluster's row: its ID, generation, CA and feature level.
pub(crate) const CLUSTER: &[u8] = &[1, 1];

/// The key ID of the usage row that counts a plan's callers in one period. As a usage row, it expires and is restored with their usage.
pub(crate) const CALLER_COUNT: &str = "caller-count";

const ROW: u8 = 2;
const CHANGE: u8 = 3;
const TOMBSTONE: u8 = 4;
const NAME: u8 = 5;
const UNIQUE: u8 = 6;
const REFERRER: u8 = 7;
const REF_COUNT: u8 = 8;
const UNREFERENCED: u8 = 9;
const REQUEST: u8 = 10;
const REQUEST_TIME: u8 = 11;
const STAGED: u8 = 12;

/// The key that stores the upload progress of a backup that is being restored.
pub(crate) const STAGED_RESTORE: &[u8] = &[STAGED, 0];
/// A key that sorts after every key of the state.
pub(crate) const AFTER_ROWS: &[u8] = &[STAGED + 1];

/// Names one row of any table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RowId {
    pub(crate) table: Table,
    /// The row's key within its table: either text components joined by `/`, or a content digest.
    pub(crate) key: Vec<u8>,
}

impl RowId {
    pub(crate) fn new(table: Table, key: impl Into<Vec<u8>>) -> Self {
        Self { table, key: key.into() }
    }

    pub(crate) fn of_parts<S: AsRef<str>>(table: Table, parts: &[S]) -> Self {
        Self { table, key: join_key(parts) }
    }

    /// Returns the key's `/`-separated components, or nothing if the key is a digest.
    pub(crate) fn parts(&self) -> Vec<String> {
        if matches!(self.table, Table::Part | Table::Content) {
            return Vec::new();
        }
        String::from_utf8_lossy(&self.key).split('/').map(str::to_owned).collect()
    }

    pub(crate) fn to_ref(&self) -> RowRef {
        RowRef { table: self.table as i32, key: self.parts() }
    }
}

fn in_table(space: u8, id: &RowId) -> Vec<u8> {
    let mut key = Vec::with_capacity(2 + id.key.len());
    key.extend_from_slice(&[space, id.table as u8]);
    key.extend_from_slice(&id.key);
    key
}

/// Formats days since the Unix epoch as five digits, which sort correctly until the year 2243.
pub(crate) fn day(day: u32) -> String {
    format!("{day:05}")
}

/// Returns a row's storage key.
pub(crate) fn row(id: &RowId) -> Vec<u8> {
    in_table(ROW, id)
}

/// Extracts the row ID from a row, tombstone or reference count key. Returns `None` for other keys.
pub(crate) fn row_of(key: &[u8]) -> Option<RowId> {
    match key {
        [ROW | TOMBSTONE | REF_COUNT, table, rest @ ..] => {
            Some(RowId::new(Table::try_from(i32::from(*table)).ok()?, rest))
        }
        _ => None,
    }
}

/// Returns the key of a row's tombstone, which stores the revision at which data nodes stopped receiving the row.
pub(crate) fn tombstone(id: &RowId) -> Vec<u8> {
    in_table(TOMBSTONE, id)
}

/// Returns the key of a row's reference count.
pub(crate) fn ref_count(id: &RowId) -> Vec<u8> {
    in_table(REF_COUNT, id)
}

/// Returns the change index key for a row that changed at revision `number`.
pub(crate) fn change(number: u64, id: &RowId) -> Vec<u8> {
    let mut key = Vec::with_capacity(10 + id.key.len());
    key.push(CHANGE);
    key.extend_from_slice(&number.to_be_bytes());
    key.push(id.table as u8);
    key.extend_from_slice(&id.key);
    key
}

/// Returns the start key for scanning the change index from revision `number`.
pub(crate) fn changes_from(number: u64) -> Vec<u8> {
    let mut key = vec![CHANGE];
    key.extend_from_slice(&number.to_be_bytes());
    key
}

/// Returns the exclusive end key of the change index.
pub(crate) fn changes_end() -> Vec<u8> {
    vec![CHANGE + 1]
}

/// Parses a change index key into its revision number and row ID.
pub(crate) fn change_of(key: &[u8]) -> Option<(u64, RowId)> {
    let rest = key.strip_prefix(&[CHANGE])?;
    let (number, rest) = rest.split_first_chunk::<8>()?;
    let (table, key) = rest.split_first()?;
    Some((u64::from_be_bytes(*number), RowId::new(Table::try_from(i32::from(*table)).ok()?, key)))
}

/// Returns the name index prefix for rows of `table` named `name`.
pub(crate) fn names(table: Table, name: &str) -> Vec<u8> {
    let mut key = vec![NAME, table as u8];
    key.extend_from_slice(&(name.len() as u32).to_be_bytes());
    key.extend_from_slice(name.as_bytes());
    key
}

pub(crate) fn name(id: &RowId, name: &str) -> Vec<u8> {
    let mut key = names(id.table, name);
    key.extend_from_slice(&id.key);
    key
}

/// Returns the unique index key for `value` in `table`.
pub(crate) fn unique(table: Table, value: &[u8]) -> Vec<u8> {
    let mut key = vec![UNIQUE, table as u8];
    key.extend_from_slice(value);
    key
}

/// Returns the index key prefix to scan to find all rows that reference the row `to`.
pub(crate) fn referrers(to: &RowId) -> Vec<u8> {
    let mut key = vec![REFERRER, to.table as u8];
    key.extend_from_slice(&(to.key.len() as u16).to_be_bytes());
    key.extend_from_slice(&to.key);
    key
}

pub(crate) fn referrer(to: &RowId, from: &RowId) -> Vec<u8> {
    let mut key = referrers(to);
    key.push(from.table as u8);
    key.extend_from_slice(&from.key);
    key
}

/// Extracts the referring row's ID from an index key. `prefix` must come from [`referrers`].
pub(crate) fn referrer_of(prefix: &[u8], key: &[u8]) -> Option<RowId> {
    let (table, key) = key.strip_prefix(prefix)?.split_first()?;
    Some(RowId::new(Table::try_from(i32::from(*table)).ok()?, key))
}

/// Returns the garbage collection index key for a row that has been unreferenced since `since_ms`.
pub(crate) fn unreferenced(since_ms: u64, id: &RowId) -> Vec<u8> {
    let mut key = unreferenced_from(since_ms);
    key.push(id.table as u8);
    key.extend_from_slice(&id.key);
    key
}

pub(crate) fn unreferenced_from(since_ms: u64) -> Vec<u8> {
    let mut key = vec![UNREFERENCED];
    key.extend_from_slice(&since_ms.to_be_bytes());
    key
}

pub(crate) fn unreferenced_of(key: &[u8]) -> Option<(u64, RowId)> {
    let rest = key.strip_prefix(&[UNREFERENCED])?;
    let (since, rest) = rest.split_first_chunk::<8>()?;
    let (table, key) = rest.split_first()?;
    Some((u64::from_be_bytes(*since), RowId::new(Table::try_from(i32::from(*table)).ok()?, key)))
}

/// Returns the key under which a request's outcome is stored for retries.
pub(crate) fn request(actor: &str, id: &[u8; 16]) -> Vec<u8> {
    let mut key = vec![REQUEST];
    key.extend_from_slice(&(actor.len() as u16).to_be_bytes());
    key.extend_from_slice(actor.as_bytes());
    key.extend_from_slice(id);
    key
}

/// Returns the key that indexes a stored request outcome by time, for expiry. `request` is the outcome's own key.
pub(crate) fn request_time(time_ms: u64, request: &[u8]) -> Vec<u8> {
    let mut key = request_times_from(time_ms);
    key.extend_from_slice(&request[1..]);
    key
}

pub(crate) fn request_times_from(time_ms: u64) -> Vec<u8> {
    let mut key = vec![REQUEST_TIME];
    key.extend_from_slice(&time_ms.to_be_bytes());
    key
}

pub(crate) fn request_times_end() -> Vec<u8> {
    vec![REQUEST_TIME + 1]
}

/// Parses a [`request_time`] key into the time and the request's own key.
pub(crate) fn request_time_of(key: &[u8]) -> Option<(u64, Vec<u8>)> {
    let (time, rest) = key.strip_prefix(&[REQUEST_TIME])?.split_first_chunk::<8>()?;
    let mut request = vec![REQUEST];
    request.extend_from_slice(rest);
    Some((u64::from_be_bytes(*time), request))
}

/// Returns the key that stores chunk `number` of a backup uploaded for a restore.
pub(crate) fn staged_chunk(number: u32) -> Vec<u8> {
    let mut key = vec![STAGED, 1];
    key.extend_from_slice(&number.to_be_bytes());
    key
}

/// Returns the key range that holds a pending restore's uploaded chunks and progress.
pub(crate) fn staged() -> (Vec<u8>, Vec<u8>) {
    (vec![STAGED], vec![STAGED + 1])
}

/// Returns the key range of all tables' rows.
pub(crate) fn all_rows() -> (Vec<u8>, Vec<u8>) {
    (vec![ROW], vec![ROW + 1])
}

/// Returns the key ranges of the rows, tombstones, names, unique values and reference counts of `table`.
pub(crate) fn spaces_of(table: Table) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    [ROW, TOMBSTONE, NAME, UNIQUE, REF_COUNT].into_iter().map(move |space| {
        let from = vec![space, table as u8];
        let to = crate::tables::prefix_end(&from);
        (from, to)
    })
}

/// Returns the key ranges of the change index and the garbage collection index.
pub(crate) fn spaces_of_visible() -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    [CHANGE, UNREFERENCED].into_iter().map(|space| (vec![space], vec![space + 1]))
}

/// Returns the key range of the reverse reference index.
pub(crate) fn all_referrers() -> (Vec<u8>, Vec<u8>) {
    (vec![REFERRER], vec![REFERRER + 1])
}

/// Returns the table of the referencing row, given a key from the index of references between rows.
pub(crate) fn referring_table(key: &[u8]) -> Option<Table> {
    let rest = key.strip_prefix(&[REFERRER])?.get(1..)?;
    let (length, rest) = rest.split_first_chunk::<2>()?;
    let table = rest.get(usize::from(u16::from_be_bytes(*length)))?;
    Table::try_from(i32::from(*table)).ok()
}

/// Returns the half-open key range of the rows of `table` whose key starts with `prefix`.
pub(crate) fn rows_below(table: Table, prefix: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let from = row(&RowId::new(table, prefix));
    let to = crate::tables::prefix_end(&from);
    (from, to)
}

/// Returns the half-open key range of the reference counts of `table`.
pub(crate) fn ref_counts(table: Table) -> (Vec<u8>, Vec<u8>) {
    let from = ref_count(&RowId::new(table, []));
    let to = crate::tables::prefix_end(&from);
    (from, to)
}

/// Returns the index prefix under which the IDs of a team's objects in `table` are listed, or `None` if its rows have no owner of their own.
pub(crate) fn team_objects(name: &str, table: Table) -> Option<Vec<u8>> {
    let kind = RowId::new(team::ownership_table(table), format!("{}/", team::kind_name(table)?));
    Some(referrer(&RowId::new(Table::Team, name), &kind))
}

/// Returns whether a key is in the index of names or of unique values.
pub(crate) fn is_name_index(key: &[u8]) -> bool {
    matches!(key.first(), Some(&(NAME | UNIQUE)))
}

/// Returns the row that a stored entry reveals: the row itself, or the one that a name, unique value or reference leads to.
pub(crate) fn subject_of(key: &[u8], value: &[u8]) -> Option<RowId> {
    let (table, key) = match key {
        [ROW | TOMBSTONE, table, rest @ ..] => (table, rest),
        [UNIQUE, table, ..] => (table, value),
        [NAME, table, rest @ ..] => {
            let (length, rest) = rest.split_first_chunk::<4>()?;
            (table, rest.get(u32::from_be_bytes(*length) as usize..)?)
        }
        [REFERRER, _, rest @ ..] => {
            let (length, rest) = rest.split_first_chunk::<2>()?;
            rest.get(usize::from(u16::from_be_bytes(*length))..)?.split_first()?
        }
        _ => return change_of(key).map(|(_, id)| id),
    };
    Some(RowId::new(Table::try_from(i32::from(*table)).unwrap_or_default(), key))
}
