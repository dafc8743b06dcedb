//! Request counts over time, in bounded memory.

use std::collections::VecDeque;
use std::ops::Range;

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
/// The number of buckets at each resolution. Periods without requests need none.
const BUCKETS_MAX: usize = 128;

/// Counts by minute for recent requests, and by hour for older ones.
#[derive(Debug, Default)]
pub(super) struct Timeline {
    minutes: Buckets<MINUTE_MS>,
    hours: Buckets<HOUR_MS>,
}

/// Pairs of a period's start, in Unix milliseconds, and its count; oldest first.
#[derive(Debug, Default)]
struct Buckets<const PERIOD_MS: u64>(VecDeque<(u64, u64)>);

impl Timeline {
    pub(super) fn increment(&mut self, time_ms: u64) {
        if let Some((start_ms, count)) = self.minutes.add(time_ms, 1) {
            self.hours.add(start_ms, count);
        }
    }

    /// Sums the buckets that overlap a range of Unix milliseconds.
    pub(super) fn count(&self, range: &Range<u64>) -> u64 {
        self.minutes.count(range) + self.hours.count(range)
    }
}

impl<const PERIOD_MS: u64> Buckets<PERIOD_MS> {
    /// Adds to the bucket of `time_ms`, and returns the bucket that this evicts.
    fn add(&mut self, time_ms: u64, count: u64) -> Option<(u64, u64)> {
        let start_ms = time_ms - time_ms % PERIOD_MS;
        if let Some(newest) = self.0.back_mut().filter(|newest| newest.0 == start_ms) {
            newest.1 += count;
            return None;
        }
        let evicted = if self.0.len() == BUCKETS_MAX { self.0.pop_front() } else { None };
        self.0.push_back((start_ms, count));
        evicted
    }

    fn count(&self, range: &Range<u64>) -> u64 {
        let overlaps = |start_ms: u64| start_ms < range.end && start_ms + PERIOD_MS > range.start;
        self.0.iter().filter(|bucket| overlaps(bucket.0)).map(|bucket| bucket.1).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_minutes_become_hours_and_then_expire() {
        let mut timeline = Timeline::default();
        (0..600).for_each(|minute| timeline.increment(minute * MINUTE_MS));
        assert_eq!(timeline.count(&(0..u64::MAX)), 600);
        assert_eq!(timeline.count(&(590 * MINUTE_MS..595 * MINUTE_MS)), 5);
        assert_eq!(timeline.count(&(0..MINUTE_MS)), 60);
        (600..20_000).for_each(|minute| timeline.increment(minute * MINUTE_MS));
        assert_eq!(timeline.count(&(0..HOUR_MS)), 0);
        assert_eq!((timeline.minutes.0.len(), timeline.hours.0.len()), (BUCKETS_MAX, BUCKETS_MAX));
    }
}
