//! Upgrades the teams of an earlier release once the cluster has feature level 4, and again after the restore of an older backup.

use std::time::{Duration, Instant};

use sluice_plan::{command::change, error::AdminError, team};
use sluice_proto::raft::{Stamp, Table};
use tracing::{info, warn};

use super::teams::{BATCH_ROWS, stack_imports};
use crate::{
    node::{
        blocking::run_blocking,
        replica::{Leader, Replica},
    },
    proposal::propose,
    services::admin::Admin,
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const BATCH_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs the upgrade while this node is the leader. The future can be dropped at any time.
pub(crate) async fn run<R: Replica>(admin: Admin<R>) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        if admin.replica.leader() == Leader::This
            && let Err(error) = upgrade(&admin).await
        {
            warn!(reason = error.message, "cannot record the references between teams as shares; will retry");
        }
    }
}

async fn upgrade<R: Replica>(admin: &Admin<R>) -> Result<(), AdminError> {
    let view = admin.replica.view();
    // A cluster without teams may not have its keys yet.
    if view.list::<&str>(Table::Team, &[], None, 1).items.is_empty() {
        return Ok(());
    }
    let key = admin.tools.secrets.credentials(&view)?;
    let rows = run_blocking(move || team::upgrade(&view, || stack_imports(&view, &key))).await?;
    for batch in rows.chunks(BATCH_ROWS) {
        let actor = format!("node:{}", admin.about.node_id);
        let stamp = Stamp { actor, time_ms: admin.replica.now_ms(), ..Stamp::default() };
        propose::here(&admin.replica, change(stamp, batch.to_vec()), Instant::now() + BATCH_TIMEOUT).await?;
    }
    if !rows.is_empty() {
        info!("upgraded the teams; `sluice cluster problems` lists any shares to review");
    }
    Ok(())
}
