//! Stores each pending asynchronous event in a file, so that it survives a crash.
//! Events finish out of order, so a single log would need compaction.
//!
//! One thread does all writing, in batches. An event is acknowledged and queued only after its file and the directory have been synced.
//! The backlog's limits bound both the files and this thread's channel.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use sluice_pipeline::NotQueued;
use tokio::sync::{mpsc, oneshot};
use tracing::{info, warn};

use super::backlog::AsyncEvent;
use super::record::{self, Record, unix_time};
use super::usage::BYTES_MAX;

/// Maximum operations between two syncs of the directory.
const BATCH_MAX: usize = 128;
/// How long a stopping node waits for outstanding writes.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

type Acknowledgement = oneshot::Sender<Result<(), NotQueued>>;

#[derive(Debug)]
enum Operation {
    Write(Box<AsyncEvent>, Acknowledgement),
    Rename(PathBuf, PathBuf),
    /// Replaces the content of a file, and then drops the sender.
    Replace(PathBuf, Vec<u8>, oneshot::Sender<()>),
    Remove(PathBuf),
    /// Ends the thread, which then drops the sender.
    Close(oneshot::Sender<()>),
}

/// A handle to the thread that writes events. Its methods never block.
#[derive(Debug, Clone)]
pub(crate) struct EventStore(Sender<Operation>);

/// The file of a pending event. Dropping it leaves the file for the next start.
#[derive(Debug)]
pub(crate) struct EventFile {
    path: PathBuf,
    store: EventStore,
}

impl EventStore {
    /// Reads the events of the previous run, oldest first, and starts the thread. It sends new events to `stored` once they are durable.
    pub(crate) fn open(directory: PathBuf, stored: mpsc::Sender<AsyncEvent>) -> (Self, Vec<Record>) {
        let records = read_all(&directory);
        let (sender, operations) = channel();
        let writer = Writer { directory, store: Self(sender.clone()), stored, is_failing: false };
        if let Err(error) =
            std::thread::Builder::new().name("sluice-events".into()).spawn(move || writer.run(&operations))
        {
            warn!(%error, "cannot start the thread that stores asynchronous events; they will be rejected");
        }
        (Self(sender), records)
    }

    /// Stores and queues an event, even if the caller stops waiting.
    pub(crate) fn write(&self, event: AsyncEvent) -> oneshot::Receiver<Result<(), NotQueued>> {
        let (acknowledgement, result) = oneshot::channel();
        drop(self.0.send(Operation::Write(Box::new(event), acknowledgement)));
        result
    }

    pub(crate) fn file(&self, path: PathBuf) -> EventFile {
        EventFile { path, store: self.clone() }
    }

    /// Waits for the outstanding operations, so that finished events do not run again after a restart.
    pub(crate) async fn close(&self) {
        let (sender, closed) = oneshot::channel();
        drop(self.0.send(Operation::Close(sender)));
        drop(tokio::time::timeout(CLOSE_TIMEOUT, closed).await);
    }
}

impl EventFile {
    pub(super) fn record_failure(&mut self, failures: usize, delay: Duration) {
        let new = record::path_after_failure(&self.path, failures, unix_time() + delay);
        drop(self.store.0.send(Operation::Rename(std::mem::replace(&mut self.path, new.clone()), new)));
    }

    pub(super) async fn replace(&self, content: Vec<u8>) {
        let (sender, replaced) = oneshot::channel();
        drop(self.store.0.send(Operation::Replace(self.path.clone(), content, sender)));
        let _ = replaced.await;
    }

    pub(super) fn remove(self) {
        drop(self.store.0.send(Operation::Remove(self.path)));
    }
}

struct Writer {
    directory: PathBuf,
    store: EventStore,
    stored: mpsc::Sender<AsyncEvent>,
    /// Whether the last write failed. Only the first of a series of failures is logged.
    is_failing: bool,
}

impl Writer {
    fn run(mut self, operations: &Receiver<Operation>) {
        let mut closing = None;
        while closing.is_none()
            && let Ok(first) = operations.recv()
        {
            let mut written = Vec::new();
            for operation in std::iter::once(first).chain(operations.try_iter()).take(BATCH_MAX) {
                match operation {
                    Operation::Write(event, acknowledgement) => {
                        let path = record::new_path(&self.directory);
                        written.push((self.create(&path, &event), path, event, acknowledgement));
                    }
                    Operation::Rename(old, new) => warn_if_stale(fs::rename(&old, new), &old),
                    Operation::Replace(path, content, _done) => warn_if_stale(self.replace(&path, &content), &path),
                    Operation::Remove(path) => warn_if_stale(fs::remove_file(&path), &path),
                    Operation::Close(sender) => closing = Some(sender),
                }
            }
            let directory_synced = sync(&self.directory).map_err(|error| error.kind());
            for (file, path, event, acknowledgement) in written {
                let synced = file.and_then(|file| file.sync_data()).and(directory_synced.map_err(io::Error::from));
                let _ = acknowledgement.send(self.finish(*event, path, synced));
            }
        }
    }

    fn create(&self, path: &Path, event: &AsyncEvent) -> io::Result<File> {
        if !self.directory.exists() {
            DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
            self.directory.ancestors().skip(1).take(2).try_for_each(sync)?;
        }
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        file.write_all(&record::encode(&event.owner, &event.function, &event.event, None, unix_time())?)?;
        Ok(file)
    }

    /// A crash leaves the old or the new content. The next start deletes a temporary file, because its name is not an event's.
    fn replace(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let mut file = tempfile::NamedTempFile::new_in(&self.directory)?;
        file.write_all(content)?;
        file.as_file().sync_data()?;
        file.persist(path)?;
        Ok(())
    }

    /// Queues an event that is durable, and rejects any other.
    fn finish(&mut self, mut event: AsyncEvent, path: PathBuf, synced: io::Result<()>) -> Result<(), NotQueued> {
        let was_failing = std::mem::replace(&mut self.is_failing, synced.is_err());
        if let Err(error) = synced {
            drop(fs::remove_file(path));
            if !was_failing {
                warn!(%error, directory = %self.directory.display(), "cannot store asynchronous events; rejecting them");
            }
            let is_full = matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
            return Err(if is_full { NotQueued::Full } else { NotQueued::Closed });
        }
        event.accept(self.store.file(path));
        // The channel has room for the whole backlog. If it is closed, the event runs after the next start.
        drop(self.stored.try_send(event));
        Ok(())
    }
}

fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

fn warn_if_stale(result: io::Result<()>, path: &Path) {
    if let Err(error) = result {
        warn!(%error, file = %path.display(), "cannot update an asynchronous event's file; it may run again after a restart");
    }
}

fn read_all(directory: &Path) -> Vec<Record> {
    let entries = fs::read_dir(directory).inspect_err(|error| {
        if error.kind() != ErrorKind::NotFound {
            warn!(%error, directory = %directory.display(), "cannot read the stored asynchronous events");
        }
    });
    let mut records = Vec::new();
    for path in entries.into_iter().flatten().flatten().map(|entry| entry.path()).filter(|path| path.is_file()) {
        let mut bytes = Vec::new();
        if let Err(error) = File::open(&path).and_then(|file| file.take(BYTES_MAX as u64).read_to_end(&mut bytes)) {
            warn!(%error, file = %path.display(), "cannot read an asynchronous event; leaving it for the next start");
        } else if let Some(record) = record::decode(&path, &bytes) {
            records.push(record);
        } else {
            // Unless the disk is faulty, the write was interrupted, and so the event was never acknowledged.
            warn!(file = %path.display(), "deleting the incomplete or damaged file of an asynchronous event");
            drop(fs::remove_file(path));
        }
    }
    records.sort_by(|left, right| left.path.cmp(&right.path));
    if !records.is_empty() {
        info!(events = records.len(), "resuming stored asynchronous events");
    }
    records
}
