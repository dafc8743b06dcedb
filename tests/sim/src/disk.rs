//! Simulates the sync latency of a node's disk.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

use crate::{circumstances::Sabotage, world::World};

/// A shared handle to one disk's latency model.
#[derive(Clone)]
pub(crate) struct Pace {
    world: World,
    slow_until: Arc<Mutex<Option<Instant>>>,
}

impl Pace {
    pub(crate) fn new(world: World) -> Self {
        Self { world, slow_until: Arc::default() }
    }

    /// Makes every sync take 200 to 900 ms, for the duration `time`.
    pub(crate) fn slow_for(&self, time: Duration) {
        *self.slow_until.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now() + time);
    }

    pub(crate) fn is_slow(&self) -> bool {
        let slow_until = *self.slow_until.lock().unwrap_or_else(PoisonError::into_inner);
        slow_until.is_some_and(|until| Instant::now() < until)
    }

    /// Returns the simulated latency of the next disk sync.
    pub(crate) fn sync(&self) -> Duration {
        let dice = self.world.dice();
        if self.is_slow() {
            return dice.time(&(Duration::from_millis(200)..=Duration::from_millis(900)));
        }
        dice.time(&self.world.circumstances().sync)
    }

    pub(crate) fn sabotage(&self) -> Sabotage {
        self.world.circumstances().sabotage
    }
}
