//! Asynchronous locks by name, for writers that would otherwise conflict and retry.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

/// One first-in, first-out lock per key. A key uses memory only while its lock is held or awaited.
#[derive(Debug, Default)]
pub struct KeyedLocks(Mutex<HashMap<String, Weak<AsyncMutex<()>>>>);

impl KeyedLocks {
    /// Waits for the earlier callers with the same key. Dropping the guard releases the lock.
    pub async fn lock(&self, key: &str) -> OwnedMutexGuard<()> {
        self.mutex(key).lock_owned().await
    }

    /// Takes the lock of `key` if it is free.
    pub fn try_lock(&self, key: &str) -> Option<OwnedMutexGuard<()>> {
        self.mutex(key).try_lock_owned().ok()
    }

    fn mutex(&self, key: &str) -> Arc<AsyncMutex<()>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(mutex) = locks.get(key).and_then(Weak::upgrade) {
            return mutex;
        }
        locks.retain(|_, mutex| mutex.strong_count() > 0);
        let mutex = Arc::default();
        locks.insert(key.to_owned(), Arc::downgrade(&mutex));
        mutex
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_equal_keys_wait_and_released_keys_are_removed() {
        let locks = KeyedLocks::default();
        let guards = (locks.lock("a").await, locks.lock("b").await);
        assert!(locks.mutex("a").try_lock().is_err());
        assert!(locks.try_lock("a").is_none() && locks.try_lock("c").is_some());
        drop(guards);
        let _guard = locks.lock("c").await;
        assert_eq!(locks.0.lock().unwrap().len(), 1);
    }
}
