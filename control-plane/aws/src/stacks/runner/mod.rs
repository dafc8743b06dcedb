//! Runs the operations of stacks on the leader.
//!
//! All progress is stored. After any interruption, a new [`Run`] takes the stack's lease and continues from the stored state.
//! The rules are in `decision`. The other modules read its inputs, make the calls, and commit the results.

mod auto_deploy;
mod converge;
mod decision;
mod nested;
mod overrides;
mod phases;
mod replacement;
mod rollouts;
mod run;
pub(super) mod slots;
mod steps;
mod teardown;
pub(super) mod trial;
mod warnings;

use std::{
    collections::BTreeMap,
    panic::AssertUnwindSafe,
    time::{Duration, Instant},
};

use futures_util::FutureExt as _;
use sluice_identity::Backoff;
use sluice_model::owner::Owner;
use tokio::task::JoinSet;
use tracing::warn;

use self::run::Run;
use super::{
    context::Engine,
    errors::message,
    record::Stack,
    store::{DEFERRED, DELETED, RUNNING, Records, State, Transaction},
};
use crate::error::Result;

/// The time between two checks while stacks run. A slot becomes free without a commit when a stack waits for an outside service.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time between two checks of the stacks that wait for a slot or a rollout.
const WAIT_INTERVAL: Duration = Duration::from_millis(500);
/// Limits the delay that reporting queued stacks adds to starting them.
const QUEUE_REPORTS_MAX: usize = 20;
/// The start of the status reason of a stack that waits for a slot.
const QUEUED: &str = "Queued until other stack operations end. ";
const BACKOFF_FIRST: Duration = Duration::from_secs(2);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// The deleted stacks that stay readable by their IDs.
const DELETED_STACKS_MAX: usize = 100;

/// Runs stacks whenever this node is the leader. May be dropped at any time.
pub(crate) async fn supervise(engine: Engine) {
    let mut tasks = JoinSet::new();
    let mut active = BTreeMap::<String, Owner>::new();
    let mut waits_checked = Instant::now();
    let mut changes = engine.store().changes();
    let mut is_idle = false;
    loop {
        let due_in = if is_idle { Duration::MAX } else { Duration::ZERO };
        changes.wait_until_due(POLL_INTERVAL, due_in).await;
        is_idle = !engine.store().is_leader();
        if is_idle {
            tasks.shutdown().await;
            active.clear();
            continue;
        }
        while let Some(Ok(key)) = tasks.try_join_next() {
            active.remove(&key);
            if let Err(error) = purge_oldest(&engine).await {
                warn!(error = message(&error), "cannot remove the records of a deleted stack");
            }
        }
        let Ok(records) = engine.records() else { continue };
        let mut slots = engine.outside_waits.slots(&active);
        let mut keys = records.stack_keys(RUNNING);
        let mut queued = Vec::new();
        let checks_waits = waits_checked.elapsed() >= WAIT_INTERVAL;
        if checks_waits {
            keys.extend(due_cleanups(&records));
        }
        keys.retain(|key| !active.contains_key(key));
        for key in keys {
            let owner = records.state_of(&key).owner();
            if slots.admits(&owner, 1) {
                slots.add(&owner, 1);
                active.insert(key.clone(), owner);
                tasks.spawn(run_until_idle(engine.clone(), key));
            } else {
                queued.push(key);
            }
        }
        if checks_waits {
            if let Err(error) = report_queued(&engine, queued).await {
                warn!(error = message(&error), "cannot report that a stack is queued");
            }
            waits_checked = Instant::now();
            // Only a pass that has checked the waiting stacks has found all work.
            is_idle = active.is_empty();
        }
    }
}

fn due_cleanups(records: &Records) -> Vec<String> {
    let stacks = records.stack_keys(DEFERRED).into_iter().filter_map(|key| records.stack_by_key(&key).ok().flatten());
    stacks.filter(|stack| records.state_of(&stack.key).is_cleanup_due(stack)).map(|stack| stack.key).collect()
}

/// Adds [`QUEUED`] to the status reasons of stacks that have no runner. The runner removes it.
async fn report_queued(engine: &Engine, keys: Vec<String>) -> Result<()> {
    let mut reports = 0;
    for key in keys {
        let mut transaction = Transaction::new(engine.state(&key)?);
        let Some(mut stack) = transaction.state.stack_by_key(&key)? else { continue };
        let status = stack.status;
        let reason = stack.reason.clone().unwrap_or_default();
        if !status.is_running() || reason.starts_with(QUEUED) {
            continue;
        }
        transaction.set_status(&mut stack, status, Some(format!("{QUEUED}{reason}")))?;
        engine.store().commit(transaction.rows).await?;
        reports += 1;
        if reports == QUEUE_REPORTS_MAX {
            break;
        }
    }
    Ok(())
}

fn needs_runner(state: &State, stack: &Stack) -> bool {
    (stack.status.is_running() && !stack.is_run_by_parent()) || state.is_cleanup_due(stack)
}

async fn run_until_idle(engine: Engine, key: String) -> String {
    let mut retries = 0;
    let mut backoff = Backoff::new(BACKOFF_FIRST, BACKOFF_MAX);
    loop {
        let phase = Box::pin(async {
            let Some(mut run) = Run::start(&engine, &key, retries, needs_runner).await? else { return Ok(false) };
            let result = run.run_phase().await;
            retries = run.retries;
            result.map(|()| true)
        });
        let result = AssertUnwindSafe(phase).catch_unwind().await;
        match result.unwrap_or_else(|_| Err(tonic::Status::internal("the runner panicked").into())) {
            Ok(false) => return key,
            Ok(true) => retries = 0,
            Err(error) if error.is(tonic::Code::Cancelled) => retries = 0,
            Err(error) => {
                warn!(stack = key, error = message(&error), "stack operation interrupted; it will be retried");
                if retries == 0 {
                    backoff.reset();
                }
                retries += 1;
                let _wait = engine.outside_waits.begin(&key);
                backoff.wait().await;
            }
        }
    }
}

async fn purge_oldest(engine: &Engine) -> Result<()> {
    let records = engine.records()?;
    let keys = records.stack_keys(DELETED);
    if keys.len() <= DELETED_STACKS_MAX {
        return Ok(());
    }
    let mut stacks: Vec<_> = keys.iter().filter_map(|key| records.stack_by_key(key).ok().flatten()).collect();
    stacks.sort_by_key(|stack| stack.deleted_ms);
    // One operation can delete many nested stacks.
    for oldest in stacks.iter().take(keys.len() - DELETED_STACKS_MAX) {
        let mut transaction = Transaction::new(engine.state(&oldest.key)?);
        transaction.purge(oldest);
        engine.store().commit(transaction.rows).await?;
    }
    Ok(())
}
