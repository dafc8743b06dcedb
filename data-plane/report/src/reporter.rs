//! Starts and stops the reporter thread and its tasks.

use std::{io, path::PathBuf, rc::Rc, sync::Arc, time::Duration};

use sluice_follow::ControlNodes;
use sluice_pipeline::{EventSink, LineSink};
use sluice_proto::telemetry::Series;
use sluice_telemetry::Metrics;
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::{LocalSet, spawn_local},
    time::{sleep, timeout},
};
use tracing::{info, warn};

use crate::{
    aggregator::MetricsAggregator,
    collector::{Collector, CurrentSpool},
    http_export::{Destination, HttpExporter},
    lines::LineBuffer,
    meters::Meters,
    queue::{Message, QUEUE, QueueSender},
    shipper::{Shipper, ShipperTargets},
    spool::{COPIES, READERS, Spool},
    transport::GrpcTransport,
};

/// How long shutdown waits for control nodes to acknowledge the remaining metrics and logs. Unsent data stays on disk.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(3);
/// The additional time for the last disk write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// The interval between attempts to open the spool directory.
const REOPEN_INTERVAL: Duration = Duration::from_secs(1);

/// How long a record may be undelivered before it counts as a backlog.
const BACKLOG_AGE: Duration = Duration::from_secs(2);

/// Settings for reporting metrics and logs.
#[derive(Debug, Clone)]
pub struct ReportSettings {
    /// The spool's directory, which must hold nothing else. It is created if it is missing.
    pub folder: PathBuf,
    /// The maximum size of the disk queue of unsent metrics and logs, in bytes.
    pub spool_bytes: u64,
    /// The maximum number of metric series per second.
    pub series_max: usize,
    /// An HTTP endpoint that receives access logs in addition to the control nodes.
    pub destination: Option<Destination>,
}

/// A handle to the thread that reports a data node's metrics and logs.
pub struct Reporter {
    sender: Arc<QueueSender>,
    delivery_timeout: oneshot::Sender<Option<Duration>>,
    /// Receives whether everything was delivered.
    ended: oneshot::Receiver<bool>,
    has_backlog: watch::Receiver<bool>,
}

impl std::fmt::Debug for Reporter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Reporter")
    }
}

impl Reporter {
    /// Starts the reporter thread. `connections` returns the number of client connections.
    ///
    /// While the spool directory is unusable, the reason is logged, metrics are reported from memory, and log lines are counted as lost.
    ///
    /// # Errors
    /// Fails if the thread or its runtime cannot be created.
    pub fn start(
        settings: ReportSettings,
        control: ControlNodes,
        connections: impl Fn() -> u64 + Send + 'static,
        metrics: &Metrics,
    ) -> io::Result<Self> {
        let meters = Meters::register(metrics);
        let (queue, messages) = mpsc::channel(QUEUE);
        let (ending, ended) = oneshot::channel();
        let (delivery_timeout, timeout_receiver) = oneshot::channel();
        let (backlog_sender, has_backlog) = watch::channel(false);
        let sender = Arc::new(QueueSender { queue, meters: meters.clone() });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let connections = Box::new(connections);
        std::thread::Builder::new().name("sluice-report".to_owned()).spawn(move || {
            let reporting =
                report(settings, control, (messages, connections), timeout_receiver, backlog_sender, meters);
            let is_delivered = LocalSet::new().block_on(&runtime, reporting);
            // The receiver may have timed out.
            let _ = ending.send(is_delivered);
        })?;
        Ok(Self { sender, delivery_timeout, ended, has_backlog })
    }

    /// Returns the sink to which traffic threads send completed requests.
    pub fn events(&self) -> Arc<dyn EventSink> {
        Arc::clone(&self.sender) as Arc<dyn EventSink>
    }

    /// Returns the sink to which traffic threads send log lines.
    pub fn lines(&self) -> Arc<dyn LineSink> {
        Arc::clone(&self.sender) as Arc<dyn LineSink>
    }

    /// Watches whether the node has metrics or logs that no control node has stored for some seconds.
    pub fn has_backlog(&self) -> watch::Receiver<bool> {
        self.has_backlog.clone()
    }

    /// Reports the function series that `take` returns. It is called at the end of each second.
    pub fn collect_functions(&self, take: impl FnMut() -> Vec<Series> + Send + 'static) {
        if self.sender.queue.try_send(Message::Functions(Box::new(take))).is_err() {
            warn!("function metrics are not reported: the reporter's queue is full or closed");
        }
    }

    /// Flushes all queued data to disk, and waits briefly for control nodes to acknowledge it. Times out if the disk hangs.
    pub async fn finish(self) {
        self.deliver_and_finish(None).await;
    }

    /// Like [`Reporter::finish`], but retries failed deliveries until `delivery_timeout`. Returns whether everything was delivered.
    pub async fn deliver_and_finish(self, delivery_timeout: Option<Duration>) -> bool {
        // The thread has ended if this fails.
        let _ = self.delivery_timeout.send(delivery_timeout);
        let delivery_timeout = delivery_timeout.unwrap_or(DELIVERY_TIMEOUT);
        let finishing = async {
            // The thread only ends by this message.
            let _ = self.sender.queue.send(Message::Finish).await;
            self.ended.await.unwrap_or(false)
        };
        timeout(delivery_timeout + WRITE_TIMEOUT, finishing).await.unwrap_or_else(|_| {
            warn!("the most recent metrics and logs are lost: timed out writing them to disk during shutdown");
            false
        })
    }
}

/// The collector's inputs: the batch queue, and a function that counts client connections.
type Sources = (mpsc::Receiver<Message>, Box<dyn Fn() -> u64 + Send>);

async fn report(
    settings: ReportSettings,
    control: ControlNodes,
    (queue, connections): Sources,
    mut delivery_timeout: oneshot::Receiver<Option<Duration>>,
    has_backlog: watch::Sender<bool>,
    meters: Meters,
) -> bool {
    let ReportSettings { folder: directory, spool_bytes, series_max, destination } = settings;
    let chosen = ShipperTargets::new(vec![None; COPIES].into());
    let readers = Readers { control, chosen, destination, meters: meters.clone() };
    let count = readers.count();
    let spool_meters = meters.clone();
    let open = move || Spool::open(&directory, spool_bytes, count, spool_meters.clone());
    let spool = open().unwrap_or_else(|why| Spool::in_memory(why, count, meters.clone()));
    let is_on_disk = spool.is_on_disk();
    let spool = CurrentSpool::new(readers.begin(spool).into());
    if !is_on_disk {
        spawn_local(switch_to_disk(Rc::clone(&spool), open, readers));
    }
    spawn_local(watch_backlog(Rc::clone(&spool), has_backlog));
    let collector = Collector {
        queue,
        spool: Rc::clone(&spool),
        counted: MetricsAggregator::new(series_max, meters.series_full),
        lines: LineBuffer::new(meters.lost_lines),
        connections,
    };
    collector.run().await;
    let spool = Rc::clone(&spool.borrow());
    // A node that will start again does not wait for a retry.
    let waited = match delivery_timeout.try_recv() {
        Ok(Some(limit)) => timeout(limit, spool.delivered()).await,
        _ => timeout(DELIVERY_TIMEOUT, spool.settled()).await,
    };
    let is_delivered = spool.is_delivered();
    if waited.is_err() && !is_delivered {
        match spool.is_on_disk() {
            true => {
                warn!("the most recent metrics and logs are buffered on disk and will be sent after the next start")
            }
            false => warn!("the most recent metrics are lost: timed out sending them to a control node"),
        }
    }
    spool.abandon_batches();
    is_delivered
}

async fn watch_backlog(current: CurrentSpool, has_backlog: watch::Sender<bool>) {
    loop {
        let spool = Rc::clone(&current.borrow());
        let number = spool.last_active();
        sleep(BACKLOG_AGE).await;
        has_backlog.send_replace(!spool.is_stored_up_to(number));
    }
}

/// The settings of the tasks that send queued metrics and logs to the control nodes and the optional access log URL.
struct Readers {
    control: ControlNodes,
    chosen: ShipperTargets,
    destination: Option<Destination>,
    meters: Meters,
}

impl Readers {
    fn count(&self) -> usize {
        if self.destination.is_some() { READERS.len() } else { COPIES }
    }

    /// Spawns the reader tasks for `spool`. They run until the thread exits.
    fn begin(&self, spool: Spool) -> Rc<Spool> {
        let spool = Rc::new(spool);
        for reader in 0..COPIES {
            let transport = GrpcTransport::new(self.control.clone());
            spawn_local(Shipper::new(reader, &spool, transport, &self.chosen, &self.meters).run());
        }
        if let Some(to) = self.destination.clone() {
            let meters = self.meters.clone();
            spawn_local(HttpExporter { reader: COPIES, spool: Rc::clone(&spool), to, meters }.run());
        }
        spool
    }
}

/// Retries opening the disk queue until it succeeds, and then directs new records to it. Records in the in-memory queue are still sent from
/// there.
async fn switch_to_disk(spool: CurrentSpool, open: impl Fn() -> io::Result<Spool>, readers: Readers) {
    loop {
        sleep(REOPEN_INTERVAL).await;
        if let Ok(opened) = open() {
            info!("writing metrics and logs to the disk buffer works again");
            let in_memory = spool.replace(readers.begin(opened));
            in_memory.write();
            return;
        }
    }
}
