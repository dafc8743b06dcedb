//! A simulated data node with one rate limit bucket.

use std::sync::Arc;

use sluice_limit::{ClusterLimit, DormantState, LeaderLink, LeaseState, LevelBackups, LocalBucket, Node, TakeOutcome};

use super::{
    statistics::Statistics,
    world::{nanos, seconds},
};

pub(crate) struct Gateway {
    pub(crate) number: Node,
    pub(crate) bucket: Arc<LocalBucket>,
    pub(crate) lease_state: LeaseState,
    /// The snapshot that replaces the bucket and lease state while traffic is sparse.
    pub(crate) rest: Option<DormantState>,
    pub(crate) link: LeaderLink,
    /// The end of the heartbeat pause that the node announced, on its clock. `silence_starts` is that of the last acknowledged one.
    pub(crate) paused_until: f64,
    pub(crate) silence_starts: f64,
    /// When the next routine report is due.
    pub(crate) reports_due: f64,
    /// Bucket levels stored for the next leader. `left` is the level to send after an election.
    pub(crate) levels: LevelBackups,
    pub(crate) left: Option<f64>,
    /// The arrival times of waiting requests, in milliseconds.
    pub(crate) waiting: Vec<u64>,
    pub(crate) is_cut: bool,
    pub(crate) is_dead: bool,
    /// The term of the last leader that acknowledged this node's report of its tokens.
    pub(crate) attached: u64,
    /// The speed of the node's clock relative to simulated time.
    pub(crate) clock_speed: f64,
    /// The lease rate in the node's last report.
    pub(crate) rate: f64,
    /// The number of tokens that the node may overdraw.
    ahead: u32,
}

impl Gateway {
    pub(crate) fn new(number: Node, ms: u64, clock_speed: f64, ahead: u32) -> Self {
        let now = seconds(ms) * clock_speed;
        let bucket = Arc::new(LocalBucket::ahead(nanos(now), ahead));
        Self {
            number,
            lease_state: LeaseState::new(Arc::clone(&bucket), now),
            bucket,
            rest: None,
            link: LeaderLink { is_up: true, heard: now },
            paused_until: now,
            silence_starts: now,
            reports_due: now,
            levels: LevelBackups::default(),
            left: None,
            waiting: Vec::new(),
            is_cut: false,
            is_dead: false,
            attached: 1,
            clock_speed,
            rate: 0.0,
            ahead,
        }
    }

    /// Returns the node's clock, in seconds, at simulated time `ms`.
    pub(crate) fn now(&self, ms: u64) -> f64 {
        seconds(ms) * self.clock_speed
    }

    /// Handles `count` requests. Returns how many were admitted, and whether to request tokens from the leader.
    pub(crate) fn take(&mut self, ms: u64, count: u32, rule: &ClusterLimit) -> (u32, bool) {
        if count == 0 {
            return (0, false);
        }
        let now = self.now(ms);
        // As in production, requests use the bucket before its lease state is restored.
        let rest = self.rest.take();
        if let Some(rest) = rest {
            self.bucket = Arc::new(rest.purse(nanos(now), self.ahead));
        }
        let (mut admitted, mut asks) = (0, false);
        for _ in 0..count {
            let result = self.bucket.take(nanos(now));
            asks |= result.asks;
            match result.fate {
                TakeOutcome::Admitted => admitted += 1,
                TakeOutcome::Refused => {}
                TakeOutcome::Waits => self.waiting.push(ms),
            }
        }
        if let Some(rest) = rest {
            assert!(asks, "nobody would look after the key");
            self.lease_state = rest.wake(Arc::clone(&self.bucket), now, rule);
        }
        (admitted, asks)
    }

    /// Restores the bucket and its lease state if they are dormant.
    pub(crate) fn wake(&mut self, ms: u64, rule: &ClusterLimit) {
        let now = self.now(ms);
        if let Some(rest) = self.rest.take() {
            self.bucket = Arc::new(rest.purse(nanos(now), self.ahead));
            self.lease_state = rest.wake(Arc::clone(&self.bucket), now, rule);
        }
    }

    /// Retries the waiting requests. Returns how many were admitted, and whether to request tokens from the leader.
    pub(crate) fn retake(&mut self, ms: u64, statistics: &mut Statistics) -> (u32, bool) {
        let (mut admitted, mut asks) = (0, false);
        let now_ns = nanos(self.now(ms));
        self.waiting.retain(|since| {
            let result = self.bucket.retake(now_ns);
            asks |= result.asks;
            admitted += u32::from(result.fate == TakeOutcome::Admitted);
            if result.fate != TakeOutcome::Waits {
                statistics.waited(*since, ms);
            }
            result.fate == TakeOutcome::Waits
        });
        (admitted, asks)
    }

    /// Returns whether the node could drop all its state for the bucket.
    pub(crate) fn is_idle(&self, ms: u64, rule: &ClusterLimit) -> bool {
        let now = self.now(ms);
        self.rest.map_or_else(|| self.lease_state.is_idle(now), |rest| rest.is_over(now, rule))
    }
}
