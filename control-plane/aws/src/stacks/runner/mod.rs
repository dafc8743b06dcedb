//! Runs the operations of stacks on the leader.
//!
//! All progress is stored. After any interruption, a new [`Run`] takes the stack's lease and continues from the stored state.

mod phases;
mod run;
pub(super) mod slots;
mod steps;

use std::{collections::BTreeMap, panic::AssertUnwindSafe, time::Duration};

use futures_util::FutureExt as _;
use sluice_identity::Backoff;
use tokio::{task::JoinSet, time::sleep};
use tracing::warn;

use self::run::Run;
use super::{
    context::Engine,
    errors::message,
    store::{DELETED, RUNNING, Transaction},
};
use crate::error::Result;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const BACKOFF_FIRST: Duration = Duration::from_secs(2);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// The deleted stacks that stay readable by their IDs.
const DELETED_STACKS_MAX: usize = 100;

/// Runs stacks whenever this node is the leader. May be dropped at any time.
pub(crate) async fn supervise(engine: Engine) {
    let (mut tasks, mut active) = (JoinSet::new(), BTreeMap::<String, Option<String>>::new());
    loop {
        sleep(POLL_INTERVAL).await;
        if !engine.store().is_leader() {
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
        let Ok(state) = engine.state() else { continue };
        let mut slots = engine.outside_waits.slots(&active);
        for key in state.stack_keys(RUNNING) {
            let team = state.team_of(&key);
            if slots.admits(&team, 1) && active.insert(key.clone(), team.clone()).is_none() {
                slots.add(&team, 1);
                tasks.spawn(run_until_idle(engine.clone(), key));
            }
        }
    }
}

async fn run_until_idle(engine: Engine, key: String) -> String {
    let (mut retries, mut backoff) = (0, Backoff::new(BACKOFF_FIRST, BACKOFF_MAX));
    loop {
        let phase = Box::pin(async {
            match Run::start(&engine, &key, retries).await? {
                Some(mut run) => run.run_phase().await.map(|()| true),
                None => Ok(false),
            }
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
    let mut transaction = Transaction::new(engine.state()?);
    let keys = transaction.state.stack_keys(DELETED);
    if keys.len() <= DELETED_STACKS_MAX {
        return Ok(());
    }
    let stacks = keys.iter().filter_map(|key| transaction.state.stack_by_key(key).ok().flatten());
    let Some(oldest) = stacks.min_by_key(|stack| stack.deleted_ms) else { return Ok(()) };
    transaction.purge(&oldest);
    Ok(engine.store().commit(transaction.rows).await?)
}
