//! Receives the messages of one mapping, one batch at a time.
//!
//! While the queue has messages, each call is short and has a ticket for a process. An empty queue is watched with long polls that reserve
//! nothing, so idle mappings take no capacity from the others.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use sluice_identity::Backoff;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::admission::{HostRequest, Ticket, TicketRequest};
use super::batch::Batch;
use super::event::{EVENT_BYTES_MAX, Record};
use super::mapping::{Mapping, Target};
use super::permits::{Demand, Permit};
use super::sqs::QueueError;
use super::status::Step;

/// Also how long a mapping can still take messages after it has stopped. A poll is never cancelled: the service could still count its
/// messages as received, and move them to a dead-letter queue unprocessed.
const LONG_POLL: Duration = Duration::from_secs(5);
const SHORT_POLL: Duration = Duration::from_secs(1);
/// How long a poller waits for anything else before it reads its settings again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long the queue's visibility timeout is cached.
const VISIBILITY_TTL: Duration = Duration::from_secs(60);
/// The number of consecutive failed polls at which the error is reported.
const FAILURES_REPORTED: u32 = 3;
const ERROR_BACKOFF: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(10));
/// The shortest intervals between empty polls, for a service that ignores `WaitTimeSeconds`.
const EMPTY_BACKOFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(4));
/// The delays between batches while the function fails.
const FUNCTION_BACKOFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));

pub(super) struct Poller {
    mapping: Arc<Mapping>,
    batches: JoinSet<()>,
    /// Whether the last poll returned no messages.
    is_idle: bool,
    /// The queue's visibility timeout, and when it was read.
    visibility: Option<(Duration, Instant)>,
    /// Selects the version of a weighted alias for the next batch.
    percentile: f64,
    waiting_since: Instant,
    failures: u32,
    error_backoff: Backoff,
    empty_backoff: Backoff,
    function_backoff: Backoff,
}

impl Poller {
    pub(super) fn new(mapping: Arc<Mapping>) -> Self {
        let [error_backoff, empty_backoff, function_backoff] =
            [ERROR_BACKOFF, EMPTY_BACKOFF, FUNCTION_BACKOFF].map(|(first, max)| Backoff::new(first, max));
        Self {
            mapping,
            batches: JoinSet::new(),
            is_idle: false,
            visibility: None,
            percentile: rand::random_range(0.0..100.0),
            waiting_since: Instant::now(),
            failures: 0,
            error_backoff,
            empty_backoff,
            function_backoff,
        }
    }

    /// Polls forever. Dropping the future abandons its batches.
    pub(super) async fn run(mut self) {
        loop {
            while self.batches.try_join_next().is_some() {}
            let Err(error) = self.step().await else { continue };
            self.mapping.permits.set_demand(Demand::None);
            self.mapping.node.counters.failed_polls.increment(1);
            self.failures = self.failures.saturating_add(1);
            if self.failures >= FAILURES_REPORTED {
                self.mapping.report_error(Step::Poll, error);
                // The next poll is short, so that a recovery shows at once.
                (self.visibility, self.is_idle) = (None, false);
            }
            self.error_backoff.wait().await;
        }
    }

    /// Polls once, or waits for a condition that prevents it.
    async fn step(&mut self) -> Result<(), QueueError> {
        let mapping = Arc::clone(&self.mapping);
        let permits = &mapping.permits;
        let Some(target) = self.active_target()? else {
            permits.set_demand(Demand::None);
            mapping.report_success(Step::Poll);
            sleep(RECHECK_INTERVAL).await;
            return Ok(());
        };
        permits.set_limit(target.source.maximum_concurrency);
        let visibility = self.visibility_timeout(&target).await?;
        let Some(ticket) = self.request_ticket(&target, &[]).await else {
            permits.set_demand(Demand::None);
            return Ok(());
        };
        permits.set_demand(if self.is_idle { Demand::One } else { Demand::Backlog });
        let Some(permit) = permits.try_acquire() else {
            drop(ticket);
            if permits.is_refused() {
                // Other nodes poll the queue, so this one cannot learn whether its last error still applies.
                mapping.report_success(Step::Poll);
            }
            let _ = timeout(RECHECK_INTERVAL, permits.available()).await;
            return Ok(());
        };
        self.poll(target, visibility, ticket, permit).await
    }

    async fn poll(
        &mut self,
        target: Target,
        visibility: Duration,
        ticket: Ticket,
        permit: Permit,
    ) -> Result<(), QueueError> {
        let (mapping, began) = (Arc::clone(&self.mapping), Instant::now());
        let (ticket, drain_guard) = (Some(ticket).filter(|_| !self.is_idle), mapping.node.backlog.delay_drain());
        if self.active_target()?.is_none() {
            return Ok(());
        }
        if self.is_idle {
            mapping.permits.set_demand(Demand::None);
        }
        // Some services do not wake a long poll when a running batch unlocks its message group.
        let locks_groups = target.source.arn.ends_with(".fifo") && !self.batches.is_empty();
        let wait = if self.is_idle && !locks_groups { LONG_POLL } else { SHORT_POLL };
        let records = self.receive(&target, target.source.batch_size, wait).await?;
        (self.is_idle, self.failures) = (records.is_empty(), 0);
        mapping.permits.set_demand(if self.is_idle { Demand::One } else { Demand::Backlog });
        mapping.report_success(Step::Poll);
        self.error_backoff.reset();
        if self.is_idle {
            drop((ticket, drain_guard, permit));
            sleep_until(began + self.empty_backoff.next_delay()).await;
        } else {
            self.empty_backoff.reset();
            self.start_batch(target, records, visibility, ticket, permit).await;
            self.percentile = rand::random_range(0.0..100.0);
            if mapping.is_function_failing.load(Ordering::Relaxed) {
                self.function_backoff.wait().await;
            } else {
                self.function_backoff.reset();
            }
        }
        self.waiting_since = Instant::now();
        Ok(())
    }

    /// Completes a batch and starts it, even if the mapping has stopped in the meantime. Returns its messages to the queue if the
    /// function cannot run them.
    async fn start_batch(
        &mut self,
        mut target: Target,
        mut records: Vec<Record>,
        visibility: Duration,
        mut ticket: Option<Ticket>,
        permit: Permit,
    ) {
        let (mapping, received) = (Arc::clone(&self.mapping), Instant::now());
        let (expires, drain_guard) = (received + visibility, mapping.node.backlog.delay_drain());
        while ticket.is_none() && Instant::now() < expires && mapping.refresh(&mut target, self.percentile) {
            ticket = self.request_ticket(&target, &records).await;
        }
        if ticket.is_some() {
            // The first messages must not become visible again during the window.
            let window = target.source.window.min(visibility.saturating_sub(target.timeout()).max(visibility / 2));
            self.fill(&target, &mut records, received + window).await;
        }
        let can_run = mapping.refresh(&mut target, self.percentile);
        if let Some(ticket) = ticket.filter(|_| can_run) {
            let batch = Batch { mapping, target, expires, ticket, _permit: permit, _drain_guard: drain_guard };
            self.batches.spawn(batch.run(records));
            return;
        }
        mapping.node.counters.released.increment(records.len() as u64);
        if Instant::now() < expires {
            // If this fails, the messages return after the visibility timeout.
            target.queue.release(&Vec::from_iter(&records)).await;
        }
    }

    /// Receives further messages until the batch is full, the window ends or the mapping stops.
    async fn fill(&self, target: &Target, records: &mut Vec<Record>, window_end: Instant) {
        let mut bytes: usize = records.iter().map(Record::size).sum();
        while records.len() < target.source.batch_size
            && bytes < EVENT_BYTES_MAX
            && Instant::now() < window_end
            && matches!(self.active_target(), Ok(Some(_)))
        {
            let began = Instant::now();
            let further =
                self.receive(target, target.source.batch_size - records.len(), SHORT_POLL).await.unwrap_or_default();
            if further.is_empty() {
                sleep_until(window_end.min(began + SHORT_POLL)).await;
            }
            bytes += further.iter().map(Record::size).sum::<usize>();
            records.extend(further);
        }
    }

    async fn receive(&self, target: &Target, count: usize, wait: Duration) -> Result<Vec<Record>, QueueError> {
        let (records, counters) = (target.queue.receive(count, wait).await?, &self.mapping.node.counters);
        let polls = if records.is_empty() { &counters.empty_polls } else { &counters.full_polls };
        polls.increment(1);
        counters.received.increment(records.len() as u64);
        Ok(records)
    }

    /// Returns the current settings, or `None` if this node must not take messages.
    fn active_target(&self) -> Result<Option<Target>, QueueError> {
        if self.mapping.node.backlog.is_draining() { Ok(None) } else { self.mapping.target(self.percentile) }
    }

    /// Returns the queue's visibility timeout, if it is long enough. A shorter one would deliver messages that are still being processed.
    async fn visibility_timeout(&mut self, target: &Target) -> Result<Duration, QueueError> {
        let visibility = match self.visibility.filter(|(_, read)| read.elapsed() < VISIBILITY_TTL) {
            Some((visibility, _)) => visibility,
            None => self.visibility.insert((target.queue.visibility_timeout().await?, Instant::now())).0,
        };
        if visibility < target.timeout() {
            let [visibility, timeout] = [visibility, target.timeout()].map(|time| time.as_secs());
            let message =
                format!("the visibility timeout of {visibility} s is below the function's timeout of {timeout} s");
            return Err(QueueError::new("VisibilityTimeoutTooShort", message));
        }
        Ok(visibility)
    }

    /// Waits briefly for the capacity to run a batch, of which `received` may already be here.
    async fn request_ticket(&self, target: &Target, received: &[Record]) -> Option<Ticket> {
        let ((reply, ticket), deadline) = (oneshot::channel(), Instant::now() + RECHECK_INTERVAL);
        let (function, since) = (target.function.digest, self.waiting_since);
        let request = HostRequest::Admit(TicketRequest { function, since, has_messages: !received.is_empty(), reply });
        let exchange = async {
            self.mapping.node.host.send(request).await.ok()?;
            ticket.await.ok()
        };
        let ticket = timeout(RECHECK_INTERVAL, exchange).await.ok().flatten();
        if ticket.is_none() {
            // A host that has stopped responds at once.
            sleep_until(deadline).await;
        }
        ticket
    }
}
