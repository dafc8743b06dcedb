//! Removes the expired and deleted lines of log groups from the disk. Queries omit them in the meantime.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use prost::Message as _;
use rocksdb::Direction;
use sluice_proto::telemetry::Lines;

use super::{
    ACCESS, EXECUTION, PARTITION_MS, RETENTION_MS, SPAN_MS,
    encoding::decompress,
    retention::{CutoffTimes, LogRetention, is_erased},
};
use crate::store::{Family, Store, StoreError};

/// The time budget of one purge pass, so that purging delays neither other maintenance nor a shutdown.
const TIME_SLICE: Duration = Duration::from_millis(250);

/// Removes expired and deleted log lines from disk, one time partition after another. Its progress is not saved across restarts.
#[derive(Default)]
pub(crate) struct LogPurger {
    /// The times before which lines are already scheduled for removal.
    scheduled: CutoffTimes,
    partitions: BTreeSet<u64>,
}

impl LogPurger {
    /// Rounds a time down to a partition boundary, so that a partition's expired lines are purged in one rewrite instead of many.
    pub(crate) fn rounded(time_ms: u64) -> u64 {
        time_ms / PARTITION_MS * PARTITION_MS
    }

    /// Queues for purging the time partitions whose log lines have expired or been deleted since the previous call.
    pub(crate) fn schedule(&mut self, retention: &LogRetention, settled_ms: u64) {
        let cutoffs = retention.cutoffs();
        let oldest_ms = settled_ms.saturating_sub(RETENTION_MS);
        let ranges = cutoffs.iter().filter_map(|(group, cutoff_ms)| {
            let from_ms = self.scheduled.get(group).copied().unwrap_or(0).max(oldest_ms);
            (from_ms < *cutoff_ms)
                .then(|| (from_ms.saturating_sub(SPAN_MS) / PARTITION_MS, cutoff_ms.div_ceil(PARTITION_MS)))
        });
        let ranges: BTreeSet<_> = ranges.collect();
        self.partitions.extend(ranges.into_iter().flat_map(|(from, to)| from..to));
        self.scheduled = cutoffs;
    }

    /// Removes expired and deleted log lines from the queued partitions, newest first, until the time budget is spent.
    pub(crate) fn purge(&mut self, store: &Store, retention: &mut LogRetention) -> Result<(), StoreError> {
        let started = Instant::now();
        while let Some(&partition) = self.partitions.last().filter(|_| started.elapsed() < TIME_SLICE) {
            for family in [ACCESS, EXECUTION] {
                purge_partition(store, family, partition, retention)?;
            }
            self.partitions.remove(&partition);
        }
        Ok(())
    }
}

fn purge_partition(
    store: &Store,
    family: Family,
    partition: u64,
    retention: &mut LogRetention,
) -> Result<(), StoreError> {
    let span = partition * PARTITION_MS..(partition + 1) * PARTITION_MS;
    let mut is_changed = false;
    for api_id in store.apis(family, span.clone())? {
        let mut batch = store.batch();
        for row in store.rows(family, &api_id, span.clone(), Direction::Forward) {
            let row = row?;
            let Some(Ok(mut lines)) = decompress(row.value).map(Lines::decode) else { continue };
            if !retention.apply(&mut lines) {
                continue;
            }
            is_changed = true;
            let key = (api_id.as_str(), row.time_ms, &*row.rest);
            if lines.heads.iter().all(is_erased) {
                batch.delete(family, key);
            } else {
                batch.put(family, key, &lines.encode_to_vec());
            }
        }
        batch.write()?;
    }
    if is_changed { store.compact(family, partition) } else { Ok(()) }
}
