//! Upgrades the teams of an earlier release once the cluster has feature level 4 or 5, and again after the restore of an older backup.

use std::time::{Duration, Instant};

use sluice_model::{level::FIFTH, staging};
use sluice_plan::{command::change, error::AdminError, team};
use sluice_proto::raft::{ChangeOperator, Command, RowChange, Stamp, Table, command};
use tracing::{info, warn};

use super::teams::BATCH_ROWS;
use crate::proposal::stack_uses::stack_imports;
use crate::{
    node::{
        blocking::run_blocking,
        replica::{Leader, Replica},
    },
    outside::staging_upgrade,
    proposal::propose,
    services::admin::Admin,
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const BATCH_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval between searches for rows without an owner ID. A change that was planned at level 4 can commit after the first search.
const SEARCH_INTERVAL: Duration = Duration::from_secs(60);
/// The objects that one command rewrites. An artifact's row can have tens of kilobytes.
const BATCH_OBJECTS: usize = 16;

/// Runs the upgrade while this node is the leader. The future can be dropped at any time.
pub(crate) async fn run<R: Replica>(admin: Admin<R>) {
    // A restore starts a new generation.
    let mut searched_generation = None;
    let mut next_search = Instant::now();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        if admin.replica.leader() != Leader::This {
            continue;
        }
        if let Err(error) = upgrade(&admin).await {
            warn!(reason = error.message, "cannot record the references between teams as shares; will retry");
        }
        let generation = Some(admin.replica.view().revision().generation);
        let is_due = generation != searched_generation || Instant::now() >= next_search;
        if !is_due || admin.replica.view().level() < FIFTH {
            continue;
        }
        match record_owners(&admin).await {
            Ok(()) => {
                searched_generation = generation;
                next_search = Instant::now() + SEARCH_INTERVAL;
            }
            Err(error) => warn!(reason = error.message, "cannot record the owners of older data; will retry"),
        }
    }
}

/// Gives the operators, grants, artifacts, buckets and parameters from before level 5 their owners.
async fn record_owners<R: Replica>(admin: &Admin<R>) -> Result<(), AdminError> {
    let operators = admin.replica.view().operators();
    for operator in operators.into_iter().filter(|operator| !operator.team.is_empty() && operator.team_id.is_empty()) {
        let team_id = admin.replica.view().team_id(&operator.team).to_string();
        let change =
            ChangeOperator { stamp: Some(stamp(admin)), name: operator.name, team_id, ..ChangeOperator::default() };
        let command = Command { kind: Some(command::Kind::ChangeOperator(change)) };
        propose::here(&admin.replica, command, Instant::now() + BATCH_TIMEOUT).await?;
    }
    let view = admin.replica.view();
    let stamped = run_blocking(move || {
        let grants = team::stamp_grants(&view).into_iter().map(|grant| vec![grant]);
        Vec::from_iter(grants.chain(staging_upgrade::artifacts(&view)))
    });
    commit_objects(admin, stamped.await?).await?;
    if plan_resources(admin).await?.is_empty() {
        return Ok(());
    }
    // The owners derive from stacks, so plan again while no stack can move.
    let _turn = admin.turns.next(Instant::now() + BATCH_TIMEOUT).await?;
    commit_objects(admin, plan_resources(admin).await?).await
}

async fn plan_resources<R: Replica>(admin: &Admin<R>) -> Result<Vec<Vec<RowChange>>, AdminError> {
    let view = admin.replica.view();
    // A new cluster may not have its keys yet.
    if staging::TABLES.iter().all(|table| view.list::<&str>(*table, &[], None, 1).items.is_empty()) {
        return Ok(Vec::new());
    }
    let key = admin.tools.secrets.credentials(&view)?;
    run_blocking(move || staging_upgrade::resources(&view, &key)).await
}

/// Commits the rows of each object atomically.
async fn commit_objects<R: Replica>(admin: &Admin<R>, objects: Vec<Vec<RowChange>>) -> Result<(), AdminError> {
    for batch in objects.chunks(BATCH_OBJECTS) {
        propose::here(&admin.replica, change(stamp(admin), batch.concat()), Instant::now() + BATCH_TIMEOUT).await?;
    }
    Ok(())
}

fn stamp<R: Replica>(admin: &Admin<R>) -> Stamp {
    Stamp { actor: format!("node:{}", admin.about.node_id), time_ms: admin.replica.now_ms(), ..Stamp::default() }
}

/// Brings the teams to level 4.
async fn upgrade<R: Replica>(admin: &Admin<R>) -> Result<(), AdminError> {
    let view = admin.replica.view();
    // A cluster without teams may not have its keys yet.
    if view.list::<&str>(Table::Team, &[], None, 1).items.is_empty() {
        return Ok(());
    }
    let key = admin.tools.secrets.credentials(&view)?;
    let rows = run_blocking(move || team::upgrade(&view, || stack_imports(&view, &key))).await?;
    for batch in rows.chunks(BATCH_ROWS) {
        propose::here(&admin.replica, change(stamp(admin), batch.to_vec()), Instant::now() + BATCH_TIMEOUT).await?;
    }
    if !rows.is_empty() {
        info!("upgraded the teams; `sluice cluster problems` lists any shares to review");
    }
    Ok(())
}
