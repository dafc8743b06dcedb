//! The credits of one key's quota in one period: how many were given, and who holds them.
//!
//! Promise: what was given and has not come back is never more than the plan's limit and what an operator granted, so that a
//! request that spends a credit is within the quota, whoever fails. What was given is used, lost or held. Absent: rows and
//! commands (`apply`).

use std::collections::BTreeSet;

use sluice_proto::raft::{Holder, Quota, QuotaRow};

/// Lets the row go by what its plan says, and begins a new period where there is one; `version` is then its name. False: the
/// plan has been changed since it said so.
pub(crate) fn follow(row: &mut QuotaRow, quota: &Quota, version: u64) -> bool {
    if quota.plan_version < row.plan_version {
        return false;
    }
    let is_other = (row.from_day, row.until_day) != (quota.from_day, quota.until_day);
    // The clock of a new leader may be a little behind that of the one before: then the later period goes on. A plan whose
    // period was changed begins with a new one, also where that began earlier.
    if is_other && (quota.plan_version, quota.from_day) > (row.plan_version, row.from_day) {
        let Quota { from_day, until_day, .. } = *quota;
        *row = QuotaRow { period: version, from_day, until_day, ..QuotaRow::default() };
    }
    row.plan_version = quota.plan_version;
    true
}

/// Gives a process as many credits as are left, at most `wanted`; how many.
pub(crate) fn give(row: &mut QuotaRow, limit: u64, process: u64, wanted: u64) -> u64 {
    let credits = wanted.min(free(row, limit));
    if credits > 0 {
        row.given = row.given.saturating_add(credits);
        match row.holders.iter_mut().find(|holder| holder.process == process) {
            Some(holder) => holder.credits = holder.credits.saturating_add(credits),
            None => row.holders.push(Holder { process, credits }),
        }
    }
    credits
}

/// A process has used some of its credits, and gives some back.
pub(crate) fn settle(row: &mut QuotaRow, process: u64, used: u64, back: u64) {
    let held = row.holders.iter().find(|holder| holder.process == process).map_or(0, |holder| holder.credits);
    spend_ahead(row, used.saturating_sub(held));
    let Some(holder) = row.holders.iter_mut().find(|holder| holder.process == process) else { return };
    holder.credits = held.saturating_sub(used);
    let back = back.min(holder.credits);
    holder.credits -= back;
    row.given = row.given.saturating_sub(back);
    row.holders.retain(|holder| holder.credits > 0);
}

/// Counts requests that a plan has let in while nobody could give credits.
pub(crate) fn spend_ahead(row: &mut QuotaRow, used: u64) {
    row.given = row.given.saturating_add(used);
}

/// Whether it is as one that nobody has used.
pub(crate) fn is_blank(row: &QuotaRow) -> bool {
    row.given == 0 && row.extra == 0 && row.holders.is_empty()
}

/// Takes the processes that have ended off the list; how many credits they had.
pub(crate) fn lose(row: &mut QuotaRow, living: &BTreeSet<u64>) -> u64 {
    let lost = lost(row, living);
    row.holders.retain(|holder| living.contains(&holder.process));
    lost
}

/// Credits of processes that have ended.
pub(crate) fn lost(row: &QuotaRow, living: &BTreeSet<u64>) -> u64 {
    credits(row.holders.iter().filter(|holder| !living.contains(&holder.process)))
}

/// What is left for requests: credits that nobody was given, and those that are held.
pub(crate) fn left(row: &QuotaRow, limit: u64) -> u64 {
    free(row, limit).saturating_add(held(row))
}

/// Sees to it that `left` credits are left, beside those of the processes `out_of_reach`. Those that are held stay where they are.
pub(crate) fn grant(row: &mut QuotaRow, limit: u64, left: u64, out_of_reach: &[u64]) {
    let least = |credits: u64| i64::try_from(credits).unwrap_or(i64::MAX);
    let held = credits(row.holders.iter().filter(|holder| !out_of_reach.contains(&holder.process)));
    row.extra = least(left).saturating_sub(least(held)).saturating_add(least(row.given)).saturating_sub(least(limit));
}

/// Credits that processes hold and have not reported as used.
pub(crate) fn held(row: &QuotaRow) -> u64 {
    credits(row.holders.iter())
}

fn credits<'h>(holders: impl Iterator<Item = &'h Holder>) -> u64 {
    holders.fold(0, |all, holder| all.saturating_add(holder.credits))
}

/// Credits that nobody was given, in the period of `quota`, and how many processes have some.
pub(crate) fn unheld(row: &QuotaRow, quota: &Quota) -> (u64, usize) {
    let mut row = row.clone();
    if follow(&mut row, quota, 0) { (free(&row, quota.limit), row.holders.len()) } else { (0, 0) }
}

/// What is left in the period of `quota`, of which those that have ended have nothing any more.
pub(crate) fn left_now(mut row: QuotaRow, quota: &Quota, living: &BTreeSet<u64>) -> u64 {
    lose(&mut row, living);
    if !follow(&mut row, quota, 0) {
        return 0;
    }
    let left = left(&row, quota.limit);
    if row.extra > 0 {
        return left;
    }
    // Data nodes spend no credits of a quota that was lowered: those beyond the new one come back.
    left.min(quota.limit.saturating_sub(row.given.saturating_sub(held(&row))))
}

/// Whether something was used or granted in the period of `quota`.
pub(crate) fn is_touched(mut row: QuotaRow, quota: &Quota) -> bool {
    follow(&mut row, quota, 0) && !is_blank(&row)
}

/// Credits that nobody was given.
fn free(row: &QuotaRow, limit: u64) -> u64 {
    limit.saturating_add_signed(row.extra).saturating_sub(row.given)
}
