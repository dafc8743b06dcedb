//! A simulated data node: the production configuration follower and limit tasks, with a real directory and a simulated network.

use std::{
    collections::BTreeSet,
    fs::{self, File, OpenOptions},
    io::Write,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use anyhow::Context;
use sluice_follow::{CoreBuckets, FollowOptions, FollowSettings, Follower, SnapshotCell, ThreadMode};
use sluice_identity::RevocationList;
use sluice_proto::{
    model::Revision,
    sync::{FromData, from_data::Kind},
};
use sluice_telemetry::Metrics;
use tokio::{sync::watch, time::Instant};

use crate::{
    circumstances::Sabotage,
    event::{Event, Truth},
    life::{Crash, Life},
    limits::Activity,
    network::{End, Party},
    wire::SimWire,
    world::World,
};

/// The files of the on-disk configuration copy that a power failure can leave partly written.
const TORN: [&str; 2] = ["last-good.delta", "last-good.base.new"];

/// A simulated data node. This value persists across the node's crashes and restarts.
pub(crate) struct DataNode {
    world: World,
    /// The number of the machine.
    number: u64,
    /// The number of the machine that has joined with this identity.
    original: u64,
    home: PathBuf,
    state: Mutex<State>,
    activity: Mutex<Activity>,
}

#[derive(Default)]
struct State {
    lives: u32,
    running: Option<DataProcess>,
    /// Whether the cluster has made the process exit, so that it cannot start again.
    is_retired: bool,
    /// Every configuration revision that the node has served, across restarts. Used to verify the leader's claims about the node.
    served: BTreeSet<u64>,
}

struct DataProcess {
    life: Life,
    follower: Option<Follower>,
    cell: SnapshotCell,
    buckets: CoreBuckets,
    /// The connected control node and the time of connection.
    follows: Option<(String, Instant)>,
}

impl DataNode {
    pub(crate) fn new(world: World, number: u64, home: PathBuf) -> Self {
        Self { world, number, original: number, home, state: Mutex::default(), activity: Mutex::default() }
    }

    pub(crate) fn node_id(&self) -> String {
        format!("d{}", self.original)
    }

    pub(crate) fn party(&self) -> Party {
        Party::Data(self.number)
    }

    pub(crate) fn is_running(&self) -> bool {
        self.state().running.is_some()
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.state().is_retired
    }

    /// Returns whether this machine has joined the cluster, and no control node has removed it.
    pub(crate) fn is_member(&self) -> bool {
        let is_removed = self.world.running().iter().any(|control| control.states.view().is_removed(&self.node_id()));
        self.number == self.original && !is_removed
    }

    /// Returns whether `/readyz` would succeed.
    pub(crate) fn is_ready(&self) -> bool {
        self.with_process(|follower, _, _| {
            follower.cell().load().is_some() && follower.freshness().outdated().is_none()
        })
        .unwrap_or(false)
    }

    /// Starts another machine from a copy of this node's directory.
    pub(crate) fn start_copy(&self) -> anyhow::Result<()> {
        let number = self.world.data_nodes().len() as u64 + 1;
        let home = self.home.with_file_name(format!("d{number}"));
        let copy = Arc::new(Self { original: self.original, ..Self::new(self.world.clone(), number, home) });
        let lives = self.state().lives;
        copy_directory(&self.data_directory(lives), &copy.data_directory(1))?;
        self.world.add_data_node(copy.clone());
        copy.start()
    }

    pub(crate) fn activity(&self) -> MutexGuard<'_, Activity> {
        self.activity.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `serve` with the parts that a request uses. Returns `None` if the node is down or stopping.
    pub(crate) fn with_process<T>(&self, serve: impl FnOnce(&Follower, &CoreBuckets, &Life) -> T) -> Option<T> {
        let state = self.state();
        let running = state.running.as_ref()?;
        Some(serve(running.follower.as_ref()?, &running.buckets, &running.life))
    }

    /// Returns the number of data nodes that this node last received from a leader.
    pub(crate) fn known_nodes(&self) -> Option<u32> {
        let directory = self.data_directory(self.state().lives);
        fs::read_to_string(directory.join("limits.nodes")).ok()?.trim().parse().ok()
    }

    /// Stops the node as `SIGTERM` does.
    pub(crate) async fn stop(&self) -> anyhow::Result<()> {
        let process = self.state().running.as_mut().and_then(|running| {
            running.follows = None;
            Some((running.follower.take()?, running.life.clone()))
        });
        let Some((follower, life)) = process else { return Ok(()) };
        self.activity().record_stopping();
        match life.run(follower.stop()).await {
            Some(()) => self.crash(Crash::Killed),
            None => Ok(()),
        }
    }

    /// Starts the node from the contents of its data directory.
    pub(crate) fn start(self: &Arc<Self>) -> anyhow::Result<()> {
        let life = {
            let mut state = self.state();
            state.lives += 1;
            Life::new(state.lives)
        };
        let circumstances = self.world.circumstances();
        let nodes = 1..=circumstances.voters + circumstances.late;
        let settings = FollowSettings {
            data_dir: self.data_directory(life.number()),
            control: nodes.map(|node| format!("c{node}")).collect(),
            cluster_id: self.world.cluster_id().to_owned(),
            node_id: self.node_id(),
            address: self.party().to_string(),
            private_address: None,
            edge_location: None,
            runs_functions: false,
            waf_databases: Default::default(),
            version: "simulated".to_owned(),
            fail_compile: None,
        };
        let end = End::new(self.party(), life.clone());
        let wire =
            SimWire { world: self.world.clone(), this: end, node: self.clone(), revoked: RevocationList::default() };
        let followed = watch::Sender::new(None);
        let metrics = Metrics::new();
        let mut options = FollowOptions::default();
        options.peer_address = Some(self.party().to_string());
        let threads = ThreadMode::Shared;
        let follower =
            Follower::start_over_with_options(settings.clone(), options, wire.clone(), followed, &metrics, threads);
        let mut follower = follower.context("follower")?;
        follower.start_status_calls(&settings, wire.clone(), threads);
        follower.start_limits(&settings, wire, &metrics, ThreadMode::Shared);
        let buckets = CoreBuckets::new(follower.purses().context("buckets")?);
        self.world.network().record_disturbance(self.party());
        let cell = follower.cell();
        tokio::spawn(self.clone().look(follower.status(), life.clone()));
        tokio::spawn(self.clone().retire_if_duplicate(follower.duplicate(), life.clone()));
        let running = DataProcess { life, follower: Some(follower), cell, buckets, follows: None };
        self.state().running = Some(running);
        self.serves();
        Ok(())
    }

    /// Tracks the follower's connection and served revision until the node crashes.
    async fn look(self: Arc<Self>, mut status: watch::Receiver<sluice_follow::FollowStatus>, life: Life) {
        loop {
            let control = status.borrow_and_update().control.clone();
            {
                let mut state = self.state();
                if let Some(running) = state.running.as_mut().filter(|_| !life.has_ended()) {
                    let follows = running.follows.take().filter(|(known, _)| Some(known) == control.as_ref());
                    running.follows = follows.or_else(|| control.map(|control| (control, Instant::now())));
                }
            }
            if !life.has_ended() {
                self.serves();
            }
            if status.borrow().removed && !life.has_ended() {
                return self.retire();
            }
            match life.run(status.changed()).await {
                Some(Ok(())) => {}
                Some(Err(_)) | None => return,
            }
        }
    }

    async fn retire_if_duplicate(self: Arc<Self>, mut duplicate: watch::Receiver<Option<String>>, life: Life) {
        if life.run(async { duplicate.wait_for(Option::is_some).await.is_ok() }).await != Some(true) {
            return;
        }
        let has_twin = |other: &Arc<Self>| other.original == self.original && other.number != self.number;
        if !self.world.data_nodes().iter().any(has_twin) {
            let message = format!("{} was stopped as a duplicate, but has no copy", self.party());
            self.world.witness().violated("one_process_for_each_member", message);
        }
        self.retire();
    }

    /// Ends the process for good, as `sluice-data` does when the cluster rejects its identity.
    fn retire(&self) {
        self.world.saw(&Event::Trouble(format!("{} exits, and cannot start again", self.party())));
        self.state().is_retired = true;
        // Nothing reads the directory again.
        let _ = self.crash(Crash::Killed);
    }

    /// Records the revision that the node currently serves.
    fn serves(&self) {
        let mut state = self.state();
        let Some(running) = &state.running else { return };
        let Some(served) = running.cell.load() else { return };
        // This deliberate bug hides restarts from the invariant checks.
        let forgets = self.world.circumstances().sabotage == Sabotage::ForgetsWhatItServed;
        let life = if forgets { 1 } else { running.life.number() };
        let generation = served.snapshot.revision.generation.to_string();
        let number = served.snapshot.revision.number;
        state.served.insert(number);
        drop(state);
        self.world.saw(&Event::Serves { node: self.party().to_string(), life, generation, number });
    }

    /// Records a message that the node sends to a control node.
    pub(crate) fn observe_message(&self, message: &FromData) {
        self.serves();
        let report_event = |revision: &Option<Revision>, digest| {
            let number = revision.as_ref().map(|revision| revision.number);
            number.map(|number| Event::Says { node: self.node_id(), number, digest })
        };
        let event = match &message.kind {
            Some(Kind::Applied(applied)) => report_event(&applied.revision, None),
            Some(Kind::Beat(beat)) => report_event(&beat.revision, beat.digest[..].try_into().ok()),
            Some(Kind::Resync(resync)) => {
                Some(Event::Trouble(format!("{} asks for everything: {}", self.node_id(), resync.reason)))
            }
            Some(Kind::Hello(_) | Kind::Stands(_) | Kind::Tested(_)) | None => None,
        };
        if let Some(event) = event {
            self.world.saw(&event);
        }
    }

    /// Returns the node's actual state, for comparison with the leader's reports.
    pub(crate) fn truth(&self) -> Truth {
        let state = self.state();
        let running = state.running.as_ref();
        let follows = running.and_then(|running| running.follows.as_ref());
        Truth {
            node_id: self.node_id(),
            number: running.and_then(|running| running.cell.load()).map(|served| served.snapshot.revision.number),
            follows_for: follows.map(|(_, since)| since.elapsed()),
            served_max: state.served.last().copied(),
        }
    }

    /// Crashes the node immediately. A power failure also truncates its unsynced files.
    pub(crate) fn crash(&self, crash: Crash) -> anyhow::Result<()> {
        let Some(mut running) = self.state().running.take() else { return Ok(()) };
        running.life.end(crash);
        let round_trip =
            self.world.leader().and_then(|leader| self.world.network().round_trip(self.party(), leader.end().party));
        self.activity().record_exit(round_trip.filter(|_| crash == Crash::Killed));
        if let Some(follower) = running.follower.take() {
            // The old tasks are harmless, because the next start uses a different directory.
            tokio::spawn(follower.stop());
        }
        let left = self.data_directory(running.life.number());
        let next = self.data_directory(running.life.number() + 1);
        copy_directory(&left, &next)?;
        if crash == Crash::PowerCut {
            self.tear(&next)?;
        }
        if self.world.circumstances().sabotage == Sabotage::ForgetsWhatItServed {
            let _ = fs::remove_file(next.join("last-good.delta"));
        }
        Ok(())
    }

    /// Returns the data directory for the node's `life`th start. Each start uses a copy of the previous start's directory.
    fn data_directory(&self, life: u32) -> PathBuf {
        self.home.join(format!("life-{life}"))
    }

    /// Simulates torn writes: truncates the unsynced files at random, and sometimes appends garbage.
    fn tear(&self, directory: &Path) -> anyhow::Result<()> {
        for name in TORN {
            let path = directory.join(name);
            let Ok(file) = OpenOptions::new().write(true).open(&path) else { continue };
            let bytes = usize::try_from(file.metadata()?.len())?;
            let length = self.world.dice().cut(bytes);
            file.set_len(length as u64)?;
            if self.world.dice().chance(300) {
                // Simulate blocks that were allocated but never written.
                garbage(&path, self.world.dice().cut(100))?;
            }
        }
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn copy_directory(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for file in fs::read_dir(from)? {
        let file = file?;
        fs::copy(file.path(), to.join(file.file_name()))?;
    }
    Ok(())
}

fn garbage(path: &Path, bytes: usize) -> std::io::Result<()> {
    let mut file: File = OpenOptions::new().append(true).open(path)?;
    file.write_all(&vec![0; bytes])
}
