//! Keeps a member's new function from receiving the calls of another owner's stage, which may name a function that is missing.
//!
//! Only a cluster below feature level 4 needs this check. From that level on, such a call needs a share.

use sluice_compile::functions_needed;
use sluice_model::{
    level::FOURTH,
    owner::{Owner, ReadScope},
};
use sluice_proto::{model::Stage, raft::Table};

use super::{reservation, rows::ObjectId};
use crate::{
    StateView, cache::compiler::uncached_entries, document::canary::canary_as_stage, document::read, error::AdminError,
};

/// Checks that the team of `view`, if it has one, may create a function with this name.
pub(crate) fn check_function_name(view: &StateView, name: &str) -> Result<(), AdminError> {
    let Some(team) = view.team().filter(|_| view.level() < FOURTH) else { return Ok(()) };
    let all = view.for_reader(&ReadScope::AllOwners);
    let function = ObjectId::new(Table::Function, name);
    // `enforce` reports a name that is taken. A team may replace its own function, which other teams may call.
    if function.exists(&all) || reservation::is_reserved_for(&all, &function, team) {
        return Ok(());
    }
    let may_lack_function = |stage: &Stage| match view.for_owner(Owner::Platform).owns(Table::RestApi, &stage.api_id) {
        // Without this setting, the platform's stage prevents the deletion of its functions.
        true => stage.allow_missing_backends(),
        false => !view.owns(Table::RestApi, &stage.api_id),
    };
    let calls_function = |stage: &Stage| {
        let entries = uncached_entries(&all, &stage.api_id, &stage.deployment_id);
        functions_needed(&entries, stage).any(|called| called == name)
    };
    let mut stages = read::all::<Stage>(&all).into_iter().filter(may_lack_function);
    if stages.any(|stage| calls_function(&stage) || canary_as_stage(&stage).as_ref().is_some_and(calls_function)) {
        return Err(AdminError::conflict(format!(
            "a stage outside team {team} calls the missing function {name}; use another name, or ask an admin to \
             create the function and assign it to the team"
        )));
    }
    Ok(())
}
