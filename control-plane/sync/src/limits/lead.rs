//! The coordinator: one task, which works while this node leads.
//!
//! INVARIANT: nothing is said unless a quorum has confirmed this leader so lately that none of them has elected another.

use std::{collections::HashMap, time::Duration};

use sluice_limit::{Node, timing::SHARE_EVERY};
use sluice_proto::limit::{FromCoordinator, Welcome, Words, from_coordinator};
use tokio::{
    sync::mpsc,
    time::{Instant, MissedTickBehavior, interval},
};
use tracing::{debug, info};

use super::{Event, Outgoing, Turn, term::Term};
use crate::source::Source;

/// Between two looks for data nodes that were taken out of the cluster.
const RELEASE_EVERY: Duration = Duration::from_secs(1);

/// Until it is dropped, which it may be at any time.
pub(super) async fn run<S: Source>(source: S, mut events: mpsc::Receiver<Event>) {
    let began = Instant::now();
    let mut leadership = source.leadership();
    // Of the leader before.
    let mut previous = 0;
    loop {
        let now = *leadership.borrow_and_update();
        if now.this {
            info!(term = now.term, "this node now coordinates cluster-wide limits");
            let mut coordinator = Coordinator::begin(&source, (previous, now.term), began);
            // Cancel-safe: what the coordinator had in hand ends with its term.
            tokio::select! {
                () = coordinator.run(&mut events) => return,
                _ = leadership.wait_for(|later| !later.this || later.term != now.term) => {}
            }
            previous = now.term;
            continue;
        }
        if now.leader.is_some() {
            previous = now.term;
        }
        // Who comes too late is not answered, and tries the next node.
        tokio::select! {
            event = events.recv() => if event.is_none() { return },
            changed = leadership.changed() => if changed.is_err() { return },
        }
    }
}

struct Coordinator<'s, S> {
    source: &'s S,
    number: u64,
    term: Term,
    streams: HashMap<Node, Outgoing>,
    began: Instant,
}

impl<'s, S: Source> Coordinator<'s, S> {
    fn begin(source: &'s S, (previous, number): (u64, u64), began: Instant) -> Self {
        let joined = source.view().nodes().into_iter().filter(|node| node.role == "data").map(|node| node.id);
        let term = Term::begin(began.elapsed().as_secs_f64(), previous, joined.collect());
        Self { source, number, term, streams: HashMap::new(), began }
    }

    /// Ends when no stream can begin any more.
    async fn run(&mut self, events: &mut mpsc::Receiver<Event>) {
        let mut looks = interval(Duration::from_secs_f64(SHARE_EVERY));
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut releases = interval(RELEASE_EVERY);
        releases.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            // All branches are cancel-safe.
            tokio::select! {
                event = events.recv() => match event {
                    Some(event) => self.take(event),
                    None => return,
                },
                _ = looks.tick() => self.look(),
                _ = releases.tick() => {
                    let view = self.source.view();
                    self.term.release(|node_id| view.is_removed(node_id));
                }
            }
        }
    }

    fn now(&self) -> f64 {
        self.began.elapsed().as_secs_f64()
    }

    fn take(&mut self, event: Event) {
        let now = self.now();
        match event {
            // Whose stream ends here begins another one, here or elsewhere, and says all again.
            Event::Joined { .. } if !self.source.leads_for_sure() => {}
            Event::Joined { node_id, hello, out, number } => {
                debug!(node_id, "data node connected to the limit coordinator");
                let Some(node) = self.term.joined(now, node_id, hello) else { return };
                let welcome = Welcome { term: self.number, members: self.term.members() };
                let welcome = from_coordinator::Kind::Welcome(welcome);
                // A stream that has ended is found out with the next word.
                let _ = out.try_send((Ok(FromCoordinator { kind: Some(welcome) }), None));
                self.streams.insert(node, out);
                let _ = number.send(node);
            }
            Event::Asked { limits, held } => {
                // Who asked may have gone.
                let _ = held.send(limits.into_iter().map(|limit| self.term.held(now, limit)).collect());
            }
            Event::Said { node, batch, turn } => {
                let words = if self.source.leads_for_sure() { self.term.said(now, node, batch) } else { None };
                match words {
                    Some(words) => self.send(now, node, Words { words, ..Words::default() }, Some(turn)),
                    None => drop(self.streams.remove(&node)),
                }
            }
        }
    }

    fn look(&mut self) {
        if !self.source.leads_for_sure() {
            return;
        }
        let now = self.now();
        for (node, words) in self.term.look(now) {
            self.send(now, node, words, None);
        }
        if let Some(members) = self.term.changed_members() {
            let all: Vec<Node> = self.streams.keys().copied().collect();
            for node in all {
                self.send(now, node, Words { members: members.clone(), ..Words::default() }, None);
            }
        }
    }

    fn send(&mut self, now: f64, node: Node, words: Words, turn: Option<Turn>) {
        let Some(out) = self.streams.get(&node) else { return };
        let words = Words { sent: now, nodes: self.term.nodes(), ..words };
        let kind = Some(from_coordinator::Kind::Words(words));
        // One that does not read is as good as gone: its stream ends, and it begins another.
        if out.try_send((Ok(FromCoordinator { kind }), turn)).is_err() {
            self.streams.remove(&node);
        }
    }
}
