//! Collects the output of each invocation for the control nodes, so that it survives the loss of the data node.
//!
//! When the invocation ends, its output is sent as execution log lines, regardless of the stage's logging settings. Output above
//! [`EVENT_BYTES_MAX`] is cut in the middle, and a marker gives the number of omitted lines. Invocations that belong to no stage are
//! skipped. The lines are stored under the calling stage, but belong to the function's owner.

use std::collections::VecDeque;
use std::fmt;
use std::io::Write as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use http::StatusCode;
use sluice_model::owner::OwnerId;
use sluice_pipeline::tally::StageName;
use sluice_pipeline::{Batch, LineHead, LineSink, LocalEvent, Log};
use uuid::Uuid;

use crate::logs::Logs;
use crate::logs::framing::{LINE_BYTES_MAX, split_point};

/// Maximum bytes of log lines retained per invocation.
const EVENT_BYTES_MAX: usize = 32 * 1024;
/// The overhead in bytes counted for each line, in addition to its text.
const LINE_BYTES: usize = 128;

/// The size in bytes at which a batch of log lines is flushed without waiting for the periodic flush.
const BATCH_BYTES: usize = 32 * 1024;

/// The log sinks and their pending batch, shared by clones. Lines are batched for about a second to avoid one batch per invocation.
#[derive(Clone, Default)]
pub(crate) struct Sinks(Arc<Waiting>);

#[derive(Default)]
struct Waiting {
    sinks: Vec<Arc<dyn LineSink>>,
    /// The pending batch, and the owner of each of its stages.
    batch: Mutex<(Batch, Vec<OwnerId>)>,
}

impl fmt::Debug for Sinks {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} sinks", self.0.sinks.len())
    }
}

impl Sinks {
    pub(crate) fn new(sinks: Vec<Arc<dyn LineSink>>) -> Self {
        Self(Arc::new(Waiting { sinks, batch: Mutex::default() }))
    }

    /// Flushes the pending batch to the sinks.
    pub(crate) fn hand_over(&self) {
        let (batch, owners) = std::mem::take(&mut *self.batch());
        if !batch.heads.is_empty() {
            let batch = Arc::new(Batch { log: Log::Execution, ..batch });
            self.0.sinks.iter().for_each(|sink| sink.take_stamped(Arc::clone(&batch), &owners));
        }
    }

    fn batch(&self) -> MutexGuard<'_, (Batch, Vec<OwnerId>)> {
        self.0.batch.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Splits a record into the lines of the execution log, which have no line breaks and a limited length.
pub(super) fn lines(record: &str) -> impl Iterator<Item = &str> {
    record.split('\n').flat_map(|line| {
        let mut rest = Some(line.trim_end_matches('\r'));
        std::iter::from_fn(move || {
            let text = rest?;
            let (piece, after) = text.split_at(split_point(text.as_bytes(), LINE_BYTES_MAX));
            rest = Some(after).filter(|after| !after.is_empty());
            Some(piece)
        })
    })
}

/// The output lines of one invocation.
#[derive(Debug, Default)]
pub(crate) struct Printed {
    /// The invocation's stage and request ID. If `None`, lines are discarded.
    of: Option<(StageName, Uuid)>,
    lines: VecDeque<Line>,
    bytes: usize,
    /// The number of leading lines that truncation preserves.
    first: usize,
    left_out: u64,
}

#[derive(Debug)]
struct Line {
    time_ms: u64,
    text: String,
}

impl Printed {
    /// Creates an empty buffer for `event`.
    pub(crate) fn new(event: &LocalEvent) -> Self {
        let id = Uuid::parse_str(&event.request_id).ok();
        Self { of: event.stage.clone().zip(id), ..Self::default() }
    }

    /// Appends the lines of `text`, dropping lines from the middle if the buffer is over its limit.
    pub(crate) fn add(&mut self, time_ms: u64, text: &str) {
        if self.of.is_some() {
            lines(text).for_each(|line| self.add_line(time_ms, line));
        }
    }

    fn add_line(&mut self, time_ms: u64, text: &str) {
        self.bytes += LINE_BYTES + text.len();
        self.lines.push_back(Line { time_ms, text: text.to_owned() });
        if self.left_out == 0 && self.bytes <= EVENT_BYTES_MAX / 2 {
            self.first = self.lines.len();
        }
        // Always retain the last line: it often explains a crash.
        while self.bytes > EVENT_BYTES_MAX
            && self.first + 1 < self.lines.len()
            && let Some(left_out) = self.lines.remove(self.first)
        {
            self.bytes -= LINE_BYTES + left_out.text.len();
            self.left_out += 1;
        }
    }

    /// Moves the buffered lines to the sinks of `logs`, tagged with the response `status`.
    pub(crate) fn export(&mut self, function: &str, status: StatusCode, logs: &Logs) {
        let Some((of, id)) = &self.of else { return };
        if self.lines.is_empty() {
            return;
        }
        // A line without a stamp would belong to the calling API's owner.
        let owner = logs.owner.id().unwrap_or_else(OwnerId::platform);
        let mut pending = logs.sinks.batch();
        let (batch, owners) = &mut *pending;
        let stage = batch.stages.iter().zip(owners.iter()).position(|entry| entry == (of, &owner));
        let stage = stage.unwrap_or_else(|| {
            owners.push(owner);
            batch.stages.push(of.clone());
            batch.stages.len() - 1
        });
        let stage = u32::try_from(stage).expect("a batch has fewer stages than bytes");
        let mut add = |time_ms, text: &str| {
            let begins = batch.text.len();
            drop(writeln!(batch.text, "({id}) Function {function}: {text}"));
            let bytes =
                u32::try_from(batch.text.len() - begins).expect("a line is shorter than an event's lines may be");
            let status = Some(status);
            batch.heads.push(LineHead { time_ms, request_id: id.as_u128(), status, bytes, stage });
        };
        for (at, line) in self.lines.iter().enumerate() {
            if at == self.first && self.left_out > 0 {
                let all = self.lines.len() as u64 + self.left_out;
                // Use the previous line's time, so that the marker sorts before any omitted lines that a data node still has in memory.
                let time_ms = at.checked_sub(1).map_or(line.time_ms, |before| self.lines[before].time_ms);
                add(time_ms, &format!("[{} of {all} lines omitted]", self.left_out));
            }
            add(line.time_ms, &line.text);
        }
        let is_full = batch.text.len() >= BATCH_BYTES;
        drop(pending);
        if is_full {
            logs.sinks.hand_over();
        }
        // Later output still belongs to the same invocation.
        *self = Self { of: self.of.take(), ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "0193f1c2-7a5e-7c33-9d1f-2f1f0c7a9b10";

    #[derive(Default)]
    struct RecordingSink(Mutex<Vec<Arc<Batch>>>);

    impl LineSink for RecordingSink {
        fn take(&self, batch: Arc<Batch>) {
            self.0.lock().unwrap().push(batch);
        }
    }

    fn event(stage: Option<StageName>) -> LocalEvent {
        LocalEvent { payload: "{}".into(), request_id: ID.into(), stage, ..LocalEvent::default() }
    }

    /// Simulates an invocation that prints `lines` lines, and returns what the sink receives.
    fn exported(stage: Option<StageName>, lines: u64) -> Vec<String> {
        let sink = Arc::new(RecordingSink::default());
        let mut printed = Printed::new(&event(stage));
        (0..lines).for_each(|number| printed.add(number, &format!("line {number}")));
        let logs = Logs { sinks: Sinks::new(vec![Arc::clone(&sink) as Arc<dyn LineSink>]), ..Logs::default() };
        printed.export("shop", StatusCode::OK, &logs);
        logs.hand_over();
        let batches = sink.0.lock().unwrap();
        let text: Vec<u8> = batches.iter().flat_map(|batch| batch.text.clone()).collect();
        let heads: usize = batches.iter().flat_map(|batch| &batch.heads).map(|head| head.bytes as usize).sum();
        assert_eq!(heads, text.len());
        String::from_utf8(text).unwrap().lines().map(str::to_owned).collect()
    }

    #[test]
    fn long_output_is_exported_as_its_first_and_last_lines_and_a_count() {
        let stage = || Some(("pets".into(), "prod".into()));
        let line = |text: &str| format!("({ID}) Function shop: {text}");
        assert_eq!(exported(stage(), 2), [line("line 0"), line("line 1")]);
        let lines = exported(stage(), 5_000);
        assert!((200..300).contains(&lines.len()), "{}", lines.len());
        assert_eq!([&lines[0], lines.last().unwrap()], [&line("line 0"), &line("line 4999")]);
        let left_out = 5_000 - (lines.len() - 1);
        assert!(lines.contains(&line(&format!("[{left_out} of 5000 lines omitted]"))), "{lines:#?}");
        assert_eq!(exported(stage(), 0), [""; 0]);
        assert_eq!(exported(None, 2), [""; 0], "the event has no stage");
    }
}
