//! Log groups and log resource policies.

use std::collections::BTreeSet;

use prost::Message as _;
use sluice_model::{
    day::DAY_MS,
    level,
    log_group::{FUNCTION_GROUP_PREFIX, RETENTION_DAYS_MAX, function_groups, row_key},
};
use sluice_proto::{
    admin::Delete,
    model::{Function, LogGroup, LogResourcePolicy},
    raft::{LogDeletion, PutRow, RowChange, Table},
};

use super::{OperationPlan, Planner, checked, level_fits, planned, put_row, removal};
use crate::{
    document::{read, resource_kind::row},
    error::AdminError,
    team::check_edit,
};

/// Maximum number of obsolete deletion records removed when a log group is deleted.
const CLEANUP_ROWS_MAX: usize = 4;

impl Planner<'_> {
    /// Creates or replaces a log group.
    pub(crate) fn put_log_group(
        &mut self,
        mut group: LogGroup,
        expected: Option<u64>,
    ) -> Result<OperationPlan, AdminError> {
        let is_requested = group.retention_enforced.take() == Some(true);
        group.retention_shortened_time = None;
        self.leveled(&mut group)?;
        let mut warnings = checked(&group)?;
        let (current, expected) = self.present(&group, expected)?;
        // A function's default group exists implicitly, so storing it decides the retention of that function's output.
        let function = group.log_group_name.strip_prefix(&row_key(FUNCTION_GROUP_PREFIX));
        if let Some(function) = function.filter(|_| current.is_none()) {
            warnings.extend(check_edit(self.view, Table::Function, &[function.to_owned()])?);
        }
        // A retention that was stored while it had no effect must not start to delete events when, say, a tag changes.
        let is_inherited = current.as_ref().is_some_and(|current| {
            !current.document.retention_enforced() && current.document.retention_in_days == group.retention_in_days
        });
        if group.retention_in_days.is_some() && (is_requested || !is_inherited) && self.can_delete_events() {
            group.retention_enforced = Some(true);
            self.leveled(&mut group)?;
        }
        let now = i64::try_from(self.now_ms).ok();
        if group.retention_enforced() && self.view.level() >= level::SIXTH {
            let former = current.as_ref().map(|current| &current.document).filter(|former| former.retention_enforced());
            group.retention_shortened_time = match former {
                Some(former) if former.retention_in_days <= group.retention_in_days => former.retention_shortened_time,
                _ => now,
            };
            self.leveled(&mut group)?;
        }
        group.creation_time = current.and_then(|current| current.document.creation_time).or(now);
        let rows = vec![self.row(&group, Vec::new(), expected)?];
        Ok(OperationPlan { warnings, ..planned(group, rows) })
    }

    /// Creates or replaces a log resource policy.
    pub(crate) fn put_log_resource_policy(
        &mut self,
        mut policy: LogResourcePolicy,
        expected: Option<u64>,
    ) -> Result<OperationPlan, AdminError> {
        self.leveled(&mut policy)?;
        let warnings = checked(&policy)?;
        let (_, expected) = self.present(&policy, expected)?;
        policy.last_updated_time = i64::try_from(self.now_ms).ok();
        let rows = vec![self.row(&policy, Vec::new(), expected)?];
        Ok(OperationPlan { warnings, ..planned(policy, rows) })
    }

    /// Returns the row changes that mark a log group's events as deleted, or none below feature level 3. Fails if deletion protection is
    /// on.
    pub(super) fn log_event_deletion(&self, key: &[String], delete: &Delete) -> Result<Vec<RowChange>, AdminError> {
        if read::find::<LogGroup>(self.view, key).is_some_and(|found| found.document.deletion_protection_enabled()) {
            let message = "the log group has deletion protection enabled";
            return Err(AdminError::invalid("deletionProtectionEnabled", message, "disable it first"));
        }
        if delete.retain_log_events || !self.can_delete_events() {
            return Ok(Vec::new());
        }
        let mut rows = self.obsolete_log_deletions(key);
        let document = self.log_deletion(key).encode_to_vec().into();
        rows.push(put_row(PutRow { row: Some(row(Table::LogDeletion, key.to_vec())), document, ..PutRow::default() }));
        Ok(rows)
    }

    /// Returns a group's deletion marker as of now. It retains the deletions of other owners that had a group of this name.
    fn log_deletion(&self, key: &[String]) -> LogDeletion {
        let mut ownership = self.view.ownership(Table::LogGroup, &key.concat());
        // A group that the same change creates has no recorded owner yet.
        if ownership.team.is_empty() {
            self.view.team().unwrap_or_default().clone_into(&mut ownership.team);
        }
        let Some(ids) = self.view.log_owner_ids(&ownership).filter(|_| self.view.level() >= level::FOURTH) else {
            return LogDeletion { time_ms: self.now_ms, ..LogDeletion::default() };
        };
        let stored = self.view.get(Table::LogDeletion, key).and_then(|stored| LogDeletion::decode(stored.bytes).ok());
        let mut deletion = stored.unwrap_or_default();
        deletion.time_ms_by_owner.extend(ids.into_iter().map(|id| (id, self.now_ms)));
        deletion
    }

    /// Returns removals of deletion markers older than the maximum retention. Skips the log groups of functions, whose output has no age
    /// limit.
    fn obsolete_log_deletions(&self, except: &[String]) -> Vec<RowChange> {
        let oldest_ms = self.now_ms.saturating_sub((RETENTION_DAYS_MAX + 1) * DAY_MS);
        // The markers are common to all owners.
        let rows = self.view.all_owners().list::<&str>(Table::Function, &[], None, usize::MAX - 1).items;
        let functions = rows.iter().filter_map(|(_, row)| read::decode::<Function>(Table::Function, &row.bytes));
        let in_use: BTreeSet<_> =
            functions.flat_map(|function| function_groups(&function)).map(|group| vec![row_key(&group)]).collect();
        let mut records = self.view.list::<&str>(Table::LogDeletion, &[], None, usize::MAX - 1).items;
        records.retain(|(key, stored)| {
            let is_old = LogDeletion::decode(stored.bytes.clone()).is_ok_and(|deletion| {
                deletion.time_ms_by_owner.values().chain([&deletion.time_ms]).all(|time_ms| *time_ms < oldest_ms)
            });
            is_old && key != except && !in_use.contains(key)
        });
        records.truncate(CLEANUP_ROWS_MAX);
        records.into_iter().map(|(key, stored)| removal(row(Table::LogDeletion, key), Some(stored.version))).collect()
    }

    fn can_delete_events(&self) -> bool {
        level_fits(level::THIRD, self.view).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use sluice_proto::{
        model::{Kind, Team},
        raft::Stamp,
    };

    use super::*;
    use crate::{
        command::change,
        team::claim,
        testing::{TestCluster, delete, new_cluster_at, put},
    };

    fn cluster_with_teams(level: u32) -> TestCluster {
        let cluster = new_cluster_at(level);
        for name in ["shop", "bank"] {
            cluster.done(put(Team { name: name.into(), ..Team::default() }));
        }
        cluster
    }

    fn create_group(cluster: &TestCluster, team: Option<&str>) {
        cluster.done(put(LogGroup {
            log_group_name: "access".into(),
            retention_in_days: Some(1),
            ..LogGroup::default()
        }));
        if let Some(team) = team {
            let stamp = Stamp { actor: "local".into(), time_ms: cluster.view().stamp(), ..Stamp::default() };
            cluster.commit(&change(stamp, vec![claim(Table::LogGroup, "access", team)]));
        }
    }

    /// Returns whether a cutoff applies to the lines of `shop`, `bank` and the platform, and to unstamped lines.
    fn affected(cluster: &TestCluster) -> [bool; 4] {
        let view = cluster.view();
        let cutoffs = view.log_cutoffs("access", view.stamp(), view.stamp());
        let [shop, bank, platform] = ["shop", "bank", "none"].map(|name| view.team_id(name).to_string());
        [shop, bank, platform, String::new()].map(|id| cutoffs.for_owner(&id) > 0)
    }

    #[test]
    fn retention_and_deletion_of_a_teams_group_spare_the_lines_of_other_owners() {
        let cluster = cluster_with_teams(level::FOURTH);
        for (team, expected) in
            [(Some("shop"), [true, false, false, true]), (Some("bank"), [true, true, false, true]), (None, [true; 4])]
        {
            create_group(&cluster, team);
            assert_eq!(affected(&cluster), expected, "retention of {team:?}");
            cluster.done(delete(Kind::LogGroup, &["access"]));
            assert_eq!(affected(&cluster), expected, "deletion by {team:?}");
        }
    }

    #[test]
    fn a_shortened_retention_erases_events_after_three_days() {
        let cluster = new_cluster_at(level::SIXTH);
        create_group(&cluster, None);
        let view = cluster.view();
        let is_deferred = |days: u64| view.is_log_erasure_deferred("access", view.stamp() + days * DAY_MS);
        assert_eq!([0, 2, 4].map(is_deferred), [true, true, false]);
    }

    #[test]
    fn a_deletion_below_level_4_has_the_form_that_older_nodes_read() {
        let cluster = cluster_with_teams(level::THIRD);
        create_group(&cluster, Some("shop"));
        cluster.done(delete(Kind::LogGroup, &["access"]));
        let deletion = LogDeletion::decode(cluster.view().get(Table::LogDeletion, &["access"]).unwrap().bytes).unwrap();
        assert!(deletion.time_ms > 0 && deletion.time_ms_by_owner.is_empty(), "{deletion:?}");
    }
}
