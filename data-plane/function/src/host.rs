//! Dispatches invocations to function processes, and decides when processes start and stop.
//!
//! Traffic threads reach warm processes through the `Dispatcher`. They send every other call to the [`Host`], without waiting for capacity.
//!
//! The node's limits are never exceeded. `capacity` decides whether a process fits, and `scheduling` makes room for one that does not. See
//! `process` for the life cycle of one process, and `pool::demand` for the scheduler's states and transitions.

mod batches;
mod capacity;
mod events;
mod scheduling;
mod team_limit;

use std::collections::{HashMap, hash_map::Entry};
use std::sync::Arc;
use std::time::{Duration, Instant};

use sluice_confine::Mechanisms;
use sluice_model::Digest;
use sluice_pipeline::{LineSink, Outcome, SnapshotSource};
use sluice_proto::admin::NodeHealth;
use sluice_sign::Signer;
use sluice_telemetry::{Counter, Gauge, Metrics, bound, metric};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep_until};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};
use tracing::warn;

use self::capacity::Capacity;
use crate::FunctionSettings;
use crate::archives::{Archives, DownloadResult};
use crate::code::Code;
use crate::download::{CodeSource, DownloadError};
use crate::environment::{EnvironmentSources, ExtraEnvironment};
use crate::error::error;
use crate::events::backlog::{AsyncEvent, Backlog};
use crate::events::delivery::Deliveries;
use crate::events::queue::{EventQueue, QueuedEvent, RequestState};
use crate::events::record::Record;
use crate::events::store::EventStore;
use crate::events::usage::EVENTS_MAX;
use crate::handle::Functions;
use crate::invocation::{LOOP_ERROR, loop_message};
use crate::isolation::{HiddenPaths, Isolation, TmpPolicy};
use crate::logs::Logs;
use crate::logs::owner::OutputOwner;
use crate::metrics::FunctionMetrics;
use crate::pool::dispatcher::{Dispatcher, Loan};
use crate::pool::{Call, OwningTeam, Pool, WaitingPools};
use crate::process::{Start, Update};
use crate::queues::{QueuePolling, admission::BatchAdmission};
use crate::reaper::Reaper;
use crate::response_stream::AbandonedStream;
use crate::runtime::interpreters;
use crate::runtime::program::first_missing_runtime;
use crate::runtime::role::{CredentialAccess, RoleKeys};

/// Capacity of the invocation channel that all functions share. The host drains it immediately.
const CALLS_MAX: usize = 1_024;
/// Capacity of the channel for process status updates. Senders wait when it is full.
const UPDATES_MAX: usize = 256;
/// How often the host checks for changed functions and idle processes.
const RECONCILE_INTERVAL: Duration = Duration::from_secs(1);

/// Runs a node's functions and manages their process pools.
#[derive(Debug)]
pub struct Host {
    settings: FunctionSettings,
    calls: mpsc::Receiver<(Call, OwningTeam)>,
    events: mpsc::Receiver<AsyncEvent>,
    backlog: Backlog,
    queue: EventQueue,
    deliveries: Deliveries,
    store: EventStore,
    /// The events of the previous run that are not queued yet.
    recovered: Vec<Record>,
    isolation: Arc<Isolation>,
    /// Tasks that await the outcomes of asynchronous events dispatched to process pools.
    attempts: JoinSet<(QueuedEvent, Outcome)>,
    /// The events of stacks that await the leader's confirmation.
    request_checks: JoinSet<(QueuedEvent, RequestState)>,
    updates: mpsc::Receiver<(Digest, Update)>,
    update_sender: mpsc::Sender<(Digest, Update)>,
    reaper: Reaper,
    logs: Logs,
    archives: Archives,
    health: watch::Sender<NodeHealth>,
    environment: EnvironmentSources,
    abandoned_stream: AbandonedStream,
    /// Holds `pools` and `waiting` while the host waits.
    dispatcher: Dispatcher,
    pools: HashMap<Digest, Pool>,
    processes: JoinSet<()>,
    /// The number of function processes that have started and not yet exited.
    running: usize,
    capacity: Capacity,
    waiting: WaitingPools,
    batches: BatchAdmission,
    queue_polling: Option<QueuePolling>,
    /// The version of the configuration from which the pools' teams were read.
    teams_version: Option<u64>,
    counts: Gauge,
    throttled: Counter,
    limit_hits: Counter,
    metrics: FunctionMetrics,
}

impl Host {
    /// Creates a host with no processes, and the handle for invoking its functions.
    pub fn new(settings: FunctionSettings, metrics: &Metrics) -> (Functions, Self) {
        let (call_sender, calls) = mpsc::channel(CALLS_MAX);
        let (update_sender, updates) = mpsc::channel(UPDATES_MAX);
        let (enqueuing, events) = mpsc::channel(EVENTS_MAX);
        let (store, recovered) = EventStore::open(settings.folder.join("events"), enqueuing);
        let logs = Logs::new(metrics);
        let backlog = Backlog::new(logs.clone(), metrics);
        Code::remove_leftovers(&settings.folder);
        let throttled = metrics.counter(&metric::BOUNDS_HIT, &[bound::FUNCTION_EVENTS]);
        let host = Self {
            archives: Archives::open(&settings.folder, Instant::now()),
            health: watch::Sender::default(),
            environment: EnvironmentSources::default(),
            abandoned_stream: AbandonedStream::Discard,
            isolation: Arc::new(Isolation::new(&settings, Mechanisms::default(), None)),
            capacity: Capacity { processes_max: settings.processes_max, ..Capacity::default() },
            store: store.clone(),
            recovered,
            settings,
            calls,
            events,
            backlog: backlog.clone(),
            queue: EventQueue::default(),
            deliveries: Deliveries::new(metrics),
            attempts: JoinSet::new(),
            request_checks: JoinSet::new(),
            updates,
            update_sender,
            reaper: Reaper::default(),
            logs,
            dispatcher: Dispatcher::default(),
            pools: HashMap::new(),
            processes: JoinSet::new(),
            running: 0,
            waiting: WaitingPools::default(),
            batches: BatchAdmission::default(),
            queue_polling: None,
            teams_version: None,
            counts: metrics.gauge(&metric::FUNCTION_PROCESSES, &[]),
            throttled: throttled.clone(),
            limit_hits: metrics.counter(&metric::BOUNDS_HIT, &[bound::FUNCTIONS]),
            metrics: FunctionMetrics::default(),
        };
        let dispatcher = host.dispatcher.clone();
        let metrics = host.metrics();
        (Functions { is_nested: false, dispatcher, calls: call_sender, store, backlog, throttled, metrics }, host)
    }

    /// Confines function processes with `mechanisms`. Without this, they have all the rights of their user.
    #[must_use]
    pub fn with_confinement(mut self, mechanisms: Mechanisms, hidden: Box<dyn HiddenPaths>) -> Self {
        self.isolation = Arc::new(Isolation::new(&self.settings, mechanisms, Some(hidden)));
        self
    }

    /// Sets the treatment of `/tmp` where it is shared. Call this after [`Self::with_confinement`].
    #[must_use]
    pub fn with_tmp_policy(self, policy: TmpPolicy) -> Self {
        self.isolation.tmp_policy.get_or_init(|| policy);
        self
    }

    /// Closes a function's response stream when its client has left. Without this, the handler runs to its end.
    #[must_use]
    pub fn closing_abandoned_streams(mut self) -> Self {
        self.abandoned_stream = AbandonedStream::Close;
        self
    }

    /// Sets the sinks that receive the log events of all functions.
    #[must_use]
    pub fn logging_to(self, sinks: Vec<Arc<dyn LineSink>>) -> Self {
        self.logs.export_to(sinks);
        self
    }

    /// Sets the source of uploaded archives. Without one, only archives that are already on disk can run.
    #[must_use]
    pub fn with_code_source(mut self, source: Option<Arc<dyn CodeSource>>) -> Self {
        self.archives.source = source;
        self
    }

    /// Sets the node health status in which failed code downloads are published.
    #[must_use]
    pub fn with_health(mut self, health: watch::Sender<NodeHealth>) -> Self {
        self.health = health;
        self
    }

    /// Sets the source of environment variables that functions get besides their own.
    #[must_use]
    pub fn with_environment(mut self, environment: Arc<dyn ExtraEnvironment>) -> Self {
        self.environment.extra = Some(environment);
        self
    }

    /// Points the AWS SDKs of functions to `endpoint`, for the services that the cluster serves.
    #[must_use]
    pub fn with_loopback(mut self, endpoint: Arc<crate::loopback::endpoint::LoopbackEndpoint>) -> Self {
        self.environment.loopback = Some(endpoint);
        self
    }

    /// Gives functions the keys and endpoints of their roles' credentials in `source`.
    #[must_use]
    pub fn with_role_keys(mut self, source: Arc<dyn SnapshotSource>, signer: Signer, access: CredentialAccess) -> Self {
        self.environment.role_keys = Some(Arc::new(RoleKeys::new(source, signer, access)));
        self
    }

    /// Returns a handle to the functions' recent output.
    pub fn logs(&self) -> Logs {
        self.logs.clone()
    }

    /// Returns a handle to the functions' metrics.
    pub fn metrics(&self) -> FunctionMetrics {
        self.metrics.clone()
    }

    /// Returns the asynchronous events that have not finished.
    pub fn backlog(&self) -> Backlog {
        self.backlog.clone()
    }

    /// Runs the functions configured in `source` until `stop` is cancelled, then stops all their processes.
    pub async fn run(mut self, source: Arc<dyn SnapshotSource>, stop: CancellationToken) {
        self.logs.owner = OutputOwner::new(Arc::clone(&source));
        let _export = AbortOnDropHandle::new(tokio::spawn(self.logs().export_continuously()));
        let _refresh =
            self.environment.role_keys.clone().map(|keys| AbortOnDropHandle::new(tokio::spawn(keys.refresh())));
        let report = interpreters::report(Arc::clone(&self.isolation), self.health.clone());
        let _report = AbortOnDropHandle::new(tokio::spawn(report));
        self.connect_deliveries(&source);
        let _pollers = self.start_pollers(&source);
        let mut ticks = interval(RECONCILE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let measured_until = self.waiting.measured_until;
            self.lend_pools(&source);
            // Cancel safe: a cancelled branch leaves its message in the queue. Every branch must first reclaim the pools.
            tokio::select! {
                Some((call, team)) = self.calls.recv() => self.with_pools().take(call, team, &*source),
                Some((function, update)) = self.updates.recv() => {
                    self.with_pools().follow_teams(&*source);
                    self.apply_update(function, update);
                }
                Some(_) = self.processes.join_next() => {
                    self.with_pools();
                }
                Some(event) = self.events.recv() => {
                    self.with_pools().queue.push(event, Instant::now());
                    self.start_events(&*source);
                }
                Some(Ok((event, outcome))) = self.attempts.join_next() => {
                    self.with_pools().queue.finish(event, &outcome, Instant::now());
                    self.start_events(&*source);
                }
                Some(Ok((event, state))) = self.request_checks.join_next() => {
                    self.with_pools().queue.finish_check(event, state, Instant::now());
                    self.start_events(&*source);
                }
                request = self.batches.next() => self.with_pools().serve_pollers(request, &*source),
                Some(download) = self.archives.finished() => self.with_pools().finish_download(download, &*source),
                Some(()) = async { sleep_until(measured_until?.into()).await; Some(()) } => self.with_pools().end_measurements(),
                _ = ticks.tick() => {
                    self.with_pools().check_stalls();
                    self.reconcile(&*source);
                    self.retry_events(&*source);
                    self.report_health();
                }
                () = stop.cancelled() => break,
            }
        }
        self.with_pools();
        self.processes.shutdown().await;
        self.attempts.shutdown().await;
        self.request_checks.shutdown().await;
        self.deliveries.shutdown().await;
        self.store.close().await;
    }

    fn lend_pools(&mut self, source: &Arc<dyn SnapshotSource>) {
        let pools = std::mem::take(&mut self.pools);
        let waiting = std::mem::take(&mut self.waiting);
        self.dispatcher.lend(Loan { pools, waiting, source: Arc::clone(source), teams_version: self.teams_version });
    }

    /// Reclaims the pools from the dispatcher.
    fn with_pools(&mut self) -> &mut Self {
        if let Some(loan) = self.dispatcher.reclaim() {
            self.pools = loan.pools;
            self.waiting = loan.waiting;
        }
        self
    }

    /// Handles a finished code download by starting the processes that need the code. After a failure, queued calls wait for a retry. They
    /// fail if the cluster does not have the archive.
    fn finish_download(
        &mut self,
        DownloadResult { sha256, result, is_repeated }: DownloadResult,
        source: &dyn SnapshotSource,
    ) {
        if let Err(reason) = result {
            let message = format!("cannot download the function's code: {reason}");
            for pool in self.pools.values_mut().filter(|pool| pool.archives().any(|archive| archive == sha256)) {
                if !is_repeated {
                    let function = &pool.installation.function.document.function_name;
                    warn!(%function, %reason, "cannot download function code; will retry");
                    self.logs.write(function, "", &message);
                }
                if reason == DownloadError::NotFound {
                    pool.fail_waiting(&self.logs, &error("Runtime.InvalidEntrypoint", &message));
                }
            }
            return;
        }
        self.reconcile(source);
    }

    fn report_health(&self) {
        let errors = self.pools.values().filter_map(|pool| {
            let error = pool.archives().find_map(|archive| self.archives.last_error(archive))?;
            Some(format!("{}: {error}", pool.installation.function.document.function_name))
        });
        let first = errors.min().unwrap_or_default();
        let missing =
            first_missing_runtime(self.pools.values().map(|pool| &pool.installation.function.document).collect());
        self.health.send_modify(|health| {
            health.function_code_error = first;
            health.delivery_errors = self.deliveries.errors(Instant::now());
            health.delivery_errors.extend(self.queue.errors());
            health.provisioning = self.provisioning(Instant::now());
            health.function_runtime_error = missing.unwrap_or_default();
        });
    }

    /// Passes a call to its pool. The call's `team` applies until the node's own configuration has the function.
    fn take(&mut self, call: Call, team: OwningTeam, source: &dyn SnapshotSource) {
        if call.is_loop {
            return call.fail(&self.logs, error(LOOP_ERROR, &loop_message()));
        }
        let digest = call.function.digest;
        if let Entry::Vacant(entry) = self.pools.entry(digest) {
            entry.insert(Pool::new(Arc::clone(&call.function))).team = team;
            self.isolation.update_directories(source);
            self.teams_version = None;
        }
        self.follow_teams(source);
        let Some(pool) = self.pools.get_mut(&digest) else { return };
        let was_blocked = pool.is_blocked();
        let rejected = if pool.is_disabled() { Some(call) } else { pool.take(call) };
        if let Some(call) = rejected {
            self.throttled.increment(1);
            drop(call.reply.send(Outcome::Throttled));
        }
        if !was_blocked {
            self.start_processes(digest);
        }
    }

    fn apply_update(&mut self, digest: Digest, update: Update) {
        let now = Instant::now();
        let has_exited = matches!(update, Update::Ended | Update::Failed(_));
        if has_exited {
            self.running -= 1;
            self.counts.set(self.running as f64);
        }
        let must_yield = matches!(update, Update::Ready(_)) && self.must_yield(digest, now);
        let pool = self.pools.get_mut(&digest).expect("a pool stays for as long as it has a process");
        match update {
            Update::Initialized(process) => pool.initialized(process, now),
            Update::Ready(process) if must_yield => pool.stop(process),
            Update::Ready(process) => pool.ready(process, now),
            Update::Returned(call) => pool.take_back(*call),
            Update::Ended => pool.ended(),
            Update::Failed(failure) => {
                if !pool.is_backing_off(now) {
                    let function = &pool.installation.function.document.function_name;
                    let failure = &*failure;
                    warn!(%function, failure = %String::from_utf8_lossy(failure), "function failed to start");
                }
                pool.failed(&self.logs, failure, now);
            }
        }
        let has_freed = has_exited || pool.idle_since().is_some();
        if has_freed && !self.waiting.blocked.is_empty() {
            self.unblock_pools(digest, now);
        } else if has_freed || pool.limit().is_none() {
            self.start_processes(digest);
        }
    }

    /// Starts the processes that a function needs, within the limits.
    fn start_processes(&mut self, digest: Digest) {
        if let Some(pool) = self.pools.get_mut(&digest).filter(|pool| pool.is_disabled()) {
            return pool.throttle_waiting();
        }
        let now = Instant::now();
        while let Some(pool) = self.pools.get(&digest).filter(|pool| pool.wants_process(now)) {
            // Calls wait here, so that a slow download holds none of the node's processes.
            let missing = pool.archives().filter(|archive| !self.archives.demand(archive, now)).count();
            if missing > 0 {
                return pool.explain_wait("the data node was still downloading the function's code");
            }
            if !self.acquire_capacity(digest, now) {
                return;
            }
            let Some(pool) = self.pools.get_mut(&digest) else { return };
            pool.started();
            pool.time_start(now);
            self.running += 1;
            self.counts.set(self.running as f64);
            let installation = Arc::clone(&pool.installation);
            let updates = self.update_sender.clone();
            let reaper = self.reaper.clone();
            let logs = self.logs.clone();
            let directory = self.settings.folder.clone();
            let user = self.settings.user;
            let isolation = Arc::clone(&self.isolation);
            let environment = self.environment.clone();
            let owner = pool.owner();
            let dispatcher = self.dispatcher.clone();
            let start = Start {
                installation,
                owner,
                reaper,
                isolation,
                logs,
                directory,
                user,
                updates,
                dispatcher,
                environment,
                abandoned_stream: self.abandoned_stream,
            };
            self.processes.spawn(start.run());
        }
        if let Some(pool) = self.pools.get_mut(&digest) {
            self.waiting.defer_growth(pool, now);
        }
    }

    /// Reconciles the process pools with the current configuration, and stops processes whose idle timeout has expired.
    fn reconcile(&mut self, source: &dyn SnapshotSource) {
        self.isolation.update_directories(source);
        if self.running > 0 {
            self.isolation.refresh();
        }
        let Some(served) = source.load() else { return };
        let now = Instant::now();
        let current: HashMap<_, _> =
            served.snapshot.local_functions().map(|function| (function.digest, function)).collect();
        for (digest, pool) in &mut self.pools {
            pool.remove_abandoned();
            if let Some(function) = current.get(digest) {
                pool.configure(function);
                pool.end_idle(self.settings.idle, now);
            } else {
                pool.retire();
            }
        }
        self.logs.retain(|name| current.values().any(|function| function.document.function_name == name));
        let obsolete = self.pools.extract_if(|digest, pool| !current.contains_key(digest) && pool.is_empty());
        let obsolete: Vec<_> = obsolete.collect();
        if !obsolete.is_empty() {
            // Dropping a pool deletes its unpacked code, which can take seconds.
            drop(tokio::task::spawn_blocking(move || drop(obsolete)));
        }
        for (digest, function) in &current {
            self.pools.entry(*digest).or_insert_with(|| Pool::new(Arc::clone(*function)));
        }
        self.update_teams(&served.snapshot);
        self.trim_teams();
        self.protect_provisioned();
        self.waiting.blocked.clear();
        let mut pools: Vec<_> = self.pools.iter().map(|(digest, pool)| (pool.turn(now), *digest)).collect();
        pools.sort_unstable_by_key(|(turn, _)| *turn);
        pools.into_iter().for_each(|(_, digest)| self.start_processes(digest));
        self.pools.values().flat_map(Pool::archives).for_each(|archive| self.archives.prefetch(archive, now));
        self.archives.remove_unused(now);
    }
}
