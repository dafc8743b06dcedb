//! Persists the number of data nodes, so that a node knows its equal share of each limit if it restarts without a reachable leader.

use std::path::{Path, PathBuf};

use tracing::warn;

use crate::threads::ThreadMode;

const FILE: &str = "limits.nodes";

/// The last known number of data nodes, and the file that stores it.
#[derive(Debug)]
pub(super) struct SavedNodeCount {
    pub(super) count: u32,
    path: PathBuf,
    threads: ThreadMode,
}

impl SavedNodeCount {
    /// Reads the saved count. Without one, assumes `u32::MAX` nodes, which makes this node's share minimal.
    pub(super) fn read(directory: &Path, threads: ThreadMode) -> Self {
        let path = directory.join(FILE);
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        Self { count: text.trim().parse().unwrap_or(u32::MAX), path, threads }
    }

    /// Saves the count in the background if it has changed. If the write is lost, an earlier count remains.
    pub(super) fn set(&mut self, count: u32) {
        if std::mem::replace(&mut self.count, count) == count {
            return;
        }
        let path = self.path.clone();
        self.threads.spawn_blocking(move || {
            if let Err(error) = std::fs::write(&path, format!("{count}\n")) {
                warn!(path = %path.display(), %error, "cannot save the number of data nodes, which is used to divide \
                    rate limits after a restart");
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_count_defaults_to_the_maximum_and_survives_a_restart() {
        let directory = tempfile::tempdir().expect("a folder");
        let mut known = SavedNodeCount::read(directory.path(), ThreadMode::Own);
        assert_eq!(known.count, u32::MAX);
        known.set(4);
        while SavedNodeCount::read(directory.path(), ThreadMode::Own).count != 4 {
            tokio::task::yield_now().await;
        }
    }
}
