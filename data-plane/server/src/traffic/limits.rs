//! Rate limits and quotas: enforced across the cluster, or locally on a standalone node.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use sluice_compile::{KeyUsage, Throttle};
use sluice_follow::{CorePurses, Counted, Purses, Taken};
use sluice_limit::Shortage;
use sluice_pipeline::limits::{Buckets, CoreLimits, Demands, Limits, Taking, Throttled};

/// The limits of a node.
#[derive(Debug, Clone)]
pub(crate) enum NodeLimits {
    /// Those of its cluster.
    Cluster {
        /// What decides.
        purses: Arc<Purses>,
        /// What this node lets in, as if nobody else did: for clients that are told what is left.
        seen: Arc<Buckets>,
    },
    /// Its own.
    Alone(Arc<Buckets>),
}

impl NodeLimits {
    /// One core's way to them.
    pub(crate) fn of_core(&self) -> Box<dyn Limits> {
        match self {
            Self::Cluster { purses, seen } => {
                let (purses, seen) = (CorePurses::new(Arc::clone(purses)), CoreLimits::new(Arc::clone(seen)));
                Box::new(OfCluster { purses, seen })
            }
            Self::Alone(buckets) => Box::new(CoreLimits::new(Arc::clone(buckets))),
        }
    }

    /// How many there are in memory.
    pub(crate) fn count(&self) -> usize {
        match self {
            Self::Cluster { purses, .. } => purses.count(),
            Self::Alone(buckets) => buckets.count(),
        }
    }

    /// Requests that were refused because there are too many.
    pub(crate) fn refused(&self) -> u64 {
        match self {
            Self::Cluster { purses, .. } => purses.refused(),
            Self::Alone(buckets) => buckets.refused(),
        }
    }
}

/// One core's way to the limits of the cluster.
struct OfCluster {
    purses: CorePurses,
    seen: CoreLimits,
}

impl Limits for OfCluster {
    fn take(&self, now: Instant, demands: &Demands) -> Taking<'_> {
        for (at, demand) in demands.iter().enumerate() {
            match self.purses.take(now, demand) {
                Taken::Yes => {}
                Taken::No => return Taking::Done(Err(self.refused(demands, at, demand))),
                Taken::Waits(waiting) => {
                    let demands = *demands;
                    return Taking::Waits(Box::pin(async move {
                        let mut taken = waiting.taken().await;
                        for (at, demand) in demands.iter().enumerate().skip(at) {
                            if !taken {
                                return Err(self.refused(&demands, at, demand));
                            }
                            let Some(next) = demands.iter().nth(at + 1) else { break };
                            taken = match self.purses.take(Instant::now(), next) {
                                Taken::Yes => true,
                                Taken::No => false,
                                Taken::Waits(waiting) => waiting.taken().await,
                            };
                        }
                        Ok(())
                    }));
                }
            }
        }
        Taking::Done(Ok(()))
    }

    fn give_back(&self, demands: &Demands) {
        let now = Instant::now();
        demands.iter().for_each(|demand| self.purses.give_back(now, demand));
    }

    fn left(&self, now: Instant, demand: &Throttle) -> Option<u64> {
        // A no changes nothing: the cluster has let the request in.
        drop(self.seen.take(now, &Demands::new(Some(*demand), None)));
        self.seen.left(now, demand)
    }

    fn next_in(&self, now: Instant, demand: &Throttle) -> Option<Duration> {
        self.purses.next_in(now, demand)
    }

    fn count(&self, now: Instant, usage: &KeyUsage<'_>) -> Taking<'_, Shortage> {
        match self.purses.count(now, usage) {
            Counted::Yes => Taking::Done(Ok(())),
            Counted::No(shortage) => Taking::Done(Err(shortage)),
            Counted::Waits(waiting) => Taking::Waits(Box::pin(waiting.counted())),
        }
    }

    fn forget_quiet(&self) {
        self.purses.forget_quiet();
    }
}

impl OfCluster {
    /// Gives back what was taken before the one that refuses.
    fn refused(&self, demands: &Demands, at: usize, demand: &Throttle) -> Throttled {
        let now = Instant::now();
        demands.iter().take(at).for_each(|taken| self.purses.give_back(now, taken));
        Throttled(demand.id)
    }
}
