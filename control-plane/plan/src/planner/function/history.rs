//! The internal fields in which the leader records a function's past. A client's values for them do not count.

use sluice_model::{
    day::DAY_MS,
    log_group::{FUNCTION_GROUP_PREFIX, RETENTION_DAYS_MAX, function_groups},
};
use sluice_proto::model::Function;

/// The most log groups that a function remembers.
const FORMER_GROUPS_MAX: usize = 32;

pub(super) fn clear(function: &mut Function) {
    function.incarnation = 0;
    function.former_log_groups.clear();
}

pub(super) fn record(function: &mut Function, before: Option<&Function>, now_ms: u64) {
    function.incarnation = before.map_or(now_ms, |before| before.incarnation);
    let Some(before) = before else { return };
    let current = function_groups(function);
    let mut former = before.former_log_groups.clone();
    former.extend(function_groups(before).into_iter().map(|group| (group, now_ms)));
    // A default group's name already leads to its function.
    let default = format!("{FUNCTION_GROUP_PREFIX}{}", function.function_name);
    let oldest_ms = now_ms.saturating_sub(RETENTION_DAYS_MAX * DAY_MS);
    former.retain(|group, until_ms| *until_ms >= oldest_ms && *group != default && !current.contains(group));
    let mut newest_first = Vec::from_iter(former);
    newest_first.sort_by_key(|(_, until_ms)| std::cmp::Reverse(*until_ms));
    function.former_log_groups = newest_first.into_iter().take(FORMER_GROUPS_MAX).collect();
}
