//! Sends cache lookups to the data node that owns the key.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use sluice_cache::{Cache, CacheQuery, Entry, Freshness, Key, Lease, LeaseHandler, LookupResult, UncacheableScope};
use sluice_identity::Channel;
use sluice_proto::peer::{Answer, FromAsker, FromOwner, Question, from_asker, from_owner};
use sluice_rpc::peer::cache_client::CacheClient;
use sluice_telemetry::{Counter, Metrics, bound, metric};
use tokio::{
    runtime::Handle,
    sync::{Semaphore, mpsc, oneshot},
    time::timeout,
};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tonic::{Status, Streaming};

use crate::{
    members::{Member, Way},
    wire,
};

/// The timeout for a peer to acknowledge a cache lookup. The result itself may take as long as a backend call.
pub(crate) const HEARING_MAX: Duration = Duration::from_secs(1);
/// The timeout for uploading a backend response to the peer that caches it.
const KEEPING_MAX: Duration = Duration::from_secs(5);

/// The maximum number of concurrent uploads of fetched responses to other nodes' caches. Each has up to 1 MiB and can outlive its client
/// request.
const ON_WAY_MAX: usize = 128;

/// The client for lookups in other nodes' caches.
#[derive(Debug)]
pub(crate) struct Asker {
    /// This node's cache. It also stores responses whose owning node is unreachable.
    pub(crate) own: Cache,
    /// The runtime that drives the connections to other nodes.
    pub(crate) runtime: Handle,
    pub(crate) tasks: TaskTracker,
    pub(crate) stop: CancellationToken,
    on_way: Semaphore,
    /// Counts the responses that were not uploaded because of the concurrency limit.
    crowded: Counter,
}

/// A peer's response to a cache lookup, with the gRPC stream on which it arrived.
struct LookupResponse {
    kind: from_owner::Kind,
    out: mpsc::Sender<FromAsker>,
    incoming: Streaming<FromOwner>,
    /// When the lookup was sent.
    asked: Instant,
}

impl Asker {
    /// Creates a client that runs its lookups on the current tokio runtime.
    pub(crate) fn new(own: Cache, tasks: TaskTracker, stop: CancellationToken, metrics: &Metrics) -> Self {
        let crowded = metrics.counter(&metric::BOUNDS_HIT, &[bound::CACHED_ANSWERS]);
        Self { own, runtime: Handle::current(), tasks, stop, on_way: Semaphore::new(ON_WAY_MAX), crowded }
    }

    /// Starts a cache lookup on the peer `owner`, and returns a receiver for the result. If this node then has to call the backend, the
    /// response is uploaded to the peer. Dropping the receiver cancels the lookup.
    pub(crate) fn ask(
        self: &Arc<Self>,
        owner: &Arc<Member>,
        question: CacheQuery,
    ) -> oneshot::Receiver<Result<LookupResult, Status>> {
        let (said, told) = oneshot::channel();
        let asking = Arc::clone(self).put_and_bring(Arc::clone(owner), question, said);
        self.tasks.spawn_on(asking, &self.runtime);
        told
    }

    /// Fetches a response that may have expired from the peer `owner`. Returns `None` if it has none or does not respond in time.
    pub(crate) async fn find_stale(&self, owner: &Member, key: Key, epoch: u64) -> Option<Arc<Entry>> {
        let channel = owner.way.as_ref()?.channel.clone();
        let lookup = async move {
            let reply = timeout(HEARING_MAX, put(channel, wire::stale_question(key, epoch))).await.ok()?.ok()?;
            let from_owner::Kind::Hit(response) = reply.kind else { return None };
            wire::read_answer(response, reply.asked).map(Arc::new)
        };
        self.tasks.spawn_on(lookup, &self.runtime).await.ok()?
    }

    async fn put_and_bring(
        self: Arc<Self>,
        owner: Arc<Member>,
        question: CacheQuery,
        mut said: oneshot::Sender<Result<LookupResult, Status>>,
    ) {
        let Some(Way { channel, .. }) = &owner.way else { return };
        // Dropping the lookup removes it from the owner's queue of waiters.
        let response = tokio::select! {
            response = put(channel.clone(), wire::question(&question)) => response,
            () = said.closed() => return,
        };
        // If the caller has gone, the result is dropped, which releases any lease.
        let say = |told| drop(said.send(told));
        match response {
            Err(status) => say(Err(status)),
            Ok(LookupResponse { kind: from_owner::Kind::Pass(pass), .. }) => {
                say(Ok(LookupResult::Pass(wire::read_pass(&pass))));
            }
            Ok(LookupResponse { kind: from_owner::Kind::Hit(answer), asked, .. }) => {
                let entry = wire::read_answer(answer, asked)
                    .ok_or_else(|| Status::internal("another data node sent an invalid cache entry"));
                say(entry.map(|entry| LookupResult::Hit(Arc::new(entry))));
            }
            Ok(LookupResponse { kind: from_owner::Kind::Fetch(_), out, incoming, .. }) => {
                let (right, fetched) = oneshot::channel();
                let granted = Instant::now();
                say(Ok(LookupResult::Fetch(Lease::new(Granted(right)))));
                let Ok(fetched) = fetched.await else { return };
                let is_newer = question.freshness == Freshness::New && matches!(fetched, Fetched::Kept(..));
                if !self.bring(fetched, granted, out, incoming).await && is_newer {
                    self.leave_alone(&owner, Some(question.key));
                }
            }
        }
    }

    /// Uploads the result of a backend call to the peer that owns the cache key. Returns whether the upload succeeded.
    async fn bring(
        &self,
        fetched: Fetched,
        granted: Instant,
        out: mpsc::Sender<FromAsker>,
        mut incoming: Streaming<FromOwner>,
    ) -> bool {
        let Ok(_place) = self.on_way.try_acquire() else {
            self.crowded.increment(1);
            return false;
        };
        let kind = match fetched {
            Fetched::Kept(entry, stale_for) => {
                from_asker::Kind::Keep(Answer { stale_us: wire::us(stale_for), ..wire::answer(&entry, granted) })
            }
            Fetched::Passed(unkept) => from_asker::Kind::Pass(wire::pass(unkept)),
        };
        let brought = async {
            // Wait for the owner to close the stream. Dropping it earlier would discard the upload.
            out.send(FromAsker { kind: Some(kind) }).await.is_ok() && incoming.message().await.is_ok()
        };
        timeout(KEEPING_MAX, brought).await.unwrap_or(false)
    }
}

async fn put(channel: Channel, question: Question) -> Result<LookupResponse, Status> {
    let (out, outgoing) = mpsc::channel(1);
    let kind = Some(from_asker::Kind::Question(question));
    out.try_send(FromAsker { kind }).map_err(|_| Status::internal("a new channel has room"))?;
    let asked = Instant::now();
    let mut owner = CacheClient::new(channel);
    let heard = timeout(HEARING_MAX, owner.ask(ReceiverStream::new(outgoing))).await;
    let mut incoming = heard.map_err(|_| not_heard())??.into_inner();
    let kind = incoming.message().await?.and_then(|message| message.kind);
    let kind =
        kind.ok_or_else(|| Status::unavailable("another data node closed the cache lookup without a response"))?;
    Ok(LookupResponse { kind, out, incoming, asked })
}

/// Returns the error for an owner that did not respond within [`HEARING_MAX`].
pub(crate) fn not_heard() -> Status {
    Status::deadline_exceeded("timed out waiting for a cache lookup on another data node")
}

/// The result of a backend fetch: a cacheable response, or a notice that it is uncacheable.
enum Fetched {
    /// The response, and how long it is retained after its expiry.
    Kept(Entry, Duration),
    Passed(UncacheableScope),
}

/// Permission from a key's owning node to fetch the response from the backend. The channel returns the result for upload.
struct Granted(oneshot::Sender<Fetched>);

impl LeaseHandler for Granted {
    fn keep(self: Box<Self>, entry: Entry) {
        self.store(entry, Duration::ZERO);
    }

    fn store(self: Box<Self>, entry: Entry, stale_for: Duration) {
        // The receiving task ends early only when the node stops.
        let _ = self.0.send(Fetched::Kept(entry, stale_for));
    }

    fn pass(self: Box<Self>, unkept: UncacheableScope, _now: Instant) {
        let _ = self.0.send(Fetched::Passed(unkept));
    }
}
