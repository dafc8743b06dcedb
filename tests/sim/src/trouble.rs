//! Random fault injection.

use std::{sync::Arc, time::Duration};

use openraft::ServerState;
use tokio::time::{Instant, sleep};

use crate::{
    control::{Control, node},
    data::DataNode,
    event::Event,
    fault::{self, Fault, Target},
    network::Party,
    raft::members::metrics_of,
    world::World,
};

/// A kind of injected fault.
#[derive(Debug, Clone, Copy)]
enum Kind {
    Crash,
    CrashAll,
    Isolate,
    Split,
    OneWay,
    SlowDisk,
    ClockJump,
    Snapshot,
    Transfer,
    Join,
    CrashData,
    CutData,
    ScaleDown,
    Stall,
    SlowLink,
}

/// The faults to draw from. Repeated entries are proportionally more likely.
const KINDS: [Kind; 28] = [
    Kind::Crash,
    Kind::Crash,
    Kind::Crash,
    Kind::CrashAll,
    Kind::Isolate,
    Kind::Isolate,
    Kind::Split,
    Kind::OneWay,
    Kind::OneWay,
    Kind::SlowDisk,
    Kind::ClockJump,
    Kind::Snapshot,
    Kind::Transfer,
    Kind::Transfer,
    Kind::Join,
    Kind::Join,
    Kind::CrashData,
    Kind::CrashData,
    Kind::CrashData,
    Kind::CutData,
    Kind::CutData,
    Kind::CutData,
    Kind::ScaleDown,
    Kind::Stall,
    Kind::Stall,
    Kind::SlowLink,
    Kind::SlowLink,
    Kind::SlowLink,
];

/// The range of fault durations.
const LASTS: std::ops::RangeInclusive<Duration> = Duration::from_millis(50)..=Duration::from_secs(6);
/// The maximum injected wall clock skew, in either direction. It is small enough that the request IDs used to deduplicate retries do not
/// expire.
const JUMP_MAX_MS: u64 = 120_000;

/// The fault injector.
pub(crate) struct Trouble {
    world: World,
    controls: Vec<Arc<Control>>,
}

impl Trouble {
    pub(crate) fn new(world: World, controls: Vec<Arc<Control>>) -> Self {
        Self { world, controls }
    }

    /// Injects random faults up to the deadline `until`.
    pub(crate) async fn run(&self, until: Instant) {
        loop {
            let calm = self.world.dice().time(&self.world.circumstances().calm);
            sleep(calm.min(until - Instant::now())).await;
            if Instant::now() >= until {
                return;
            }
            if let Some(kind) = self.world.dice().one(&KINDS) {
                self.make(*kind, until).await;
            }
        }
    }

    async fn make(&self, kind: Kind, end: Instant) {
        let Some(control) = self.world.dice().one(&self.controls).cloned() else { return };
        let dice = self.world.dice();
        let control_node = Target::Control(control.raft_id());
        let data_node = Target::Data(dice.number(1..=self.world.circumstances().data_nodes.max(1)));
        let targets = [Target::Leader, control_node, Target::AllControl, data_node, data_node, Target::AllData];
        let any_target = *dice.one(&targets).unwrap_or(&Target::Leader);
        let crash = || if dice.chance(500) { Fault::PowerCut } else { Fault::Kill };
        let briefly = |target, fault| self.inject(target, fault, end.min(Instant::now() + dice.time(&LASTS)));
        match kind {
            Kind::Crash => briefly(control_node, crash()),
            Kind::CrashAll => {
                self.controls.iter().for_each(|control| briefly(Target::Control(control.raft_id()), crash()))
            }
            Kind::Isolate => self.isolate(&control),
            Kind::Split => self.split(),
            Kind::OneWay => self.one_way(&control),
            Kind::SlowDisk => {
                let faults = [Fault::SlowDisk, Fault::SlowDisk, Fault::HungSyncs, Fault::HungDisk, Fault::Freeze];
                briefly(control_node, *dice.one(&faults).unwrap_or(&Fault::SlowDisk));
            }
            Kind::ClockJump => self.clock_jump(&control),
            Kind::Snapshot => {
                if let Some(running) = self.world.control(control.raft_id()) {
                    self.saw(format!("c{} takes a snapshot", control.raft_id()));
                    // This fails only if Raft has stopped.
                    let _ = running.core.trigger().snapshot().await;
                }
            }
            Kind::Transfer => transfer(&self.world, &control).await,
            Kind::Join => self.join(),
            Kind::CrashData => briefly(data_node, crash()),
            Kind::CutData => self.cut_data(),
            Kind::ScaleDown => self.inject(data_node, if dice.chance(500) { Fault::Stop } else { crash() }, end),
            Kind::Stall => {
                briefly(any_target, Fault::Stalls { ms: dice.number(100..=2_500), gap_ms: dice.number(50..=1_000) })
            }
            Kind::SlowLink => self.inject(any_target, Fault::SlowLink { round_trip_ms: dice.number(120..=500) }, end),
        }
    }

    fn saw(&self, what: String) {
        self.world.saw(&Event::Trouble(what));
    }

    fn inject(&self, target: Target, fault: Fault, until: Instant) {
        fault::inject(&self.world, &self.controls, target, fault, until);
    }

    fn isolate(&self, control: &Control) {
        self.saw(format!("c{} is cut off", control.raft_id()));
        for other in self.others(control) {
            self.cut(Party::Control(control.raft_id()), other);
            self.cut(other, Party::Control(control.raft_id()));
        }
        self.heal_later();
    }

    fn split(&self) {
        let (here, there): (Vec<_>, Vec<_>) =
            self.controls.iter().map(|control| control.raft_id()).partition(|_| self.world.dice().chance(500));
        self.saw(format!("{here:?} and {there:?} are cut off from each other"));
        for one in &here {
            for other in &there {
                self.cut(Party::Control(*one), Party::Control(*other));
                self.cut(Party::Control(*other), Party::Control(*one));
            }
        }
        self.heal_later();
    }

    /// Drops either the incoming or the outgoing peer traffic of a control node.
    fn one_way(&self, control: &Control) {
        let is_deaf = self.world.dice().chance(500);
        self.saw(format!("c{} {}", control.raft_id(), if is_deaf { "hears nothing" } else { "is not heard" }));
        for other in self.others(control) {
            let this = Party::Control(control.raft_id());
            if is_deaf { self.cut(other, this) } else { self.cut(this, other) }
        }
        self.heal_later();
    }

    fn others(&self, control: &Control) -> Vec<Party> {
        let others = self.controls.iter().map(|other| other.raft_id()).filter(|id| *id != control.raft_id());
        others.map(Party::Control).collect()
    }

    fn cut(&self, from: Party, to: Party) {
        self.world.network().cut(from, to);
    }

    /// Partitions a random data node from some control nodes, in one or both directions.
    fn cut_data(&self) {
        let nodes = self.world.data_nodes();
        let dice = self.world.dice();
        let Some(node) = dice.one(&nodes) else { return };
        let cut: Vec<u64> =
            self.controls.iter().map(|control| control.raft_id()).filter(|_| dice.chance(600)).collect();
        let (to, from) = *dice.one(&[(true, true), (true, false), (false, true)]).unwrap_or(&(true, true));
        let ways = match (to, from) {
            (true, true) => "does not reach, nor hear,",
            (true, false) => "does not reach",
            _ => "does not hear",
        };
        self.saw(format!("{} {ways} control nodes {cut:?}", node.node_id()));
        for control in cut.into_iter().map(Party::Control) {
            if to {
                self.cut(node.party(), control);
            }
            if from {
                self.cut(control, node.party());
            }
        }
        self.heal_later();
    }

    /// Removes all partitions after a random delay, including those from other faults.
    fn heal_later(&self) {
        let world = self.world.clone();
        let after = self.world.dice().time(&LASTS);
        tokio::spawn(async move {
            sleep(after).await;
            world.saw(&Event::Trouble("the network is mended".to_owned()));
            world.network().heal();
        });
    }

    fn clock_jump(&self, control: &Control) {
        let dice = self.world.dice();
        let by = i64::try_from(dice.number(0..=2 * JUMP_MAX_MS)).unwrap_or_default();
        let by = by - i64::try_from(JUMP_MAX_MS).unwrap_or_default();
        self.saw(format!("the wall clock of c{} is off by {by} ms", control.raft_id()));
        control.set_clock(by);
    }

    /// Adds a control node that is not yet a member as a learner.
    fn join(&self) {
        join_late(&self.world, &self.controls);
    }
}

/// Starts a control node unless it is running. A failure to start from its disk is an invariant violation.
pub(crate) async fn start(world: &World, control: &Control) {
    if control.is_running() {
        return;
    }
    world.saw(&Event::Trouble(format!("c{} starts", control.raft_id())));
    if let Err(error) = control.start().await {
        world.saw(&Event::NotHealed(format!("c{} does not start: {error:#}", control.raft_id())));
    }
}

/// Starts a data node that is not running.
pub(crate) fn start_data(world: &World, node: &Arc<DataNode>) {
    if node.is_running() || node.is_retired() {
        return;
    }
    world.saw(&Event::Trouble(format!("{} starts", node.node_id())));
    if let Err(error) = node.start() {
        world.saw(&Event::NotHealed(format!("{} does not start: {error:#}", node.node_id())));
    }
}

/// Asks the leader, if there is one, to add the first node that is not a member yet.
pub(crate) fn join_late(world: &World, controls: &[Arc<Control>]) {
    let leads = world.running().into_iter().find(|running| running.leadership.borrow().this);
    let Some(leader) = leads else { return };
    let metrics = metrics_of(&leader.core);
    let is_member = |id: u64| metrics.membership_config.nodes().any(|(member, _)| *member == id);
    let late = controls.iter().map(|control| control.raft_id()).find(|id| !is_member(*id));
    if let Some(late) = late.filter(|_| metrics.state == ServerState::Leader) {
        world.saw(&Event::Trouble(format!("c{late} joins")));
        tokio::spawn(async move { leader.core.add_learner(late, node(late), false).await });
    }
}

/// Asks the leader to hand over to `to`, if that is another voter.
pub(crate) async fn transfer(world: &World, to: &Control) {
    let leads = world.running().into_iter().find(|running| running.leadership.borrow().this);
    let Some(leader) = leads else { return };
    let is_voter = metrics_of(&leader.core).membership_config.voter_ids().any(|id| id == to.raft_id());
    if is_voter && leader.raft_id != to.raft_id() {
        world.saw(&Event::Trouble(format!("c{} is to hand over to c{}", leader.raft_id, to.raft_id())));
        // This fails only if Raft has stopped, in which case the node is no longer the leader.
        let _ = leader.core.trigger().transfer_leader(to.raft_id()).await;
    }
}
