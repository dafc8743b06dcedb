//! Decides when the leader backs up a bucket's level, and on which data nodes.

use super::sessions::{Node, Sessions};
use crate::policy::{ClusterLimit, Isolation};

/// Under [`Isolation::Share`], a bucket that refills in fewer seconds than this has no backup: it is nearly full after an election.
const REFILL_TIME_MIN: f64 = 3.0;
/// How far a backup of a bucket's token count may drift before it is resent, in seconds of refill. The tolerance is at least half a token.
/// Under [`Isolation::Share`], it is also at least the fraction `DRIFT_OF_BURST` of the burst.
const DRIFT_SECONDS: f64 = 0.5;
const DRIFT_OF_BURST: f64 = 0.01;

/// Returns how far a backup may differ from the bucket's token count.
fn tolerance(rule: &ClusterLimit, isolation: Isolation) -> f64 {
    let tolerance = (DRIFT_SECONDS * rule.rate).max(0.5);
    if isolation == Isolation::Share { tolerance.max(DRIFT_OF_BURST * rule.burst) } else { tolerance }
}

/// Returns the tokens that a new leader may assume from a backup of `tokens`. Without a backup, pass infinity.
///
/// The reports omit what a stopped process used. Under [`Isolation::Closed`], the leader therefore assumes that the bucket had drifted below
/// the backup. It ignores the first token of the drift, so that a slow bucket loses no request in an election.
pub(super) fn assumed_tokens(rule: &ClusterLimit, isolation: Isolation, tokens: f64) -> f64 {
    if isolation == Isolation::Share || tokens <= 0.0 {
        return tokens;
    }
    let drift = (tolerance(rule, isolation) - 1.0).max(0.0);
    (tokens.min(rule.burst) - drift).max(0.0)
}

/// Tracks which data nodes store a backup of a bucket's token count. Two nodes are used, because one may fail together with the leader.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BackupNodes {
    nodes: [Option<Node>; 2],
    /// The token count in the latest backup; infinite if there is no backup.
    tokens: f32,
    updated_at: f64,
}

impl BackupNodes {
    pub(crate) fn new() -> Self {
        Self { nodes: [None; 2], tokens: f32::INFINITY, updated_at: 0.0 }
    }

    /// Returns the token count in the latest backup, or infinity if there is no backup.
    pub(crate) fn tokens(&self) -> f64 {
        self.tokens.into()
    }

    /// Records a token count that `node` backed up for the previous leader. If backups differ, the lowest count is used.
    pub(crate) fn restore(&mut self, now: f64, node: Node, tokens: f64) {
        self.tokens = self.tokens.min(tokens as f32);
        self.updated_at = now;
        if let Some(free) = self.nodes.iter_mut().find(|known| known.is_none()) {
            *free = Some(node);
        }
    }

    /// Returns the data nodes that need a new backup of the token count `level`. Returns none if the existing backups are accurate enough.
    pub(crate) fn refresh(
        &mut self,
        now: f64,
        rule: &ClusterLimit,
        isolation: Isolation,
        sessions: &Sessions,
        level: f64,
    ) -> [Option<Node>; 2] {
        if isolation == Isolation::Share && rule.burst < REFILL_TIME_MIN * rule.rate {
            return [None; 2];
        }
        let tolerance = tolerance(rule, isolation);
        let estimate = (self.tokens() + rule.rate * (now - self.updated_at)).min(rule.burst);
        let has_drifted = (level - estimate).abs() >= tolerance;
        let is_full = estimate > rule.burst - tolerance;
        let delivered =
            self.nodes.iter().flatten().filter(|node| sessions.has_received(**node, self.updated_at)).count();
        let is_replicated =
            delivered == self.nodes.len() || delivered == sessions.pick_responsive(0).iter().flatten().count();
        if !has_drifted && (is_full || is_replicated) {
            return [None; 2];
        }
        if !is_replicated {
            // Start at an arbitrary node, to spread the backups over the fleet.
            self.nodes = sessions.pick_responsive((now * 1e3) as usize);
        }
        self.tokens = level as f32;
        self.updated_at = now;
        self.nodes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_closed_bucket_is_assumed_to_have_drifted() {
        let assumed = |rate, isolation| {
            let rule = ClusterLimit::new(rate, 1_000, 2);
            [f64::INFINITY, 50.0, 5.0, -5.0].map(|tokens| assumed_tokens(&rule, isolation, tokens))
        };
        assert_eq!(assumed(20.0, Isolation::Share), [f64::INFINITY, 50.0, 5.0, -5.0]);
        assert_eq!(assumed(20.0, Isolation::Closed), [991.0, 41.0, 0.0, -5.0]);
        assert_eq!(assumed(0.01, Isolation::Closed), [1_000.0, 50.0, 5.0, -5.0]);
    }
}
