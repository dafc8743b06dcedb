//! The spool: a size-limited disk queue of records, with several independent readers.
//!
//! Records are appended to segment files (see `sluice_follow::record`), which are named after their first record and frame numbers. Each
//! reader saves its cursor in its own file. A segment is deleted when all readers have passed it.
//!
//! A full spool drops its oldest segment and counts the undelivered records. Marker records report the number of lines that reached no
//! control node. While the disk or directory is unusable, up to a few MiB of frames are buffered in memory and delivered from there.
//!
//! Written records survive a process crash. A reader never receives a partial record, and receives a batch again until it acknowledges it.
//! Files are not synced, so a power loss can lose the last seconds, which leaves a gap in the sequence numbers.

mod cursor;
mod files;
mod function_shares;
mod ids;
mod in_flight;
mod lost;
mod recent;
mod segment;
#[cfg(test)]
mod tests;

use std::{cell::RefCell, io, path::Path};

use sluice_proto::telemetry::{Lines, Record, record::Kind};
use tokio::{sync::Notify, time::timeout_at};

use self::cursor::{ReadCursor, SpoolPosition};
use self::files::Files;
use self::in_flight::Delivery;
use crate::meters::Meters;

/// The names of the queue's consumers: two send to control nodes, and one posts to the access log URL.
pub(crate) const READERS: [&str; 3] = ["first", "second", "url"];
/// The number of control nodes that store each record. The first `COPIES` readers send to them.
pub(crate) const COPIES: usize = sluice_model::limits::TELEMETRY_COPIES;

/// The target size of a batch, which its last record may exceed. Control nodes accept messages of up to 1 MiB.
const BATCH_BYTES: u64 = 512 * 1024;
/// The number of frames without requests that one deferred report contains. With more, alarms would report the node as late.
const IDLE_FRAMES: u64 = 3;

/// A disk queue of metric and log records, with one cursor per reader. It is used from a single thread.
pub(crate) struct Spool {
    files: RefCell<Files>,
    /// Notified when records are written or a reader's state changes.
    moved: Notify,
}

/// A batch of records for one reader, in sequence order.
#[derive(Debug)]
pub(crate) struct RecordBatch {
    pub(crate) records: Vec<Record>,
    /// The sequence number of the last record.
    pub(crate) last: u64,
    /// The position of the batch's last metrics record in the sequence of all metrics records, or 0 if the batch has none.
    last_frame: u64,
    behind: SpoolPosition,
}

impl RecordBatch {
    /// Builds a batch from the records after sequence number `passed`, or returns `None` if there are none.
    ///
    /// `records` starts at byte offset `from` and yields each record with its end offset. `cursor` converts an offset to a spool position.
    fn of(
        records: impl Iterator<Item = (Record, u64)>,
        from: u64,
        passed: u64,
        cursor: impl Fn(u64) -> SpoolPosition,
    ) -> Option<Self> {
        let mut batch = Self { records: Vec::new(), last: 0, last_frame: 0, behind: SpoolPosition::default() };
        for (record, behind) in records {
            if record.sequence > passed {
                batch.last = record.sequence;
                batch.behind = cursor(behind);
                if let Some(Kind::Frame(frame)) = &record.kind {
                    batch.last_frame = frame.number;
                }
                batch.records.push(record);
            }
            if behind - from >= BATCH_BYTES && !batch.records.is_empty() {
                break;
            }
        }
        (!batch.records.is_empty()).then_some(batch)
    }
}

impl Spool {
    /// Opens or creates the spool in `directory`, for the first `readers` entries of [`READERS`].
    ///
    /// # Errors
    /// Fails if files cannot be created in the directory.
    pub(crate) fn open(directory: &Path, bytes_max: u64, readers: usize, meters: Meters) -> io::Result<Self> {
        let files = Files::open(directory, bytes_max, &READERS[..readers], meters)?;
        Ok(Self { files: files.into(), moved: Notify::new() })
    }

    /// Creates a spool that buffers only in memory. `cause` is the error that made the directory unusable.
    pub(crate) fn in_memory(cause: io::Error, readers: usize, meters: Meters) -> Self {
        Self { files: Files::none(cause, readers, meters).into(), moved: Notify::new() }
    }

    /// Returns whether the spool is backed by files.
    pub(crate) fn is_on_disk(&self) -> bool {
        self.files.borrow().file.is_ok()
    }

    /// Returns the ID of a batch's records. They all have the same, because a batch lies within a segment and each process starts one.
    pub(crate) fn id_of(&self, batch: &RecordBatch) -> [u8; 16] {
        self.files.borrow().ids.id_of(batch.last)
    }

    /// Numbers a metric or log record, and buffers it until the next `write`.
    pub(crate) fn append(&self, kind: Kind) {
        self.files.borrow_mut().append(kind);
    }

    /// Appends the records that fit in their function's share of the spool, and counts the lines of the others as lost.
    pub(crate) fn append_function_lines(&self, records: Vec<Lines>) {
        self.files.borrow_mut().append_function_lines(records);
    }

    /// Writes the appended records and wakes the readers.
    pub(crate) fn write(&self) {
        self.files.borrow_mut().write();
        self.moved.notify_waiters();
    }

    /// Waits for the reader's next batch, which fits in one message. Pauses briefly after the previous batch to collect more records.
    /// Cancel safe.
    pub(crate) async fn next(&self, reader: usize) -> RecordBatch {
        let due = self.files.borrow().cursors[reader].due;
        let are_enough = |files: &Files| files.is_ending || files.backlog_bytes(reader) >= BATCH_BYTES;
        // Wait until the batch is due or full.
        let _ = timeout_at(due, self.until(are_enough)).await;
        loop {
            // Subscribe before reading, so that no write is missed.
            let moved = self.moved.notified();
            let batch = self.files.borrow().read(reader);
            if let Some(ready) = batch {
                self.files.borrow_mut().start_batch(reader, &ready);
                return ready;
            }
            moved.await;
        }
    }

    /// Waits while the reader has only a few frames without requests to send. Cancel safe.
    pub(crate) async fn wait_while_idle(&self, reader: usize) {
        self.until(|files| {
            let passed = files.cursors[reader].passed;
            files.is_ending || files.last_active > passed || files.written >= passed + IDLE_FRAMES
        })
        .await;
    }

    /// Acknowledges a batch and advances the reader's cursor.
    pub(crate) fn acknowledge(&self, reader: usize, batch: &RecordBatch) {
        self.files.borrow_mut().acknowledge(reader, batch);
        self.moved.notify_waiters();
    }

    /// Records that the reader with this index has failed to deliver its current batch of metrics and logs.
    pub(crate) fn is_stuck(&self, reader: usize) {
        self.files.borrow_mut().cursors[reader].is_stuck = true;
        self.files.borrow_mut().finish_batch(reader, Delivery::Failed);
        self.moved.notify_waiters();
    }

    /// Marks whether a reader is idle because another one already sends to the only control node. Records that an idle reader skips do not
    /// count as lost.
    pub(crate) fn set_redundant(&self, reader: usize, is_redundant: bool) {
        self.files.borrow_mut().cursors[reader].is_redundant = is_redundant;
    }

    /// Treats all batches in flight as failed at shutdown. Any of their records that the queue has already evicted count as lost.
    pub(crate) fn abandon_batches(&self) {
        self.files.borrow_mut().abandon_batches();
    }

    /// Waits until the reader has acknowledged record `number` (returns true) or its delivery fails (returns false). Cancel safe.
    pub(crate) async fn passed(&self, reader: usize, number: u64) -> bool {
        let has_passed = |files: &Files| files.cursors[reader].passed >= number;
        self.until(|files| has_passed(files) || files.cursors[reader].is_stuck).await;
        has_passed(&self.files.borrow())
    }

    /// Starts shutdown, and waits until each reader has either delivered all records or failed a delivery. Cancel safe.
    pub(crate) async fn settled(&self) {
        self.files.borrow_mut().end();
        self.moved.notify_waiters();
        self.until(|files| files.cursors.iter().all(|cursor| cursor.is_stuck || cursor.passed >= files.written)).await;
    }

    /// Starts shutdown, and waits through failed deliveries until every reader has delivered all records. Cancel safe.
    pub(crate) async fn delivered(&self) {
        self.settled().await;
        let is_done = |files: &Files, cursor: &ReadCursor| cursor.is_redundant || cursor.passed >= files.written;
        self.until(|files| has_delivered(files) && files.cursors.iter().all(|cursor| is_done(files, cursor))).await;
    }

    /// Returns whether a control node has every record, and so has the destination of access logs, if there is one.
    pub(crate) fn is_delivered(&self) -> bool {
        has_delivered(&self.files.borrow())
    }

    /// Returns the number of the last record that is not an idle frame.
    pub(crate) fn last_active(&self) -> u64 {
        self.files.borrow().last_active
    }

    /// Returns whether a control node has the records up to `number`.
    pub(crate) fn is_stored_up_to(&self, number: u64) -> bool {
        self.files.borrow().cursors.iter().take(COPIES).any(|cursor| cursor.passed >= number)
    }

    async fn until(&self, is_so: impl Fn(&Files) -> bool) {
        loop {
            let moved = self.moved.notified();
            if is_so(&self.files.borrow()) {
                return;
            }
            moved.await;
        }
    }

    /// Returns the backlog of the slowest reader, in bytes.
    pub(crate) fn waiting_bytes(&self) -> u64 {
        self.files.borrow().waiting_bytes()
    }

    /// Returns how many records were dropped since the process began.
    pub(crate) fn dropped(&self) -> u64 {
        self.files.borrow().dropped
    }
}

fn has_delivered(files: &Files) -> bool {
    let (copies, destinations) = files.cursors.split_at(COPIES.min(files.cursors.len()));
    let has_passed = |cursor: &ReadCursor| cursor.passed >= files.written;
    copies.iter().any(has_passed) && destinations.iter().all(has_passed)
}
