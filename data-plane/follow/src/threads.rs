//! Selects where compilation and disk writes run.

use tokio::task::{JoinHandle, spawn_blocking};

/// Which threads a follower uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ThreadMode {
    /// One dedicated thread compiles, and another writes to disk.
    Own,
    /// Everything runs on the caller's runtime, as a deterministic simulation requires.
    Shared,
}

impl ThreadMode {
    /// Starts blocking `work` in the background.
    pub(crate) fn spawn_blocking<T: Send + 'static>(self, work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
        match self {
            Self::Own => spawn_blocking(work),
            Self::Shared => tokio::spawn(async move { work() }),
        }
    }
}
