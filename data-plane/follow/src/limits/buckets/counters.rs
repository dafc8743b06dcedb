//! Per-core request counters for usage plans without a quota. Collecting a counter removes it, so idle keys use no memory.

use std::sync::{Arc, Mutex, PoisonError};

use ahash::AHashMap;
use sluice_compile::{CallerIdentity, KeyId, KeyUsage, ThrottleId};
use sluice_model::{Digest, check::usage_plan::callers::OTHER_CALLERS};
use sluice_proto::limit::Usage;

/// The most unreported counters. Beyond it, as in a long outage, further callers of a plan share one counter.
const COUNTS_MAX: usize = 256 * 1024;

/// The API key or caller whose requests are counted.
#[derive(Debug, Clone)]
pub(crate) enum Subject {
    Key(KeyId),
    Caller(Arc<CallerIdentity>),
}

impl Subject {
    pub(crate) fn new(usage: &KeyUsage<'_>, caller: Option<&Arc<CallerIdentity>>) -> Self {
        caller.map_or(Self::Key(usage.key_id), |caller| Self::Caller(Arc::clone(caller)))
    }

    /// Returns the ID under which the usage is stored.
    pub(crate) fn id(&self) -> String {
        match self {
            Self::Key(key_id) => key_id.as_str().to_owned(),
            Self::Caller(caller) => caller.id(),
        }
    }

    /// Returns whether this is a caller whose ID starts with one of `prefixes`.
    pub(crate) fn has_prefix(&self, prefixes: &[String]) -> bool {
        let Self::Caller(caller) = self else { return false };
        let id = caller.id();
        prefixes.iter().any(|prefix| id.starts_with(prefix))
    }

    /// Returns a usage report that has only the names.
    pub(crate) fn empty_report(&self, plan_id: &str) -> Usage {
        let usage = Usage { plan_id: plan_id.to_owned(), key_id: self.id(), ..Usage::default() };
        let Self::Caller(caller) = self else { return usage };
        Usage { caller: caller.label().to_owned(), caller_source: caller.source().to_owned(), ..usage }
    }
}

/// The request count of one API key or caller under one usage plan.
#[derive(Debug)]
pub(crate) struct UsageCount {
    pub(crate) plan_id: Arc<str>,
    pub(crate) subject: Subject,
    pub(crate) used: u64,
}

/// Request counts, by the ID of the API key and plan pair.
pub(crate) type UsageCounts = AHashMap<ThrottleId, UsageCount>;

/// One core's request counts. The collector locks them only long enough to swap the map.
#[derive(Debug, Default)]
pub(crate) struct CoreUsageCounts(Mutex<UsageCounts>);

impl CoreUsageCounts {
    pub(crate) fn count(&self, usage: &KeyUsage<'_>, caller: Option<&Arc<CallerIdentity>>) {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let new = || UsageCount { plan_id: Arc::clone(usage.plan_id), subject: Subject::new(usage, caller), used: 0 };
        counts.entry(usage.id).or_insert_with(new).used += 1;
    }

    /// Adds this core's counts to `all`, and resets them.
    pub(crate) fn gather(&self, all: &mut UsageCounts) {
        let gathered = std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
        if all.is_empty() {
            *all = gathered;
            return;
        }
        for (mut id, mut count) in gathered {
            if all.len() >= COUNTS_MAX && matches!(count.subject, Subject::Caller(_)) && !all.contains_key(&id) {
                let digest = Digest::of(count.plan_id.as_bytes());
                id = ThrottleId(u128::from_le_bytes(std::array::from_fn(|index| digest.0[index])));
                count.subject = Subject::Key(KeyId::new(OTHER_CALLERS).expect("the ID is short"));
            }
            let used = count.used;
            all.entry(id).or_insert(UsageCount { used: 0, ..count }).used += used;
        }
    }
}
