//! Finds the day on which API keys were last used, from the daily usage rows.

use std::{
    collections::BTreeMap,
    ops::{Bound, RangeInclusive},
};

use sluice_model::part::join_key;
use sluice_proto::raft::{KeyView, StoredRow, Table, UsageRow};

use super::View;
use crate::{keys, rows, tables::Tables};

impl<T: Tables + ?Sized> View<T> {
    /// Returns, by key ID, the last of `days` on which one of the key's current plans admitted a request. Unused keys are absent.
    ///
    /// Each seek skips both the rows of other keys and the keys without a row. A day thus costs at most one seek for each key that is
    /// still missing, and at most one more than it has rows.
    pub fn last_used_days<'k>(
        &self,
        key_ids: impl IntoIterator<Item = &'k str>,
        days: RangeInclusive<u32>,
    ) -> BTreeMap<String, u32> {
        // The key ID by the part of its usage rows' keys that follows the day.
        let mut pending: BTreeMap<Vec<u8>, &str> = BTreeMap::new();
        for id in key_ids {
            let Some(stored) = self.get(Table::KeyView, &[id]) else { continue };
            let plan_ids = rows::decode::<KeyView>(stored.bytes).plan_ids;
            pending.extend(plan_ids.iter().map(|plan_id| (join_key(&[plan_id.as_str(), id]), id)));
        }
        // A team's scope would read on past every row of another team.
        let unscoped = self.all_owners().0;
        let mut found: BTreeMap<String, u32> = BTreeMap::new();
        for day in days.rev() {
            let (prefix, end) = keys::rows_below(Table::Usage, format!("{}/", keys::day(day)).as_bytes());
            let mut next = pending.keys().next();
            while let Some(start) = next {
                let from = [prefix.as_slice(), start.as_slice()].concat();
                let Some((key, value)) = unscoped.0.scan(&from, &end).next() else { break };
                let suffix = &key[prefix.len()..];
                if let Some(id) = pending.get(suffix)
                    && rows::decode::<UsageRow>(rows::decode::<StoredRow>(value.into()).document).used > 0
                {
                    found.insert((*id).to_owned(), day);
                }
                let later = (Bound::Excluded(suffix), Bound::Unbounded);
                next = pending.range::<[u8], _>(later).next().map(|(start, _)| start);
            }
            pending.retain(|_, id| !found.contains_key(*id));
        }
        found
    }
}
