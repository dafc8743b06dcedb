//! The leader's in-memory rate limit state for one Raft term.
//!
//! The caller checks leadership and passes `now`, in seconds on this node's monotonic clock.

use std::collections::{HashMap, HashSet};

use ahash::AHashMap;
use sluice_limit::{BucketLevel, ClusterLimit, Isolation, LeaderMessage, Node, Report, Sessions, TokenAllocator};
use sluice_proto::limit::{self as wire, Batch, Entry, Hello, Words};

use super::LimitAllocation;

/// The number of shards in the bucket map. Each tick rebalances one shard, plus the buckets with new messages.
const SHARDS: usize = 64;

/// The data node sessions and rate limit buckets of one Raft term.
pub(super) struct TermState {
    sessions: Sessions,
    /// The cached number of data node sessions. Every message needs it, and recounting requires a scan.
    nodes: u32,
    processes: HashMap<String, Process>,
    buckets: [AHashMap<u128, Bucket>; SHARDS],
    /// The IDs of buckets that have received a message since the last tick, without duplicates.
    dirty: Vec<u128>,
    ticks: usize,
    /// The previous leader's term.
    previous: u64,
    /// Whether data nodes have joined or left since the member list was last sent.
    has_changed: bool,
}

/// The current process of a data node, and its session number.
struct Process {
    node: Node,
    /// The process's random ID; `None` until the node connects to this leader.
    incarnation: Option<String>,
}

struct Bucket {
    rate: f64,
    burst: u32,
    isolation: Isolation,
    is_dirty: bool,
    allocator: TokenAllocator,
}

impl TermState {
    /// Creates the state for a new term, which expects reports from the data nodes in `joined`.
    pub(super) fn new(now: f64, previous: u64, joined: Vec<String>) -> Self {
        let expected = u16::try_from(joined.len()).unwrap_or(u16::MAX);
        let process = |(number, node_id)| (node_id, Process { node: Node(number), incarnation: None });
        Self {
            sessions: Sessions::elected(now, now, expected),
            nodes: expected.into(),
            processes: (0..expected).zip(joined).map(process).collect(),
            buckets: std::array::from_fn(|_| AHashMap::new()),
            dirty: Vec::new(),
            ticks: 0,
            previous,
            has_changed: false,
        }
    }

    /// Opens or resumes a data node's session. Returns its number, or `None` if all session numbers have been used.
    pub(super) fn join(&mut self, now: f64, node_id: String, hello: Hello) -> Option<Node> {
        let Hello { incarnation, members, members_term, .. } = hello;
        if members_term == self.previous && !members.is_empty() {
            self.retain_previous_members(&members);
        }
        if let Some(process) = self.processes.get_mut(&node_id) {
            let is_same = process.incarnation.get_or_insert_with(|| incarnation.clone()) == &incarnation;
            if is_same && self.sessions.has(process.node) {
                self.sessions.heard(now, process.node);
                self.sessions.rejoined(now, process.node);
                return Some(process.node);
            }
            let replaced = process.node;
            self.end(replaced);
        }
        self.has_changed = true;
        let node = self.sessions.joined(now)?;
        self.nodes += 1;
        self.processes.insert(node_id, Process { node, incarnation: Some(incarnation) });
        Some(node)
    }

    /// Renews and returns the session of a data node process that has already connected in this term.
    pub(super) fn renew(&mut self, now: f64, node_id: &str, incarnation: &str) -> Option<Node> {
        let node =
            self.processes.get(node_id).filter(|process| process.incarnation.as_deref() == Some(incarnation))?.node;
        self.sessions.heard(now, node);
        self.has(node).then_some(node)
    }

    /// Records that a node has moved to another stream, so that earlier messages to it may have been lost.
    pub(super) fn resume(&mut self, now: f64, node: Node) {
        self.sessions.rejoined(now, node);
    }

    /// Stops waiting for data nodes outside `members` to report their rate limit tokens. `members` lists the only nodes that could have
    /// received tokens from the previous leader.
    fn retain_previous_members(&mut self, members: &[String]) {
        let members: HashSet<&String> = members.iter().collect();
        let sessions = &mut self.sessions;
        self.processes.retain(|node_id, process| {
            let may_hold = process.incarnation.is_some() || members.contains(node_id);
            if !may_hold {
                sessions.ended(process.node);
            }
            may_hold
        });
        self.nodes = self.sessions.count();
    }

    fn end(&mut self, node: Node) {
        self.nodes -= u32::from(self.sessions.has(node));
        self.sessions.ended(node);
    }

    /// Processes a data node's batch of rate limit reports and token requests, and returns the responses. Returns `None` if the node is
    /// leaving or its session has ended.
    pub(super) fn handle_batch(&mut self, now: f64, node: Node, batch: Batch) -> Option<Vec<wire::Word>> {
        if batch.leaving {
            self.end(node);
        }
        if !self.sessions.has(node) {
            return None;
        }
        self.sessions.heard_with_pause(now, node, batch.heartbeat_pause.into());
        let mut words = Vec::with_capacity(batch.entries.len());
        for entry in batch.entries {
            self.entry(now, node, entry, &mut words);
        }
        if batch.attached {
            self.sessions.attached(node);
        }
        Some(words)
    }

    fn entry(&mut self, now: f64, node: Node, entry: Entry, words: &mut Vec<wire::Word>) {
        let id = <[u8; 16]>::try_from(entry.id.as_ref()).map(u128::from_le_bytes);
        let (Ok(id), Some(rule)) = (id, entry.rule) else { return };
        let (nodes, sessions) = (self.nodes, &self.sessions);
        let bucket = self.buckets[shard(id)].entry(id).or_insert_with(|| {
            let isolation = Isolation::from(rule);
            let allocator = TokenAllocator::with_isolation(
                now,
                &ClusterLimit::new(rule.rate, rule.burst, nodes),
                sessions,
                isolation,
            );
            Bucket { rate: rule.rate, burst: rule.burst, isolation, is_dirty: false, allocator }
        });
        let rule = bucket.rule(nodes);
        if let Some(left) = entry.left {
            bucket.allocator.was(now, &rule, sessions, node, left.into());
        }
        let reported = entry.report.map(|report| {
            let report = Report::from(report);
            bucket.allocator.reported(now, &rule, sessions, node, &report)
        });
        let asked = entry.ask.map(|ask| bucket.allocator.asked(now, &rule, sessions, node, &ask.into()));
        if !std::mem::replace(&mut bucket.is_dirty, true) {
            self.dirty.push(id);
        }
        words.extend(reported.into_iter().chain(asked).map(|word| word.to_wire(id)));
    }

    /// Expires silent data nodes and redistributes the rate limits. Returns the messages for each node, including bucket token counts to
    /// store for leader failover.
    pub(super) fn tick(&mut self, now: f64) -> HashMap<Node, Words> {
        self.sessions.look(now);
        self.nodes = self.sessions.count();
        self.ticks = self.ticks.wrapping_add(1);
        let known = self.processes.len();
        self.processes.retain(|_, process| self.sessions.has(process.node));
        self.has_changed |= self.processes.len() < known;
        let (nodes, sessions) = (self.nodes, &self.sessions);
        let mut words: HashMap<Node, Words> = HashMap::new();
        let mut share = |id: u128, bucket: &mut Bucket| {
            let rule = bucket.rule(nodes);
            let send = |node, word: LeaderMessage| words.entry(node).or_default().words.push(word.to_wire(id));
            bucket.allocator.share(now, &rule, sessions, send);
            let (tokens, backups) = bucket.allocator.remind(now, &rule, sessions);
            let level = BucketLevel { rate: bucket.rate, burst: bucket.burst, tokens };
            backups.for_each(|node| words.entry(node).or_default().levels.push(level.encode(id, bucket.isolation)));
        };
        for id in std::mem::take(&mut self.dirty) {
            if let Some(bucket) = self.buckets[shard(id)].get_mut(&id) {
                bucket.is_dirty = false;
                share(id, bucket);
            }
        }
        let part = &mut self.buckets[self.ticks % SHARDS];
        part.iter_mut().for_each(|(id, bucket)| share(*id, bucket));
        part.retain(|_, bucket| !bucket.allocator.is_idle(&bucket.rule(nodes)));
        words
    }

    /// Returns a bucket's unallocated tokens, followed by each node's allocation.
    pub(super) fn allocations(&self, now: f64, id: u128) -> Vec<LimitAllocation> {
        let Some(bucket) = self.buckets[shard(id)].get(&id) else { return Vec::new() };
        let rule = bucket.rule(self.nodes);
        let (level, holders) = bucket.allocator.holdings(&rule, &self.sessions);
        let names: HashMap<Node, &String> = self.processes.iter().map(|(id, process)| (process.node, id)).collect();
        let name = |node: Node| names.get(&node).copied().cloned();
        let held = holders.filter_map(|(node, rate, tokens)| {
            let kept_back_for = self.sessions.kept_back_for(now, node);
            Some(LimitAllocation { node_id: Some(name(node)?), rate, tokens, kept_back_for })
        });
        std::iter::once(LimitAllocation { node_id: None, rate: 0.0, tokens: level, kept_back_for: None })
            .chain(held)
            .collect()
    }

    /// Ends the sessions of data nodes that were removed from the cluster, which releases their reserved shares.
    pub(super) fn release(&mut self, is_removed: impl Fn(&str) -> bool) {
        for (_, process) in self.processes.iter().filter(|(node_id, _)| is_removed(node_id)) {
            self.sessions.ended(process.node);
        }
        self.nodes = self.sessions.count();
    }

    /// Whether any rate limit is in use.
    pub(super) fn has_buckets(&self) -> bool {
        self.buckets.iter().any(|shard| !shard.is_empty())
    }

    /// Whether a node's session is still open.
    pub(super) fn has(&self, node: Node) -> bool {
        self.sessions.has(node)
    }

    /// Returns the IDs of the data nodes that share the cluster-wide rate limits.
    pub(super) fn members(&self) -> Vec<String> {
        self.processes.keys().cloned().collect()
    }

    /// Returns the IDs of the data nodes with a session, if they have changed since the previous call.
    pub(super) fn changed_members(&mut self) -> Option<Vec<String>> {
        std::mem::take(&mut self.has_changed).then(|| self.members())
    }

    /// Returns the number of data nodes with a session.
    pub(super) fn nodes(&self) -> u32 {
        self.nodes
    }
}

fn shard(id: u128) -> usize {
    usize::try_from(id % SHARDS as u128).expect("below the number of parts")
}

impl Bucket {
    fn rule(&self, nodes: u32) -> ClusterLimit {
        ClusterLimit::new(self.rate, self.burst, nodes)
    }
}

#[cfg(test)]
mod tests {
    use sluice_proto::limit::word::Saying;

    use super::*;

    const KEY: u128 = 7;

    /// Returns a new term that follows term 6 and expects the data nodes `a` and `b`.
    fn new_term() -> TermState {
        TermState::new(0.0, 6, vec!["a".to_owned(), "b".to_owned()])
    }

    fn hello(incarnation: &str, members: &[&str], members_term: u64) -> Hello {
        let members = members.iter().map(ToString::to_string).collect();
        Hello { incarnation: incarnation.to_owned(), members, members_term, ..Hello::default() }
    }

    /// Returns a batch that requests one token from a bucket with a rate of 1 per second.
    fn ask(burst: u32) -> Batch {
        let ask = wire::Ask { need: 1.0, ..wire::Ask::default() };
        let rule = wire::Rule { rate: 1.0, burst, share_on_isolation: false };
        let id = KEY.to_le_bytes().to_vec().into();
        let entry = Entry { id, rule: Some(rule), ask: Some(ask), ..Entry::default() };
        Batch { entries: vec![entry], attached: true, ..Batch::default() }
    }

    fn granted(words: Option<Vec<wire::Word>>) -> f32 {
        match words.expect("the node is known").remove(0).saying {
            Some(Saying::Granted(granted)) => granted.tokens,
            other => panic!("expected an answer to an ask, found {other:?}"),
        }
    }

    #[test]
    fn no_tokens_are_granted_until_all_nodes_have_reported() {
        let mut term = new_term();
        let a = term.join(0.0, "a".to_owned(), hello("1", &[], 0)).unwrap();
        assert_eq!(granted(term.handle_batch(0.1, a, ask(3))), 0.0);
        let b = term.join(0.1, "b".to_owned(), hello("1", &[], 0)).unwrap();
        assert_eq!(term.handle_batch(0.1, b, Batch { attached: true, ..Batch::default() }), Some(Vec::new()));
        term.tick(0.2);
        assert!(granted(term.handle_batch(0.2, a, ask(3))) >= 1.0);
    }

    #[test]
    fn recovery_does_not_wait_for_nodes_absent_from_the_previous_term() {
        for (members_term, is_given) in [(6, true), (5, false)] {
            let mut term = new_term();
            let a = term.join(0.0, "a".to_owned(), hello("1", &["a"], members_term)).unwrap();
            assert_eq!(granted(term.handle_batch(0.0, a, ask(3))), 0.0);
            term.tick(0.1);
            assert_eq!(granted(term.handle_batch(0.1, a, ask(3))) >= 1.0, is_given, "members of term {members_term}");
        }
    }

    #[test]
    fn a_grant_on_a_broken_stream_is_released() {
        let mut term = new_term();
        let a = term.join(0.0, "a".to_owned(), hello("1", &["a"], 6)).unwrap();
        drop(term.handle_batch(0.0, a, Batch { attached: true, ..Batch::default() }));
        term.tick(0.1);
        assert!(granted(term.handle_batch(0.1, a, ask(9))) >= 1.0);
        assert_eq!(term.allocations(0.1, KEY).len(), 2);
        assert_eq!(term.join(0.5, "a".to_owned(), hello("1", &[], 0)), Some(a));
        let mut knows_nothing = ask(9);
        (knows_nothing.entries[0].ask, knows_nothing.entries[0].report) = (None, Some(wire::Report::default()));
        drop(term.handle_batch(0.5, a, knows_nothing));
        assert_eq!(term.allocations(0.5, KEY).len(), 1, "the coordinator alone");
    }

    #[test]
    fn an_empty_grant_states_when_the_next_token_is_due() {
        let mut term = new_term();
        let a = term.join(0.0, "a".to_owned(), hello("1", &["a"], 6)).unwrap();
        drop(term.handle_batch(0.0, a, Batch { attached: true, ..Batch::default() }));
        term.tick(0.1);
        let mut next_in = |now| {
            let mut asks = ask(1);
            asks.entries[0].ask.as_mut().unwrap().waits = 1.0;
            match term.handle_batch(now, a, asks).unwrap().remove(0).saying {
                Some(Saying::Granted(granted)) => (granted.tokens, granted.next_in),
                other => panic!("expected an answer to an ask, found {other:?}"),
            }
        };
        assert_eq!(next_in(0.1), (1.0, 0.0));
        assert!(matches!(next_in(0.35), (0.0, 0.74..0.76)), "one a second");
    }

    #[test]
    fn a_dead_nodes_share_is_reserved_until_it_is_removed() {
        let mut term = new_term();
        let [a, b] = ["a", "b"].map(|id| term.join(0.0, id.to_owned(), hello("1", &["a", "b"], 6)).unwrap());
        for node in [a, b] {
            drop(term.handle_batch(0.0, node, Batch { attached: true, ..Batch::default() }));
        }
        term.tick(0.1);
        drop(term.handle_batch(0.1, a, ask(9)));
        let reserved = |term: &TermState, now| {
            let held = term.allocations(now, KEY).into_iter().find(|held| held.node_id.as_deref() == Some("b"));
            held.map(|held| (held.rate, held.kept_back_for.map(f64::round)))
        };
        assert_eq!(reserved(&term, 0.1), None);
        drop(term.handle_batch(5.0, a, Batch::default()));
        term.tick(5.0);
        assert_eq!(reserved(&term, 5.0), Some((0.5, Some(30.0))), "half the rate, until 35 s after it was heard last");
        term.release(|node_id| node_id == "b");
        term.tick(5.1);
        assert_eq!((reserved(&term, 5.1), term.nodes()), (None, 1));
    }

    #[test]
    fn an_announced_pause_delays_the_reservation_by_a_limited_time() {
        for (heartbeat_pause, silent_at) in [(0.0, 0.3), (0.2, 0.5), (60.0, 0.75), (f32::NAN, 0.3), (-1.0, 0.3)] {
            let mut term = new_term();
            let a = term.join(0.0, "a".to_owned(), hello("1", &["a"], 6)).unwrap();
            drop(term.handle_batch(0.0, a, Batch { attached: true, heartbeat_pause, ..Batch::default() }));
            let reserved = [silent_at - 0.01, silent_at + 0.01].map(|now| {
                term.tick(now);
                term.sessions.kept_back_for(now, a).is_some()
            });
            assert_eq!(reserved, [false, true], "{heartbeat_pause}");
        }
    }

    #[test]
    fn a_new_leader_restores_the_level_from_backups() {
        let mut term = new_term();
        let [a, b] = ["a", "b"].map(|id| term.join(0.0, id.to_owned(), hello("1", &["a", "b"], 6)).unwrap());
        for node in [a, b] {
            drop(term.handle_batch(0.0, node, Batch { attached: true, ..Batch::default() }));
        }
        term.tick(0.1);
        assert!(granted(term.handle_batch(0.1, a, ask(100))) >= 1.0);
        let mut messages = term.tick(0.1);
        let [of_a, of_b] = [a, b].map(|node| messages.remove(&node).unwrap().levels.remove(0));
        assert!(of_a == of_b && of_b.tokens <= 99.0, "{of_b:?}");
        assert!(term.tick(0.2).is_empty(), "both know it");

        let mut successor = new_term();
        let b = successor.join(0.0, "b".to_owned(), hello("1", &["a", "b"], 6)).unwrap();
        let entry = Entry { id: of_b.id, rule: of_b.rule, left: Some(1.0), ..Entry::default() };
        drop(successor.handle_batch(0.0, b, Batch { entries: vec![entry], attached: true, ..Batch::default() }));
        successor.tick(1.4);
        assert_eq!(granted(successor.handle_batch(1.4, b, ask(100))), 0.0, "another node may remember less");
        successor.tick(1.6);
        let next = [1.6, 1.6].map(|now| granted(successor.handle_batch(now, b, ask(100))));
        assert_eq!(next, [1.0, 0.0], "the one that was left");
    }

    #[test]
    fn leaving_or_restarting_ends_a_session() {
        let mut term = new_term();
        let a = term.join(0.0, "a".to_owned(), hello("1", &["a", "b"], 6)).unwrap();
        assert_eq!(term.join(0.1, "a".to_owned(), hello("1", &[], 0)), Some(a), "another stream of the same process");
        assert_ne!(term.join(0.2, "a".to_owned(), hello("2", &[], 0)), Some(a));
        assert_eq!(term.handle_batch(0.2, a, Batch::default()), None);
        let b = term.join(0.2, "b".to_owned(), hello("1", &[], 0)).unwrap();
        assert_eq!(term.handle_batch(0.3, b, Batch { leaving: true, ..Batch::default() }), None);
        term.tick(0.3);
        assert_eq!(term.changed_members(), Some(vec!["a".to_owned()]));
        assert_eq!(term.changed_members(), None);
    }
}
