//! The owners of staging buckets and parameters. The name of each row records its stack, or that all teams share it.

use std::collections::BTreeSet;

use sluice_plan::StateView;
use sluice_proto::raft::Table;

use crate::access::call::Call;

/// The row name of a bootstrap stack's resource.
pub(super) const SHARED: &str = "shared";

/// Returns the row name of a resource that `call` creates.
pub(super) fn row_name(call: &Call, is_bootstrap: bool) -> String {
    let stack = call.stack_step.as_ref().map(|step| step.owner.stack.as_str()).unwrap_or_default();
    match call.team() {
        None if is_bootstrap => SHARED.to_owned(),
        team => format!("{stack} {}", team.unwrap_or_default()),
    }
}

/// Returns the team of a resource: that of its stack or, if it has outlived the stack, the one that created it.
pub(super) fn team(view: &StateView, row_name: &str) -> Option<String> {
    let (stack, creator) = row_name.split_once(' ')?;
    match view.unscoped().get(Table::Stack, &[stack]) {
        Some(_) => view.owner_of(Table::Stack, &[stack]),
        None => (!creator.is_empty()).then(|| creator.to_owned()),
    }
}

pub(super) fn may_manage(view: &StateView, call: &Call, row_name: &str) -> bool {
    call.team().is_none() || team(view, row_name).as_deref() == call.team()
}

/// A stored parameter hides the outside one of its name, so a team's parameter is hidden even from callers without a team.
pub(super) fn may_read_parameter(view: &StateView, reader: Option<&str>, row_name: &str) -> bool {
    row_name == SHARED || team(view, row_name).as_deref() == reader
}

/// Returns the keys of the stacks that have parameters, except bootstrap stacks.
pub(crate) fn parameter_stacks(view: &StateView) -> Vec<String> {
    let rows = view.list::<&str>(Table::StagingParameter, &[], None, usize::MAX - 1).items;
    let stacks: BTreeSet<_> = rows.iter().filter_map(|(_, row)| Some(row.name.split_once(' ')?.0)).collect();
    stacks.into_iter().map(str::to_owned).collect()
}
