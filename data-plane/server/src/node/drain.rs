//! Drains a node, at an operator's request or on shutdown.
//!
//! Readiness fails first. The node keeps accepting connections and serving requests, and closes idle connections only
//! after the drain delay. An operator can cancel a drain. A drained node does not wait again when it stops.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use sluice_follow::{DrainState, NodeCommand};
use sluice_function::Backlog;
use sluice_pipeline::tally::CoreCounters;
use sluice_proto::admin::NodeHealth;
use sluice_websocket::WebSockets;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tracing::{info, warn};

use crate::traffic::{Lifecycle, handover::Handover};

/// How often to check whether all clients have disconnected.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The end of the drain timeout that is reserved for `$disconnect` routes, unless it exceeds a quarter of the timeout.
const DISCONNECT_RESERVE: Duration = Duration::from_secs(5);

/// Coordinates the draining of a node's client connections.
pub(crate) struct Drain {
    lifecycle: watch::Sender<Lifecycle>,
    /// How long load balancers get to notice that the node is not ready.
    delay: Duration,
    since: Mutex<Option<Instant>>,
    cores: Vec<Arc<CoreCounters>>,
    /// The pending asynchronous function invocations, and the timeout for finishing them at shutdown.
    events: Option<(Backlog, Duration)>,
    /// Set if a successor takes over the ports, with the timeout for long connections.
    handover: Option<(Arc<Handover>, Duration)>,
    /// The WebSocket connections, and the timeout for finishing them at shutdown.
    web_sockets: Option<(Arc<WebSockets>, Duration)>,
}

impl std::fmt::Debug for Drain {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Drain").field("lifecycle", &*self.lifecycle.borrow()).finish_non_exhaustive()
    }
}

impl Drain {
    pub(crate) fn new(lifecycle: watch::Sender<Lifecycle>, delay: Duration, cores: Vec<Arc<CoreCounters>>) -> Self {
        Self { lifecycle, delay, since: Mutex::default(), cores, events: None, handover: None, web_sockets: None }
    }

    /// Makes draining also wait for queued asynchronous function invocations. On shutdown, `limit` is the timeout for that wait.
    pub(crate) fn with_events(self, backlog: Option<Backlog>, limit: Duration) -> Self {
        Self { events: backlog.map(|backlog| (backlog, limit)), ..self }
    }

    /// Makes the node keep accepting connections for up to `limit` after the drain delay, while long connections and events finish.
    pub(crate) fn with_handover(self, handover: Option<Arc<Handover>>, limit: Duration) -> Self {
        Self { handover: handover.map(|handover| (handover, limit)), ..self }
    }

    /// Sets the connections that [`Self::cut_off_web_sockets`] closes before `limit` expires.
    pub(crate) fn with_web_sockets(self, web_sockets: Arc<WebSockets>, limit: Duration) -> Self {
        Self { web_sockets: Some((web_sockets, limit)), ..self }
    }

    /// Makes WebSocket connections give up their backlogs shortly before the drain timeout, so that they can still report the loss and run
    /// `$disconnect`. Start this when the shutdown begins.
    pub(crate) async fn cut_off_web_sockets(self: Arc<Self>) {
        let Some((web_sockets, limit)) = &self.web_sockets else { return };
        // The timeout counts from the end of the drain delay, with or without a handover.
        let _ = self.lifecycle.subscribe().wait_for(|now| *now >= Lifecycle::Emptying).await;
        let reserve = DISCONNECT_RESERVE.min(*limit / 4);
        sleep(limit.saturating_sub(reserve)).await;
        web_sockets.cut_off(reserve);
    }

    /// Waits for pending asynchronous function invocations to finish. The timeout is measured from the instant `closed`.
    pub(crate) async fn finish_events(&self, closed: Instant) {
        if let Some((backlog, limit)) = &self.events {
            // On a timeout, each unfinished event is logged when it is dropped.
            let _ = timeout(limit.saturating_sub(closed.elapsed()), backlog.emptied()).await;
        }
    }

    /// Publishes the number of pending asynchronous function invocations, which are lost if this node never returns.
    pub(crate) fn report_events(&self, health: &watch::Sender<NodeHealth>) {
        if let Some((backlog, _)) = &self.events {
            health.send_modify(|health| {
                health.pending_events = backlog.pending() as u64;
                health.functions_with_events = backlog.functions();
            });
        }
    }

    /// Starts or cancels draining as the cluster commands, and publishes the progress to `drain_state`. Cancel safe.
    pub(crate) async fn follow_orders(
        &self,
        mut orders: watch::Receiver<NodeCommand>,
        drain_state: watch::Sender<DrainState>,
    ) {
        loop {
            // A node that is leaving the cluster also drains before it stops.
            let drains = *orders.borrow_and_update() != NodeCommand::Serve;
            let doing = async {
                if drains {
                    self.begin();
                    drain_state.send_replace(DrainState::Draining);
                    self.until_empty().await;
                    drain_state.send_replace(DrainState::Drained);
                    info!("data node is drained");
                } else {
                    self.undo();
                    drain_state.send_replace(DrainState::Serving);
                }
                std::future::pending::<()>().await;
            };
            // Cancel safe: the next command continues from the current state.
            tokio::select! {
                () = doing => {}
                changed = orders.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Starts draining if necessary, waits for the rest of the drain delay, then signals the traffic threads to stop. Returns the instant
    /// from which the drain timeout counts.
    pub(crate) async fn close(&self) -> Instant {
        self.begin();
        sleep(self.remaining_delay()).await;
        let mut since = Instant::now();
        if let Some((handover, limit)) = &self.handover {
            self.lifecycle.send_modify(|now| *now = (*now).max(Lifecycle::Emptying));
            self.finish_events(since).await;
            if timeout(limit.saturating_sub(since.elapsed()), handover.long_connections_closed()).await.is_err() {
                warn!("the shutdown (drain) timeout expired; closing long connections");
                handover.set_overdue();
            }
            // Events that arrive from now on are stored for the successor, and must not keep it waiting.
            since = Instant::now().checked_sub(*limit).unwrap_or(since);
        }
        self.lifecycle.send_replace(Lifecycle::Closing);
        since
    }

    /// Like [`Self::close`], without any delay.
    pub(crate) fn close_now(&self) -> Instant {
        self.begin();
        self.lifecycle.send_replace(Lifecycle::Closing);
        Instant::now()
    }

    fn begin(&self) {
        let begun = self.lifecycle.send_if_modified(|now| {
            let begins = *now == Lifecycle::Serving;
            *now = (*now).max(Lifecycle::Draining);
            begins
        });
        if begun {
            *self.since() = Some(Instant::now());
            self.events.iter().for_each(|(backlog, _)| backlog.set_draining(true));
            info!(delay_s = self.delay.as_secs(), "data node is draining");
        }
    }

    fn undo(&self) {
        let undone = self.lifecycle.send_if_modified(|now| {
            let can = matches!(now, Lifecycle::Draining | Lifecycle::Emptying);
            if can {
                *now = Lifecycle::Serving;
            }
            can
        });
        if undone {
            *self.since() = None;
            self.events.iter().for_each(|(backlog, _)| backlog.set_draining(false));
            info!("drain canceled; data node is serving again");
        }
    }

    /// Waits for the drain delay, then until no client is connected and no asynchronous event is pending.
    async fn until_empty(&self) {
        sleep(self.remaining_delay()).await;
        self.lifecycle.send_if_modified(|now| {
            let empties = *now == Lifecycle::Draining;
            *now = (*now).max(Lifecycle::Emptying);
            empties
        });
        while self.connected() > 0 {
            sleep(POLL_INTERVAL).await;
        }
        if let Some((backlog, _)) = &self.events {
            backlog.emptied().await;
        }
    }

    /// The remaining drain delay.
    fn remaining_delay(&self) -> Duration {
        let since = self.since().unwrap_or_else(Instant::now);
        self.delay.saturating_sub(since.elapsed())
    }

    fn connected(&self) -> u64 {
        // Read `closed` first, so that a race can only overcount.
        self.cores
            .iter()
            .map(|core| {
                let closed = core.closed.get();
                core.accepted.get().saturating_sub(closed)
            })
            .sum()
    }

    fn since(&self) -> std::sync::MutexGuard<'_, Option<Instant>> {
        self.since.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drain(delay: Duration) -> (Arc<Drain>, watch::Receiver<Lifecycle>, Arc<CoreCounters>) {
        let (lifecycle, watched) = watch::channel(Lifecycle::Serving);
        let core = Arc::new(CoreCounters::default());
        (Arc::new(Drain::new(lifecycle, delay, vec![core.clone()])), watched, core)
    }

    async fn wait_for_state(drain_state: &mut watch::Receiver<DrainState>, expected: DrainState) {
        let reached = tokio::time::timeout(Duration::from_secs(10), drain_state.wait_for(|now| *now == expected));
        reached.await.expect("it stands so in time").unwrap();
    }

    #[tokio::test]
    async fn a_node_is_drained_after_its_clients_disconnect_and_resumes_on_command() {
        let (drain, lifecycle, core) = drain(Duration::from_millis(20));
        let (order, orders) = watch::channel(NodeCommand::Serve);
        let (drain_state, mut states) = watch::channel(DrainState::Serving);
        let follower = drain.clone();
        let follower = tokio::spawn(async move { follower.follow_orders(orders, drain_state).await });
        core.accepted.add(1);
        order.send_replace(NodeCommand::Drain);
        wait_for_state(&mut states, DrainState::Draining).await;
        let mut watched = lifecycle.clone();
        watched.wait_for(|now| *now == Lifecycle::Emptying).await.unwrap();
        assert_eq!(*states.borrow(), DrainState::Draining, "a client is there still");
        core.closed.add(1);
        wait_for_state(&mut states, DrainState::Drained).await;
        order.send_replace(NodeCommand::Serve);
        wait_for_state(&mut states, DrainState::Serving).await;
        assert_eq!(*lifecycle.borrow(), Lifecycle::Serving);
        follower.abort();
    }

    #[tokio::test]
    async fn shutdown_does_not_repeat_an_elapsed_drain_delay() {
        let (drain, lifecycle, _) = drain(Duration::from_secs(3_600));
        drain.begin();
        *drain.since() = Instant::now().checked_sub(Duration::from_secs(3_600));
        tokio::time::timeout(Duration::from_secs(10), drain.close()).await.expect("its time is over");
        assert_eq!(*lifecycle.borrow(), Lifecycle::Closing);
        drain.undo();
        assert_eq!(*lifecycle.borrow(), Lifecycle::Closing, "what closes does not serve again");
    }
}
