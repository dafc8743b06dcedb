//! The RocksDB database of the replicated state.
//!
//! Rows, the applied log ID and the membership are written in one atomic batch. The write-ahead log is not synced: after a crash, the node
//! recovers a consistent earlier state and replays the Raft log. A failed read or write stops the node.

pub(crate) mod checkpoint;
pub(crate) mod directories;
pub(crate) mod image;
mod snapshot;

use std::{io, path::Path};

use rocksdb::{
    BlockBasedOptions, Cache, DB, DBCompressionType, DBRecoveryMode, IteratorMode, Options, ReadOptions, WriteBatch,
};
use sluice_state::{Rows, Tables, Writes};

use self::directories::Directory;
pub use self::snapshot::StoreSnapshot;
use crate::{
    RaftNodeError, damage,
    durable::Durable,
    error::{stop_process, stop_raft},
    memory::MemoryBudget,
    types::{LogId, StoredMembership},
};

/// The key prefix of Raft's metadata in the state database. The state machine's keys start with bytes 1 to 12, so they cannot collide.
const OWN: u8 = 0xff;
const APPLIED: &[u8] = b"\xffapplied";
const MEMBERSHIP: &[u8] = b"\xffmembership";

/// The last applied log ID and membership.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AppliedPosition {
    pub(crate) log_id: Option<LogId>,
    pub(crate) membership: StoredMembership,
}

/// A state database. After [`StateStore::retire`], dropping it deletes its directory.
pub(crate) struct StateStore {
    // Declared first, so that the database closes before its directory is deleted.
    db: DB,
    directory: Directory,
}

impl StateStore {
    /// Opens or creates the state database in `directory`.
    ///
    /// # Errors
    /// `Damaged` if a file is corrupt; `Storage` on I/O errors.
    pub(crate) fn open(directory: Directory, memory: MemoryBudget) -> Result<Self, RaftNodeError> {
        let path = directory.path();
        let failure = |error: io::Error| RaftNodeError::Storage { path: path.to_owned(), problem: error.to_string() };
        std::fs::create_dir_all(path).map_err(failure)?;
        let db = DB::open(&options(memory), path).map_err(|error| damage::failure_of(path, &error))?;
        damage::read_whole(&db, path)?;
        Ok(Self { db, directory })
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Marks the database for deletion when its last reader is dropped.
    pub(crate) fn retire(&self) {
        self.directory.retire();
    }

    /// Cancels the deletion on drop, because this database is becoming the current state.
    pub(crate) fn keep(&self) {
        self.directory.keep();
    }

    /// Reads the last applied log ID and membership.
    pub(crate) fn applied(&self) -> Result<AppliedPosition, RaftNodeError> {
        read_applied(&self.db).map_err(|problem| RaftNodeError::Storage { path: self.path().to_owned(), problem })
    }

    /// Atomically stores `writes`, the applied log ID and any new membership.
    ///
    /// # Errors
    /// Fails if the write does. No further entries may be applied after that.
    pub(crate) fn write(
        &self,
        writes: Writes,
        applied: &LogId,
        membership: Option<&StoredMembership>,
    ) -> io::Result<()> {
        let mut batch = WriteBatch::default();
        for (key, value) in writes {
            assert!(key.first().is_some_and(|first| *first != OWN), "rows of the state keep out of raft's keys");
            match value {
                Some(value) => batch.put(key, value),
                None => batch.delete(key),
            }
        }
        batch.put(APPLIED, applied.encode());
        if let Some(membership) = membership {
            batch.put(MEMBERSHIP, membership.encode());
        }
        self.db.write(batch).map_err(|error| stop_raft("writing the state", &error))
    }

    fn db(&self) -> &DB {
        &self.db
    }
}

impl Tables for StateStore {
    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.db.get(key).unwrap_or_else(|error| stop_process("reading the state", &error))
    }

    fn scan<'a>(&'a self, from: &[u8], to: &[u8]) -> Rows<'a> {
        match range(from, to) {
            Some(range) => rows(self.db.iterator_opt(IteratorMode::Start, range)),
            None => Box::new(std::iter::empty()),
        }
    }

    fn scan_back<'a>(&'a self, from: &[u8], to: &[u8]) -> Rows<'a> {
        match range(from, to) {
            Some(range) => rows(self.db.iterator_opt(IteratorMode::End, range)),
            None => Box::new(std::iter::empty()),
        }
    }
}

/// Returns read options for scanning `from..to`, or `None` if the range is empty.
fn range(from: &[u8], to: &[u8]) -> Option<ReadOptions> {
    if from >= to {
        return None;
    }
    let mut range = ReadOptions::default();
    range.set_iterate_lower_bound(from);
    range.set_iterate_upper_bound(to);
    Some(range)
}

fn rows<'a>(found: impl Iterator<Item = Result<(Box<[u8]>, Box<[u8]>), rocksdb::Error>> + 'a) -> Rows<'a> {
    Box::new(found.map(|row| match row {
        Ok((key, value)) => (key.into_vec(), value.into_vec()),
        Err(error) => stop_process("reading the state", &error),
    }))
}

fn read_applied(db: &DB) -> Result<AppliedPosition, String> {
    let read = |key: &[u8]| db.get(key).map_err(|error| error.to_string());
    let log_id = read(APPLIED)?.map(LogId::decode).transpose().map_err(|error| error.to_string())?;
    let membership = read(MEMBERSHIP)?.map(StoredMembership::decode).transpose().map_err(|error| error.to_string())?;
    Ok(AppliedPosition { log_id, membership: membership.unwrap_or_default() })
}

fn options(memory: MemoryBudget) -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.set_compression_type(DBCompressionType::Lz4);
    // Data in the first levels is soon rewritten or deleted, so it is not worth compressing.
    options.set_min_level_to_compress(2);
    options.set_write_buffer_size(memory.write_buffer());
    options.set_max_total_wal_size(128 << 20);
    options.set_keep_log_file_num(3);
    options.set_max_log_file_size(8 << 20);
    options.increase_parallelism(2);
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    // Most lookups during apply are misses: they check that an ID, name or request ID is new.
    options.set_memtable_prefix_bloom_ratio(0.05);
    options.set_memtable_whole_key_filtering(true);
    // Indexes and filters stay outside the cache: they grow only with the state, and cache lookups would add a tenth to an import's CPU time.
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(&Cache::new_lru_cache(memory.state_cache()));
    blocks.set_bloom_filter(10.0, false);
    options.set_block_based_table_factory(&blocks);
    options
}
