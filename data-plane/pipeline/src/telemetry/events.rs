//! What is counted of requests elsewhere than on their core: an event for each that has ended.
//!
//! Promise: an event costs a few dozen instructions, no lock and no allocation. A core fills a buffer of its own, in which each series
//! is named once, hands whole batches over, and waits for nobody. Absent: sums (`sluice-report`), and what Prometheus reads (`tally`).

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use sluice_compile::{CompiledMethod, KeyId};
use sluice_integrate::TargetCalls;

use crate::telemetry::batch_index::Place;
use crate::telemetry::counters::{CacheResult, StageName, ThrottledBy};

/// Events of a batch that is handed over before its time.
const BATCH_EVENTS: usize = 512;

/// A request that has ended.
#[derive(Debug, Clone, Copy)]
pub struct Event {
    /// The place of its series in [`Events::series`].
    pub series: u32,
    /// Whether the canary of its stage served it.
    pub is_canary: bool,
    /// Of its answer; `None`: its client was gone before there was one.
    pub status: Option<StatusCode>,
    /// Which limit refused it.
    pub throttled: Option<ThrottledBy>,
    /// Whether it was answered from the cache of its stage; `None`: that has no answers of its method.
    pub looked_up: Option<CacheResult>,
    /// The API key that let it in.
    pub key_id: Option<KeyId>,
    /// From the arrival of its head to the last byte of its answer.
    pub latency: Duration,
    /// From the call of its integration to the head of that one's answer.
    pub integration_latency: Option<Duration>,
}

/// What a request has reached.
#[derive(Debug, Clone, Default)]
pub struct Series {
    /// `None`: no stage.
    pub stage: Option<StageName>,
    /// `None`: no method.
    pub method: Option<Arc<CompiledMethod>>,
}

/// Requests that have ended on one core.
#[derive(Debug, Default)]
pub struct Events {
    /// In the order in which they have ended.
    pub events: Vec<Event>,
    /// What they have reached.
    pub series: Vec<Series>,
    /// What was seen of the targets of VPC links meanwhile, each once a second.
    pub targets: Vec<TargetCalls>,
}

/// Where the events of all cores go.
pub trait EventSink: Send + Sync {
    /// Takes a batch, or counts it as lost. It is called on traffic cores, and must not wait.
    fn take(&self, events: Events);
}

/// A method of a stage, as a core counts it.
#[derive(Debug)]
pub(crate) struct MethodSeat {
    method: Arc<CompiledMethod>,
    place: Place,
}

impl MethodSeat {
    pub(crate) fn new(method: &Arc<CompiledMethod>) -> Self {
        Self { method: Arc::clone(method), place: Place::default() }
    }
}

/// What a request has reached, by whose place its series is found.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Reached<'a> {
    Nothing,
    Stage(&'a StageName, &'a Place),
    Method(&'a StageName, &'a MethodSeat),
}

/// The events of one core.
pub(crate) struct EventLog {
    sink: Arc<dyn EventSink>,
    /// From 1 on.
    number: Cell<u64>,
    batch: RefCell<Events>,
    nothing: Place,
}

impl EventLog {
    pub(crate) fn new(sink: Arc<dyn EventSink>) -> Self {
        Self { sink, number: Cell::new(1), batch: RefCell::default(), nothing: Place::default() }
    }

    /// Notes a request that has ended; its series is put in.
    pub(crate) fn note(&self, reached: Reached<'_>, event: Event) {
        let mut batch = self.batch.borrow_mut();
        let Events { events, series, .. } = &mut *batch;
        if events.is_empty() {
            events.reserve_exact(BATCH_EVENTS);
        }
        let place = match reached {
            Reached::Nothing => &self.nothing,
            Reached::Stage(_, place) => place,
            Reached::Method(_, seat) => &seat.place,
        };
        let at = place.within(self.number.get(), series, || match reached {
            Reached::Nothing => Series::default(),
            Reached::Stage(stage, _) => Series { stage: Some(stage.clone()), method: None },
            Reached::Method(stage, seat) => {
                Series { stage: Some(stage.clone()), method: Some(Arc::clone(&seat.method)) }
            }
        });
        events.push(Event { series: at, ..event });
        let is_full = events.len() >= BATCH_EVENTS;
        drop(batch);
        if is_full {
            self.hand_over();
        }
    }

    /// Notes what was seen of the targets of VPC links.
    pub(crate) fn note_targets(&self, targets: Vec<TargetCalls>) {
        self.batch.borrow_mut().targets.extend(targets);
    }

    /// Hands over what there is.
    pub(crate) fn hand_over(&self) {
        let batch = self.batch.take();
        if !batch.events.is_empty() || !batch.targets.is_empty() {
            self.number.set(self.number.get() + 1);
            self.sink.take(batch);
        }
    }
}

impl Drop for EventLog {
    fn drop(&mut self) {
        self.hand_over();
    }
}
