//! Raft's dedicated tokio runtime.

use std::{
    io,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use tokio::runtime::{Builder, Handle, Runtime};

/// The number of Raft worker threads. With two, one can send heartbeats while the other applies a large batch.
const THREADS: usize = 2;
/// The maximum number of threads for checkpoint and snapshot I/O.
const BLOCKING_THREADS: usize = 8;
/// The maximum wait for tasks at shutdown. Unfinished work is abandoned.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// A runtime that can be dropped from async code. Its tasks then end at their next await.
pub(super) struct RaftRuntime {
    runtime: Mutex<Option<Runtime>>,
    handle: Handle,
}

impl RaftRuntime {
    pub(super) fn start() -> io::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(THREADS)
            .max_blocking_threads(BLOCKING_THREADS)
            .thread_name("raft")
            .enable_all()
            .build()?;
        Ok(Self { handle: runtime.handle().clone(), runtime: Mutex::new(Some(runtime)) })
    }

    pub(super) fn handle(&self) -> Handle {
        self.handle.clone()
    }

    fn take(&self) -> Option<Runtime> {
        self.runtime.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Ends all tasks and waits for them.
    pub(super) async fn stop(&self) {
        let Some(runtime) = self.take() else { return };
        // The shutdown blocks, so run it on a blocking thread of the caller's runtime.
        let _ = tokio::task::spawn_blocking(move || runtime.shutdown_timeout(STOP_TIMEOUT)).await;
    }
}

impl Drop for RaftRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.take() {
            runtime.shutdown_background();
        }
    }
}
