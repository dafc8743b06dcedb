//! A node's part of a mapping's maximum concurrency. A permit covers one batch, from its `ReceiveMessage` call to its deletion.
//!
//! Only the leader changes the number of granted permits, so a node retains them while the control plane is down.

use sluice_proto::limit::QueuePermitClaim;
use tokio::sync::watch;

/// The permits that a poller needs besides those in use.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum Demand {
    #[default]
    None,
    /// One, to watch an empty queue.
    One,
    /// Enough to double the concurrency.
    Backlog,
}

#[derive(Debug, Default)]
struct State {
    limit: Option<u32>,
    /// `None` until the leader has decided on a request.
    granted: Option<u32>,
    in_use: u32,
    demand: Demand,
}

impl State {
    fn is_available(&self) -> bool {
        self.limit.is_none_or(|limit| self.in_use < self.granted.unwrap_or(0).min(limit))
    }
}

/// The permits of one mapping. Without a limit, they are only counted.
#[derive(Debug, Default)]
pub(super) struct Permits(watch::Sender<State>);

/// A permit that is in use until it is dropped.
#[derive(Debug)]
pub(super) struct Permit(watch::Sender<State>);

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.send_modify(|state| state.in_use -= 1);
    }
}

impl Permits {
    pub(super) fn set_limit(&self, limit: Option<u32>) {
        self.0.send_modify(|state| (state.limit, state.granted) = (limit, limit.and(state.granted)));
    }

    pub(super) fn set_demand(&self, demand: Demand) {
        self.0.send_modify(|state| state.demand = demand);
    }

    pub(super) fn set_granted(&self, granted: Option<u32>) {
        self.0.send_modify(|state| state.granted = granted);
    }

    pub(super) fn assume_one_if_undecided(&self) {
        self.0.send_modify(|state| state.granted = state.granted.or(Some(1)));
    }

    pub(super) fn try_acquire(&self) -> Option<Permit> {
        let is_acquired = self.0.send_if_modified(|state| {
            let is_available = state.is_available();
            state.in_use += u32::from(is_available);
            is_available
        });
        is_acquired.then(|| Permit(self.0.clone()))
    }

    /// Waits until a permit is free. Cancel safe.
    pub(super) async fn available(&self) {
        drop(self.0.subscribe().wait_for(State::is_available).await);
    }

    pub(super) fn is_refused(&self) -> bool {
        self.0.borrow().granted == Some(0)
    }

    pub(super) fn is_in_use(&self) -> bool {
        self.0.borrow().in_use > 0
    }

    /// Returns the report for the leader, or `None` if the mapping has no limit.
    pub(super) fn claim(&self) -> Option<QueuePermitClaim> {
        let State { limit, granted, in_use, demand } = *self.0.borrow();
        let further = match demand {
            Demand::None => 0,
            Demand::One => 1,
            Demand::Backlog => in_use + 2,
        };
        Some(QueuePermitClaim { limit: limit?, held: in_use.max(granted.unwrap_or(0)), requested: in_use + further })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_uses_only_granted_permits_and_reports_those_still_in_use() {
        let permits = Permits::default();
        permits.set_limit(Some(3));
        assert!(permits.try_acquire().is_none());
        permits.set_granted(Some(2));
        let running: Vec<_> = std::iter::from_fn(|| permits.try_acquire()).take(9).collect();
        permits.set_granted(Some(0));
        assert_eq!(permits.claim(), Some(QueuePermitClaim { limit: 3, held: 2, requested: 2 }));
        drop(running);
        permits.assume_one_if_undecided();
        assert!(permits.try_acquire().is_none(), "a refusal outlasts the leader");
        permits.set_granted(None);
        permits.assume_one_if_undecided();
        assert!(permits.try_acquire().is_some());
    }
}
