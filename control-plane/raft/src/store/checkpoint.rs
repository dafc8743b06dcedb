//! RocksDB checkpoints of the state, which serve as Raft snapshots.
//!
//! A checkpoint's directory is renamed to its log ID only when it is complete and synced, so the log can safely be purged up to that ID. An
//! obsolete checkpoint is deleted once no transfer uses it.

use std::{fs, io, path::Path, sync::Arc};

use rocksdb::{DB, IteratorMode, checkpoint::Checkpoint};
use sluice_state::{Rows, Tables, View};
use tracing::warn;

use super::{
    AppliedPosition, StateStore,
    directories::{Directories, Directory, sync, sync_files},
    options, range, read_applied, rows,
};
use crate::{
    durable::snapshot_name,
    error::stop_process,
    fail_points::Point,
    memory::MemoryBudget,
    rewind::{HistoryPoint, moment_of},
    types::SnapshotMeta,
};

/// The memory budget of an open checkpoint. Its blocks are read once, so a large cache would not help.
const READ_MEMORY: MemoryBudget = MemoryBudget(4 << 20);

/// A complete RocksDB checkpoint of the replicated state, synced to disk. It serves as a Raft snapshot.
pub(crate) struct StateCheckpoint {
    meta: SnapshotMeta,
    directory: Directory,
}

impl StateCheckpoint {
    /// Creates a checkpoint of `store`. It may include entries that were applied after the snapshot was requested.
    pub(crate) fn take(store: &StateStore, directories: &Directories) -> io::Result<Arc<Self>> {
        let building = directories.snapshots().join("building");
        if building.exists() {
            fs::remove_dir_all(&building)?;
        }
        Checkpoint::new(store.db())
            .and_then(|checkpoint| checkpoint.create_checkpoint(&building))
            .map_err(io::Error::other)?;
        sync_files(&building)?;
        let AppliedPosition { log_id, membership } = applied_at(&building)?;
        let path = directories.snapshots().join(snapshot_name(log_id.as_ref()));
        if path.exists() {
            fs::remove_dir_all(&building)?;
        } else {
            directories.hit(Point::CheckpointBeforeName);
            fs::rename(&building, &path)?;
            sync(&directories.snapshots())?;
            directories.hit(Point::CheckpointAfterName);
        }
        let meta = SnapshotMeta { last_log_id: log_id, last_membership: membership };
        Ok(Arc::new(Self { meta, directory: Directory::new(path) }))
    }

    /// Returns the complete checkpoints on disk, oldest first. Skips unreadable ones, because a new one can be taken.
    pub(crate) fn all(directories: &Directories) -> io::Result<Vec<Arc<Self>>> {
        let mut found = Vec::new();
        for name in super::directories::names(&directories.snapshots())? {
            let path = directories.snapshots().join(&name);
            if !path.is_dir() || name == "building" {
                continue;
            }
            match applied_at(&path) {
                Ok(AppliedPosition { log_id, membership }) => {
                    let meta = SnapshotMeta { last_log_id: log_id, last_membership: membership };
                    found.push(Arc::new(Self { meta, directory: Directory::new(path) }));
                }
                Err(error) => {
                    warn!(path = %path.display(), %error, "removing a damaged saved copy (checkpoint) of the \
                        configuration database")
                }
            }
        }
        found.sort_by_key(|checkpoint| checkpoint.meta.last_log_id);
        Ok(found)
    }

    /// Returns the checkpoint's revision and time, or `None` if it predates the cluster's initialization.
    pub(crate) fn moment(&self) -> io::Result<Option<HistoryPoint>> {
        Ok(moment_of(&View(ReadOnly(self.open()?))))
    }

    pub(crate) fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the size of the checkpoint's files, including those that it still shares with the state. Unreadable files count as empty.
    pub(crate) fn file_bytes(&self) -> u64 {
        let files = fs::read_dir(self.path()).into_iter().flatten().flatten();
        files.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
    }

    /// Treats the directory at `path` as a checkpoint, whatever it contains.
    #[cfg(test)]
    pub(crate) fn from_path(path: std::path::PathBuf, meta: SnapshotMeta) -> Self {
        Self { meta, directory: Directory::new(path) }
    }

    /// Marks the checkpoint for deletion on drop.
    pub(crate) fn retire(&self) {
        self.directory.retire();
    }

    /// Opens the checkpoint as a read-only database.
    pub(crate) fn open(&self) -> io::Result<DB> {
        DB::open_for_read_only(&options(READ_MEMORY), self.path(), false).map_err(io::Error::other)
    }
}

fn applied_at(path: &Path) -> io::Result<AppliedPosition> {
    let db = DB::open_for_read_only(&options(READ_MEMORY), path, false).map_err(io::Error::other)?;
    read_applied(&db).map_err(io::Error::other)
}

/// Provides read-only access to the rows in a checkpoint.
struct ReadOnly(DB);

impl Tables for ReadOnly {
    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get(key).unwrap_or_else(|error| stop_process("reading a checkpoint", &error))
    }

    fn scan<'a>(&'a self, from: &[u8], to: &[u8]) -> Rows<'a> {
        match range(from, to) {
            Some(range) => rows(self.0.iterator_opt(IteratorMode::Start, range)),
            None => Box::new(std::iter::empty()),
        }
    }

    fn scan_back<'a>(&'a self, from: &[u8], to: &[u8]) -> Rows<'a> {
        match range(from, to) {
            Some(range) => rows(self.0.iterator_opt(IteratorMode::End, range)),
            None => Box::new(std::iter::empty()),
        }
    }
}
