//! Checks that every control node can use a destination, because any of them can become the leader.
//!
//! Each daemon runs the check itself, so the result reflects its user, its mounts and its systemd sandbox.

use std::{
    io::{self, Read as _},
    time::{Duration, Instant},
};

use sluice_plan::error::AdminError;
use sluice_proto::admin::{BackupSchedule, BackupStatus};
use tokio::time::{sleep, timeout};
use tracing::debug;

use super::{
    destination::{Destination, with_destination},
    rows::{self, CANDIDATE, CURRENT, POLL_INTERVAL},
    s3,
};
use crate::{
    access::call::{Call, leave_by},
    node::replica::Replica,
    services::admin::Admin,
};

const CHECK_TIMEOUT: Duration = Duration::from_secs(15);
const RESULTS_TIMEOUT: Duration = Duration::from_secs(20);
const RECHECK_INTERVAL: Duration = Duration::from_secs(3_600);
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
const PROBE_CONTENT: &[u8] = b"Sluice checks that it can store backups here.\n";

/// Requests a check from every control node, and returns their IDs if all pass.
pub(super) async fn check_all_nodes<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    schedule: &BackupSchedule,
) -> Result<Vec<String>, AdminError> {
    let candidate = BackupStatus { schedule: Some(schedule.clone()), ..BackupStatus::default() };
    let version = rows::commit(admin, vec![rows::put_status(CANDIDATE, &candidate, None)]).await?;
    let deadline = leave_by(call.deadline).min(Instant::now() + RESULTS_TIMEOUT);
    let (members, errors, removals) = loop {
        sleep(POLL_INTERVAL / 5).await;
        let view = admin.replica.view();
        if rows::status(&view, CANDIDATE).is_some_and(|(current, _)| current > version) {
            return Err(AdminError::conflict("another call is setting the backup schedule; try again".to_owned()));
        }
        let members = admin.members(&view);
        let errors: Vec<_> =
            members.iter().map(|member| rows::check_error(&view, CANDIDATE, &member.node_id, version)).collect();
        let is_complete = members.iter().zip(&errors).all(|(member, error)| error.is_some() || member.state == "down");
        if is_complete || Instant::now() + POLL_INTERVAL >= deadline {
            break (members, errors, rows::removals(&view, CANDIDATE));
        }
    };
    rows::commit(admin, removals).await?;
    let mut failures = Vec::new();
    for (member, error) in members.iter().zip(&errors) {
        let error = error.as_deref().unwrap_or("no response; start the node, or remove it from the cluster");
        if !error.is_empty() {
            failures.push(format!("control node {} ({}): {error}", member.node_id, member.public_address));
        }
    }
    if failures.is_empty() {
        return Ok(members.into_iter().map(|member| member.node_id).collect());
    }
    let message = format!("cannot store backups in {}: {}", schedule.destination, failures.join("; "));
    let is_reported = errors.iter().flatten().any(|error| !error.is_empty());
    Err(AdminError::invalid("destination", message, if is_reported { remedy(schedule) } else { "" }))
}

pub(super) fn remedy(schedule: &BackupSchedule) -> &'static str {
    if s3::split_uri(&schedule.destination).is_some() {
        "check the bucket and its region; the credential needs s3:PutObject, s3:GetObject, s3:DeleteObject, \
         s3:AbortMultipartUpload and s3:ListBucket"
    } else {
        "every control node needs the parent directory, free space and write access; under systemd, use \
         /var/lib/sluice-backups, or set ReadWritePaths and SupplementaryGroups with `systemctl edit sluice-control`"
    }
}

/// Checks each candidate schedule once.
pub(super) async fn check_candidates<R: Replica>(admin: &Admin<R>) {
    let mut checked = 0;
    let mut changes = admin.replica.changes();
    loop {
        changes.wait(POLL_INTERVAL).await;
        let stored = rows::status(&admin.replica.view(), CANDIDATE);
        let Some((version, status)) = stored.filter(|(version, _)| *version != checked) else { continue };
        let error = check(admin, status).await;
        report(admin, CANDIDATE, version, &error).await;
        checked = version;
    }
}

/// Checks the current destination at startup and then periodically, so that a fault shows before this node is elected.
pub(super) async fn monitor_destination<R: Replica>(admin: &Admin<R>) {
    let mut changes = admin.replica.changes();
    loop {
        let stored = rows::status(&admin.replica.view(), CURRENT);
        let Some((_, status)) = stored else {
            changes.wait(POLL_INTERVAL).await;
            continue;
        };
        let check_id = status.set_ms;
        let error = check(admin, status).await;
        let reported = rows::check_error(&admin.replica.view(), CURRENT, &admin.about.node_id, check_id);
        let has_changed = reported.unwrap_or_default() != error;
        if has_changed {
            report(admin, CURRENT, check_id, &error).await;
        }
        sleep(if error.is_empty() && !has_changed { RECHECK_INTERVAL } else { RETRY_INTERVAL }).await;
    }
}

async fn report<R: Replica>(admin: &Admin<R>, slot: &str, check_id: u64, error: &str) {
    let row = rows::put_check_error(slot, &admin.about.node_id, check_id, error);
    if let Err(error) = rows::commit(admin, vec![row]).await {
        debug!(reason = error.message, "cannot report the check of the backup destination");
    }
}

/// Returns this node's error, or an empty string.
async fn check<R: Replica>(admin: &Admin<R>, status: BackupStatus) -> String {
    let schedule = status.schedule.unwrap_or_default();
    match timeout(CHECK_TIMEOUT, with_destination(admin, &schedule, |destination, _| probe(destination))).await {
        Ok(result) => result.err().map(|error| error.to_string()).unwrap_or_default(),
        Err(_) => format!("the destination did not respond within {CHECK_TIMEOUT:?}"),
    }
}

/// Performs every operation that a backup needs.
fn probe(destination: &dyn Destination) -> io::Result<()> {
    let name = format!("sluice-check-{:016x}", rand::random::<u64>());
    destination.write(&name, &mut |out| out.write_all(PROBE_CONTENT))?;
    let mut content = Vec::new();
    let read = destination.open(&name).and_then(|file| file.take(1_024).read_to_end(&mut content));
    let listed = read.and_then(|_| destination.list(&name));
    destination.delete(&name)?;
    if !listed?.contains(&name) || content != PROBE_CONTENT {
        return Err(io::Error::other("a file that was just written is missing or has other content"));
    }
    Ok(())
}
