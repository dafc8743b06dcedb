//! The stream to the coordinator.
//!
//! Promise: what a core needs is asked for at once, together with what gathered meanwhile; a coordinator that is not heard any more is
//! left; one that hears of this node's end gives its part to others. Absent: where the coordinator is ([`Way`]).

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use sluice_identity::Channel;
use sluice_limit::timing::{REPORT_EVERY, request_timeout};
use sluice_proto::limit::{Batch, FromCoordinator, FromNode, from_coordinator, from_node};
use tokio::sync::{
    mpsc::{self, error::TrySendError},
    watch,
};
use tokio::time::{MissedTickBehavior, interval, timeout};
use tokio_stream::StreamExt as _;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::{
    known_nodes::KnownNodes,
    purses::{Kept, Purses},
    sharing::{Meters, Sharing},
    way::{Stream, Way},
};

/// The interval between checks for token requests that have timed out.
const WATCH_EVERY: Duration = Duration::from_millis(15);
/// Seconds after which a coordinator that says nothing is gone: it answers each report.
const SILENCE_MAX: f64 = 1.0;
/// For the coordinator to hear that this node stops.
const GOODBYE_MAX: Duration = Duration::from_millis(200);
/// Entries of one message.
const ENTRIES_MAX: usize = 128;

/// What the task needs.
pub(crate) struct Sharer {
    pub(crate) way: Way,
    pub(crate) purses: Arc<Purses>,
    pub(crate) needy: mpsc::Receiver<Arc<Kept>>,
    /// Told the connection to who leads, while that is known.
    pub(crate) leader: watch::Sender<Option<Channel>>,
    /// Where the node keeps what it has to know after a restart.
    pub(crate) folder: PathBuf,
    pub(crate) meters: Meters,
}

/// Shares limits with the cluster until `stop`.
pub(crate) async fn run(sharer: Sharer, stop: CancellationToken) {
    let Sharer { mut way, purses, needy, leader, folder, meters } = sharer;
    let clock = Clock(Arc::clone(&purses));
    let known = KnownNodes::read(&folder).await;
    let sharing = Sharing::new(purses, known.count, meters, clock.now());
    let mut node = Node { sharing, needy, clock, known };
    loop {
        let Some(stream) = stop.run_until_cancelled(node.alone(&mut way)).await else { return };
        let mut line = Line { out: stream.out.clone(), has_attached: false };
        leader.send_replace(Some(stream.leader.clone()));
        if stop.run_until_cancelled(node.share(stream, &mut line, &mut way)).await.is_none() {
            return line.leave().await;
        }
        leader.send_replace(None);
        node.sharing.cut();
        debug!("the rate limit coordinator has stopped");
    }
}

/// The clock of the purses, in seconds.
struct Clock(Arc<Purses>);

impl Clock {
    fn now(&self) -> f64 {
        self.0.now_ns(Instant::now()) as f64 / 1e9
    }
}

/// This node, whoever leads.
struct Node {
    sharing: Sharing,
    needy: mpsc::Receiver<Arc<Kept>>,
    clock: Clock,
    known: KnownNodes,
}

impl Node {
    /// Looks after the keys by itself until there is a coordinator.
    async fn alone(&mut self, way: &mut Way) -> Stream {
        let mut found = std::pin::pin!(way.coordinator(self.known.count));
        // A process that has just started tries to connect before it falls back to its equal share.
        let startup = Duration::from_secs_f64((request_timeout(0.0) - self.clock.now()).max(0.0));
        if let Ok(stream) = timeout(startup, &mut found).await {
            return stream;
        }
        let mut looks = every(Duration::from_secs_f64(REPORT_EVERY));
        loop {
            // All branches are cancel-safe; `found` is polled on.
            tokio::select! {
                stream = &mut found => return stream,
                Some(kept) = self.needy.recv() => self.sharing.needs(self.clock.now(), kept),
                _ = looks.tick() => self.sharing.look(self.clock.now()),
            }
        }
    }

    /// Shares limits over a stream until it ends, or nothing is heard on it any more.
    async fn share(&mut self, stream: Stream, line: &mut Line, way: &mut Way) {
        let Self { sharing, needy, clock, known } = self;
        let mut incoming = stream.incoming;
        let mut looks = every(Duration::from_secs_f64(REPORT_EVERY));
        let mut watches = every(WATCH_EVERY);
        sharing.set_round_trip(stream.handshake.as_secs_f64());
        sharing.welcomed(clock.now());
        while sharing.silence(clock.now()) < SILENCE_MAX {
            // All branches are cancel-safe.
            let is_due = tokio::select! {
                Some(kept) = needy.recv() => {
                    sharing.needs(clock.now(), kept);
                    while let Ok(kept) = needy.try_recv() {
                        sharing.needs(clock.now(), kept);
                    }
                    false
                }
                said = incoming.next() => {
                    let Some(Ok(FromCoordinator { kind: Some(from_coordinator::Kind::Words(words)) })) = said else { return };
                    sharing.heard(clock.now(), &words);
                    known.are(sharing.nodes());
                    way.are_members(words.members);
                    false
                }
                _ = watches.tick(), if sharing.is_asking() => {
                    sharing.watch(clock.now());
                    false
                }
                _ = looks.tick() => {
                    sharing.look(clock.now());
                    // Also when there is nothing to say: it says that the node is there.
                    true
                }
            };
            if (is_due || !sharing.is_quiet()) && !line.flush(sharing) {
                return;
            }
        }
    }
}

/// The way of what this node says.
struct Line {
    out: mpsc::Sender<FromNode>,
    /// All that the node held of keys when the stream began has been said.
    has_attached: bool,
}

impl Line {
    /// Sends what has gathered, as far as the other side reads; `false` when the stream has ended.
    fn flush(&mut self, sharing: &mut Sharing) -> bool {
        loop {
            let permit = match self.out.try_reserve() {
                Ok(permit) => permit,
                Err(TrySendError::Full(())) => return true,
                Err(TrySendError::Closed(())) => return false,
            };
            let entries = sharing.outgoing(ENTRIES_MAX);
            let is_last = sharing.is_quiet();
            // What it held has gathered first.
            let attached = is_last && !self.has_attached;
            self.has_attached |= is_last;
            permit.send(of_batch(Batch { entries, attached, leaving: false }));
            if is_last {
                return true;
            }
        }
    }

    /// Says that the node holds nothing any more: others may have its part at once. The coordinator ends the stream then.
    async fn leave(self) {
        let said = async {
            if self.out.send(of_batch(Batch { leaving: true, ..Batch::default() })).await.is_ok() {
                self.out.closed().await;
            }
        };
        // Who does not hear it finds out by the silence.
        let _ = timeout(GOODBYE_MAX, said).await;
    }
}

fn of_batch(batch: Batch) -> FromNode {
    FromNode { kind: Some(from_node::Kind::Batch(batch)) }
}

fn every(pause: Duration) -> tokio::time::Interval {
    let mut ticks = interval(pause);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}
