//! Runs the operations of stacks on the leader.
//!
//! All progress is stored. After any interruption, a new [`Run`] takes the stack's lease and continues from the stored state.

mod phases;
mod run;
mod steps;

use std::{collections::BTreeMap, panic::AssertUnwindSafe, time::Duration};

use futures_util::FutureExt as _;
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
/// The stacks that run at once. Others wait.
const RUNS_MAX: usize = 16;
const RUNS_PER_TEAM_MAX: usize = RUNS_MAX / 2;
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
        for key in state.stack_keys(RUNNING) {
            let team = state.team_of(&key);
            let team_runs = active.values().filter(|other| team.is_some() && **other == team).count();
            if active.len() < RUNS_MAX && team_runs < RUNS_PER_TEAM_MAX && active.insert(key.clone(), team).is_none() {
                tasks.spawn(run_until_idle(engine.clone(), key));
            }
        }
    }
}

async fn run_until_idle(engine: Engine, key: String) -> String {
    let mut retries = 0;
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
                retries += 1;
                sleep(Duration::from_secs(retries.into()).min(BACKOFF_MAX)).await;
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
