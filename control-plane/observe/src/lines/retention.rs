//! Removes log lines that have outlived their log group's retention period, or whose log group was deleted.
//!
//! Each stored batch of lines names its log group, so retention still applies after the stage is changed or deleted. A batch without a
//! group name uses its stage's current log group.

use std::collections::HashMap;

use prost::Message;
use sluice_model::{
    level::FIFTH,
    log_group::{access_group, execution_group, function_group},
};
use sluice_proto::{
    model::{Function, RestApi, Stage},
    raft::Table,
    telemetry::{LineHead, Lines, Log},
};
use sluice_raft::StoreSnapshot;
use sluice_state::{LogCutoffs, View};

use super::lost_ms;

/// The time before which lines must be removed, by log group and owner ID. No ID stands for every owner.
pub(super) type CutoffTimes = HashMap<(String, Option<String>), u64>;

/// Decides which log lines have expired or been deleted, from a snapshot of the log group settings. The default value retains every line.
#[derive(Default)]
pub(crate) struct LogRetention {
    view: Option<View<StoreSnapshot>>,
    /// The time against which the age of log lines is measured, in Unix milliseconds.
    expiry_ms: u64,
    now_ms: u64,
    /// Whether the removed lines are lost, and not only hidden from a reader.
    is_final: bool,
    groups: HashMap<(Log, String, String), String>,
    cutoffs: HashMap<String, LogCutoffs>,
}

impl LogRetention {
    pub(crate) fn new(view: View<StoreSnapshot>, expiry_ms: u64, now_ms: u64) -> Self {
        Self { view: Some(view), expiry_ms, now_ms, ..Self::default() }
    }

    /// Makes this the filter of lines that are stored or copied.
    pub(crate) fn for_storage(self) -> Self {
        Self { is_final: true, ..self }
    }

    fn look_up(&self, view: &View<StoreSnapshot>, group: &str) -> LogCutoffs {
        let is_deferred = self.is_final && view.is_log_erasure_deferred(group, self.now_ms);
        view.log_cutoffs(group, if is_deferred { 0 } else { self.expiry_ms }, self.now_ms)
    }

    /// Returns the name of the log group that the stage of `lines` currently logs to, or an empty string if there is none.
    pub(crate) fn current_group(&mut self, lines: &Lines) -> String {
        let Some(view) = self.view.as_ref().filter(|_| !lines.api_id.is_empty()) else { return String::new() };
        let look_up = || match lines.log() {
            Log::Access => {
                let stage: Stage = document(view, Table::Stage, &[&lines.api_id, &lines.stage]);
                access_group(&stage).unwrap_or_default().to_owned()
            }
            Log::Execution => {
                let api = RestApi { id: lines.api_id.clone(), ..document(view, Table::RestApi, &[&lines.api_id]) };
                execution_group(&api, &lines.stage)
            }
        };
        self.groups.entry((lines.log(), lines.api_id.clone(), lines.stage.clone())).or_insert_with(look_up).clone()
    }

    /// Returns whether the cluster's feature level allows rows of functions.
    pub(super) fn stores_function_logs(&self) -> bool {
        self.view.as_ref().is_none_or(|view| view.level() >= FIFTH)
    }

    /// Fills in a missing owner and log group from the function's current configuration. A data node's own messages lack them.
    pub(super) fn complete_function_record(&self, lines: &mut Lines) {
        let Some(view) = &self.view else { return };
        let name = &lines.function_name;
        if lines.owner_id.is_empty() {
            lines.owner_id = view.team_id(&view.ownership(Table::Function, name).team).to_string();
        }
        if lines.log_group.is_empty() {
            let function = Function { function_name: name.clone(), ..document(view, Table::Function, &[name]) };
            lines.log_group = function_group(&function);
        }
    }

    /// Returns the cutoffs of the log groups that have a retention period or were deleted.
    pub(super) fn cutoffs(&self) -> CutoffTimes {
        let mut times = CutoffTimes::new();
        let Some(view) = &self.view else { return times };
        let rows =
            [Table::LogGroup, Table::LogDeletion].map(|table| view.list::<&str>(table, &[], None, usize::MAX - 1));
        for group in rows.into_iter().flat_map(|page| page.items).flat_map(|(key, _)| key) {
            let LogCutoffs { all_ms, by_owner, .. } = self.look_up(view, &group);
            let cutoffs = by_owner.into_iter().map(|(id, cutoff_ms)| (Some(id), cutoff_ms)).chain([(None, all_ms)]);
            times.extend(
                cutoffs.filter(|(_, cutoff_ms)| *cutoff_ms > 0).map(|(id, cutoff_ms)| ((group.clone(), id), cutoff_ms)),
            );
        }
        times
    }

    fn cutoff_ms(&mut self, group: String, owner_id: &str) -> u64 {
        let Some(view) = self.view.as_ref().filter(|_| !group.is_empty()) else { return 0 };
        if !self.cutoffs.contains_key(&group) {
            self.cutoffs.insert(group.clone(), self.look_up(view, &group));
        }
        self.cutoffs[&group].for_owner(owner_id)
    }

    /// Erases the expired and deleted lines of a record. Returns whether there were any.
    pub(crate) fn apply(&mut self, lines: &mut Lines) -> bool {
        let group = if lines.log_group.is_empty() { self.current_group(lines) } else { lines.log_group.clone() };
        let cutoff_ms = self.cutoff_ms(group, &lines.owner_id);
        erase_before(lines, cutoff_ms)
    }
}

fn document<M: Message + Default>(view: &View<StoreSnapshot>, table: Table, key: &[&String]) -> M {
    view.get(table, key).and_then(|row| M::decode(row.bytes).ok()).unwrap_or_default()
}

/// Returns whether `head` is the placeholder for an erased log line. Placeholders preserve the indices of later lines, which are used for
/// deduplication.
pub(super) fn is_erased(head: &LineHead) -> bool {
    *head == LineHead { time_ms: head.time_ms, ..LineHead::default() }
}

fn erase_before(lines: &mut Lines, cutoff_ms: u64) -> bool {
    if lost_ms(lines).is_some_and(|time_ms| time_ms < cutoff_ms) {
        lines.lost = 0;
        return true;
    }
    if lines.heads.iter().all(|head| head.time_ms >= cutoff_ms || is_erased(head)) {
        return false;
    }
    let mut retained = Vec::new();
    for head in &mut lines.heads {
        let text = lines.text.split_to(lines.text.len().min(head.bytes as usize));
        if head.time_ms < cutoff_ms {
            *head = LineHead { time_ms: head.time_ms, ..LineHead::default() };
        } else {
            retained.extend_from_slice(&text);
        }
    }
    lines.text = retained.into();
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_lines_of_a_record_retain_their_text_and_index() {
        let heads = [9, 10, 8, 11].map(|time_ms| LineHead { time_ms, bytes: 2, status: 200, ..LineHead::default() });
        let mut lines = Lines { heads: heads.into(), text: "aabbccdd".into(), ..Lines::default() };
        assert!(erase_before(&mut lines, 10));
        assert_eq!(lines.text, "bbdd");
        assert_eq!(lines.heads.iter().map(is_erased).collect::<Vec<_>>(), [true, false, true, false]);
        assert!(!erase_before(&mut lines, 10));
    }
}
