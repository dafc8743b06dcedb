//! Creates marker records for lost log lines, so that queries can report the gap.
//!
//! Losses are counted per second. Markers that are themselves lost are merged per hour, so they stay small during a long outage.

use std::collections::BTreeMap;

use sluice_proto::telemetry::{Lines, Record, record::Kind};

const SECOND_MS: u64 = 1_000;
const HOUR_MS: u64 = 60 * 60 * SECOND_MS;

/// Counts of lost log lines that have yet to be reported to the control nodes, by log type, API, stage, owner and time bucket.
#[derive(Debug, Default)]
pub(super) struct LostLines(BTreeMap<(i32, String, String, String, u64), LossCount>);

/// A count of lost lines, and the timestamp of the latest one.
#[derive(Debug, Default)]
struct LossCount {
    lines: u64,
    last_ms: u64,
}

impl LostLines {
    /// Counts the log lines of a dropped record as lost. If the record itself reports earlier losses, adds those.
    pub(super) fn add(&mut self, record: &Record) {
        let Some(Kind::Lines(lines)) = &record.kind else { return };
        let mut seconds = BTreeMap::<u64, LossCount>::new();
        for head in &lines.heads {
            seconds.entry(head.time_ms / SECOND_MS * SECOND_MS).or_default().add(1, head.time_ms);
        }
        if lines.lost > 0 {
            seconds.entry(lines.lost_ms / HOUR_MS * HOUR_MS).or_default().add(lines.lost, lines.lost_ms);
        }
        for (began_ms, lost) in seconds {
            let of = (lines.log, lines.api_id.clone(), lines.stage.clone(), lines.owner_id.clone(), began_ms);
            self.0.entry(of).or_default().add(lost.lines, lost.last_ms);
        }
    }

    /// Drains the counts into records that notify the control nodes of the lost log lines.
    pub(super) fn take(&mut self) -> impl Iterator<Item = Kind> + use<> {
        let told = |((log, api_id, stage, owner_id, _), lost): (_, LossCount)| {
            Kind::Lines(Lines {
                api_id,
                stage,
                log,
                owner_id,
                lost: lost.lines,
                lost_ms: lost.last_ms,
                ..Lines::default()
            })
        };
        std::mem::take(&mut self.0).into_iter().map(told)
    }
}

impl LossCount {
    fn add(&mut self, lines: u64, last_ms: u64) {
        self.lines += lines;
        self.last_ms = self.last_ms.max(last_ms);
    }
}
