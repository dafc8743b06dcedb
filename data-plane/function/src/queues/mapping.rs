//! The state that a mapping's poller shares with its batches.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use sluice_compile::{LocalFunction, OwnerSnapshot, QueueSource};
use sluice_http_client::HttpClient;
use sluice_model::event_source::short_visibility_warning;
use sluice_model::limits::FUNCTION_TIMEOUT_S_DEFAULT;
use sluice_model::owner::OwnerId;
use sluice_pipeline::SnapshotSource;
use sluice_proto::admin::EventSourceReport;
use sluice_sign::Signer;
use sluice_telemetry::{Counter, Metrics, metric};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{self, sleep_until, timeout_at};
use tracing::warn;

use super::admission::{HostRequest, Obstacle, Ticket, TicketRequest};
use super::event::Record;
use super::permits::Permits;
use super::sqs::{Queue, QueueError};
use super::status::{Status, Step};
use crate::events::backlog::Backlog;
use crate::logs::Logs;
use crate::metrics::FunctionMetrics;
use crate::pool::OwningTeam;
use crate::runtime::role::RoleKeys;

/// How long a poller waits for a ticket or a permit before it reads its settings again.
pub(super) const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The services that all of a node's mappings use.
pub(super) struct Node {
    pub(super) source: Arc<dyn SnapshotSource>,
    pub(super) keys: Arc<RoleKeys>,
    pub(super) http: HttpClient,
    pub(super) signer: Signer,
    pub(super) host: mpsc::Sender<HostRequest>,
    pub(super) backlog: Backlog,
    pub(super) logs: Logs,
    pub(super) metrics: FunctionMetrics,
    pub(super) counters: Counters,
}

#[derive(Debug)]
pub(super) struct Counters {
    pub(super) full_polls: Counter,
    pub(super) empty_polls: Counter,
    pub(super) failed_polls: Counter,
    pub(super) received: Counter,
    pub(super) deleted: Counter,
    pub(super) failed: Counter,
    pub(super) delete_failed: Counter,
    pub(super) released: Counter,
}

impl Counters {
    pub(super) fn new(metrics: &Metrics) -> Self {
        let [full_polls, empty_polls, failed_polls] =
            ["messages", "empty", "failed"].map(|result| metrics.counter(&metric::FUNCTION_QUEUE_POLLS, &[result]));
        let [received, deleted, failed, delete_failed, released] =
            ["received", "deleted", "failed", "delete_failed", "released"]
                .map(|outcome| metrics.counter(&metric::FUNCTION_QUEUE_MESSAGES, &[outcome]));
        Self { full_polls, empty_polls, failed_polls, received, deleted, failed, delete_failed, released }
    }
}

/// A mapping on this node. Its settings are read from the current snapshot before each use.
pub(super) struct Mapping {
    pub(super) node: Arc<Node>,
    pub(super) permits: Permits,
    id: u64,
    pub(super) function_name: Arc<str>,
    arn: Arc<str>,
    status: Mutex<Status>,
}

/// A mapping's settings, function and queue, all from one snapshot.
pub(super) struct Target {
    pub(super) source: Arc<QueueSource>,
    pub(super) function: Arc<LocalFunction>,
    pub(super) team: OwningTeam,
    pub(super) queue: Queue,
}

impl Target {
    /// Returns the function's timeout, which for a weighted alias is the longer of the two.
    pub(super) fn timeout(&self) -> Duration {
        let versions = [0.0, 100.0].into_iter().filter_map(|percentile| self.source.version(percentile));
        let seconds = versions.map(|version| version.document.timeout.unwrap_or(FUNCTION_TIMEOUT_S_DEFAULT)).max();
        Duration::from_secs(seconds.unwrap_or_default().unsigned_abs().into())
    }

    fn has_owner(&self, owner: &OwningTeam) -> bool {
        self.team.as_ref().map(|team| &team.id) == owner.as_ref().map(|team| &team.id)
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        self.permits.unregister();
    }
}

impl Mapping {
    pub(super) fn new(node: Arc<Node>, source: &QueueSource, permits: Permits) -> Self {
        Self {
            node,
            permits,
            id: source.id,
            function_name: Arc::clone(&source.function_name),
            arn: Arc::clone(&source.arn),
            status: Mutex::default(),
        }
    }

    /// Returns the view of the function's present owner, because a mapping moves with its function.
    fn owner_view(&self) -> Option<OwnerSnapshot> {
        self.node.source.load()?.snapshot.for_function(&self.function_name)
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.owner_view().is_some_and(|owner| owner.queue_source(&self.function_name, self.id).is_some())
    }

    /// Returns the current settings, or `None` if this node must not take messages.
    pub(super) fn active_target(&self, percentile: f64) -> Result<Option<Target>, QueueError> {
        if self.node.backlog.is_draining() { Ok(None) } else { self.target(percentile) }
    }

    /// Reads the current settings. Returns `None` if the mapping was disabled or deleted.
    fn target(&self, percentile: f64) -> Result<Option<Target>, QueueError> {
        let Some(owner) = self.owner_view() else { return Ok(None) };
        let Some(source) = owner.queue_source(&self.function_name, self.id) else { return Ok(None) };
        let function = source.version(percentile).ok_or_else(|| {
            let qualifier = source.qualifier.as_deref().unwrap_or_default();
            QueueError::new("QualifierMissing", format!("the function has no version or alias {qualifier}"))
        })?;
        let signing = self.node.keys.signing_or_reason(owner.credentials(), function);
        let signing = signing.map_err(|reason| QueueError::new("NoCredential", reason))?;
        let queue = Queue::new(self.node.http.clone(), self.node.signer.clone(), signing, Arc::clone(&self.arn))?;
        let team = owner.team().cloned();
        Ok(Some(Target { source: Arc::clone(source), function: Arc::clone(function), team, queue }))
    }

    /// Updates the `target` of messages that were already received. A mapping that was disabled or deleted retains its last settings.
    ///
    /// Returns false if the function can no longer run them, for example because it is gone or has another owner.
    pub(super) fn refresh(&self, target: &mut Target, percentile: f64) -> bool {
        match self.target(percentile) {
            Ok(Some(current)) if target.has_owner(&current.team) => *target = current,
            Ok(None) => {
                let Some(owner) = self.owner_view() else { return false };
                let function = owner.function_version(&self.function_name, &target.function.version);
                let Some(function) = function.filter(|_| target.has_owner(&owner.team().cloned())) else {
                    return false;
                };
                target.function = function;
            }
            Ok(Some(_)) | Err(_) => return false,
        }
        true
    }

    /// Waits briefly for the capacity to run a batch, of which `received` may already be here.
    pub(super) async fn request_ticket(
        &self,
        target: &Target,
        since: time::Instant,
        received: &[Record],
    ) -> Option<Ticket> {
        let deadline = time::Instant::now() + RECHECK_INTERVAL;
        let (reply, ticket) = oneshot::channel();
        let (obstacle, last_obstacle) = watch::channel(Some(Obstacle::NoProcess));
        let function = target.function.digest;
        let request = TicketRequest { function, since, has_messages: !received.is_empty(), reply, obstacle };
        let exchange = async {
            self.node.host.send(HostRequest::Admit(request)).await.ok()?;
            ticket.await.ok()
        };
        let ticket = timeout_at(deadline, exchange).await.ok().flatten();
        let error = self.status().record_obstacle(*last_obstacle.borrow(), Instant::now());
        match error {
            Some(error) => self.report_error(Step::Admit, error),
            None => self.report_success(Step::Admit),
        }
        if ticket.is_none() {
            // A host that has stopped responds at once.
            sleep_until(deadline).await;
        }
        ticket
    }

    /// Returns the ID of the team that owns the function.
    pub(super) fn team_id(&self) -> Option<OwnerId> {
        self.owner_view()?.team().map(|team| team.id.clone())
    }

    pub(super) fn report_error(&self, step: Step, error: QueueError) {
        let unlogged = self.status().fail(step, &self.arn, error, Instant::now());
        if let Some(error) = unlogged.filter(|_| self.is_enabled()) {
            warn!(function = %self.function_name, %error, "event source mapping failed; will retry");
            self.log("", &error);
        }
    }

    pub(super) fn report_success(&self, step: Step) {
        self.status().succeed(step);
    }

    /// Records the end of an invocation, which has failed if it has no result.
    pub(super) fn report_invocation(&self, result: Option<&[u8]>) {
        let mut status = self.status();
        status.invoked = Some(SystemTime::now());
        status.has_function_failed = result.is_none();
    }

    pub(super) fn is_function_failing(&self) -> bool {
        self.status().has_function_failed
    }

    /// Records the queue's visibility timeout, and logs a warning when it first falls below the function's `timeout`.
    pub(super) fn report_visibility(&self, visibility: Duration, timeout: Duration) {
        let short = (visibility < timeout).then_some(visibility);
        let before = std::mem::replace(&mut self.status().short_visibility, short);
        if short.is_some() && before.is_none() {
            self.log("", &format!("queue {}: {}", self.arn, short_visibility_warning(visibility.as_secs())));
        }
    }

    pub(super) fn log(&self, request_id: &str, message: &str) {
        self.node.logs.write(&self.function_name, request_id, message);
    }

    pub(super) fn report(&self) -> EventSourceReport {
        self.status().report(self.id, Instant::now())
    }

    fn status(&self) -> MutexGuard<'_, Status> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
