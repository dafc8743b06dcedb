//! The leader's in-memory rate limit state for one Raft term.
//!
//! The caller checks leadership and passes `now`, in seconds on this node's monotonic clock.

use std::collections::{HashMap, HashSet};

use ahash::AHashMap;
use sluice_limit::{BucketLevel, ClusterLimit, Isolation, LeaderMessage, Node, Report, Sessions, TokenAllocator};
use sluice_proto::limit::{self as wire, Batch, Entry, Words};

use super::LimitAllocation;

/// The number of shards in the bucket map. Each tick rebalances one shard, plus the buckets with new messages.
const SHARDS: usize = 64;

/// The data node sessions and rate limit buckets of one Raft term.
pub(super) struct TermState {
    sessions: Sessions,
    /// The cached number of data nodes that share the limits. Every message needs it, and recounting requires a scan.
    nodes: u32,
    processes: HashMap<String, Process>,
    buckets: [AHashMap<u128, Bucket>; SHARDS],
    /// The IDs of buckets that have received a message since the last tick, without duplicates.
    dirty: Vec<u128>,
    ticks: usize,
    /// The data nodes that the replicated state records as serving, if it has such records.
    serving: Option<HashSet<String>>,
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
    pub(super) fn new(now: f64, joined: Vec<String>) -> Self {
        let expected = u16::try_from(joined.len()).unwrap_or(u16::MAX);
        let process = |(number, node_id)| (node_id, Process { node: Node(number), incarnation: None });
        Self {
            sessions: Sessions::elected(now, now, expected),
            nodes: expected.into(),
            processes: (0..expected).zip(joined).map(process).collect(),
            buckets: std::array::from_fn(|_| AHashMap::new()),
            dirty: Vec::new(),
            ticks: 0,
            serving: None,
            has_changed: false,
        }
    }

    /// Opens or resumes a data node's session. Returns its number, or `None` if all session numbers have been used.
    pub(super) fn join(&mut self, now: f64, node_id: String, incarnation: String) -> Option<Node> {
        if let Some(process) = self.processes.get_mut(&node_id) {
            let is_same = process.incarnation.get_or_insert_with(|| incarnation.clone()) == &incarnation;
            if is_same && self.sessions.has(process.node) {
                self.sessions.heard(now, process.node);
                self.sessions.rejoined(now, process.node);
                return Some(process.node);
            }
            self.sessions.ended(process.node);
        } else {
            self.nodes += 1;
        }
        self.has_changed = true;
        let node = self.sessions.joined(now)?;
        self.sessions.set_recorded(node, self.serving.as_ref().is_none_or(|serving| serving.contains(&node_id)));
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
    pub(super) fn expect_only(&mut self, members: &[String]) {
        let members: HashSet<&String> = members.iter().collect();
        let sessions = &mut self.sessions;
        self.processes.retain(|node_id, process| {
            let may_hold = process.incarnation.is_some() || members.contains(node_id);
            if !may_hold {
                sessions.ended(process.node);
            }
            may_hold
        });
    }

    /// Records that a node's stream has closed.
    pub(super) fn disconnect(&mut self, node: Node) {
        self.sessions.disconnected(node);
    }

    /// Returns whether a node has a session, and has sent its last message on time.
    pub(super) fn is_responsive(&self, now: f64, node: Node) -> bool {
        self.has(node) && self.sessions.kept_back_for(now, node).is_none()
    }

    /// Processes a data node's batch of rate limit reports and token requests, and returns the responses. Returns `None` if the node is
    /// leaving or its session has ended.
    pub(super) fn handle_batch(&mut self, now: f64, node: Node, batch: Batch) -> Option<Vec<wire::Word>> {
        if batch.leaving {
            self.sessions.ended(node);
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
        let nodes = self.nodes;
        let sessions = &self.sessions;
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
        let granted = entry.ask.map(|request| bucket.allocator.asked(now, &rule, sessions, node, &request.into()));
        if !std::mem::replace(&mut bucket.is_dirty, true) {
            self.dirty.push(id);
        }
        words.extend(reported.into_iter().chain(granted).map(|word| word.to_wire(id)));
    }

    /// Expires silent data nodes and redistributes the rate limits. Returns the messages for each node, including bucket token counts to
    /// store for leader failover.
    pub(super) fn tick(&mut self, now: f64) -> HashMap<Node, Words> {
        self.sessions.look(now);
        self.nodes = self.sessions.sharing_count(now);
        self.ticks = self.ticks.wrapping_add(1);
        let known = self.processes.len();
        self.processes.retain(|_, process| self.sessions.has(process.node));
        self.has_changed |= self.processes.len() < known;
        let nodes = self.nodes;
        let sessions = &self.sessions;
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

    /// Ends the sessions of data nodes that were removed from the cluster, which releases their leases.
    pub(super) fn release(&mut self, is_removed: impl Fn(&str) -> bool) {
        for (_, process) in self.processes.iter().filter(|(node_id, _)| is_removed(node_id)) {
            self.sessions.ended(process.node);
        }
    }

    /// Sets which data nodes the replicated state records as serving.
    pub(super) fn set_serving(&mut self, serving: HashSet<String>) {
        for (node_id, process) in &self.processes {
            self.sessions.set_recorded(process.node, serving.contains(node_id));
        }
        self.serving = Some(serving);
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

    /// Returns the number of data nodes that share the limits.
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

    /// Returns a new term that expects the data nodes `a` and `b`.
    fn new_term() -> TermState {
        TermState::new(0.0, vec!["a".to_owned(), "b".to_owned()])
    }

    /// Returns a new term that expects only the data node `a`.
    fn term_of_one() -> TermState {
        TermState::new(0.0, vec!["a".to_owned()])
    }

    /// Returns a batch that requests one token from a bucket with a rate of 1 per second.
    fn token_request(burst: u32) -> Batch {
        let request = wire::Ask { need: 1.0, ..wire::Ask::default() };
        let rule = wire::Rule { rate: 1.0, burst, share_on_isolation: false };
        let id = KEY.to_le_bytes().to_vec().into();
        let entry = Entry { id, rule: Some(rule), ask: Some(request), ..Entry::default() };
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
        let a = term.join(0.0, "a".to_owned(), "1".to_owned()).unwrap();
        assert_eq!(granted(term.handle_batch(0.1, a, token_request(3))), 0.0);
        let b = term.join(0.1, "b".to_owned(), "1".to_owned()).unwrap();
        assert_eq!(term.handle_batch(0.1, b, Batch { attached: true, ..Batch::default() }), Some(Vec::new()));
        term.tick(0.2);
        assert!(granted(term.handle_batch(0.2, a, token_request(3))) >= 1.0);
    }

    #[test]
    fn a_grant_on_a_broken_stream_is_released() {
        let mut term = term_of_one();
        let a = term.join(0.0, "a".to_owned(), "1".to_owned()).unwrap();
        drop(term.handle_batch(0.0, a, Batch { attached: true, ..Batch::default() }));
        term.tick(0.1);
        assert!(granted(term.handle_batch(0.1, a, token_request(9))) >= 1.0);
        assert_eq!(term.allocations(0.1, KEY).len(), 2);
        assert_eq!(term.join(0.5, "a".to_owned(), "1".to_owned()), Some(a));
        let mut knows_nothing = token_request(9);
        knows_nothing.entries[0].ask = None;
        knows_nothing.entries[0].report = Some(wire::Report::default());
        drop(term.handle_batch(0.5, a, knows_nothing));
        assert_eq!(term.allocations(0.5, KEY).len(), 1, "the coordinator alone");
    }

    #[test]
    fn an_empty_grant_states_when_the_next_token_is_due() {
        let mut term = term_of_one();
        let a = term.join(0.0, "a".to_owned(), "1".to_owned()).unwrap();
        drop(term.handle_batch(0.0, a, Batch { attached: true, ..Batch::default() }));
        term.tick(0.1);
        let mut next_in = |now| {
            let mut waiting_request = token_request(1);
            waiting_request.entries[0].ask.as_mut().unwrap().waits = 1.0;
            match term.handle_batch(now, a, waiting_request).unwrap().remove(0).saying {
                Some(Saying::Granted(granted)) => (granted.tokens, granted.next_in),
                other => panic!("expected an answer to an ask, found {other:?}"),
            }
        };
        assert_eq!(next_in(0.1), (1.0, 0.0));
        assert!(matches!(next_in(0.35), (0.0, 0.74..0.76)), "one a second");
    }

    /// Returns a term in which `a` has reported heavy traffic, and the session of `a`.
    fn busy_term(share_on_isolation: bool, serving: &[&str]) -> (TermState, Node) {
        let mut term = term_of_one();
        let a = term.join(0.0, "a".to_owned(), "1".to_owned()).unwrap();
        term.set_serving(serving.iter().map(ToString::to_string).collect());
        let mut batch = token_request(100);
        batch.entries[0].rule = Some(wire::Rule { rate: 100.0, burst: 100, share_on_isolation });
        batch.entries[0].report = Some(wire::Report { demand: 40.0, ..wire::Report::default() });
        drop(term.handle_batch(0.0, a, batch));
        (term, a)
    }

    fn leased_at(term: &mut TermState, now: f64) -> f64 {
        (0..SHARDS).for_each(|_| drop(term.tick(now)));
        term.allocations(now, KEY).iter().map(|allocation| allocation.rate).sum()
    }

    #[test]
    fn only_a_fail_closed_limit_reserves_a_dead_nodes_lease_until_it_expires() {
        for (share_on_isolation, expected) in [(true, [0.0, 0.0, 0.0]), (false, [50.0, 50.0, 0.0])] {
            let (mut term, a) = busy_term(share_on_isolation, &["a"]);
            assert_eq!(leased_at(&mut term, 0.1), 50.0);
            term.disconnect(a);
            assert_eq!([0.2, 7.0, 7.5].map(|now| leased_at(&mut term, now)), expected);
            assert_eq!(term.nodes(), 0);
        }
    }

    #[test]
    fn removing_a_node_releases_its_lease() {
        let (mut term, _) = busy_term(false, &["a"]);
        assert_eq!(leased_at(&mut term, 0.1), 50.0);
        term.release(|node_id| node_id == "a");
        assert_eq!(leased_at(&mut term, 0.2), 0.0);
    }

    #[test]
    fn a_closed_limit_is_leased_only_to_nodes_that_the_next_leader_expects() {
        let leased = [true, false].map(|share_on_isolation| leased_at(&mut busy_term(share_on_isolation, &[]).0, 0.1));
        assert_eq!(leased, [50.0, 0.0]);
    }

    #[test]
    fn an_announced_pause_delays_the_silence_by_a_limited_time() {
        for (heartbeat_pause, silent_at) in [(0.0, 0.3), (0.2, 0.5), (60.0, 1.25), (f32::NAN, 0.3), (-1.0, 0.3)] {
            let mut term = term_of_one();
            let a = term.join(0.0, "a".to_owned(), "1".to_owned()).unwrap();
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
        let [a, b] = ["a", "b"].map(|id| term.join(0.0, id.to_owned(), "1".to_owned()).unwrap());
        for node in [a, b] {
            drop(term.handle_batch(0.0, node, Batch { attached: true, ..Batch::default() }));
        }
        term.tick(0.1);
        assert!(granted(term.handle_batch(0.1, a, token_request(100))) >= 1.0);
        let mut messages = term.tick(0.1);
        let [of_a, of_b] = [a, b].map(|node| messages.remove(&node).unwrap().levels.remove(0));
        assert!(of_a == of_b && of_b.tokens <= 99.0, "{of_b:?}");
        assert!(term.tick(0.2).is_empty(), "both know it");

        let mut successor = new_term();
        let b = successor.join(0.0, "b".to_owned(), "1".to_owned()).unwrap();
        let entry = Entry { id: of_b.id, rule: of_b.rule, left: Some(1.0), ..Entry::default() };
        drop(successor.handle_batch(0.0, b, Batch { entries: vec![entry], attached: true, ..Batch::default() }));
        successor.tick(1.4);
        assert_eq!(granted(successor.handle_batch(1.4, b, token_request(100))), 0.0, "another node may remember less");
        successor.tick(1.6);
        let next = [1.6; 3].map(|now| granted(successor.handle_batch(now, b, token_request(100))));
        assert_eq!(next, [1.0, 1.0, 0.0], "the one that was left, and the refill since the election");
    }

    #[test]
    fn the_backup_of_an_unexpected_node_lowers_the_level() {
        // The term's refill is 2.5 tokens. A closed bucket may have drifted by more than the backup's 5.
        for (share_on_isolation, expected) in [(false, 2.0), (true, 7.0)] {
            let rule = Some(wire::Rule { rate: 20.0, burst: 100, share_on_isolation });
            let mut term = TermState::new(0.0, Vec::new());
            term.tick(0.0);
            let node = term.join(0.1, "new".to_owned(), "1".to_owned()).unwrap();
            let backup = Entry { id: KEY.to_le_bytes().to_vec().into(), rule, left: Some(5.0), ..Entry::default() };
            let ask = Some(wire::Ask { need: 100.0, ..wire::Ask::default() });
            let request = Entry { left: None, ask, ..backup.clone() };
            let batch = Batch { entries: vec![backup, request], attached: true, ..Batch::default() };
            assert_eq!(granted(term.handle_batch(0.125, node, batch)), expected);
        }
    }

    #[test]
    fn leaving_or_restarting_ends_a_session() {
        let mut term = new_term();
        let a = term.join(0.0, "a".to_owned(), "1".to_owned()).unwrap();
        assert_eq!(term.join(0.1, "a".to_owned(), "1".to_owned()), Some(a), "another stream of the same process");
        assert_ne!(term.join(0.2, "a".to_owned(), "2".to_owned()), Some(a));
        assert_eq!(term.handle_batch(0.2, a, Batch::default()), None);
        let b = term.join(0.2, "b".to_owned(), "1".to_owned()).unwrap();
        assert_eq!(term.handle_batch(0.3, b, Batch { leaving: true, ..Batch::default() }), None);
        term.tick(0.3);
        assert_eq!(term.changed_members(), Some(vec!["a".to_owned()]));
        assert_eq!(term.changed_members(), None);
    }
}
