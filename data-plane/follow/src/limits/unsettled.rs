//! What the cluster has not settled yet, in a file: while nobody leads, a process that ends leaves it to the next one.
//!
//! Promise: each batch has the number by which it is told, so that one that was settled after all counts once. Absent: telling it
//! (`usage`).

use std::{
    fs::File,
    io::{self, BufReader},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use prost::Message as _;
use sluice_proto::limit::{SettleRequest, Usage};
use tokio::task::{JoinHandle, spawn_blocking};
use tracing::warn;

use crate::{record, whole_file};

const FILE: &str = "usage.unsettled";

/// The file, which is there only while it is needed.
#[derive(Debug)]
pub(super) struct UnsettledFile {
    path: PathBuf,
    is_there: bool,
    /// It is being written, or removed.
    writing: Option<JoinHandle<()>>,
    /// The last write failed, which was said.
    is_failing: Arc<AtomicBool>,
}

impl UnsettledFile {
    /// The one in `folder`, and what a process before this one has left in it for the cluster.
    pub(super) fn open(folder: &Path, cluster_id: &str) -> (Self, Vec<SettleRequest>) {
        let path = folder.join(FILE);
        let (is_there, left) = match read(&path) {
            Ok(left) => (true, left),
            Err(error) => {
                if error.kind() != io::ErrorKind::NotFound {
                    warn!(path = %path.display(), %error, "cannot read the API key usage saved before the restart");
                }
                (false, Vec::new())
            }
        };
        let left = left.into_iter().filter(|batch| batch.cluster_id == cluster_id).collect();
        (Self { path, is_there, writing: None, is_failing: Arc::default() }, left)
    }

    /// Begins to write `batches` in the place of those before, unless it is still writing those.
    pub(super) fn keep(&mut self, batches: impl FnOnce() -> Vec<SettleRequest>) {
        if self.writing.as_ref().is_some_and(|writing| !writing.is_finished()) {
            return;
        }
        let (path, batches, is_failing) = (self.path.clone(), batches(), Arc::clone(&self.is_failing));
        self.is_there = true;
        self.writing = Some(spawn_blocking(move || {
            let written = write(&path, &batches);
            if let Err(error) = &written
                && !is_failing.load(Relaxed)
            {
                warn!(path = %path.display(), %error, "cannot save API key usage; it will be lost if this process exits while the cluster has no leader");
            }
            is_failing.store(written.is_err(), Relaxed);
        }));
    }

    /// Waits until it is as it was to be. Cancel-safe.
    pub(super) async fn written(&mut self) {
        if let Some(writing) = &mut self.writing {
            // It does not panic, and nobody aborts it.
            let _ = writing.await;
            self.writing = None;
        }
    }

    /// All that it holds is settled. Cancel-safe.
    pub(super) async fn forget(&mut self) {
        self.written().await;
        if !self.is_there {
            return;
        }
        self.is_there = false;
        let path = self.path.clone();
        self.writing = Some(spawn_blocking(move || match whole_file::remove(&path) {
            // It could not be written.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                warn!(path = %path.display(), %error, "cannot remove the saved API key usage; delete this file before restarting, or the \
                     usage may be counted twice");
            }
            Ok(()) => {}
        }));
        self.written().await;
    }
}

fn write(path: &Path, batches: &[SettleRequest]) -> io::Result<()> {
    whole_file::replace(path, |out| {
        batches.iter().try_for_each(|batch| record::write(out, batch.number, &batch.encode_to_vec()).map(drop))
    })
}

fn read(path: &Path) -> io::Result<Vec<SettleRequest>> {
    let (mut input, mut batches) = (BufReader::new(File::open(path)?), Vec::new());
    while let Some(record) = record::read(&mut input)? {
        let Ok(mut batch) = SettleRequest::decode(record.payload.as_slice()) else { break };
        // Who waited for credits is gone.
        batch.usages.iter_mut().for_each(|usage| *usage = Usage { need: 0, ahead: 0, ..std::mem::take(usage) });
        batches.push(batch);
    }
    Ok(batches)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(number: u64) -> SettleRequest {
        let usage = Usage { key_id: "alice".into(), used: 7, need: 1, ahead: 9, ..Usage::default() };
        SettleRequest { cluster_id: "c".into(), incarnation: "i".into(), number, usages: vec![usage] }
    }

    #[tokio::test]
    async fn the_next_process_finds_what_was_not_settled_and_asks_for_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let (mut file, left) = UnsettledFile::open(folder.path(), "c");
        assert!(left.is_empty());
        file.keep(|| vec![batch(3), batch(4)]);
        file.written().await;
        assert!(UnsettledFile::open(folder.path(), "d").1.is_empty(), "it is another cluster's");
        let (mut next, left) = UnsettledFile::open(folder.path(), "c");
        let told = |batch: &SettleRequest| (batch.number, batch.usages[0].used, batch.usages[0].need);
        assert_eq!(left.iter().map(told).collect::<Vec<_>>(), [(3, 7, 0), (4, 7, 0)]);
        next.forget().await;
        assert!(UnsettledFile::open(folder.path(), "c").1.is_empty());
    }
}
