//! The leader's side of a rate limit: divides one cluster-wide bucket among the data nodes.
//!
//! A lease grows only into rate that is not leased. The bucket refills only while the unallocated, held
//! and in-flight tokens total less than the burst. `now` is the leader's monotonic clock in seconds.

mod accrual;
mod allocation;
mod backups;
mod fair_share;
mod lease_account;
mod overflow;
mod pooling;
pub(crate) mod sessions;
mod table;
mod totals;

use crate::{
    allocator::{
        allocation::Allocation,
        backups::{BackupNodes, assumed_tokens},
        lease_account::EXCESS_MIN,
        overflow::Overflow,
        pooling::PoolingState,
        sessions::{Node, Sessions},
        table::AllocationTable,
        totals::Totals,
    },
    message::{LeaderMessage, LeaderMessageKind, Lease, Report, TokenRequest},
    policy::{ClusterLimit, Isolation, LEASE_CAP_MIN, LEASE_RATE_MIN, SPLIT_CAP_MIN},
    timing::{RECOVERY_RETRY_DELAY, REPORT_INTERVAL},
};

/// The fraction of the burst that must remain for the leader to grant spare tokens in advance.
const PLENTY: f64 = 0.25;
/// The smallest relative change for which a lease is normally updated.
const CHANGE_MIN: f64 = 0.1;
/// The most that a bucket owes for fallbacks, in seconds of refill beyond one burst. It limits the throttling after an outage.
const DEBT_MAX: f64 = 3.0;
/// The leases of a bucket in debt shrink by the rate that would repay it in this many seconds.
const REPAYMENT_TIME: f64 = 1.0;

/// The leader's state for one cluster-wide bucket. It grants tokens and leases shares of the rate to data nodes.
#[derive(Debug)]
pub struct TokenAllocator {
    level: f64,
    at: f64,
    is_recovering: bool,
    isolation: Isolation,
    backups: BackupNodes,
    pooling: PoolingState,
    overflow: Overflow,
    allocations: AllocationTable,
}

impl TokenAllocator {
    /// Creates an allocator for a limit with [`Isolation::Closed`].
    pub fn new(now: f64, rule: &ClusterLimit, sessions: &Sessions) -> Self {
        Self::with_isolation(now, rule, sessions, Isolation::Closed)
    }

    /// Creates the allocator for a bucket that is new to this leader.
    pub fn with_isolation(now: f64, rule: &ClusterLimit, sessions: &Sessions, isolation: Isolation) -> Self {
        let recovered = sessions.recovered(rule, isolation);
        let level = recovered.map_or(0.0, |recovered| match recovered.is_known(rule, isolation) {
            true => rule.burst,
            false => (rule.rate * (now - recovered.since)).min(rule.burst),
        });
        let is_recovering = recovered.is_none();
        let backups = BackupNodes::new();
        Self {
            level,
            at: now,
            is_recovering,
            isolation,
            backups,
            pooling: PoolingState::default(),
            overflow: Overflow::new(rule.rate),
            allocations: AllocationTable::default(),
        }
    }

    /// Handles a node's token request and returns the grant. A leader that is still recovering after an election grants 0 tokens.
    pub fn asked(
        &mut self,
        now: f64,
        rule: &ClusterLimit,
        sessions: &Sessions,
        node: Node,
        request: &TokenRequest,
    ) -> LeaderMessage {
        self.accrue_for_message(now, rule, sessions);
        let at = self.allocations.find_or_insert(now, node);
        self.allocations.update(now, at, |allocation| allocation.record_request(now, sessions.since(node), request));
        if self.is_recovering {
            let granted = self.allocations.update(now, at, |allocation| allocation.grant(now, 0.0, 0.0));
            return self.message(
                now,
                rule,
                LeaderMessageKind::Granted {
                    tokens: 0.0,
                    wait: RECOVERY_RETRY_DELAY,
                    next_in: RECOVERY_RETRY_DELAY,
                    granted,
                },
            );
        }
        // Whole tokens, so that the sum of all is exact.
        let need = request.need.ceil().min(rule.burst.max(1.0).floor());
        let mut tokens = need.min(self.level.floor()).max(0.0);
        // The node must retry well before the bucket overflows. A delay below the minimum would be mistaken for `RECOVERY_RETRY_DELAY`.
        let retry_delay = (rule.burst / rule.rate / 4.0).clamp(REPORT_INTERVAL / 2.0, REPORT_INTERVAL);
        let wait = if tokens < need { retry_delay } else { 0.0 };
        if self.allocations[at].is_unleased() && sessions.is_attached(node) {
            self.pooling.record_unleased_request(request);
        }
        if tokens < need {
            self.pooling.record_shortage(rule);
        }
        // A spare token of a small bucket would be missed on another node.
        let may_prefetch = !rule.is_small() || self.allocations[at].next().rate > 0.0;
        if may_prefetch && self.level - tokens >= PLENTY * rule.burst {
            let active = self.allocations.active_count().max(1.0);
            tokens += request.want.floor().max(1.0).min((PLENTY * rule.burst / active).floor());
        }
        self.level -= tokens;
        let next_in = if tokens < need { self.next_in(rule) } else { 0.0 };
        let granted =
            self.allocations.update(now, at, |allocation| allocation.grant(now, tokens, request.waits.min(need)));
        self.message(now, rule, LeaderMessageKind::Granted { tokens, wait, next_in, granted })
    }

    /// Applies a node's report and returns the acknowledgement.
    pub fn reported(
        &mut self,
        now: f64,
        rule: &ClusterLimit,
        sessions: &Sessions,
        node: Node,
        report: &Report,
    ) -> LeaderMessage {
        self.accrue_for_message(now, rule, sessions);
        let at = self.allocations.find_or_insert(now, node);
        let settled =
            self.allocations.update(now, at, |allocation| allocation.settle(now, sessions.since(node), report));
        if settled.is_first && self.is_recovering {
            let since_fence = report.rate_since_word * (now - sessions.fence()).max(0.0);
            self.level -= report.dripped_since_word.min(since_fence);
        }
        if self.allocations[at].is_empty() && !self.is_recovering {
            self.allocations.remove(at);
        }
        self.overflow.record(rule.rate, settled.expired);
        self.charge(rule, settled.excess, settled.period);
        self.refund(rule, report.back + settled.unused);
        if !self.is_recovering && (settled.is_first || settled.excess > EXCESS_MIN) {
            // The node may hold tokens that the bucket has replaced meanwhile.
            self.level = self.level.min((rule.burst - self.sum().held).max(0.0));
        }
        self.message(now, rule, LeaderMessageKind::Heard)
    }

    /// Rebalances the leases according to demand, and calls `send` with each resulting message. Call it every
    /// [`REBALANCE_INTERVAL`](crate::timing::REBALANCE_INTERVAL) seconds.
    pub fn share(
        &mut self,
        now: f64,
        rule: &ClusterLimit,
        sessions: &Sessions,
        mut send: impl FnMut(Node, LeaderMessage),
    ) {
        self.allocations.flush();
        self.accrue(now, rule);
        self.release_absent(rule, sessions);
        let has_recovered = self.recover(now, rule, sessions);
        self.allocations.retain(|allocation| !sessions.is_gone(now, allocation.node()));
        if has_recovered && self.allocations.iter().all(Allocation::needs_no_lease) {
            return;
        }
        let sum = self.sum();
        let shares = self.shares(rule, sessions, &sum);
        // If a node has under half its fair rate, ignore the change threshold, which could otherwise starve it forever.
        let is_short = shares
            .iter()
            .zip(self.allocations.iter())
            .any(|(next, allocation)| allocation.next().rate < next.rate / 2.0);
        // A lease whose cap is too small wastes refill. That matters only when the leader has too few tokens to grant instead.
        let is_scarce = has_recovered && self.level < PLENTY * rule.burst;
        let is_narrow = |next: &Lease, allocation: &Allocation| is_scarce && allocation.next().cap < next.cap / 2.0;
        let is_any_narrow =
            shares.iter().zip(self.allocations.iter()).any(|(next, allocation)| is_narrow(next, allocation));
        // A debt, or a node that returns with a released lease, can leave more leased than is available.
        let is_over = sum.rate > self.leasable_rate(rule) + 1e-6;
        let least = if is_short || is_over { 0.0 } else { CHANGE_MIN };
        let was_unleased = self.is_unleased();
        let mut free = rule.rate - sum.rate;
        let mut capacity = rule.burst - sum.held - self.level;
        for (at, mut next) in shares.into_iter().enumerate() {
            let allocation = &self.allocations[at];
            if sessions.is_silent(allocation.node()) {
                continue;
            }
            let Lease { rate: before, cap: cap_before } = allocation.next();
            if !has_recovered {
                // During recovery, leases only shrink: nodes that have not reported may be using the remaining rate.
                next.rate = next.rate.min(before);
            }
            // An increase must wait until other nodes have acknowledged their reductions.
            let rate = next.rate.min(allocation.lease().rate + free.max(0.0));
            let cap = next.cap.min(allocation.tokens_max(now) + capacity.max(0.0));
            let is_other_cap = if is_narrow(&next, allocation) {
                cap >= cap_before + next.cap / 4.0
            } else {
                // Shrink an oversized cap when another node needs the capacity.
                is_any_narrow && cap_before > next.cap * (1.0 + CHANGE_MIN)
            };
            let is_near = (next.rate - before).abs() <= least * before + 1e-9;
            if !is_other_cap && (is_near || (rate - before).abs() <= least / 2.0 * before) {
                continue;
            }
            let rate_before = allocation.lease().rate;
            let held_before = allocation.tokens_max(now);
            let lease = Lease { rate, cap };
            let number = self.allocations.update(now, at, |allocation| allocation.issue_lease(now, lease));
            let allocation = &self.allocations[at];
            free -= allocation.lease().rate - rate_before;
            capacity -= allocation.tokens_max(now) - held_before;
            send(allocation.node(), self.message(now, rule, LeaderMessageKind::Leased { lease, number }));
        }
        if was_unleased && !self.is_unleased() {
            // Nodes of release 0.1.0 take their equal share early if they believe that no node has a lease.
            let others = self.allocations.iter().filter(|allocation| allocation.next() == Lease::default());
            let message = self.message(now, rule, LeaderMessageKind::Heard);
            others.for_each(|allocation| send(allocation.node(), message));
        }
    }

    /// Restores a token count that `node` backed up for the previous leader. A backup can only lower the bucket's count.
    ///
    /// This applies after recovery too, which does not wait for a node that has only just started. A node that reconnects repeats a backup
    /// of this leader, which has no effect once the whole term's refill is added.
    pub fn was(&mut self, now: f64, rule: &ClusterLimit, sessions: &Sessions, node: Node, tokens: f64) {
        let tokens = tokens.clamp(-rule.burst, rule.burst);
        if self.is_recovering {
            self.backups.restore(now, node, tokens);
        } else {
            self.accrue_for_message(now, rule, sessions);
            let refill = rule.rate * (now - sessions.fence());
            self.level = self.level.min(assumed_tokens(rule, self.isolation, tokens) + refill);
        }
    }

    /// Returns the bucket's token count, and the data nodes that need a new backup of it.
    pub fn remind(&mut self, now: f64, rule: &ClusterLimit, sessions: &Sessions) -> (f64, impl Iterator<Item = Node>) {
        let nodes = if self.is_recovering {
            [None; 2]
        } else {
            self.backups.refresh(now, rule, self.isolation, sessions, self.level)
        };
        (self.level, nodes.into_iter().flatten())
    }

    /// Returns where the bucket's tokens are: the count left at the leader, and the `(node, rate, tokens)` assigned to each data node.
    pub fn holdings(&self, _rule: &ClusterLimit, sessions: &Sessions) -> (f64, impl Iterator<Item = (Node, f64, f64)>) {
        let held =
            self.allocations.iter().map(|allocation| (allocation.node(), allocation.lease().rate, allocation.held()));
        (self.level, held.filter(|(node, rate, tokens)| rate + tokens > 0.0 || !sessions.is_absent(*node)))
    }

    /// Returns whether the bucket is full and has no allocations, so that the allocator can be dropped.
    pub fn is_idle(&self, rule: &ClusterLimit) -> bool {
        self.allocations.is_empty() && !self.is_recovering && self.level > rule.burst - 1e-6
    }

    /// Divides the rate among the data nodes by max-min fairness, and returns each node's lease. The rate leased to unresponsive nodes
    /// is excluded.
    fn shares(&self, rule: &ClusterLimit, sessions: &Sessions, sum: &Totals) -> Vec<Lease> {
        if self.pooling.is_active() {
            return vec![Lease::default(); self.allocations.len()];
        }
        let is_responsive = |allocation: &&Allocation| !sessions.is_silent(allocation.node());
        let responsive_rate: f64 =
            self.allocations.iter().filter(is_responsive).map(|allocation| allocation.lease().rate).sum();
        // The next leader would not wait for the lease of a node that it does not expect.
        let may_lease =
            |node| !sessions.is_silent(node) && (self.isolation == Isolation::Share || sessions.is_recorded(node));
        let desired_rate =
            |allocation: &Allocation| if may_lease(allocation.node()) { allocation.target_rate() } else { 0.0 };
        let mut rates: Vec<f64> = self.allocations.iter().map(desired_rate).collect();
        fair_share::allocate(self.leasable_rate(rule) - (sum.rate - responsive_rate), &mut rates);
        let cap = |rate: f64| if rate < LEASE_RATE_MIN { 0.0 } else { 1.5 * rate * REPORT_INTERVAL + LEASE_CAP_MIN };
        let caps: f64 = rates.iter().map(|rate| cap(*rate)).sum();
        let scale = (self.pooling.leasable_burst(rule) / caps.max(f64::MIN_POSITIVE)).min(1.0);
        // Leases that had to split a small burst into a few tokens each would strand most of it.
        let cap_min = if scale < 1.0 && rule.is_small() { SPLIT_CAP_MIN } else { LEASE_CAP_MIN };
        let lease = |rate: f64| Lease { rate, cap: cap(rate) * scale };
        rates.into_iter().map(lease).map(|lease| if lease.cap < cap_min { Lease::default() } else { lease }).collect()
    }

    /// Rebuilds the bucket's token count from the data nodes' reports after an election. Returns false while the leader is still waiting
    /// for reports.
    fn recover(&mut self, now: f64, rule: &ClusterLimit, sessions: &Sessions) -> bool {
        if !self.is_recovering {
            return true;
        }
        let Some(recovered) = sessions.recovered(rule, self.isolation) else { return false };
        let held = self.sum().held;
        self.level += rule.rate * (now - sessions.fence());
        let left = assumed_tokens(rule, self.isolation, self.backups.tokens()) + self.level;
        self.level = if recovered.is_known(rule, self.isolation) {
            let spent: f64 = self.allocations.iter().map(Allocation::spent).sum();
            self.level.max(rule.burst - spent * recovered.spent_scale - held)
        } else {
            // A missing node may have emptied the bucket with its lease.
            self.level.min(0.0)
        };
        self.level = self.level.min(left).min((rule.burst - held).max(0.0));
        self.is_recovering = false;
        // Nodes that hold nothing send no further report, so remove them now.
        self.allocations.retain(|allocation| !allocation.is_empty());
        true
    }

    /// Returns the rate that may be leased. The remainder repays the bucket's debt.
    fn leasable_rate(&self, rule: &ClusterLimit) -> f64 {
        let debt = if self.is_recovering { 0.0 } else { (-self.level).floor().max(0.0) };
        rule.rate - debt / REPAYMENT_TIME
    }

    /// Takes back the leases of absent nodes. Under [`Isolation::Closed`] they stay reserved, because the node may only be cut off.
    fn release_absent(&mut self, rule: &ClusterLimit, sessions: &Sessions) {
        if self.isolation == Isolation::Closed {
            return;
        }
        for at in 0..self.allocations.len() {
            let allocation = &self.allocations[at];
            if allocation.has_lease() && sessions.is_absent(allocation.node()) {
                let tokens = self.allocations.update(self.at, at, Allocation::release);
                self.refund(rule, tokens);
            }
        }
    }

    /// Deducts `tokens` that a node took without permission in the last `period` seconds.
    fn charge(&mut self, rule: &ClusterLimit, tokens: f64, period: f64) {
        if self.is_recovering || self.isolation == Isolation::Closed {
            self.level -= tokens;
        } else {
            self.level -= self.overflow.cover(rule.rate, tokens, period);
            self.level = self.level.max(-rule.burst - DEBT_MAX * rule.rate);
        }
    }

    /// Puts unused tokens back, as far as they fit beside those that nodes hold.
    fn refund(&mut self, rule: &ClusterLimit, tokens: f64) {
        if tokens > 0.0 {
            self.add(rule, tokens, self.sum().held);
        }
    }

    fn add(&mut self, rule: &ClusterLimit, tokens: f64, held: f64) {
        let added = tokens.min((rule.burst - held - self.level).max(0.0));
        self.level += added;
        self.overflow.record(rule.rate, tokens - added);
    }

    /// Accrues without visiting every allocation of a bucket that many nodes use.
    fn accrue_for_message(&mut self, now: f64, rule: &ClusterLimit, sessions: &Sessions) {
        self.allocations.prepare(now, self.at);
        self.accrue(now, rule);
        // Among few nodes, an absent one may hold most of the bucket, which cannot wait for the next rebalancing.
        if !self.allocations.is_large() {
            self.release_absent(rule, sessions);
        }
    }

    /// Refills the bucket up to `now`, and charges each node's lease for the elapsed time.
    fn accrue(&mut self, now: f64, rule: &ClusterLimit) {
        let elapsed = (now - std::mem::replace(&mut self.at, now)).max(0.0);
        self.pooling.advance(elapsed);
        self.overflow.advance(elapsed);
        let sum = self.sum();
        let mut surplus = 0.0;
        if self.is_recovering {
            self.level -= sum.rate * elapsed;
        } else {
            // The burst may have been made smaller.
            self.level = self.level.min(rule.burst);
            self.add(rule, (rule.rate - sum.rate) * elapsed, sum.held);
            // Unused lease tokens are refunded late. Expire the fraction that would have overflowed a single bucket.
            let pending = sum.pending + sum.rate * elapsed;
            surplus =
                ((self.level + sum.known + pending - rule.burst) / pending.max(f64::MIN_POSITIVE)).clamp(0.0, 1.0);
        }
        self.allocations.accrue(now, &sum, elapsed, surplus);
    }

    fn sum(&self) -> Totals {
        self.allocations.totals(self.at)
    }

    /// Returns the estimated seconds until the leader has an unallocated token.
    fn next_in(&self, rule: &ClusterLimit) -> f64 {
        // Leases follow demand, so their rate counts as available.
        (1.0 - self.level).max(0.0) / rule.rate
    }

    fn is_unleased(&self) -> bool {
        !self.is_recovering && !self.allocations.has_leases()
    }

    fn message(&self, now: f64, rule: &ClusterLimit, kind: LeaderMessageKind) -> LeaderMessage {
        LeaderMessage {
            sent: now,
            is_unleased: self.is_unleased(),
            has_plenty: self.level >= PLENTY * rule.burst,
            saying: kind,
        }
    }
}
