//! What one node has of a key's bucket, as the coordinator knows it.
//!
//! There is one for each node and key in use: 32 bytes, and some more for those that were given a part of the rate.

use crate::{
    coarse::Coarse,
    message::{Ask, Lease, Report},
    part::Part,
    rule::{Rule, SHARE_LEAST},
    sessions::{Node, Sessions},
    timing::ASK,
};

/// A node gets a part of the rate that is so much more than it was asked for lately.
const HEADROOM: f64 = 1.25;
/// Milliseconds after which a token that a request waits for has arrived: half of what the request waits at most.
const ARRIVED_MS: u16 = (ASK * 1e3 / 2.0) as u16;

/// One node's part of the bucket.
#[derive(Debug)]
pub(crate) enum Holder {
    /// It was given no part of the rate.
    Small(Tokens),
    /// It was.
    Large(Box<(Tokens, Part)>),
}

/// What it has by other ways than a part of the rate that it was given.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Tokens {
    node: Node,
    /// It has reported since this coordinator knows it.
    is_known: bool,
    /// All that it was ever granted, a whole number.
    granted: f64,
    /// Tokens that it may have, but for what the lease makes, and those for which requests wait.
    held: f32,
    /// Of what it was granted, what it has not said that it knows of.
    unseen: f32,
    /// Of those, the ones for which requests waited: they are spent when they arrive.
    spent_unseen: Coarse,
    /// When it was granted some last, milliseconds; they begin anew every 65 seconds.
    granted_ms: u16,
    /// All that it may have made by itself while it was silent: what it said that it had, and what was kept back for it since.
    /// Of one that was given a part of the rate, the part says it.
    made: f32,
    demand: Coarse,
    spent: Coarse,
}

/// What a report changes in the bucket.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Settled {
    /// Tokens that its lease was thought to have made, and that nobody has.
    pub(crate) unused: f64,
    /// Tokens that it made beyond what it was given: its clock is fast.
    pub(crate) excess: f64,
    /// This was its first report.
    pub(crate) is_first: bool,
}

impl Holder {
    pub(crate) fn new(node: Node) -> Self {
        Self::Small(Tokens {
            node,
            is_known: false,
            granted: 0.0,
            held: 0.0,
            unseen: 0.0,
            spent_unseen: Coarse::default(),
            granted_ms: 0,
            made: 0.0,
            demand: Coarse::default(),
            spent: Coarse::default(),
        })
    }

    pub(crate) fn node(&self) -> Node {
        self.tokens().node
    }

    /// Tokens that it may have, but for what its part of the rate makes, and those for which requests wait.
    pub(crate) fn held(&self) -> f64 {
        self.tokens().held.into()
    }

    /// The largest part of the rate that it may go by, until it has said that it knows the next one.
    pub(crate) fn lease(&self) -> Lease {
        self.part().map_or_else(Lease::default, |part| part.lease)
    }

    /// The part that it was told of last.
    pub(crate) fn next(&self) -> Lease {
        self.part().map_or_else(Lease::default, |part| part.next)
    }

    /// Requests per second, refused ones too.
    pub(crate) fn demand(&self) -> f64 {
        self.tokens().demand.get()
    }

    /// What it has spent lately.
    pub(crate) fn spent(&self) -> f64 {
        self.tokens().spent.get()
    }

    /// The part of the rate that it could do with.
    pub(crate) fn wanted(&self) -> f64 {
        HEADROOM * self.demand()
    }

    /// Whether it has no part of the rate, and needs none.
    pub(crate) fn wants_no_part(&self) -> bool {
        !self.has_part() && self.wanted() < SHARE_LEAST
    }

    fn has_part(&self) -> bool {
        [self.lease(), self.next()] != [Lease::default(); 2]
    }

    fn tokens(&self) -> &Tokens {
        match self {
            Self::Small(tokens) => tokens,
            Self::Large(both) => &both.0,
        }
    }

    fn tokens_mut(&mut self) -> &mut Tokens {
        match self {
            Self::Small(tokens) => tokens,
            Self::Large(both) => &mut both.0,
        }
    }

    fn part(&self) -> Option<&Part> {
        match self {
            Self::Small(_) => None,
            Self::Large(both) => Some(&both.1),
        }
    }

    /// Its part of the rate, or what one would be that begins now.
    fn part_or_none(&self) -> Part {
        self.part().copied().unwrap_or_else(|| Part::none(self.tokens().made.into()))
    }

    fn keep(&mut self, part: Part) {
        match self {
            _ if part.is_forgotten() => *self = Self::Small(Tokens { made: part.dripped as f32, ..*self.tokens() }),
            Self::Large(both) => both.1 = part,
            Self::Small(tokens) => *self = Self::Large(Box::new((*tokens, part))),
        }
    }

    /// Takes in what an ask says of the node. One with a part of the rate says in its reports what that has made, and how many
    /// tokens it has then. Its stream began at `since`.
    pub(crate) fn asks(&mut self, now: f64, since: f64, ask: &Ask) {
        let has_part = self.has_part();
        let tokens = self.tokens_mut();
        tokens.knows_of(now, since, ask.granted_seen);
        if !has_part {
            tokens.has(ask.tokens);
        }
    }

    /// Gives it a whole number of tokens, of which requests wait for `waits`; how many it was given in all.
    pub(crate) fn grant(&mut self, now: f64, tokens: f64, waits: f64) -> f64 {
        let cap = self.lease().cap;
        self.tokens_mut().grant(now, cap, tokens, waits)
    }

    /// It goes by another part of the rate from now on; the number of it.
    pub(crate) fn give_part(&mut self, now: f64, next: Lease) -> u32 {
        let part = self.part_or_none().followed_by(now, next);
        self.keep(part);
        part.number
    }

    /// Time has passed: what its part of the rate may have made, and which part of all that may still come back is too much.
    pub(crate) fn accrue(&mut self, now: f64, rate: f64, elapsed: f64, surplus: f64) {
        match self {
            // A silent one may take a part by itself.
            Self::Small(tokens) => tokens.made += (rate * elapsed) as f32,
            Self::Large(both) => both.1.accrue(now, rate, elapsed, surplus),
        }
    }

    /// What may still come back of what its part of the rate has made, if it was given one.
    pub(crate) fn pending(&self) -> Option<f64> {
        self.part().map(Part::pending)
    }

    /// Takes in what the node says on a stream that began at `since`.
    pub(crate) fn settle(&mut self, now: f64, since: f64, report: &Report) -> Settled {
        let tokens = self.tokens_mut();
        tokens.knows_of(now, since, report.granted_seen);
        tokens.has(report.tokens);
        (tokens.demand, tokens.spent) = (Coarse::near(report.demand), Coarse::above(report.spent));
        let was_known = std::mem::replace(&mut tokens.is_known, true);
        let mut part = self.part_or_none();
        // Also of a node that has forgotten the key: it begins to count anew; what rounding takes from a count is less.
        let is_first = !was_known || report.dripped + 2.0 < part.dripped;
        if is_first {
            part = part.found(report);
        }
        let (unused, excess) = part.settle(now, report);
        part.heed(report);
        self.keep(part);
        Settled { unused, excess, is_first }
    }

    /// The largest part of the rate that it may go by.
    pub(crate) fn rate(&self, rule: &Rule, sessions: &Sessions) -> f64 {
        let rate = self.lease().rate;
        if self.is_alone(sessions) { rate.max(rule.share()) } else { rate }
    }

    /// The most that its wallet holds, with what is on its way there.
    pub(crate) fn most(&self, now: f64) -> f64 {
        self.lease().cap.max(self.held()) + self.tokens().on_their_way(now)
    }

    /// The same of one that may fill it by itself.
    pub(crate) fn most_alone(&self, now: f64, rule: &Rule, sessions: &Sessions) -> f64 {
        let most = self.most(now);
        if self.is_alone(sessions) { most.max(rule.cap_alone()) } else { most }
    }

    /// Whether it may take an equal part by itself before another node's part has ended: one that has a part goes on with that.
    fn is_alone(&self, sessions: &Sessions) -> bool {
        let is_held = self.part().is_some_and(Part::is_held);
        if is_held { sessions.is_long_silent(self.node()) } else { sessions.is_silent(self.node()) }
    }

    pub(crate) fn is_empty(&self) -> bool {
        let leases = [self.lease(), self.next()];
        self.tokens().is_known && self.demand() == 0.0 && self.held() < 1.0 && leases == [Lease::default(); 2]
    }
}

impl Tokens {
    /// The node has been granted so many tokens in all, as it knows. Fewer than before: it has forgotten the key meanwhile.
    fn knows_of(&mut self, now: f64, since: f64, granted_seen: f64) {
        if granted_seen < self.granted - f64::from(self.unseen) || !self.is_known && granted_seen > self.granted {
            self.granted = granted_seen;
            (self.held, self.made) = (0.0, 0.0);
        }
        let granted_ago_ms = millis(now).wrapping_sub(self.granted_ms);
        // Both are rounded to whole milliseconds.
        if f64::from(granted_ago_ms) > (now - since) * 1e3 + 1.0 {
            // Before the node's stream began: what it does not know of by now is lost.
            self.granted = granted_seen;
        }
        self.unseen = (self.granted - granted_seen) as f32;
        if self.unseen <= 0.0 {
            self.spent_unseen = Coarse::default();
        }
    }

    /// The node has so many tokens, beside those that it does not know of yet.
    fn has(&mut self, tokens: f64) {
        let unseen = f64::from(self.unseen);
        let unspent = unseen - self.spent_unseen.get().min(unseen);
        self.held = (tokens + unspent).max(0.0) as f32;
    }

    fn grant(&mut self, now: f64, cap: f64, tokens: f64, waits: f64) -> f64 {
        let spent = tokens.min(waits);
        if tokens > 0.0 {
            self.granted_ms = millis(now);
        }
        let before = self.spent_unseen.get();
        self.spent_unseen = Coarse::below(before + spent);
        // What rounding takes from those that are spent is held.
        let spent = self.spent_unseen.get() - before;
        self.granted += tokens;
        self.unseen += tokens as f32;
        self.held = (cap.max(self.held.into()) + tokens - spent) as f32;
        self.granted
    }

    /// Tokens for which requests wait that may not have arrived yet. Did they count as held until the next report, a bucket of
    /// one token would not fill again before it.
    fn on_their_way(&self, now: f64) -> f64 {
        let is_late = millis(now).wrapping_sub(self.granted_ms) > ARRIVED_MS;
        if is_late { 0.0 } else { self.spent_unseen.get() }
    }
}

/// Milliseconds of the coordinator's clock, from which only short times are told.
fn millis(now: f64) -> u16 {
    // Whole ones, of which the low 16 bits stay.
    (now * 1e3) as u64 as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_coordinator_with_a_hundred_thousand_keys_on_eight_nodes_has_room_for_them() {
        assert_eq!(size_of::<Holder>(), 32);
    }
}
