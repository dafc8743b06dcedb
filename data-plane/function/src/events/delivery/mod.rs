//! Sends completed events to their dead-letter queues and destinations, at least once.
//!
//! Each delivery has a `task`. Its event stays in the backlog and on disk until the task ends, so the backlog's limits also bound the tasks,
//! a drain waits for them, and a restart resumes them.

mod message;
mod status;
mod task;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use sluice_http_client::HttpClient;
use sluice_model::{function::LATEST, owner::OwnerId};
use sluice_pipeline::SnapshotSource;
use sluice_sign::Signer;
use sluice_telemetry::{Counter, Metrics, metric};
use tokio::{runtime::Handle, sync::Semaphore, task::JoinSet};

use self::{status::DeliveryStatus, task::DeliveryTask};
use super::{backlog::AsyncEvent, completion::Completion};
use crate::{queues::QueuePolling, runtime::role::RoleKeys};

/// Maximum concurrent calls for one function.
const FUNCTION_CALLS_MAX: usize = 16;
/// Maximum concurrent calls for one owner. Owners share no limit, so that a slow service delays only its own users.
const OWNER_CALLS_MAX: usize = 64;
/// Maximum errors in the node's health status.
const ERRORS_MAX: usize = 8;

/// A completed event that has a target.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub(super) event: AsyncEvent,
    pub(super) completion: Completion,
}

impl Delivery {
    pub(super) fn new(mut event: AsyncEvent, completion: Completion) -> Self {
        event.count_response(completion.response_bytes());
        Self { event, completion }
    }
}

/// The services that all of a node's deliveries use.
struct Clients {
    source: Arc<dyn SnapshotSource>,
    keys: Arc<RoleKeys>,
    http: HttpClient,
    signer: Signer,
    runtime: Handle,
}

impl std::fmt::Debug for Clients {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Clients").finish_non_exhaustive()
    }
}

#[derive(Debug, Clone)]
struct Counters {
    delivered: Counter,
    failed: Counter,
    undelivered: Counter,
}

/// The state that one function's deliveries share.
#[derive(Debug)]
struct FunctionState {
    calls: Semaphore,
    owner_calls: Arc<Semaphore>,
    status: DeliveryStatus,
}

/// A node's deliveries.
#[derive(Debug)]
pub(crate) struct Deliveries {
    clients: Option<Arc<Clients>>,
    counters: Counters,
    functions: HashMap<(OwnerId, String), Arc<FunctionState>>,
    tasks: JoinSet<()>,
}

impl Deliveries {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let counter = |outcome: &'static str| metrics.counter(&metric::FUNCTION_ASYNC_EVENTS, &[outcome]);
        let counters = Counters {
            delivered: counter("delivered"),
            failed: counter("delivery_failed"),
            undelivered: counter("undelivered"),
        };
        Self { clients: None, counters, functions: HashMap::new(), tasks: JoinSet::new() }
    }

    /// Uses the same connections, keys and runtime as event source mappings.
    pub(crate) fn connect(&mut self, source: Arc<dyn SnapshotSource>, keys: Arc<RoleKeys>, polling: &QueuePolling) {
        self.clients = Some(Arc::new(Clients {
            source,
            keys,
            http: polling.http.clone(),
            signer: polling.signer.clone(),
            runtime: polling.runtime.clone(),
        }));
    }

    pub(crate) fn start(&mut self, Delivery { event, completion }: Delivery) {
        let Some(clients) = self.clients.clone() else {
            self.counters.undelivered.increment(1);
            event.log("the event is not delivered, because this host has no client for SQS and SNS");
            return event.finish();
        };
        let runtime = clients.runtime.clone();
        let function = self.function_state(&event);
        let task =
            DeliveryTask { event, completion, clients, function, counters: self.counters.clone(), has_failed: false };
        self.tasks.spawn_on(task.run(), &runtime);
    }

    fn function_state(&mut self, event: &AsyncEvent) -> Arc<FunctionState> {
        let key = (event.owner.clone(), event.function_name().to_owned());
        if let Some(state) = self.functions.get(&key) {
            return Arc::clone(state);
        }
        let owner_calls = match self.functions.iter().find(|((owner, _), _)| *owner == event.owner) {
            Some((_, other)) => Arc::clone(&other.owner_calls),
            None => Arc::new(Semaphore::new(OWNER_CALLS_MAX)),
        };
        let state =
            FunctionState { calls: Semaphore::new(FUNCTION_CALLS_MAX), owner_calls, status: DeliveryStatus::default() };
        Arc::clone(self.functions.entry(key).or_insert(Arc::new(state)))
    }

    /// Frees the state of finished deliveries.
    pub(crate) fn remove_finished(&mut self, now: Instant) {
        while self.tasks.try_join_next().is_some() {}
        self.functions.retain(|_, state| Arc::strong_count(state) > 1 || state.status.error(now).is_some());
    }

    /// Returns the errors to report. Control nodes read the function's name from the start of each.
    pub(crate) fn errors(&self, now: Instant) -> Vec<String> {
        let Some(served) = self.clients.as_ref().and_then(|clients| clients.source.load()) else { return Vec::new() };
        let mut by_owner = HashMap::<_, Vec<_>>::new();
        for ((owner, name), state) in &self.functions {
            // The error ends with the function, and the next owner of the name must not see it.
            let view = served.snapshot.for_owner(owner);
            let is_current = view.is_some_and(|view| view.function_version(name, LATEST).is_some());
            let error = state.status.error(now).filter(|_| is_current);
            by_owner.entry(owner).or_default().extend(error.map(|error| format!("function {name}: {error}")));
        }
        // Owners take turns, so that one owner's errors do not hide another's.
        let mut errors = Vec::new();
        for mut own in by_owner.into_values() {
            own.sort();
            errors.extend(own.into_iter().enumerate());
        }
        errors.sort();
        errors.into_iter().take(ERRORS_MAX).map(|(_, error)| error).collect()
    }

    /// Stops all deliveries. They resume at the next start.
    pub(crate) async fn shutdown(&mut self) {
        self.tasks.shutdown().await;
    }
}
