//! Persists the number of data nodes, so that a node knows its equal share of each limit if it restarts without a reachable leader.

use std::{
    fs,
    io::{ErrorKind, Write as _},
    path::{Path, PathBuf},
};

use tokio::sync::watch;
use tracing::warn;

use crate::{threads::ThreadMode, whole_file};

const FILE: &str = "limits.nodes";

/// The last known number of data nodes. A background task saves each change.
#[derive(Debug)]
pub(super) struct SavedNodeCount(watch::Sender<Option<u32>>);

impl SavedNodeCount {
    /// Reads the saved count.
    pub(super) fn read(directory: &Path, threads: ThreadMode) -> Self {
        let path = directory.join(FILE);
        let text = fs::read_to_string(&path);
        let is_missing = text.as_ref().is_err_and(|error| error.kind() == ErrorKind::NotFound);
        let count = text.ok().and_then(|text| parse(&text));
        if count.is_none() && !is_missing {
            warn!(path = %path.display(), "cannot read the number of data nodes; until it reaches the leader, this node \
                enforces each limit as if it were the only one");
        }
        let (sender, changes) = watch::channel(count);
        tokio::spawn(save_changes(changes, path, threads));
        Self(sender)
    }

    /// Returns the count, or 1 if it is unknown, because any larger guess could throttle valid clients.
    pub(super) fn get(&self) -> u32 {
        self.0.borrow().unwrap_or(1)
    }

    pub(super) fn set(&self, count: u32) {
        self.0.send_if_modified(|known| known.replace(count) != Some(count));
    }
}

/// A leader numbers its sessions with 16 bits, so a larger count is damage.
fn parse(text: &str) -> Option<u32> {
    text.trim().parse::<u16>().ok().filter(|count| *count > 0).map(u32::from)
}

/// Writes one change at a time, so that an older count never replaces a newer one. If a write fails, the earlier count remains.
async fn save_changes(mut changes: watch::Receiver<Option<u32>>, path: PathBuf, threads: ThreadMode) {
    while changes.changed().await.is_ok() {
        let Some(count) = *changes.borrow_and_update() else { continue };
        let target = path.clone();
        let written = threads.spawn_blocking(move || whole_file::replace(&target, |out| writeln!(out, "{count}")));
        if let Ok(Err(error)) = written.await {
            warn!(path = %path.display(), %error, "cannot save the number of data nodes, which is used to divide \
                rate limits after a restart");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_latest_count_survives_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let count = SavedNodeCount::read(directory.path(), ThreadMode::Own);
        assert_eq!(count.get(), 1);
        (1..=4).for_each(|nodes| count.set(nodes));
        while SavedNodeCount::read(directory.path(), ThreadMode::Own).get() != 4 {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn a_damaged_file_does_not_shrink_the_share() {
        let directory = tempfile::tempdir().unwrap();
        for content in [&b""[..], b"\0\0", b"0\n", b"4294967295\n", b"\xff"] {
            fs::write(directory.path().join(FILE), content).unwrap();
            assert_eq!(SavedNodeCount::read(directory.path(), ThreadMode::Own).get(), 1, "{content:?}");
        }
    }
}
