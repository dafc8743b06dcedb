//! Returns freed memory to the operating system.
//!
//! mimalloc retains a thread's freed pages until that thread allocates much more. Configuration threads free a lot at once and then idle
//! for hours, so an import's temporary memory would stay resident. Callers decide when to request a trim. Each thread trims only its own
//! heap, when idle, and live allocations are unaffected.
//!
//! Unlike other node state, the trim request counter is process-wide, because the allocator is too. Nodes that share a process, as in tests
//! and `sluice dev`, trigger each other's trims, which only costs an extra page scan.

use std::{
    cell::Cell,
    sync::atomic::{AtomicU64, Ordering},
};

/// The number of trim requests made in this process.
static REQUESTS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// The value of `REQUESTS` when this thread last trimmed.
    static REQUESTS_SEEN: Cell<u64> = const { Cell::new(0) };
}

/// Requests that each thread release its free memory at its next call to [`when_asked`].
pub fn ask() {
    REQUESTS.fetch_add(1, Ordering::Relaxed);
}

/// Releases this thread's free memory if [`ask`] was called since its last trim. Call this before the thread goes idle.
pub fn when_asked() {
    let requests = REQUESTS.load(Ordering::Relaxed);
    if REQUESTS_SEEN.replace(requests) != requests {
        trim();
    }
}

/// Releases the calling thread's free pages whose purge delay has elapsed. mimalloc itself does so only when the thread next allocates or
/// frees.
///
/// This scans all of the thread's pages, and makes a system call for each one released.
pub fn what_is_over() {
    mimalloc::collect(false);
}

/// Makes mimalloc release free pages after 50 ms, and in ranges of 64 KiB. Call this once at startup.
///
/// With the default delay, a node that handled 12,000 new keys per second retained 6 MB of free pages. The shorter delay did not slow
/// requests.
pub fn soon() {
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 50);
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_mult, 1);
    // The default is the 2 MiB of a huge page, even in a process that has disabled those. One live block would retain the whole range.
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_min_size, 64);
}

/// Limits the C allocator, which a control node uses, to one arena per core. Call this before starting threads.
///
/// By default glibc creates eight arenas per core, and each retains the most memory that it has ever needed.
#[expect(unsafe_code, reason = "glibc offers this to C only")]
pub fn limit_c_arenas() {
    #[cfg(target_env = "gnu")]
    {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        // SAFETY: `mallopt` takes no pointers, and stores the value under the main arena's lock.
        unsafe { libc::mallopt(libc::M_ARENA_MAX, libc::c_int::try_from(cores).unwrap_or(1)) };
    }
}

/// Releases the free pages of the C allocator.
#[expect(unsafe_code, reason = "glibc offers this to C only")]
pub fn trim_c_heap() {
    #[cfg(target_env = "gnu")]
    // SAFETY: `malloc_trim` takes no pointers and is thread-safe (malloc_trim(3)).
    unsafe {
        libc::malloc_trim(0);
    }
}

/// Releases the calling thread's free pages, and free pages that no thread owns, to the operating system.
///
/// This takes a few milliseconds per 100 MiB. It has no effect under another allocator.
fn trim() {
    mimalloc::collect(true);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[global_allocator]
    static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

    /// Returns the process's private resident memory in bytes.
    fn resident() -> u64 {
        let text = std::fs::read_to_string("/proc/self/smaps_rollup").expect("Linux says what a process has in memory");
        let lines = text.lines().filter(|line| line.starts_with("Private_"));
        lines.filter_map(|line| line.split_whitespace().nth(1)?.parse::<u64>().ok()).sum::<u64>() * 1024
    }

    #[test]
    fn trimming_releases_freed_memory_and_preserves_live_data() {
        soon();
        let before = resident();
        let mut live: Vec<Box<[u8]>> = Vec::new();
        let mut freed: Vec<Box<[u8]>> = Vec::new();
        // Each megabyte has a live block, so no range of a huge page's size becomes free.
        for byte in 0..100 {
            live.push(vec![byte; 1_000].into());
            freed.extend((0..1_000).map(|_| vec![1; 1_000].into()));
        }
        let full = resident();
        drop(freed);
        ask();
        when_asked();
        let trimmed = resident();
        // The exact amount depends on the allocator and the OS, so require only more than half.
        let grown = full.saturating_sub(before);
        let gone = full.saturating_sub(trimmed);
        assert!(gone > grown / 2, "of {grown} bytes, {gone} came back");
        assert!(live.iter().zip(0..100_u8).all(|(bytes, byte)| bytes.iter().all(|found| *found == byte)));
    }
}
