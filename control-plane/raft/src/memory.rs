//! Divides Raft's memory budget among the caches and write buffers of its two databases.

/// The memory for the caches and write buffers of the log and the state, in bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MemoryBudget(pub(crate) usize);

impl MemoryBudget {
    pub(crate) const DEFAULT: Self = Self(256 << 20);

    /// The size of one write buffer. Each database fills one while it flushes another.
    pub(crate) fn write_buffer(self) -> usize {
        self.0 / 8
    }

    /// The size of the state's block cache.
    pub(crate) fn state_cache(self) -> usize {
        self.0 / 4
    }

    /// The size of the log's block cache.
    pub(crate) fn log_cache(self) -> usize {
        self.0 / 8
    }

    /// The size of the cache of recent entries, from which up-to-date followers are served.
    pub(crate) fn log_tail(self) -> usize {
        self.0 / 8
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_add_up_to_the_budget() {
        for budget in [MemoryBudget(8 << 20), MemoryBudget::DEFAULT] {
            let caches = budget.state_cache() + budget.log_cache() + budget.log_tail();
            assert_eq!(4 * budget.write_buffer() + caches, budget.0);
        }
    }
}
