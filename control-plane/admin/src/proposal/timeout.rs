//! The timeout for waiting on a leader, independent of the caller's deadline.
//!
//! A wait ends 30 s after this node last saw the log make progress. An import may take an hour, but an election takes seconds.

use std::time::Duration;

use crate::node::replica::{Replica, Standing};

/// How long a leader is waited for: far beyond an election.
pub(crate) const LEADER_WITHIN: Duration = Duration::from_secs(30);
/// How often a wait looks whether the log does something.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Returns when for [`LEADER_WITHIN`] nothing was committed, and nothing that was is still being applied.
pub(crate) async fn nothing_happens<R: Replica>(replica: &R) {
    let mut last = 0;
    let mut quiet = Duration::ZERO;
    while quiet < LEADER_WITHIN {
        let Standing { commit_index, applied_index, .. } = replica.standing();
        // A restore may take long to apply.
        if commit_index > last || commit_index > applied_index {
            quiet = Duration::ZERO;
        }
        last = last.max(commit_index);
        tokio::time::sleep(LOOK_EVERY).await;
        quiet += LOOK_EVERY;
    }
}
