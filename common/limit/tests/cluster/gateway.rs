//! A data node: its requests, and what it has of the key.

use std::sync::Arc;

use sluice_limit::{Fate, Levels, Link, Node, Purse, Rest, Rule, Wallet};

use super::{
    measure::Measure,
    world::{nanos, seconds},
};

pub(crate) struct Gateway {
    pub(crate) number: Node,
    pub(crate) purse: Arc<Purse>,
    pub(crate) wallet: Wallet,
    /// What it remembers in place of both while few ask for the key.
    pub(crate) rest: Option<Rest>,
    pub(crate) link: Link,
    /// What it remembers for a coordinator to come, and of that, what was left when it heard the one before last.
    pub(crate) levels: Levels,
    pub(crate) left: Option<f64>,
    /// When the requests came that wait.
    pub(crate) waiting: Vec<u64>,
    pub(crate) is_cut: bool,
    pub(crate) is_dead: bool,
    /// Of the coordinator that knows what it holds.
    pub(crate) attached: u64,
    /// Seconds of its clock in one second.
    pub(crate) pace: f64,
    /// Its part of the rate, as it said last.
    pub(crate) rate: f64,
    /// Tokens that it may spend ahead.
    ahead: u32,
}

impl Gateway {
    pub(crate) fn new(number: Node, ms: u64, pace: f64, ahead: u32) -> Self {
        let now = seconds(ms) * pace;
        let purse = Arc::new(Purse::ahead(nanos(now), ahead));
        Self {
            number,
            wallet: Wallet::new(Arc::clone(&purse), now),
            purse,
            rest: None,
            link: Link { is_up: true, heard: now },
            levels: Levels::default(),
            left: None,
            waiting: Vec::new(),
            is_cut: false,
            is_dead: false,
            attached: 1,
            pace,
            rate: 0.0,
            ahead,
        }
    }

    /// What its clock shows.
    pub(crate) fn now(&self, ms: u64) -> f64 {
        seconds(ms) * self.pace
    }

    /// Takes so many requests; how many are admitted, and whether to ask the coordinator.
    pub(crate) fn take(&mut self, ms: u64, count: u32, rule: &Rule) -> (u32, bool) {
        if count == 0 {
            return (0, false);
        }
        let now = self.now(ms);
        // Cores have the purse before anybody looks after it.
        let rest = self.rest.take();
        if let Some(rest) = rest {
            self.purse = Arc::new(rest.purse(nanos(now), self.ahead));
        }
        let (mut admitted, mut asks) = (0, false);
        for _ in 0..count {
            let verdict = self.purse.take(nanos(now));
            asks |= verdict.asks;
            match verdict.fate {
                Fate::Admitted => admitted += 1,
                Fate::Refused => {}
                Fate::Waits => self.waiting.push(ms),
            }
        }
        if let Some(rest) = rest {
            assert!(asks, "nobody would look after the key");
            self.wallet = rest.wake(Arc::clone(&self.purse), now, rule);
        }
        (admitted, asks)
    }

    /// Looks after the key again, without a request.
    pub(crate) fn wake(&mut self, ms: u64, rule: &Rule) {
        let now = self.now(ms);
        if let Some(rest) = self.rest.take() {
            self.purse = Arc::new(rest.purse(nanos(now), self.ahead));
            self.wallet = rest.wake(Arc::clone(&self.purse), now, rule);
        }
    }

    /// Those who wait ask again; how many are admitted, and whether to ask the coordinator.
    pub(crate) fn retake(&mut self, ms: u64, measure: &mut Measure) -> (u32, bool) {
        let (mut admitted, mut asks) = (0, false);
        let now_ns = nanos(self.now(ms));
        self.waiting.retain(|since| {
            let verdict = self.purse.retake(now_ns);
            asks |= verdict.asks;
            admitted += u32::from(verdict.fate == Fate::Admitted);
            if verdict.fate != Fate::Waits {
                measure.waited(*since, ms);
            }
            verdict.fate == Fate::Waits
        });
        (admitted, asks)
    }

    /// Whether it remembers anything of the key.
    pub(crate) fn is_idle(&self, ms: u64, rule: &Rule) -> bool {
        let now = self.now(ms);
        self.rest.map_or_else(|| self.wallet.is_idle(now), |rest| rest.is_over(now, rule))
    }
}
