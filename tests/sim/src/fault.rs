//! The faults that a script or the random injector can start.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    control::Control, disk::DiskFault, event::Event, fleet, life::Crash, network::Party, trouble, world::World,
};

/// The nodes that a fault affects. Numbers start at 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Target {
    /// The control node that is the leader when the fault starts.
    Leader,
    /// One control node.
    Control(u64),
    /// All control nodes.
    AllControl,
    /// One data node.
    Data(u64),
    /// All data nodes.
    AllData,
}

/// A fault of a node or of its link. A node that is down starts again when the fault ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// The process dies, and its host closes its connections.
    Kill,
    /// The host disappears without closing any connection.
    PowerCut,
    /// A data node stops normally, as when a fleet scales down. A control node is killed.
    Stop,
    /// All messages are dropped.
    Partition,
    /// All messages are delayed until the fault ends.
    Pause,
    /// The link stalls repeatedly.
    Stalls {
        /// The length of each stall, in milliseconds.
        ms: u64,
        /// The time between two stalls, in milliseconds.
        gap_ms: u64,
    },
    /// The link is slow.
    SlowLink {
        /// The round trip to every other node, in milliseconds.
        round_trip_ms: u64,
    },
    /// A control node's syncs take 200 to 900 ms.
    SlowDisk,
    /// A control node's syncs take seconds.
    VerySlowDisk {
        /// The longest sync, in milliseconds. The shortest takes half as long.
        sync_ms: u64,
    },
    /// A control node's syncs do not finish.
    HungSyncs,
    /// A control node can write neither its log nor its state, as on a frozen file system.
    HungDisk,
    /// A control node's process is suspended, so that neither its messages nor its writes advance.
    Freeze,
    /// The node's messages arrive, but each message to it fails at once, as behind a firewall that rejects it.
    Deaf,
    /// A data node's messages to and from the control nodes are dropped. It still reaches other data nodes.
    BlockedPort,
    /// A second machine starts from a copy of a data node's directory. This fault does not end.
    Copy,
    /// An operator removes a data node without draining it. This fault does not end.
    Remove,
    /// An operator restores the current configuration. Use it with [`Target::Leader`].
    Restore,
    /// An operator transfers the leadership to another control node. Use it with [`Target::Leader`].
    HandOver,
}

/// Starts a fault that ends at the time `until`.
pub(crate) fn inject(world: &World, controls: &[Arc<Control>], target: Target, fault: Fault, until: Instant) {
    for party in parties(world, controls, target) {
        world.saw(&Event::Trouble(format!("{party}: {fault:?} for {:?}", until - Instant::now())));
        tokio::spawn(affect(world.clone(), controls.to_vec(), party, fault, until));
    }
}

fn parties(world: &World, controls: &[Arc<Control>], target: Target) -> Vec<Party> {
    match target {
        Target::Leader => world.leader().map(|leader| Party::Control(leader.raft_id)).into_iter().collect(),
        Target::Control(raft_id) => vec![Party::Control(raft_id)],
        Target::AllControl => controls.iter().map(|control| Party::Control(control.raft_id())).collect(),
        Target::Data(number) => vec![Party::Data(number)],
        Target::AllData => world.data_nodes().iter().map(|node| node.party()).collect(),
    }
}

async fn affect(world: World, controls: Vec<Arc<Control>>, party: Party, fault: Fault, until: Instant) {
    let network = world.network();
    let control = controls.iter().find(|control| Party::Control(control.raft_id()) == party);
    let data_node = world.data_nodes().into_iter().find(|node| node.party() == party);
    let affect_disk = |fault| {
        if let Some(control) = control {
            control.pace().inject(fault, until);
        }
    };
    match fault {
        Fault::Kill | Fault::PowerCut | Fault::Stop => {
            let crash = if fault == Fault::PowerCut { Crash::PowerCut } else { Crash::Killed };
            if let Some(control) = control.filter(|control| control.is_running()) {
                control.crash(crash);
                sleep_until(until).await;
                trouble::start(&world, control).await;
            }
            if let Some(node) = data_node.filter(|node| node.is_running()) {
                let result = if fault == Fault::Stop { node.stop().await } else { node.crash(crash) };
                if let Err(error) = result {
                    world.saw(&Event::NotHealed(format!("{party} has no directory to start on: {error:#}")));
                }
                sleep_until(until).await;
                trouble::start_data(&world, &node);
            }
        }
        Fault::Partition | Fault::BlockedPort => {
            let mut others = parties(&world, &controls, Target::AllControl);
            if fault == Fault::Partition {
                others.extend(parties(&world, &controls, Target::AllData));
            }
            for other in others.into_iter().filter(|other| *other != party) {
                network.cut(party, other);
                network.cut(other, party);
            }
            sleep_until(until).await;
            network.reconnect(party);
        }
        Fault::Copy => {
            if let Some(Err(error)) = data_node.map(|node| node.start_copy()) {
                world.saw(&Event::NotHealed(format!("a copy of {party} does not start: {error:#}")));
            }
        }
        Fault::Remove => {
            if let Some(node) = data_node {
                fleet::remove(&world, &node.node_id()).await;
            }
        }
        Fault::Restore => fleet::restore(&world).await,
        Fault::HandOver => {
            if let Some(successor) = controls.iter().find(|other| Party::Control(other.raft_id()) != party) {
                trouble::transfer(&world, successor).await;
            }
        }
        Fault::Pause => network.stall(party, until),
        Fault::Stalls { ms, gap_ms } => {
            while Instant::now() < until {
                network.stall(party, until.min(Instant::now() + Duration::from_millis(ms)));
                sleep(Duration::from_millis(ms + gap_ms)).await;
            }
        }
        Fault::SlowLink { round_trip_ms } => network.slow_down(party, Duration::from_millis(round_trip_ms), until),
        Fault::SlowDisk => affect_disk(DiskFault::Slow(Duration::from_millis(200)..=Duration::from_millis(900))),
        Fault::VerySlowDisk { sync_ms } => {
            affect_disk(DiskFault::Slow(Duration::from_millis(sync_ms / 2)..=Duration::from_millis(sync_ms)));
        }
        Fault::HungSyncs => affect_disk(DiskFault::HungSyncs),
        Fault::HungDisk => affect_disk(DiskFault::HungWrites),
        Fault::Freeze => {
            network.stall(party, until);
            affect_disk(DiskFault::HungWrites);
        }
        Fault::Deaf => network.reject(party, until),
    }
}
