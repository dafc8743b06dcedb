//! What keys used of their plans, and what is left of their quotas.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use sluice_proto::raft::{GivenCredits, Quota, QuotaRow, Table, UsageAnswer, UsageProcess, UsageRow};

use super::{Stored, View};
use crate::{
    keys::{self, RowId},
    quota, rows,
    tables::Tables,
};

/// Rows of quotas that are read at once.
const PERIOD_PAGE: usize = 500;

/// What one key used of a plan on one day.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Used {
    /// Id of the plan.
    pub plan_id: String,
    /// Id of the key.
    pub key_id: String,
    /// Requests that were admitted.
    pub used: u64,
    /// Credits of processes that ended without a word, or cannot be reached: spent or not, nobody can say.
    pub lost: u64,
    /// What was left of the quota at the end of the day, or is now; `None` for a plan without one.
    pub left: Option<u64>,
    /// What the key and the plan were called then; empty where that was not kept.
    pub key_name: String,
    /// As that of the key.
    pub plan_name: String,
}

/// The processes that count and hold credits: ids of their data nodes, by the log index of their first batch.
#[derive(Clone, Debug, Default)]
pub struct Processes(BTreeMap<u64, String>);

impl Processes {
    fn living(&self) -> BTreeSet<u64> {
        self.0.keys().copied().collect()
    }

    /// Those of these data nodes, and the others.
    pub fn split(self, nodes: &BTreeSet<String>) -> (Self, Self) {
        let (these, others) = self.0.into_iter().partition(|(_, node_id)| nodes.contains(node_id));
        (Self(these), Self(others))
    }

    /// The log indexes of their first batches, by which commands name them.
    pub fn numbers(&self) -> Vec<u64> {
        self.0.keys().copied().collect()
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.0.len()
    }
}

impl<T: Tables> View<T> {
    /// What was used on `day`, in the order of plans and keys, of one plan or of all, after the plan and the key `after`, at
    /// most `limit`.
    pub fn used(
        &self,
        day: u32,
        plan: Option<&str>,
        after: Option<(&str, &str)>,
        limit: usize,
        processes: &Processes,
    ) -> Vec<Used> {
        let day_key = keys::day(day);
        let after = after.map(|(plan, key)| [day_key.clone(), plan.to_owned(), key.to_owned()]);
        let prefix: Vec<&str> = std::iter::once(day_key.as_str()).chain(plan).collect();
        let page = self.list(Table::Usage, &prefix, after.as_ref().map(|key| &key[..]), limit);
        let living = processes.living();
        let used = |(key, stored): (Vec<String>, Stored)| {
            let [_, plan_id, key_id] = <[String; 3]>::try_from(key).ok()?;
            Some(self.as_used(plan_id, key_id, day, rows::decode(stored.bytes), &living))
        };
        page.items.into_iter().filter_map(used).collect()
    }

    /// What one key used of `plan` on `day`; `None` where nothing was counted.
    pub fn used_by(&self, plan: &str, key: &str, day: u32, processes: &Processes) -> Option<Used> {
        let usage = self.document(&RowId::of_parts(Table::Usage, &[&keys::day(day), plan, key]))?;
        Some(self.as_used(plan.to_owned(), key.to_owned(), day, usage, &processes.living()))
    }

    /// Keys of `plan` that have used something in the period of `quota`, or were granted something, in order, after the key `after`, at
    /// most `limit`.
    pub fn keys_in_period(&self, plan: &str, quota: &Quota, after: Option<&str>, limit: usize) -> Vec<String> {
        let mut after = after.map(|key| vec![plan.to_owned(), key.to_owned()]);
        let mut found = Vec::new();
        loop {
            let page = self.list(Table::Quota, &[plan], after.as_deref(), PERIOD_PAGE);
            let last = page.items.last().map(|(key, _)| key.clone());
            let touched = page.items.into_iter().filter(|(_, row)| {
                // Of keys that are not used any more the row of another period stays.
                quota::is_touched(rows::decode(row.bytes.clone()), quota)
            });
            found.extend(touched.filter_map(|(mut key, _)| key.pop()).take(limit - found.len()));
            if found.len() == limit || !page.more {
                return found;
            }
            after = last;
        }
    }

    /// Credits of a key's quota that nobody was given, and how many processes have some.
    pub fn unheld(&self, plan: &str, key: &str, quota: &Quota) -> (u64, usize) {
        quota::unheld(&self.quota(plan, key).unwrap_or_default(), quota)
    }

    /// What a key has left of its quota now.
    pub fn left(&self, plan: &str, key: &str, quota: &Quota, processes: &Processes) -> u64 {
        quota::left_now(self.quota(plan, key).unwrap_or_default(), quota, &processes.living())
    }

    /// What is left of the quota that a key has by a plan, as it was last written.
    pub fn quota(&self, plan: &str, key: &str) -> Option<QuotaRow> {
        self.document(&RowId::of_parts(Table::Quota, &[plan, key]))
    }

    /// Who holds credits of a key's quota: ids of data nodes, and how many.
    pub fn credits_held(&self, plan: &str, key: &str, processes: &Processes) -> Vec<(String, u64)> {
        let holders = self.quota(plan, key).unwrap_or_default().holders.into_iter();
        holders.filter_map(|holder| Some((processes.0.get(&holder.process)?.clone(), holder.credits))).collect()
    }

    /// The processes that count and hold credits.
    pub fn usage_processes(&self) -> Processes {
        let (from, to) = keys::rows_below(Table::UsageProcess, &[]);
        let process = |(key, value): (Vec<u8>, Vec<u8>)| {
            let row: sluice_proto::raft::StoredRow = rows::decode(value.into());
            let id = keys::row_of(&key)?.parts().pop()?;
            Some((rows::decode::<UsageProcess>(row.document).began, id))
        };
        Processes(self.0.scan(&from, &to).filter_map(process).collect())
    }

    /// What the last batch of a data node's process was given, if that is the one of this number.
    pub fn usage_answer(&self, node_id: &str, incarnation: &str, number: u64) -> Option<Vec<GivenCredits>> {
        let process: UsageProcess = self.document(&RowId::of_parts(Table::UsageProcess, &[node_id]))?;
        let answer: UsageAnswer = self.document(&RowId::of_parts(Table::UsageAnswer, &[node_id]))?;
        (process.incarnation == incarnation && process.number == number).then_some(answer.given)
    }

    /// Whether something is there that is kept no longer.
    pub(super) fn usage_has_aged(&self, now_ms: u64) -> bool {
        let (from, to) = rows::aged_usage(now_ms);
        self.0.scan(&from, &to).next().is_some()
    }

    /// With what processes had that have ended since the row was written.
    fn as_used(&self, plan_id: String, key_id: String, day: u32, row: UsageRow, living: &BTreeSet<u64>) -> Used {
        let UsageRow { used, lost, left, key_name, plan_name, .. } = row;
        let quota = left.and_then(|_| self.quota(&plan_id, &key_id)).filter(|quota| quota.day == day);
        let since = quota.map_or(0, |quota| quota::lost(&quota, living));
        let (lost, left) = (lost + since, left.map(|left| left.saturating_sub(since)));
        Used { plan_id, key_id, used, lost, left, key_name, plan_name }
    }

    fn document<M: Message + Default>(&self, id: &RowId) -> Option<M> {
        self.row(id).map(|stored| rows::decode(stored.bytes))
    }
}
