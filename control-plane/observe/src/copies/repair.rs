//! Decides on the leader when a pass runs, and lets a removal wait for one.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use sluice_proto::telemetry::{Ledger, Log};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tonic::Status;
use tracing::{info, warn};

use super::{ledger, pass::Pass, survey::Survey};
use crate::querier::StoreClient;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long an unreachable store may take to return before its records are copied again. It outlasts a reboot.
const ABSENCE_MAX: Duration = Duration::from_secs(10 * 60);
/// The interval between consolidations of recent steps. An hour must be consolidated before its seconds expire, after 65 minutes.
const CONSOLIDATION_INTERVAL: Duration = Duration::from_secs(3 * 60);
/// The age range of the steps that are consolidated, in seconds. The frames of younger ones are still arriving.
const CONSOLIDATED_AGES: (u64, u64) = (2 * 3_600, 30);
/// The consecutive failures after which a waiting removal fails, and further attempts become rare.
const FAILURES_MAX: u32 = 3;
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// How long a finished handover is remembered, so that the node's removal can be committed before it gets reports again.
const HANDOVER_RETENTION: Duration = Duration::from_secs(30);
const NO_RESPONSE: &str = "its store does not respond";

/// The control nodes, as one of them sees them. It is a trait so that a simulation can replace Raft.
pub trait Members: Send + Sync {
    /// Returns the cluster's ID.
    fn cluster_id(&self) -> &str;

    /// Returns the cluster's time in Unix milliseconds.
    fn now_ms(&self) -> u64;

    /// Returns a client for the store of every current control node, or `None` unless this node is the leader.
    fn stores_if_leader(&self) -> impl Future<Output = Option<Vec<StoreClient>>> + Send;
}

/// The result of copying a leaving node's records.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Handover {
    /// The other nodes have every record.
    Done,
    /// Nothing can be copied, for this reason.
    Impossible(String),
    /// Copying failed for this reason, and may succeed once that is corrected.
    Failed(String),
    /// This node is not the leader, or no longer.
    NotLeader,
}

/// Maintains two copies of every metric and log record while this node is the leader. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct CopyRepair {
    handovers: Arc<watch::Sender<Handovers>>,
}

/// The requested handovers by node ID, each with its result and the time of that result.
type Handovers = BTreeMap<String, Option<(Handover, Instant)>>;

/// The leader's repair state between polls.
struct Progress {
    /// Whether this leader has yet to write the ledger.
    is_new_leader: bool,
    /// Since when each of the ledger's stores has been absent, by its ID.
    absent_since: BTreeMap<u64, Instant>,
    consolidated_at: Instant,
    failures: u32,
    failed_at: Instant,
}

impl Progress {
    fn new() -> Self {
        // The previous leader may have been about to consolidate.
        let consolidated_at = Instant::now().checked_sub(CONSOLIDATION_INTERVAL).unwrap_or_else(Instant::now);
        Self {
            is_new_leader: true,
            absent_since: BTreeMap::new(),
            consolidated_at,
            failures: 0,
            failed_at: Instant::now(),
        }
    }
}

impl CopyRepair {
    /// Copies the records of a control node to the others. The node rejects reports meanwhile, and for some seconds afterwards.
    pub async fn hand_over(&self, node_id: &str) -> Handover {
        let mut handovers = self.handovers.subscribe();
        self.handovers.send_modify(|handovers| drop(handovers.insert(node_id.to_owned(), None)));
        let finished = handovers.wait_for(|handovers| handovers.get(node_id) != Some(&None)).await;
        let result = finished.ok().and_then(|handovers| handovers.get(node_id).cloned().flatten());
        result.map_or(Handover::NotLeader, |(result, _)| result)
    }

    /// Repairs the copies until the future is dropped, which is safe at any time.
    pub async fn run(self, members: impl Members) {
        let mut requests = self.handovers.subscribe();
        let mut progress = Progress::new();
        loop {
            requests.mark_unchanged();
            self.forget_old_handovers();
            match members.stores_if_leader().await {
                Some(stores) => self.poll(&members, stores, &mut progress).await,
                None => {
                    progress = Progress::new();
                    self.finish(&self.waiting(), &Handover::NotLeader);
                }
            }
            // A new request only ends the wait early.
            let _ = timeout(POLL_INTERVAL, requests.changed()).await;
        }
    }

    async fn poll(&self, members: &impl Members, stores: Vec<StoreClient>, progress: &mut Progress) {
        let waiting = self.waiting();
        let survey = match Survey::take(stores, members.cluster_id(), &self.leaving()).await {
            Ok(survey) => survey,
            Err(older) => {
                self.finish(&(&waiting & &older.absent), &Handover::Impossible(NO_RESPONSE.to_owned()));
                let reason = "a control node runs an older release, so upgrade each one in place first".to_owned();
                return self.finish(&(&waiting - &older.absent), &Handover::Failed(reason));
            }
        };
        let is_present = |node_id: &String| survey.presence.present.iter().any(|store| store.node_id == *node_id);
        let (waiting, absent): (BTreeSet<_>, BTreeSet<_>) = waiting.into_iter().partition(is_present);
        self.finish(&absent, &Handover::Impossible(NO_RESPONSE.to_owned()));
        if waiting.is_empty() && progress.failures >= FAILURES_MAX && progress.failed_at.elapsed() < RETRY_INTERVAL {
            return;
        }
        let Err(status) = self.repair(members, &survey, &waiting, progress).await else {
            progress.failures = 0;
            return;
        };
        progress.failures += 1;
        progress.failed_at = Instant::now();
        if progress.failures >= FAILURES_MAX {
            warn!(error = status.message(), "cannot restore the second copy of metrics and logs; will retry");
            self.finish(&waiting, &Handover::Failed(status.message().to_owned()));
        }
    }

    /// Updates the ledger, and runs the pass or the consolidation that is due.
    async fn repair(
        &self,
        members: &impl Members,
        survey: &Survey,
        waiting: &BTreeSet<String>,
        progress: &mut Progress,
    ) -> Result<(), Status> {
        if survey.presence.staying.is_empty() {
            return Err(Status::unavailable("no remaining control node has a store that responds"));
        }
        // The first ledger vouches for all later removals, so it must list the store of every member.
        if survey.ledger().is_none() && survey.presence.present.len() < survey.presence.members.len() {
            // A node that is still starting must not count as a failure, which would delay the first ledger.
            if waiting.is_empty() {
                return Ok(());
            }
            return Err(Status::unavailable("a control node is down; start or remove that one first"));
        }
        let now_ms = members.now_ms();
        let stored = survey.ledger().cloned().unwrap_or(Ledger { created_ms: now_ms, ..Ledger::default() });
        let mut updated = ledger::updated(&stored, &survey.presence, now_ms);
        // Nobody records an absence while there is no leader, and a data node that stopped meanwhile cannot send its second copy.
        updated.has_had_absence |= progress.is_new_leader && survey.presence.members.len() > 1;
        let current = versioned(&stored, updated);
        survey.publish(&current, members.cluster_id()).await?;
        progress.is_new_leader = false;
        if current.lost_before_ms != stored.lost_before_ms {
            warn!("some metrics and logs may have lost all their copies; queries of the time until now report that");
        }

        let pass = Pass { cluster_id: members.cluster_id(), stores: &survey.stores };
        let now = now_ms / 1_000;
        let is_due = is_pass_due(&current, survey, progress);
        if is_due || !waiting.is_empty() {
            let copy_all = async {
                pass.repair_metrics(now).await?;
                pass.repair_lines(Log::Access).await?;
                pass.repair_lines(Log::Execution).await
            };
            if self.while_valid(members, survey, copy_all).await? {
                let repaired = versioned(&current, ledger::repaired(&current, &survey.presence));
                survey.publish(&repaired, members.cluster_id()).await?;
                self.finish(waiting, &Handover::Done);
                info!(stores = survey.presence.staying.len(), "the copies of metrics and logs are complete");
            }
        } else if progress.absent_since.is_empty() && progress.consolidated_at.elapsed() >= CONSOLIDATION_INTERVAL {
            let (oldest, youngest) = CONSOLIDATED_AGES;
            let consolidate = pass.consolidate_metrics(now.saturating_sub(oldest)..now.saturating_sub(youngest));
            if self.while_valid(members, survey, consolidate).await? {
                progress.consolidated_at = Instant::now();
            }
        }
        Ok(())
    }

    /// Runs `work`, and returns whether the stores stayed as in `survey` until its end. Otherwise, the work is abandoned.
    async fn while_valid(
        &self,
        members: &impl Members,
        survey: &Survey,
        work: impl Future<Output = Result<(), Status>>,
    ) -> Result<bool, Status> {
        let is_valid = || async {
            let Some(stores) = members.stores_if_leader().await else { return false };
            // This also renews the lease of a leaving node.
            let now = Survey::take(stores, members.cluster_id(), &self.leaving()).await;
            now.is_ok_and(|now| survey.still_holds(&now))
        };
        let invalidated = async {
            sleep(POLL_INTERVAL).await;
            while is_valid().await {
                sleep(POLL_INTERVAL).await;
            }
        };
        // Cancel safe: the next pass skips what this one has copied.
        tokio::select! {
            biased;
            result = work => result?,
            () = invalidated => return Ok(false),
        }
        Ok(is_valid().await)
    }

    /// Returns the nodes whose handover has no result yet.
    fn waiting(&self) -> BTreeSet<String> {
        let handovers = self.handovers.borrow();
        handovers.iter().filter(|(_, result)| result.is_none()).map(|(node_id, _)| node_id.clone()).collect()
    }

    /// Returns the nodes that must reject reports.
    fn leaving(&self) -> BTreeSet<String> {
        let handovers = self.handovers.borrow();
        let leaving = handovers.iter().filter(|(_, result)| matches!(result, None | Some((Handover::Done, _))));
        leaving.map(|(node_id, _)| node_id.clone()).collect()
    }

    fn finish(&self, node_ids: &BTreeSet<String>, result: &Handover) {
        self.handovers.send_if_modified(|handovers| {
            handovers.extend(node_ids.iter().map(|node_id| (node_id.clone(), Some((result.clone(), Instant::now())))));
            !node_ids.is_empty()
        });
    }

    fn forget_old_handovers(&self) {
        self.handovers.send_if_modified(|handovers| {
            handovers.retain(|_, result| result.as_ref().is_none_or(|(_, at)| at.elapsed() < HANDOVER_RETENTION));
            false
        });
    }
}

/// Returns `next`, with a new version if it differs from `before`.
fn versioned(before: &Ledger, next: Ledger) -> Ledger {
    if next == *before { next } else { Ledger { version: before.version + 1, ..next } }
}

/// Returns whether the stores have changed since the last pass, apart from those that may still return.
fn is_pass_due(ledger: &Ledger, survey: &Survey, progress: &mut Progress) -> bool {
    let absent = ledger::absent(ledger, &survey.presence.present);
    let since = |store_id| progress.absent_since.get(&store_id).copied().unwrap_or_else(Instant::now);
    progress.absent_since = absent.iter().map(|store| (store.store_id, since(store.store_id))).collect();
    if absent.is_empty() {
        return ledger.has_had_absence || ledger.repaired_among != survey.presence.staying_ids();
    }
    let has_timed_out = progress.absent_since.values().any(|since| since.elapsed() >= ABSENCE_MAX);
    let is_lost = has_timed_out || !survey.presence.gone(ledger).is_empty();
    // Without those stores, no pass could be complete.
    is_lost && !ledger::may_hold_all_copies(ledger, &absent)
}
