//! Simulates data nodes, a leader and their network in steps of one millisecond.

use std::collections::BTreeMap;

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use sluice_limit::{
    BucketLevel, ClusterLimit, Isolation, LeaderLink, LeaderMessage, LeaderMessageKind, Node, Report, Sessions,
    TokenAllocator, TokenRequest,
    timing::{IDLE, LINK, REPORT_EVERY, SHARE_EVERY, request_timeout},
};

use super::{
    gateway::Gateway,
    load::Load,
    scenario::{Fault, Scenario, Stalls},
    statistics::{Outcome, Statistics},
};

/// The time at which the fault starts, in milliseconds.
pub(crate) const FAULT_MS: u64 = 8_000;
/// The longest that a leader operates after losing its quorum: the Raft leader lease, less a margin for clock drift.
const VOTE_LEASE_MS: u64 = 1_150;
/// The longest that a node takes to find a new leader, in milliseconds.
const FOUND_MS: u64 = 1_200;
/// The ID of the only simulated bucket.
const KEY: u128 = 7;
/// The initial clock value in seconds, so that no code can rely on a start at zero.
const EPOCH: f64 = 1_000.0;

/// A message on the simulated network.
enum Message {
    TokenRequest(TokenRequest),
    /// A report, and the pause that it announces.
    Report(Report, f64),
    /// A heartbeat from a node with nothing to report, and the pause that it announces.
    Heartbeat(f64),
    Leader(LeaderMessage),
    /// A bucket level that the leader sends to a node as a backup. `Left` returns it to the next leader.
    BucketLevel(BucketLevel),
    Left(f64),
    /// The leader's response to a heartbeat.
    Heard,
}

struct Sent {
    node: usize,
    term: u64,
    message: Message,
}

struct World {
    rule: ClusterLimit,
    burst: u32,
    /// The number of tokens that each node may overdraw.
    ahead: u32,
    isolation: Isolation,
    heartbeat_pause: f64,
    delay_ms: std::ops::RangeInclusive<u64>,
    stalls: Option<Stalls>,
    ms: u64,
    rng: StdRng,
    gateways: Vec<Gateway>,
    allocator: TokenAllocator,
    sessions: Sessions,
    term: u64,
    /// The millisecond at which a partitioned leader steps down.
    stops: Option<u64>,
    has_leader: bool,
    in_flight: BTreeMap<u64, Vec<Sent>>,
    last_due: BTreeMap<(usize, bool), u64>,
    statistics: Statistics,
}

/// Runs a scenario to its end.
pub(crate) fn run(scenario: Scenario) -> Outcome {
    ended(&scenario).statistics.outcome(&scenario)
}

/// Runs a scenario followed by an idle period. Returns whether the leader or any node still needs state for the bucket.
pub(crate) fn retains_state(scenario: Scenario) -> bool {
    let mut world = ended(&scenario);
    let refilled = f64::from(scenario.burst * scenario.nodes) / scenario.rate;
    let quiet = vec![0; world.gateways.len()];
    for _ in 0..millis(2.0 * IDLE + refilled) {
        world.pass(&scenario, quiet.clone());
    }
    !world.allocator.is_idle(&world.rule)
        || world.gateways.iter().any(|gateway| !gateway.is_idle(world.ms, &world.rule))
}

fn ended(scenario: &Scenario) -> World {
    let mut rng = StdRng::seed_from_u64(scenario.seed);
    let mut load = Load::new(*scenario, &mut rng);
    let mut world = World::new(scenario, rng);
    while world.ms < scenario.seconds * 1_000 {
        let counts = load.at(world.ms, &mut world.rng);
        world.pass(scenario, counts);
    }
    world
}

impl World {
    fn new(scenario: &Scenario, mut rng: StdRng) -> Self {
        let rule = ClusterLimit::new(scenario.rate, scenario.burst, scenario.nodes);
        let mut sessions = Sessions::elected(EPOCH, EPOCH, 0);
        sessions.look(EPOCH);
        let ahead = scenario.policy.ahead(scenario.burst, scenario.nodes);
        let gateways = (0..scenario.nodes).map(|_| {
            let clock_speed = 1.0 + scenario.drift * rng.random_range(-1.0..=1.0);
            Gateway::new(sessions.joined(EPOCH).unwrap(), 0, clock_speed, ahead)
        });
        let gateways = gateways.collect();
        Self {
            rule,
            burst: scenario.burst,
            ahead,
            isolation: scenario.policy.isolation,
            heartbeat_pause: scenario.heartbeat_pause,
            delay_ms: scenario.delay_ms.0..=scenario.delay_ms.1,
            stalls: if let Fault::Stalls(stalls) = scenario.fault { Some(stalls) } else { None },
            ms: 0,
            rng,
            gateways,
            allocator: TokenAllocator::with_isolation(EPOCH, &rule, &sessions, scenario.policy.isolation),
            sessions,
            term: 1,
            stops: None,
            has_leader: true,
            in_flight: BTreeMap::new(),
            last_due: BTreeMap::new(),
            statistics: Statistics::default(),
        }
    }

    fn now(&self) -> f64 {
        seconds(self.ms)
    }

    /// Simulates one millisecond, in which node `i` receives `counts[i]` requests.
    fn pass(&mut self, scenario: &Scenario, mut counts: Vec<u32>) {
        self.fault(scenario.fault);
        self.deliver();
        self.reroute_from_dead_nodes(&mut counts);
        let admitted = self.serve(&counts);
        self.statistics.step(scenario, self.ms, counts.iter().sum(), admitted);
        self.tick();
        self.statistics.leased(self.excess());
        self.ms += 1;
    }

    /// Queues a message with a random delay, preserving the order per node and direction.
    fn send(&mut self, node: usize, is_up: bool, message: Message) {
        match message {
            Message::Heartbeat(_) => self.statistics.heartbeats += 1,
            Message::Heard => {}
            _ => self.statistics.entries += 1,
        }
        if let Message::Report(report, _) = &message {
            self.gateways[node].rate = report.lease.rate;
        }
        let due = self.ms + self.rng.random_range(self.delay_ms.clone());
        // After a stall, the leader's timer fires before it reads the delayed messages.
        let due = self.stalls.and_then(|stalls| stalls.end(due)).map_or(due, |end| end + 1);
        let last = self.last_due.entry((node, is_up)).or_default();
        *last = due.max(*last);
        let sent = Sent { node, term: self.term, message };
        self.in_flight.entry(*last).or_default().push(sent);
    }

    fn deliver(&mut self) {
        if self.stops == Some(self.ms) {
            self.has_leader = false;
        }
        for Sent { node, term, message } in self.in_flight.remove(&self.ms).unwrap_or_default() {
            let gateway = &self.gateways[node];
            if !self.has_leader || term != self.term || gateway.is_cut || gateway.is_dead {
                continue;
            }
            let (now, number) = (self.now(), gateway.number);
            match message {
                Message::TokenRequest(ask) => {
                    let word = self.allocator.asked(now, &self.rule, &self.sessions, number, &ask);
                    self.send(node, false, Message::Leader(word));
                }
                Message::Report(report, pause) => {
                    self.sessions.heard_with_pause(now, number, pause);
                    let word = self.allocator.reported(now, &self.rule, &self.sessions, number, &report);
                    self.sessions.attached(number);
                    self.send(node, false, Message::Leader(word));
                }
                Message::Heartbeat(pause) => {
                    self.sessions.heard_with_pause(now, number, pause);
                    self.sessions.attached(number);
                    self.send(node, false, Message::Heard);
                }
                Message::Heard => {
                    let gateway = &mut self.gateways[node];
                    (gateway.attached, gateway.silence_starts) = (term, gateway.paused_until);
                    gateway.link = LeaderLink { is_up: true, heard: gateway.now(self.ms) };
                }
                Message::Leader(word) => self.hear(node, &word),
                Message::BucketLevel(level) => {
                    let gateway = &mut self.gateways[node];
                    gateway.levels.store(gateway.now(self.ms), KEY, level, self.isolation);
                }
                Message::Left(tokens) => self.allocator.was(now, &self.rule, &self.sessions, number, tokens),
            }
        }
    }

    fn hear(&mut self, node: usize, word: &LeaderMessage) {
        let gateway = &mut self.gateways[node];
        // A grant does not prove that the leader has received the node's inventory.
        if !matches!(word.saying, LeaderMessageKind::Granted { .. }) {
            gateway.attached = self.term;
        }
        let now = gateway.now(self.ms);
        gateway.link = LeaderLink { is_up: true, heard: now };
        gateway.silence_starts = gateway.paused_until;
        if let Some(rest) = &mut gateway.rest {
            if word.saying == LeaderMessageKind::Heard {
                return rest.hear(word);
            }
            gateway.wake(self.ms, &self.rule);
        }
        let acknowledgement = gateway.lease_state.hear(now, word);
        let (admitted, asks) = gateway.retake(self.ms, &mut self.statistics);
        self.statistics.late += admitted;
        self.statistics.served(node, 0, admitted);
        if let Some(report) = acknowledgement {
            let pause = gateway.paused_until - now;
            self.send(node, true, Message::Report(report, pause));
        }
        if asks {
            self.ask(node);
        }
    }

    /// Returns the nodes' timeout in a scenario with stalls.
    fn stall_timeout(&self) -> Option<f64> {
        self.stalls.map(|stalls| request_timeout(stalls.round_trip_ms as f64 / 1e3))
    }

    fn ask(&mut self, node: usize) {
        let timeout = self.stall_timeout().unwrap_or(request_timeout(2.0 * *self.delay_ms.end() as f64 / 1e3));
        let gateway = &mut self.gateways[node];
        let now = gateway.now(self.ms);
        if gateway.lease_state.lacks(now) || gateway.lease_state.owes(now) {
            gateway.paused_until = gateway.paused_until.min(now);
            let ask = gateway.lease_state.ask_within(now, timeout);
            self.send(node, true, Message::TokenRequest(ask));
        }
    }

    /// Handles this millisecond's requests. Returns the number admitted, including those that had been waiting.
    fn serve(&mut self, counts: &[u32]) -> u32 {
        let mut admitted = std::mem::take(&mut self.statistics.late);
        for (node, count) in counts.iter().enumerate() {
            let (taken, asks) = self.gateways[node].take(self.ms, *count, &self.rule);
            admitted += taken;
            self.statistics.served(node, *count, taken);
            if asks {
                self.ask(node);
            }
        }
        admitted
    }

    /// Runs the periodic work of the nodes and the leader.
    fn tick(&mut self) {
        let (now, rule, isolation) = (self.now(), self.rule, self.isolation);
        let every = millis(REPORT_EVERY);
        let silence_max = self.stall_timeout().map_or(LINK, |timeout| timeout + REPORT_EVERY);
        for node in 0..self.gateways.len() {
            let gateway = &mut self.gateways[node];
            if gateway.is_dead {
                continue;
            }
            let now = gateway.now(self.ms);
            gateway.link.is_up &= now - gateway.link.heard.max(gateway.silence_starts) <= silence_max;
            if gateway.rest.is_none() && gateway.lease_state.watch(now, gateway.link, &rule, isolation) {
                gateway.link.is_up = false;
            }
            if !gateway.waiting.is_empty() && !gateway.link.is_up {
                let (admitted, _) = gateway.retake(self.ms, &mut self.statistics);
                self.statistics.late += admitted;
            }
            // Stagger the nodes' reports.
            if self.ms % every == node as u64 * every / self.gateways.len() as u64 {
                self.look(node, now);
            }
        }
        let is_stalled = self.stalls.is_some_and(|stalls| stalls.stops_leader && stalls.end(self.ms).is_some());
        if self.has_leader && !is_stalled && self.ms.is_multiple_of(millis(SHARE_EVERY)) {
            self.sessions.look(now);
            let mut messages = Vec::new();
            self.allocator.share(now, &rule, &self.sessions, |node, word| messages.push((node, word)));
            for (number, word) in messages {
                let node = self.gateways.iter().position(|gateway| gateway.number == number);
                self.send(node.unwrap(), false, Message::Leader(word));
            }
            let (tokens, backups) = self.allocator.remind(now, &rule, &self.sessions);
            for number in backups.collect::<Vec<_>>() {
                let node = self.gateways.iter().position(|gateway| gateway.number == number);
                let level = BucketLevel { rate: rule.rate, burst: self.burst, tokens };
                self.send(node.unwrap(), false, Message::BucketLevel(level));
            }
        }
    }

    fn look(&mut self, node: usize, now: f64) {
        let gateway = &mut self.gateways[node];
        let is_attached = gateway.attached == self.term;
        gateway.levels.look(now);
        if let Some(left) = gateway.left.filter(|_| !is_attached) {
            self.send(node, true, Message::Left(left));
        }
        let gateway = &mut self.gateways[node];
        if let Some(rest) = gateway.rest {
            if !rest.is_due(now) {
                if !is_attached {
                    return self.send(node, true, Message::Report(rest.inventory(now, &self.rule), 0.0));
                }
                if now >= gateway.paused_until || gateway.paused_until > gateway.silence_starts {
                    gateway.paused_until = now + self.heartbeat_pause;
                    self.send(node, true, Message::Heartbeat(self.heartbeat_pause));
                }
                return;
            }
            gateway.wake(self.ms, &self.rule);
        }
        let mut report = gateway.lease_state.look(now, gateway.link, &self.rule, self.isolation);
        if !is_attached {
            report = report.or_else(|| gateway.lease_state.inventory(now));
        }
        let owes = gateway.link.is_up && gateway.lease_state.owes(now);
        if now >= gateway.reports_due {
            gateway.reports_due = now + self.heartbeat_pause;
        }
        gateway.lease_state.defer_reports(gateway.reports_due);
        let may_pause = is_attached && gateway.link.is_up && gateway.lease_state.is_uncontended();
        if report.is_some() || !may_pause || now >= gateway.paused_until.min(gateway.silence_starts) {
            gateway.paused_until = if may_pause { gateway.reports_due } else { now };
            let pause = gateway.paused_until - now;
            self.send(node, true, report.map_or(Message::Heartbeat(pause), |report| Message::Report(report, pause)));
        }
        if owes {
            return self.ask(node);
        }
        let gateway = &mut self.gateways[node];
        gateway.rest = gateway.lease_state.rest(now);
    }

    /// Returns the sum of the live nodes' lease rates minus the limit's rate.
    fn excess(&self) -> f64 {
        let living = self.gateways.iter().filter(|gateway| !gateway.is_dead);
        living.map(|gateway| gateway.rate).sum::<f64>() - self.rule.rate
    }

    fn fault(&mut self, fault: Fault) {
        let Some(since) = self.ms.checked_sub(FAULT_MS) else { return };
        match fault {
            Fault::None | Fault::Stalls(_) => {}
            Fault::Crash(length) => self.crash(since, length),
            Fault::Partition(length) => {
                if since == 0 {
                    let heartbeat = self.rng.random_range(0..110);
                    self.stops = Some(self.ms + VOTE_LEASE_MS - heartbeat);
                    (1..self.gateways.len()).step_by(2).for_each(|node| self.gateways[node].is_cut = true);
                }
                if since == length {
                    self.gateways.iter_mut().for_each(|gateway| gateway.is_cut = false);
                    self.elect();
                }
            }
            Fault::Cut { nodes, ms } => (0..nodes as usize).for_each(|node| self.cut(node, since, ms)),
            Fault::Reconnects { ms, gap_ms } => {
                (0..self.gateways.len()).for_each(|node| self.cut(node, since, ms + node as u64 * gap_ms));
            }
            Fault::Death(length) => {
                if since == 0 {
                    self.gateways[1].is_dead = true;
                    self.gateways[1].waiting.clear();
                }
                if since == length {
                    self.restart(1);
                }
            }
            Fault::Together(length) => {
                self.gateways[1].is_dead = true;
                self.gateways[1].waiting.clear();
                self.crash(since, length);
                // Nodes find the new leader at different times, because they also try the dead one.
                for (finds, gateway) in (length..).step_by(400).zip(self.gateways.iter_mut().rev()) {
                    gateway.is_cut = since < finds.min(length + FOUND_MS);
                }
            }
            Fault::Restarts(every) => {
                let node = (since / every) as usize;
                if since.is_multiple_of(every) && node < self.gateways.len() {
                    self.restart(node);
                } else if since == every * self.gateways.len() as u64 {
                    self.elect();
                }
            }
            Fault::Twice(length) => {
                self.crash(since, length);
                if let Some(again) = since.checked_sub(length + 500) {
                    self.crash(again, length);
                }
            }
            Fault::CutAndCrash(length) => {
                self.gateways[1].is_cut = since < 20_000;
                if let Some(since) = since.checked_sub(1_000) {
                    self.crash(since, length);
                }
            }
        }
    }

    /// Cuts a node off for `length` milliseconds.
    fn cut(&mut self, node: usize, since: u64, length: u64) {
        self.gateways[node].is_cut = since < length;
        if since == length {
            self.sessions.rejoined(self.now(), self.gateways[node].number);
        }
    }

    /// Restarts a node, which loses all its state.
    fn restart(&mut self, node: usize) {
        self.sessions.ended(self.gateways[node].number);
        let number = self.sessions.joined(self.now()).unwrap();
        self.gateways[node] = Gateway::new(number, self.ms, self.gateways[node].clock_speed, self.ahead);
        self.gateways[node].attached = self.term;
    }

    fn crash(&mut self, since: u64, length: u64) {
        if since == 0 {
            self.has_leader = false;
        }
        if since == length {
            self.elect();
        }
    }

    /// Starts a new term with a leader that has no limiter state.
    fn elect(&mut self) {
        let now = self.now();
        self.term += 1;
        (self.has_leader, self.stops) = (true, None);
        self.sessions = Sessions::elected(now, now, u16::try_from(self.gateways.len()).unwrap());
        for (number, gateway) in (0..).zip(&mut self.gateways) {
            gateway.number = Node(number);
            let now = gateway.now(self.ms);
            gateway.left = gateway.levels.all(now, gateway.link.heard).next().map(|(_, level)| level.tokens);
        }
        self.allocator = TokenAllocator::with_isolation(now, &self.rule, &self.sessions, self.isolation);
    }

    /// Redistributes the requests of crashed nodes to live nodes, as a load balancer would.
    fn reroute_from_dead_nodes(&self, counts: &mut [u32]) {
        let living: Vec<usize> = (0..counts.len()).filter(|node| !self.gateways[*node].is_dead).collect();
        for node in 0..counts.len() {
            if self.gateways[node].is_dead {
                let other = living[self.ms as usize % living.len()];
                counts[other] += std::mem::take(&mut counts[node]);
            }
        }
    }
}

pub(crate) fn seconds(ms: u64) -> f64 {
    EPOCH + ms as f64 / 1e3
}

pub(crate) fn nanos(seconds: f64) -> u64 {
    (seconds * 1e9) as u64
}

fn millis(seconds: f64) -> u64 {
    (seconds * 1e3).round() as u64
}
