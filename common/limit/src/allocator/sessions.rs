//! The leader's sessions with data nodes: tracks which nodes are responsive, and when recovery after an election ends.
//!
//! Recovery lasts until every node has reported its holdings or a timeout has passed. Each leader starts with new
//! sessions, and a restarted node gets a new session. `now` is the leader's monotonic clock in seconds.

use crate::{
    policy::{ClusterLimit, Isolation},
    timing::{
        LEADER_WARM_UP, LEASE_DURATION, LEGACY_LEADER_TIMEOUT, NODE_SILENCE_TIMEOUT, STALE_LEADER_MAX,
        STREAM_GRACE_PERIOD, UNLEASED_PAUSE,
    },
};

/// The seconds after a node's last message by which its leases and tokens must have expired.
const EXPIRED_AFTER: f64 = LEASE_DURATION + STALE_LEADER_MAX + LEGACY_LEADER_TIMEOUT;

/// Identifies a data node process by its index in the current leader's [`Sessions`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Node(pub u16);

/// The leader's table of data node sessions, shared by all buckets.
#[derive(Debug)]
pub struct Sessions {
    /// Indexed by [`Node`]; `None` for a session that has ended.
    sessions: Vec<Option<Session>>,
    elected: f64,
    fence: f64,
    /// The result of collecting the data nodes' usage reports after an election; `None` until that ends. Only [`Isolation::Closed`]
    /// waits for a missing node's leases to expire. Other limits use `recovered_early`.
    recovered: Option<Recovery>,
    recovered_early: Option<Recovery>,
}

#[derive(Debug, Clone, Copy)]
struct Session {
    last_seen: f64,
    /// The seconds after `last_seen` for which the node announced that it would skip heartbeats.
    pause: f64,
    /// When the node's current stream opened. Earlier messages have either arrived or been lost.
    since: f64,
    is_attached: bool,
    is_silent: bool,
    is_absent: bool,
    has_stream: bool,
    /// Whether the next leader would wait for this node's reports.
    is_recorded: bool,
}

impl Session {
    fn new(now: f64, is_attached: bool) -> Option<Self> {
        Some(Self {
            last_seen: now,
            pause: 0.0,
            since: now,
            is_attached,
            is_silent: false,
            is_absent: false,
            has_stream: is_attached,
            is_recorded: true,
        })
    }
}

/// The outcome of a new leader's wait for the data nodes' reports.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Recovery {
    /// The factor that scales up reported token usage to cover missing data nodes. It is the number of nodes divided by the number that
    /// reported.
    pub(crate) spent_scale: f64,
    /// When the new leader stopped waiting for usage reports. A bucket with an unknown token count is treated as empty at this time.
    pub(crate) since: f64,
}

impl Recovery {
    /// Returns whether a new leader can estimate a bucket's token count from the reports that it received.
    ///
    /// It cannot under [`Isolation::Closed`] if a missing node may have held a lease, because that node may have emptied the bucket.
    pub(crate) fn is_known(&self, rule: &ClusterLimit, isolation: Isolation) -> bool {
        self.spent_scale == 1.0 || !waits_for_leases(rule, isolation)
    }
}

/// Returns whether a new leader must wait until a missing node's lease on this limit has expired.
fn waits_for_leases(rule: &ClusterLimit, isolation: Isolation) -> bool {
    rule.is_leasable() && isolation == Isolation::Closed
}

impl Sessions {
    /// Creates the session table for a newly elected leader.
    ///
    /// `expected` is the number of data nodes that may still hold tokens from the previous leader; their IDs start at `Node(0)`. `fence` is
    /// the latest time at which that leader could have issued tokens.
    pub fn elected(now: f64, fence: f64, expected: u16) -> Self {
        let sessions = vec![Session::new(now, false); usize::from(expected)];
        Self { sessions, elected: now, fence, recovered: None, recovered_early: None }
    }

    /// Opens a session for a node that holds nothing yet. Returns `None` if all session numbers have been used.
    pub fn joined(&mut self, now: f64) -> Option<Node> {
        let node = Node(u16::try_from(self.sessions.len()).ok()?);
        self.sessions.push(Session::new(now, true));
        Some(node)
    }

    /// Ends a node's session. Its leases are released.
    pub fn ended(&mut self, node: Node) {
        if let Some(session) = self.sessions.get_mut(usize::from(node.0)) {
            *session = None;
        }
    }

    /// Records that a node's stream has closed, which usually means that its process has died.
    pub fn disconnected(&mut self, node: Node) {
        if let Some(session) = self.get_mut(node) {
            session.has_stream = false;
            session.is_silent = true;
            session.is_absent = true;
        }
    }

    /// Sets whether the replicated state records a node as serving, so that the next leader would wait for its reports.
    pub fn set_recorded(&mut self, node: Node, is_recorded: bool) {
        if let Some(session) = self.get_mut(node) {
            session.is_recorded = is_recorded;
        }
    }

    /// Records that a node has reconnected on a new stream.
    pub fn rejoined(&mut self, now: f64, node: Node) {
        if let Some(session) = self.get_mut(node) {
            session.since = now;
        }
    }

    /// Records that a message has arrived from a node.
    pub fn heard(&mut self, now: f64, node: Node) {
        self.heard_with_pause(now, node, 0.0);
    }

    /// Records a message in which a node announces that it may skip heartbeats for `pause` seconds.
    pub fn heard_with_pause(&mut self, now: f64, node: Node, pause: f64) {
        if let Some(session) = self.get_mut(node) {
            session.last_seen = now;
            session.has_stream = true;
            session.is_absent = false;
            // The comparison also rejects NaN.
            session.pause = if pause > 0.0 { pause.min(UNLEASED_PAUSE) } else { 0.0 };
        }
    }

    /// Records that a node has finished reporting its tokens and leases for all buckets.
    pub fn attached(&mut self, node: Node) {
        if let Some(session) = self.get_mut(node) {
            session.is_attached = true;
        }
    }

    /// Updates which data nodes are unresponsive, and removes expired sessions. Also ends a new leader's wait for usage reports when
    /// possible. Call it before rebalancing leases.
    pub fn look(&mut self, now: f64) {
        for session in &mut self.sessions {
            session.take_if(|session| {
                let may_be_slow = session.has_stream && session.is_recorded;
                let timeout = if may_be_slow { LEASE_DURATION + STREAM_GRACE_PERIOD } else { EXPIRED_AFTER };
                now - session.last_seen > timeout
            });
            if let Some(session) = session {
                let overdue = now - session.last_seen - session.pause;
                session.is_absent |= overdue > STALE_LEADER_MAX;
                session.is_silent = session.is_absent || overdue > NODE_SILENCE_TIMEOUT;
            }
        }
        let count = |predicate: fn(&Session) -> bool| {
            self.sessions.iter().flatten().filter(|session| predicate(session)).count()
        };
        let all = count(|_| true);
        let attached = count(|session| session.is_attached);
        // Extrapolate the spending of the attached nodes to the nodes that have not attached.
        let recovered = Some(Recovery { spent_scale: all.max(1) as f64 / attached.max(1) as f64, since: now });
        let since_election = now - self.elected;
        let can_recover = |timeout: f64| now >= self.fence && (attached == all || since_election > timeout);
        if self.recovered.is_none() && can_recover(LEASE_DURATION) {
            self.recovered = recovered;
        }
        if self.recovered_early.is_none() && can_recover(LEADER_WARM_UP) {
            self.recovered_early = recovered;
        }
    }

    /// Returns the most seconds for which the leader still reserves what an unresponsive node holds. Returns `None` if the node is
    /// responsive or has no session.
    pub fn kept_back_for(&self, now: f64, node: Node) -> Option<f64> {
        let session = self.get(node).filter(|session| session.is_silent)?;
        Some((session.last_seen + EXPIRED_AFTER - now).max(0.0))
    }

    /// Returns whether the node's session is open.
    pub fn has(&self, node: Node) -> bool {
        self.get(node).is_some()
    }

    /// Returns the number of open sessions.
    pub fn count(&self) -> u32 {
        u32::try_from(self.sessions.iter().flatten().count()).unwrap_or(u32::MAX)
    }

    /// Returns the number of nodes among which limits are divided: all but those that have had time to connect, and have no stream.
    pub fn sharing_count(&self, now: f64) -> u32 {
        let sharing = self
            .sessions
            .iter()
            .flatten()
            .filter(|session| session.has_stream || now - session.last_seen <= LEADER_WARM_UP);
        u32::try_from(sharing.count()).unwrap_or(u32::MAX)
    }

    /// Returns the outcome of recovery for buckets with this limit, or `None` while the leader is still waiting for reports.
    pub(crate) fn recovered(&self, rule: &ClusterLimit, isolation: Isolation) -> Option<Recovery> {
        if waits_for_leases(rule, isolation) { self.recovered } else { self.recovered_early }
    }

    pub(crate) fn fence(&self) -> f64 {
        self.fence
    }

    /// Returns whether a node's session has ended, or it has been silent for so long that its leases must have expired.
    pub(crate) fn is_gone(&self, now: f64, node: Node) -> bool {
        self.get(node).is_none_or(|session| now - session.last_seen > EXPIRED_AFTER)
    }

    /// Returns when the node's current stream opened.
    pub(crate) fn since(&self, node: Node) -> f64 {
        self.get(node).map_or(0.0, |session| session.since)
    }

    /// Returns whether the node has finished reporting its tokens and leases.
    pub(crate) fn is_attached(&self, node: Node) -> bool {
        self.get(node).is_some_and(|session| session.is_attached)
    }

    /// Returns whether a message sent at `sent_at` can be assumed delivered: the node is responsive and still on the same stream.
    pub(crate) fn has_received(&self, node: Node, sent_at: f64) -> bool {
        self.get(node).is_some_and(|session| session.since <= sent_at && !session.is_silent)
    }

    /// Returns up to two responsive nodes, searching from index `from` and wrapping around.
    pub(crate) fn pick_responsive(&self, from: usize) -> [Option<Node>; 2] {
        let count = self.sessions.len();
        let is_responsive = |session: &Session| session.is_attached && !session.is_silent;
        let nodes = (0..count).filter_map(|at| u16::try_from((from + at) % count).ok().map(Node));
        let mut responsive = nodes.filter(|node| self.get(*node).is_some_and(is_responsive));
        [responsive.next(), responsive.next()]
    }

    pub(crate) fn is_silent(&self, node: Node) -> bool {
        self.get(node).is_some_and(|session| session.is_silent)
    }

    /// Returns whether a node is presumed dead or cut off: its stream has closed, or it has been silent for longer than it would wait.
    pub(crate) fn is_absent(&self, node: Node) -> bool {
        self.get(node).is_none_or(|session| session.is_absent)
    }

    pub(crate) fn is_recorded(&self, node: Node) -> bool {
        self.get(node).is_some_and(|session| session.is_recorded)
    }

    fn get(&self, node: Node) -> Option<&Session> {
        self.sessions.get(usize::from(node.0))?.as_ref()
    }

    fn get_mut(&mut self, node: Node) -> Option<&mut Session> {
        self.sessions.get_mut(usize::from(node.0))?.as_mut()
    }
}
