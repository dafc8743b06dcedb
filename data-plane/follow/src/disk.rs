//! The thread that writes the last-good copy of the configuration: a full *base* file, followed by deltas.
//!
//! A slow or full disk never delays a change. A change that cannot be queued or written is skipped, and [`Disk::catch_up`] later rewrites
//! the whole copy. A failed write deletes the copy, so that a restart cannot undo a confirmed change. Deltas are synced at most once a second.

use std::{
    fs::File,
    io::{self, Write},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering},
        mpsc::{Receiver, RecvTimeoutError, Sender, channel},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

use prost::Message;
use sluice_proto::sync::Delta;
use sluice_telemetry::Counter;
use tracing::{error, info, warn};

use crate::{
    last_good::{BaseCopy, LastGood, needs_marked_base},
    record,
    threads::ThreadMode,
};

/// The maximum bytes of configuration changes queued for the disk. It must hold all changes that arrive during a full rewrite, because an
/// overflow triggers another rewrite.
const QUEUE_MAX: usize = 64 * 1024 * 1024;
/// The memory of a queued delta in addition to its encoded length.
const DELTA_OVERHEAD: usize = 1024;
/// The number of bytes that a queued full configuration counts against [`QUEUE_MAX`]. It is fixed, because the data is shared rather than
/// copied.
const BASE_COST: usize = QUEUE_MAX / 16;
/// The longest time that a written delta stays unsynced.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// The size that the delta file must reach before it is merged into the full configuration file. Merging smaller files is not worth the
/// rewrite.
const FOLD_BYTES_MIN: u64 = 256 * 1024;
/// How long new configuration changes are not written to disk after a write has failed.
pub(crate) const RETRY_AFTER: Duration = Duration::from_secs(5);

/// A queued write to the on-disk copy of the configuration.
#[derive(Debug)]
pub(crate) enum DiskWork {
    /// Replaces the copy with a full configuration.
    Base(BaseCopy),
    /// Replaces the copy with a full configuration, even during the backoff after a failed write.
    Retry(BaseCopy),
    /// Appends one delta.
    Delta(Arc<Delta>),
}

impl DiskWork {
    /// Returns the bytes that this write counts against the queue's limit.
    fn cost(&self) -> usize {
        match self {
            Self::Base(_) | Self::Retry(_) => BASE_COST,
            Self::Delta(delta) => delta.encoded_len() + DELTA_OVERHEAD,
        }
    }
}

/// A handle for queuing writes to the on-disk copy of the configuration.
#[derive(Debug)]
pub(crate) struct Disk {
    mode: WriterMode,
    wants_base: Arc<AtomicBool>,
    /// The estimated size of the queued writes, in bytes.
    waiting: Arc<AtomicUsize>,
    full: Counter,
    last_error: LastError,
}

/// The most recent write error. It is cleared once a full configuration has been written.
type LastError = Arc<Mutex<Option<String>>>;

/// Where disk writes run.
#[derive(Debug)]
enum WriterMode {
    /// On a dedicated thread.
    Thread(Sender<DiskWork>, JoinHandle<()>),
    /// Synchronously, on the caller's thread.
    Here(Mutex<Writer>),
}

/// The state of the on-disk copy at startup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    /// No usable configuration is saved on disk.
    Nothing,
    /// A full configuration of this many bytes is on disk, so deltas can be appended.
    Base(u64),
}

impl Disk {
    /// Starts the writer, with its own thread if `threads` allows one. `full` counts the changes that overflow the queue.
    ///
    /// # Errors
    /// Fails if the thread cannot be spawned.
    pub(crate) fn start(copy: LastGood, start: Start, full: Counter, threads: ThreadMode) -> io::Result<Self> {
        let wants_base = Arc::new(AtomicBool::new(start == Start::Nothing));
        let waiting = Arc::new(AtomicUsize::new(0));
        let base_bytes = if let Start::Base(bytes) = start { bytes } else { 0 };
        let last_error = LastError::default();
        let writer = Writer {
            last_error: last_error.clone(),
            copy,
            deltas: None,
            base_bytes,
            delta_bytes: 0,
            fold_requested: false,
            wants_base: wants_base.clone(),
            waiting: waiting.clone(),
            unsynced_since: None,
            failed_at: None,
        };
        let mode = match threads {
            ThreadMode::Own => {
                let (work, queue) = channel();
                let thread = std::thread::Builder::new().name("last-good".to_owned());
                WriterMode::Thread(work, thread.spawn(move || writer.run(&queue))?)
            }
            ThreadMode::Shared => WriterMode::Here(Mutex::new(writer)),
        };
        Ok(Self { mode, wants_base, waiting, full, last_error })
    }

    /// Queues a configuration change for writing to disk. If `delta` cannot be appended, queues the full configuration from `base` instead.
    pub(crate) fn persist(&self, delta: Option<Arc<Delta>>, base: impl FnOnce() -> BaseCopy) {
        if self.waiting.load(Ordering::Acquire) >= QUEUE_MAX {
            self.full.increment(1);
            // Later deltas would not apply to the copy on disk.
            self.wants_base.store(true, Ordering::Release);
            return;
        }
        let appended = delta.filter(|delta| {
            delta.encoded_len() <= record::RECORD_BYTES_MAX
                && !delta.rows.iter().any(|row| needs_marked_base(row.table(), &row.value))
        });
        let item = match appended {
            Some(delta) if !self.wants_base.load(Ordering::Acquire) => DiskWork::Delta(delta),
            _ => {
                self.wants_base.store(false, Ordering::Release);
                DiskWork::Base(base())
            }
        };
        self.submit(item);
    }

    /// Rewrites the whole configuration on disk if a change was skipped or a write failed.
    pub(crate) fn catch_up(&self, base: impl FnOnce() -> BaseCopy) {
        if self.wants_base.swap(false, Ordering::AcqRel) || self.last_error().is_some() {
            self.submit(DiskWork::Retry(base()));
        }
    }

    /// Returns whether all submitted work is done.
    pub(crate) fn is_idle(&self) -> bool {
        self.waiting.load(Ordering::Acquire) == 0
    }

    /// Returns the write error that has left the on-disk configuration out of date, if any.
    pub(crate) fn last_error(&self) -> Option<String> {
        self.last_error.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn submit(&self, item: DiskWork) {
        match &self.mode {
            WriterMode::Thread(work, _) => {
                self.waiting.fetch_add(item.cost(), Ordering::AcqRel);
                work.send(item).expect("the thread lives as long as its sender");
            }
            WriterMode::Here(writer) => {
                let mut writer = writer.lock().unwrap_or_else(PoisonError::into_inner);
                if let Err(failure) = writer.write(item) {
                    writer.fail(&failure);
                }
            }
        }
    }

    /// Writes and syncs the queued changes, and then stops the thread.
    pub(crate) fn stop(self) {
        match self.mode {
            WriterMode::Thread(work, thread) => {
                drop(work);
                if thread.join().is_err() {
                    error!("the thread that saves the configuration to disk crashed");
                }
            }
            WriterMode::Here(writer) => {
                let mut writer = writer.into_inner().unwrap_or_else(PoisonError::into_inner);
                if let Err(failure) = writer.sync() {
                    writer.fail(&failure);
                }
            }
        }
    }
}

#[derive(Debug)]
struct Writer {
    copy: LastGood,
    deltas: Option<File>,
    base_bytes: u64,
    delta_bytes: u64,
    /// Whether compaction of the deltas into a full copy has already been requested. Prevents duplicate requests.
    fold_requested: bool,
    wants_base: Arc<AtomicBool>,
    waiting: Arc<AtomicUsize>,
    unsynced_since: Option<Instant>,
    failed_at: Option<Instant>,
    last_error: LastError,
}

impl Writer {
    fn run(mut self, queue: &Receiver<DiskWork>) {
        loop {
            let wait = self.unsynced_since.map_or(SYNC_INTERVAL, |since| SYNC_INTERVAL.saturating_sub(since.elapsed()));
            let received = queue.recv_timeout(wait);
            let ended = matches!(received, Err(RecvTimeoutError::Disconnected));
            let cost = received.as_ref().ok().map(DiskWork::cost);
            let done = received.map_or(Ok(()), |work| self.write(work));
            let due = ended || self.unsynced_since.is_some_and(|since| since.elapsed() >= SYNC_INTERVAL);
            let done = done.and_then(|()| if due { self.sync() } else { Ok(()) });
            if let Err(failure) = done {
                self.fail(&failure);
            }
            if let Some(cost) = cost {
                self.waiting.fetch_sub(cost, Ordering::AcqRel);
            } else {
                sluice_trim::when_asked();
            }
            if ended {
                return;
            }
        }
    }

    fn write(&mut self, work: DiskWork) -> io::Result<()> {
        match work {
            DiskWork::Base(_) if self.failed_at.is_some_and(|at| at.elapsed() < RETRY_AFTER) => {
                self.wants_base.store(true, Ordering::Release);
                Ok(())
            }
            DiskWork::Base(base) | DiskWork::Retry(base) => {
                self.deltas = None;
                self.unsynced_since = None;
                self.base_bytes = self.copy.write_base(&base)?;
                self.delta_bytes = 0;
                self.fold_requested = false;
                self.failed_at = None;
                if self.last_error.lock().unwrap_or_else(PoisonError::into_inner).take().is_some() {
                    info!("the local copy of the configuration is up to date again");
                }
                Ok(())
            }
            // After a failed write, deltas have no valid base.
            DiskWork::Delta(_) if self.failed_at.is_some() => Ok(()),
            DiskWork::Delta(delta) => self.append(&delta),
        }
    }

    fn append(&mut self, delta: &Delta) -> io::Result<()> {
        let mut file = match self.deltas.take() {
            Some(file) => file,
            None => {
                let file = self.copy.deltas()?;
                self.delta_bytes = file.metadata()?.len();
                file
            }
        };
        let number = delta.to.as_ref().map_or(0, |to| to.number);
        let mut bytes = Vec::new();
        // One write per record: a crash leaves at most one that is torn.
        self.delta_bytes += record::write(&mut bytes, number, &delta.encode_to_vec())?;
        file.write_all(&bytes)?;
        self.deltas = Some(file);
        self.unsynced_since.get_or_insert_with(Instant::now);
        if !self.fold_requested && self.delta_bytes > self.base_bytes.max(FOLD_BYTES_MIN) {
            self.fold_requested = true;
            self.wants_base.store(true, Ordering::Release);
        }
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        self.unsynced_since = None;
        self.deltas.as_ref().map_or(Ok(()), File::sync_data)
    }

    fn fail(&mut self, failure: &io::Error) {
        self.deltas = None;
        // On a full disk, this also frees the space for the next attempt.
        let reason = match self.copy.discard() {
            Ok(()) => failure.to_string(),
            Err(error) => format!("{failure}; a restart would load an outdated copy, which cannot be deleted: {error}"),
        };
        if self.last_error.lock().unwrap_or_else(PoisonError::into_inner).replace(reason.clone()).is_none() {
            warn!(error = %reason, "cannot save the local copy of the configuration to disk; the node keeps serving, but \
                                    needs a control node to restart");
        }
        self.unsynced_since = None;
        self.failed_at = Some(Instant::now());
        self.wants_base.store(true, Ordering::Release);
    }
}

#[cfg(test)]
mod tests;
