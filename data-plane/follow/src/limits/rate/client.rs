//! The task that exchanges rate limit messages with the leader.
//!
//! It sends token requests immediately, batched with any queued reports. It reconnects if the leader stops responding. At shutdown it
//! notifies the leader, which releases this node's shares.

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use sluice_identity::Channel;
use sluice_limit::timing::{REPORT_EVERY, request_timeout};
use sluice_proto::limit::{Batch, FromCoordinator, FromNode, from_coordinator, from_node};
use tokio::{
    sync::{
        mpsc::{self, error::TrySendError},
        watch,
    },
    time::{MissedTickBehavior, interval, timeout},
};
use tokio_stream::StreamExt as _;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::{
    connector::{LeaderConnector, Stream},
    node_count::SavedNodeCount,
    tracker::{LeaseTracker, RateMetrics},
};
use crate::limits::buckets::registry::{BucketEntry, BucketRegistry};

/// The interval between checks for token requests that have timed out.
const WATCH_EVERY: Duration = Duration::from_millis(15);
/// Seconds without a message after which the node reconnects. A live leader responds to every report.
const SILENCE_MAX: f64 = 1.0;
/// The timeout for notifying the leader that this node is shutting down.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(200);
/// The most bucket entries in one message.
const ENTRIES_MAX: usize = 128;

/// The inputs of the rate limit task, [`run`].
pub(crate) struct RateTask {
    pub(crate) connector: LeaderConnector,
    pub(crate) purses: Arc<BucketRegistry>,
    pub(crate) refill_requests: mpsc::Receiver<Arc<BucketEntry>>,
    /// Publishes the connection to the leader, or `None` while disconnected.
    pub(crate) leader: watch::Sender<Option<Channel>>,
    /// The data directory, where the number of data nodes is saved.
    pub(crate) folder: PathBuf,
    pub(crate) meters: RateMetrics,
}

/// Coordinates this node's rate limits with the leader until `stop` is cancelled.
pub(crate) async fn run(task: RateTask, stop: CancellationToken) {
    let RateTask { mut connector, purses: buckets, refill_requests: refills, leader, folder, meters } = task;
    let clock = Clock(Arc::clone(&buckets));
    let node_count = SavedNodeCount::read(&folder).await;
    let tracker = LeaseTracker::new(buckets, node_count.count, meters, clock.now());
    let mut node = RateClient { tracker, refills, clock, node_count };
    loop {
        let Some(stream) = stop.run_until_cancelled(node.run_disconnected(&mut connector)).await else { return };
        let mut sender = BatchSender { out: stream.out.clone(), has_attached: false };
        leader.send_replace(Some(stream.leader.clone()));
        if stop.run_until_cancelled(node.run_connected(stream, &mut sender, &mut connector)).await.is_none() {
            return sender.leave().await;
        }
        leader.send_replace(None);
        node.tracker.disconnected();
        debug!("the rate limit coordinator has stopped");
    }
}

/// Reads the bucket registry's monotonic clock in seconds.
struct Clock(Arc<BucketRegistry>);

impl Clock {
    fn now(&self) -> f64 {
        self.0.now_ns(Instant::now()) as f64 / 1e9
    }
}

/// The state of the rate limit task that survives a change of leader.
struct RateClient {
    tracker: LeaseTracker,
    refills: mpsc::Receiver<Arc<BucketEntry>>,
    clock: Clock,
    node_count: SavedNodeCount,
}

impl RateClient {
    /// Maintains the buckets without a leader while searching for one. Returns the stream to the leader once connected.
    async fn run_disconnected(&mut self, connector: &mut LeaderConnector) -> Stream {
        let mut found = std::pin::pin!(connector.connect(self.node_count.count));
        // A process that has just started tries to connect before it falls back to its equal share.
        let startup = Duration::from_secs_f64((request_timeout(0.0) - self.clock.now()).max(0.0));
        if let Ok(stream) = timeout(startup, &mut found).await {
            return stream;
        }
        let mut ticks = every(Duration::from_secs_f64(REPORT_EVERY));
        loop {
            // All branches are cancel-safe; `found` is pinned outside the loop.
            tokio::select! {
                stream = &mut found => return stream,
                Some(handle) = self.refills.recv() => self.tracker.request_refill(self.clock.now(), handle),
                _ = ticks.tick() => {
                    self.tracker.tick(self.clock.now());
                }
            }
        }
    }

    /// Exchanges messages with the leader until the stream ends or times out.
    async fn run_connected(&mut self, stream: Stream, sender: &mut BatchSender, connector: &mut LeaderConnector) {
        let Self { tracker, refills, clock, node_count } = self;
        let mut incoming = stream.incoming;
        let mut ticks = every(Duration::from_secs_f64(REPORT_EVERY));
        let mut watches = every(WATCH_EVERY);
        tracker.set_round_trip(stream.handshake.as_secs_f64());
        tracker.connected(clock.now());
        while tracker.silence(clock.now()) < SILENCE_MAX {
            // All branches are cancel-safe.
            let is_due = tokio::select! {
                Some(handle) = refills.recv() => {
                    tracker.request_refill(clock.now(), handle);
                    while let Ok(handle) = refills.try_recv() {
                        tracker.request_refill(clock.now(), handle);
                    }
                    false
                }
                message = incoming.next() => {
                    let Some(Ok(FromCoordinator { kind: Some(from_coordinator::Kind::Words(words)) })) = message else { return };
                    tracker.handle_messages(clock.now(), &words);
                    node_count.set(tracker.nodes());
                    connector.set_members(words.members);
                    false
                }
                _ = watches.tick(), if tracker.has_requests_in_flight() => {
                    tracker.check_timeouts(clock.now());
                    false
                }
                // A heartbeat is a batch, which may be empty.
                _ = ticks.tick() => tracker.tick(clock.now()),
            };
            if (is_due || !tracker.is_quiet()) && !sender.flush(clock.now(), tracker) {
                return;
            }
        }
    }
}

/// The sending half of the stream to the leader.
struct BatchSender {
    out: mpsc::Sender<FromNode>,
    /// Whether the initial report of all buckets has been sent on this stream.
    has_attached: bool,
}

impl BatchSender {
    /// Sends queued entries until none remain or the stream's buffer is full. Returns `false` if the stream has closed.
    fn flush(&mut self, now: f64, tracker: &mut LeaseTracker) -> bool {
        loop {
            let permit = match self.out.try_reserve() {
                Ok(permit) => permit,
                Err(TrySendError::Full(())) => return true,
                Err(TrySendError::Closed(())) => return false,
            };
            let entries = tracker.outgoing(ENTRIES_MAX);
            let is_last = tracker.is_quiet();
            // The inventory was queued first, so it is complete once the queue is empty.
            let attached = is_last && !self.has_attached;
            self.has_attached |= is_last;
            let heartbeat_pause = tracker.remaining_pause(now);
            permit.send(batch_message(Batch { entries, attached, leaving: false, heartbeat_pause }));
            if is_last {
                return true;
            }
        }
    }

    /// Notifies the leader of shutdown, so that it releases this node's shares at once, and waits for it to close the stream.
    async fn leave(self) {
        let message = async {
            if self.out.send(batch_message(Batch { leaving: true, ..Batch::default() })).await.is_ok() {
                self.out.closed().await;
            }
        };
        // If the message is lost, the session expires on the leader.
        let _ = timeout(SHUTDOWN_TIMEOUT, message).await;
    }
}

fn batch_message(batch: Batch) -> FromNode {
    FromNode { kind: Some(from_node::Kind::Batch(batch)) }
}

fn every(period: Duration) -> tokio::time::Interval {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}
