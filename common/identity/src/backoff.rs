//! The delays between the retries of a call.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};

/// An endless series of delays that double up to a maximum. Each is shortened by up to half at random, so that callers that failed together
/// do not retry together.
#[derive(Debug)]
pub struct Backoff {
    builder: ExponentialBuilder,
    delays: ExponentialBackoff,
}

impl Backoff {
    /// Creates a series from `first` to `max`.
    pub fn new(first: Duration, max: Duration) -> Self {
        Self::with_seed(first, max, rand::random())
    }

    /// Creates a series whose jitter depends only on `seed`.
    pub fn with_seed(first: Duration, max: Duration, seed: u64) -> Self {
        // The library's jitter lengthens a delay by up to its own length.
        let builder = ExponentialBuilder::new().with_min_delay(first / 2).with_max_delay(max / 2).without_max_times();
        let builder = builder.with_jitter().with_jitter_seed(seed);
        Self { builder, delays: builder.build() }
    }

    /// Returns the delay before the next retry.
    pub fn next_delay(&mut self) -> Duration {
        self.delays.next().unwrap_or_default()
    }

    /// Waits for the next delay.
    pub async fn wait(&mut self) {
        tokio::time::sleep(self.next_delay()).await;
    }

    /// Starts again with the first delay, after a success.
    pub fn reset(&mut self) {
        self.delays = self.builder.build();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum_and_differ_between_callers() {
        let series = |seed| {
            let mut backoff = Backoff::with_seed(Duration::from_millis(100), Duration::from_millis(500), seed);
            let mut delays: Vec<_> = (0..5).map(|_| backoff.next_delay().as_millis()).collect();
            backoff.reset();
            delays.push(backoff.next_delay().as_millis());
            delays
        };
        for seed in 0..100 {
            for (delay, max) in series(seed).into_iter().zip([100, 200, 400, 500, 500, 100]) {
                assert!((max / 2 - 1..=max).contains(&delay), "{delay} ms with seed {seed}");
            }
        }
        assert_ne!(series(1), series(2));
    }
}
