//! Opens and maintains a control node's metrics and log store.
//!
//! If the store cannot be opened or fails, the node still runs, and data nodes report to other control nodes. Writes stop while the disk is
//! nearly full, to leave space for Raft.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use sluice_proto::telemetry::{Asker, StoreIdentity, StoreStatus};
use sluice_raft::Raft;
use sluice_telemetry::{Counter, Metrics, metric};
use tokio::sync::Semaphore;
use tokio_util::task::TaskTracker;
use tonic::Status;
use tracing::{info, warn};

use crate::{
    copies::Leaving,
    lines::{LogPurger, LogRetention, RowEncoding},
    rows::FAMILIES,
    store::{Eviction, MEMORY_BYTES, Store, StoreError},
};

/// The subdirectory that holds the database.
const STORE: &str = "store";
/// How often the free disk space and the store's size are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The number of one-second maintenance ticks between removals of expired data. A store that failed to open is retried at the same
/// interval.
const CHECKS_PER_EXPIRY: u32 = 30;
/// The number of one-second maintenance ticks between checks for log lines that have expired or been deleted.
const SCHEDULE_PURGE_INTERVAL: u32 = 5;
/// The minimum interval between eviction warnings. A full store evicts continuously.
const EVICTION_WARNING_INTERVAL_MS: u64 = 60 * 60 * 1_000;
/// The maximum number of concurrent store reads for operators. Each blocks a thread on the disk, even after its caller has disconnected.
const READERS: usize = 8;
/// The maximum number of concurrent store reads for alarms. The separate limit prevents operators' queries from delaying alarms.
const READERS_OF_ALARMS: usize = 4;
/// The number of write locks, which limits concurrent writes. Reports from the same spool use the same lock.
const WRITE_LOCKS: usize = 16;
/// The number of data nodes above which idle ones may defer their reports.
const LARGE_FLEET_NODES: usize = 100;

/// Settings of a control node's metrics and log store.
#[derive(Debug, Clone)]
pub struct ObserverSettings {
    /// The store's directory, which is created if it is missing.
    pub folder: PathBuf,
    /// The maximum size of the store, in bytes.
    pub bytes_max: u64,
    /// Writes stop while the disk has fewer free bytes than this.
    pub free_bytes_min: u64,
    /// The ID of this node's cluster.
    pub cluster_id: String,
    /// The ID of this node.
    pub node_id: String,
}

/// Stores the metrics and logs that data nodes report to this node. Clones share the store.
#[derive(Clone)]
pub struct Observer {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) settings: ObserverSettings,
    memory_bytes: usize,
    /// The metrics and log database. Unset until it has been opened.
    pub(crate) store: OnceLock<Store>,
    /// The Raft handle, which supplies the cluster's time and the log group settings. If unset, the local clock is used.
    cluster: OnceLock<Raft>,
    purger: Mutex<LogPurger>,
    maintenance: TaskTracker,
    is_disk_full: AtomicBool,
    /// Whether calls use the store on their own thread, as a deterministic simulation requires.
    pub(crate) blocks_caller: AtomicBool,
    pub(crate) is_fleet_large: AtomicBool,
    write_locks: [Mutex<()>; WRITE_LOCKS],
    /// Serializes the writes of copies and of the ledger, which depend on what is stored.
    copy_lock: Mutex<()>,
    pub(crate) leaving: Leaving,
    pub(crate) readers: Arc<Semaphore>,
    readers_of_alarms: Arc<Semaphore>,
    metrics: Metrics,
    /// When the last eviction warning was logged, by column family.
    warned_ms: Mutex<BTreeMap<&'static str, u64>>,
    pub(crate) stored_records: Counter,
    pub(crate) copied_bytes: Counter,
    pub(crate) refused: RejectionCounters,
}

/// Counters of rejected reports and records, by reason.
pub(crate) struct RejectionCounters {
    pub(crate) disk: Counter,
    pub(crate) store: Counter,
    pub(crate) time: Counter,
}

impl std::fmt::Debug for Observer {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Observer").field("settings", &self.inner.settings).finish_non_exhaustive()
    }
}

impl Observer {
    /// The default memory for the store's cache and write buffers, in bytes.
    pub const DEFAULT_MEMORY_BYTES: usize = MEMORY_BYTES;

    /// Creates an observer. [`Observer::run`] opens its store.
    pub fn new(settings: ObserverSettings, metrics: &Metrics) -> Self {
        Self::with_memory(settings, MEMORY_BYTES, metrics)
    }

    /// Creates an observer whose store uses `memory_bytes` for its cache and write buffers.
    pub fn with_memory(settings: ObserverSettings, memory_bytes: usize, metrics: &Metrics) -> Self {
        let refused = |kind| metrics.counter(&metric::TELEMETRY_REFUSED, &[kind]);
        let refused = RejectionCounters { disk: refused("disk"), store: refused("store"), time: refused("time") };
        let inner = Inner {
            settings,
            memory_bytes,
            store: OnceLock::new(),
            cluster: OnceLock::new(),
            purger: Mutex::default(),
            maintenance: TaskTracker::new(),
            is_disk_full: AtomicBool::new(false),
            blocks_caller: AtomicBool::new(false),
            is_fleet_large: AtomicBool::new(false),
            write_locks: Default::default(),
            copy_lock: Mutex::default(),
            leaving: Leaving::default(),
            readers: Arc::new(Semaphore::new(READERS)),
            readers_of_alarms: Arc::new(Semaphore::new(READERS_OF_ALARMS)),
            metrics: metrics.clone(),
            warned_ms: Mutex::default(),
            stored_records: metrics.counter(&metric::TELEMETRY_RECORDS, &[]),
            copied_bytes: metrics.counter(&metric::TELEMETRY_COPIED_BYTES, &[]),
            refused,
        };
        Self { inner: Arc::new(inner) }
    }

    /// Makes the observer read the current time and the log groups' retention settings from `raft`.
    #[must_use]
    pub fn with_cluster(self, raft: Raft) -> Self {
        self.inner.cluster.get_or_init(|| raft);
        self
    }

    /// Waits for the blocking tasks that outlive [`Observer::run`]. They hold the store and Raft's databases open.
    pub async fn drain(&self) {
        self.inner.maintenance.close();
        self.inner.maintenance.wait().await;
    }

    /// Opens the store and maintains it until the future is dropped, which is safe at any time.
    pub async fn run(self) {
        let tending = async {
            loop {
                self.run_blocking(Inner::maintain).await;
                for look in 0..CHECKS_PER_EXPIRY {
                    self.run_blocking(Inner::evict_excess).await;
                    if look % SCHEDULE_PURGE_INTERVAL == 0 {
                        self.run_blocking(Inner::schedule_purge).await;
                        self.run_blocking(Inner::check_fleet_size).await;
                    }
                    self.run_blocking(Inner::purge_logs).await;
                    tokio::time::sleep(CHECK_INTERVAL).await;
                }
            }
        };
        // A separate loop, because the disk can fill up during a long eviction.
        let looking = async {
            loop {
                self.run_blocking(Inner::check_free_space).await;
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        tokio::join!(tending, looking);
    }

    async fn run_blocking(&self, work: impl FnOnce(&Inner) + Send + 'static) {
        let inner = self.inner.clone();
        if let Err(error) = self.inner.maintenance.spawn_blocking(move || work(&inner)).await {
            warn!(%error, "the maintenance task of the metrics and logs database failed");
        }
    }

    /// Runs `work` on the store, on a blocking thread.
    ///
    /// # Errors
    /// `Unavailable` if the store is not open, or the error from `work`.
    pub(crate) async fn with_store<T: Send + 'static, E: Into<Status> + Send + 'static>(
        &self,
        work: impl FnOnce(&Inner, &Store) -> Result<T, E> + Send + 'static,
    ) -> Result<T, Status> {
        let inner = self.inner.clone();
        let work = move || work(&inner, inner.open_store()?).map_err(Into::into);
        if self.inner.blocks_caller.load(Ordering::Relaxed) {
            return work();
        }
        let done = tokio::task::spawn_blocking(work).await;
        done.map_err(|error| Status::internal(format!("internal error: {error}")))?
    }

    /// Waits for a read permit from the pool of `origin` (operators or alarms), and then runs `read` on the store.
    ///
    /// # Errors
    /// As [`Observer::with_store`].
    pub(crate) async fn read_store<T: Send + 'static, E: Into<Status> + Send + 'static>(
        &self,
        origin: Asker,
        read: impl FnOnce(&Store) -> Result<T, E> + Send + 'static,
    ) -> Result<T, Status> {
        let readers = match origin {
            Asker::Operator => &self.inner.readers,
            Asker::Alarm => &self.inner.readers_of_alarms,
        };
        let turn = readers.clone().acquire_owned().await.expect("nobody closes it");
        self.with_store(move |_, store| {
            let _turn = turn;
            read(store)
        })
        .await
    }

    /// Rejects a request that is meant for another cluster.
    pub(crate) fn check_cluster(&self, cluster_id: &str) -> Result<(), Status> {
        let own = &self.inner.settings.cluster_id;
        if cluster_id == own {
            return Ok(());
        }
        Err(Status::failed_precondition(format!(
            "this node belongs to cluster {own}, but the request is for cluster {cluster_id}"
        )))
    }
}

impl Inner {
    /// Returns the cluster's time in Unix milliseconds.
    pub(crate) fn now_ms(&self) -> u64 {
        self.cluster.get().map_or_else(now_ms, Raft::clock_ms)
    }

    /// Returns the current time to use for expiring data, in Unix milliseconds. Returns `None` until the control nodes agree on the time.
    pub(crate) fn settled_ms(&self) -> Option<u64> {
        self.cluster.get().map_or_else(|| Some(now_ms()), Raft::settled_ms)
    }

    /// Returns a filter for expired and deleted log lines. Their age is measured at the time `expiry_ms`.
    pub(crate) fn log_retention(&self, expiry_ms: u64) -> LogRetention {
        self.cluster.get().map(|raft| LogRetention::new(raft.view(), expiry_ms, raft.clock_ms())).unwrap_or_default()
    }

    pub(crate) fn row_encoding(&self) -> RowEncoding {
        let cluster = self.cluster.get().and_then(|raft| raft.view().cluster());
        cluster.map_or(RowEncoding::Plain, |cluster| RowEncoding::from_feature_level(cluster.level))
    }

    fn check_fleet_size(&self) {
        let nodes = self.cluster.get().map(|raft| raft.view().nodes()).unwrap_or_default();
        let data_nodes = nodes.iter().filter(|node| node.role == "data").count();
        self.is_fleet_large.store(data_nodes > LARGE_FLEET_NODES, Ordering::Relaxed);
    }

    fn schedule_purge(&self) {
        let Some(settled_ms) = self.settled_ms() else { return };
        let retention = self.log_retention(LogPurger::rounded(settled_ms)).for_storage();
        self.purger.lock().unwrap_or_else(PoisonError::into_inner).schedule(&retention, settled_ms);
    }

    fn purge_logs(&self) {
        let (Some(store), Some(settled_ms)) = (self.store.get(), self.settled_ms()) else { return };
        let mut retention = self.log_retention(LogPurger::rounded(settled_ms)).for_storage();
        let mut purger = self.purger.lock().unwrap_or_else(PoisonError::into_inner);
        if let Err(error) = purger.purge(store, &mut retention) {
            warn!(%error, "maintenance of the metrics and logs database failed");
            // Starts again at the next scheduling.
            *purger = LogPurger::default();
        }
    }

    fn open_store(&self) -> Result<&Store, Status> {
        self.store.get().ok_or_else(|| {
            self.refused.store.increment(1);
            Status::unavailable(
                "this control node's metrics and logs database is unavailable; if the node has not just started, see \
                 its log for the reason",
            )
        })
    }

    /// Takes the write lock for a data node's spool, so that its telemetry reports are stored one at a time.
    pub(crate) fn turn(&self, spool_id: &[u8]) -> std::sync::MutexGuard<'_, ()> {
        let turn = spool_id.first().map_or(0, |byte| usize::from(*byte) % WRITE_LOCKS);
        self.write_locks[turn].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for the reports that are being stored.
    pub(crate) fn wait_for_reports(&self) {
        self.write_locks.iter().for_each(|lock| drop(lock.lock()));
    }

    pub(crate) fn copy_turn(&self) -> std::sync::MutexGuard<'_, ()> {
        self.copy_lock.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the identity and the ledger of this node's store.
    pub(crate) fn status(&self, store: &Store) -> Result<StoreStatus, StoreError> {
        let identity = StoreIdentity { node_id: self.settings.node_id.clone(), store_id: store.id };
        Ok(StoreStatus { identity: Some(identity), ledger: store.ledger()? })
    }

    /// Returns whether writes are suspended for lack of disk space.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.is_disk_full.load(Ordering::Relaxed)
    }

    /// Checks that the disk has enough free space to store metrics and logs.
    ///
    /// # Errors
    /// `ResourceExhausted` while the disk is nearly full.
    pub(crate) fn check_disk(&self) -> Result<(), Status> {
        if !self.is_disk_full() {
            return Ok(());
        }
        self.refused.disk.increment(1);
        Err(Status::resource_exhausted("this control node's disk is nearly full, so it rejects metrics and logs"))
    }

    /// Opens the store or, if it is already open, removes expired and excess data.
    pub(crate) fn maintain(&self) {
        let ObserverSettings { folder: directory, bytes_max, .. } = &self.settings;
        let tended = match self.store.get() {
            Some(store) => self.prune(store),
            // A corrupt store is deleted, so it uses a subdirectory: the configured directory may hold other files.
            None => Store::open(&directory.join(STORE), &FAMILIES, *bytes_max, self.memory_bytes).map(|store| {
                self.store.get_or_init(|| store);
            }),
        };
        if let Err(error) = tended {
            warn!(%error, "maintenance of the metrics and logs database failed");
        }
    }

    fn prune(&self, store: &Store) -> Result<(), StoreError> {
        let now_ms = self.now_ms();
        store
            .prune(self.settled_ms().unwrap_or(0), now_ms)?
            .into_iter()
            .for_each(|dropped| self.record_eviction(dropped, now_ms));
        for (family, bytes) in store.sizes()? {
            self.metrics.gauge(&metric::TELEMETRY_BYTES, &[family]).set(bytes as f64);
        }
        Ok(())
    }

    /// Counts evicted bytes, and logs a rate-limited warning.
    fn record_eviction(&self, Eviction { family, bytes, before_ms }: Eviction, now_ms: u64) {
        self.metrics.counter(&metric::TELEMETRY_DROPPED_BYTES, &[family]).increment(bytes);
        let mut warned_ms = self.warned_ms.lock().unwrap_or_else(PoisonError::into_inner);
        if warned_ms.get(family).is_none_or(|warned_ms| warned_ms + EVICTION_WARNING_INTERVAL_MS <= now_ms) {
            warned_ms.insert(family, now_ms);
            let kept_s = now_ms.saturating_sub(before_ms) / 1_000;
            warn!(
                kind = family,
                kept_s,
                bytes,
                "the metrics and logs database is full: deleting the oldest data before its retention period ends"
            );
        }
    }

    /// Evicts data if the store exceeds its size limit. Runs every second, because the store can grow quickly.
    fn evict_excess(&self) {
        let is_over = |store: &&Store| store.is_over().unwrap_or(false);
        if let Some(store) = self.store.get().filter(is_over) {
            // The periodic maintenance logs such errors.
            let _ = self.prune(store);
        }
    }

    pub(crate) fn check_free_space(&self) {
        // If the file system cannot be queried, the previous state remains.
        let Ok(found) = nix::sys::statvfs::statvfs(&self.settings.folder) else { return };
        let free = found.blocks_available() * found.fragment_size();
        let is_full = free < self.settings.free_bytes_min;
        if self.is_disk_full.swap(is_full, Ordering::Relaxed) != is_full {
            let path = self.settings.folder.display();
            match is_full {
                true => warn!(free, %path, "disk is nearly full: metrics and logs are not stored"),
                false => info!(free, %path, "disk space recovered: metrics and logs are stored again"),
            }
        }
    }
}

/// Returns this node's wall-clock time in Unix milliseconds.
pub(crate) fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
