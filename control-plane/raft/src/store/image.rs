//! The snapshot transfer format: all rows in key order, followed by their count and hash.
//!
//! Rows are sent instead of database files because nodes may run different RocksDB versions. A snapshot is received into a new directory,
//! and is usable only after it is verified and synced. An incomplete one is deleted.

use std::{io, sync::Arc};

use rocksdb::{IteratorMode, ReadOptions, WriteBatch, WriteOptions};
use sluice_proto::raft::SnapshotRow;

use super::{
    APPLIED, MEMBERSHIP, OWN, StateStore,
    checkpoint::StateCheckpoint,
    directories::{Directories, sync, sync_files},
};
use crate::{RaftNodeError, durable::Durable, types::SnapshotMeta};

/// The approximate chunk size. Even with a 1 MiB row, a chunk is well under the gRPC message limit.
const CHUNK_BYTES: usize = 256 << 10;

/// A running count and hash of a snapshot's rows. The sender and receiver each compute one to verify the transfer.
#[derive(Default)]
pub(crate) struct RowChecksum {
    rows: u64,
    hasher: blake3::Hasher,
}

impl RowChecksum {
    fn add(&mut self, row: &SnapshotRow) {
        self.rows += 1;
        for part in [&row.key, &row.value] {
            self.hasher.update(&(part.len() as u64).to_le_bytes());
            self.hasher.update(part);
        }
    }

    /// Returns the number of rows and their BLAKE3 hash. The hash covers each key and value, and their lengths.
    pub(crate) fn finish(&self) -> (u64, [u8; 32]) {
        (self.rows, *self.hasher.finalize().as_bytes())
    }
}

/// Passes the rows of `checkpoint` to `send` in chunks, stopping early if `send` requests it.
///
/// # Errors
/// Fails if the checkpoint cannot be read.
pub(crate) fn read_rows(
    checkpoint: &StateCheckpoint,
    mut send: impl FnMut(Vec<SnapshotRow>) -> Demand,
) -> io::Result<RowChecksum> {
    let db = checkpoint.open()?;
    let mut range = ReadOptions::default();
    range.set_iterate_upper_bound([OWN]);
    let mut checksum = RowChecksum::default();
    let mut chunk = Vec::new();
    let mut bytes = 0;
    for row in db.iterator_opt(IteratorMode::Start, range) {
        let (key, value) = row.map_err(io::Error::other)?;
        bytes += key.len() + value.len();
        let row = SnapshotRow { key: key.into_vec().into(), value: value.into_vec().into() };
        checksum.add(&row);
        chunk.push(row);
        if bytes >= CHUNK_BYTES {
            bytes = 0;
            if send(std::mem::take(&mut chunk)) == Demand::Nothing {
                return Ok(checksum);
            }
        }
    }
    if !chunk.is_empty() {
        send(chunk);
    }
    Ok(checksum)
}

/// Whether the receiver of rows wants more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Demand {
    More,
    Nothing,
}

/// Builds a new state database from a snapshot's rows.
pub(crate) struct ImageWriter {
    store: StateStore,
    checksum: RowChecksum,
}

impl ImageWriter {
    /// Creates an empty state database in a new directory.
    pub(crate) fn begin(directories: &Directories) -> Result<Self, RaftNodeError> {
        let directory = directories.new_state();
        // Delete the directory on drop, unless the state is installed.
        directory.retire();
        Ok(Self { store: StateStore::open(directory, directories.memory())?, checksum: RowChecksum::default() })
    }

    /// Adds rows. Nothing is synced yet.
    pub(crate) fn add(&mut self, rows: Vec<SnapshotRow>) -> io::Result<()> {
        let mut batch = WriteBatch::default();
        for row in &rows {
            if row.key.first().is_none_or(|first| *first == OWN) {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    "the Raft snapshot from the leader contains a key that does not belong in the configuration \
                     database",
                ));
            }
            self.checksum.add(row);
            batch.put(&row.key, &row.value);
        }
        self.store.db().write_opt(batch, &unlogged()).map_err(io::Error::other)
    }

    /// Verifies the rows, stores `meta` and syncs the database.
    ///
    /// # Errors
    /// Fails if the rows do not match `expected`, the sender's count and hash.
    pub(crate) fn finish(self, meta: &SnapshotMeta, expected: (u64, &[u8])) -> io::Result<Arc<StateStore>> {
        let (rows, hash) = self.checksum.finish();
        if rows != expected.0 || hash != *expected.1 {
            let problem = format!(
                "the Raft snapshot does not match the sender's record count or checksum (expected {} records, found \
                 {rows}); send it again",
                expected.0
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, problem));
        }
        let mut batch = WriteBatch::default();
        if let Some(last) = &meta.last_log_id {
            batch.put(APPLIED, last.encode());
        }
        batch.put(MEMBERSHIP, meta.last_membership.encode());
        self.store.db().write_opt(batch, &unlogged()).map_err(io::Error::other)?;
        self.store.db().flush().map_err(io::Error::other)?;
        sync_files(self.store.path())?;
        if let Some(parent) = self.store.path().parent() {
            sync(parent)?;
        }
        Ok(Arc::new(self.store))
    }

    /// Creates a state database without rows.
    pub(crate) fn empty(directories: &Directories, meta: &SnapshotMeta) -> Result<Arc<StateStore>, RaftNodeError> {
        let (rows, hash) = RowChecksum::default().finish();
        Self::begin(directories)?.finish(meta, (rows, &hash)).map_err(|error| directories.failure(&error))
    }

    /// Copies a local checkpoint into a new state database.
    pub(crate) fn copy(
        checkpoint: &StateCheckpoint,
        directories: &Directories,
    ) -> Result<Arc<StateStore>, RaftNodeError> {
        let mut image = Self::begin(directories)?;
        let mut added = Ok(());
        let checksum = read_rows(checkpoint, |rows| {
            added = image.add(rows);
            if added.is_ok() { Demand::More } else { Demand::Nothing }
        })
        .map_err(|error| directories.failure(&error))?;
        added.map_err(|error| directories.failure(&error))?;
        let (rows, hash) = checksum.finish();
        image.finish(checkpoint.meta(), (rows, &hash)).map_err(|error| directories.failure(&error))
    }
}

fn unlogged() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.disable_wal(true);
    options
}
