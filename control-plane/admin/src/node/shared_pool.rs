//! A pool for which callers wait, with a fair share for each.

use std::{
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use sluice_model::fair_share::FairShare;
use tokio::sync::Notify;

/// A pool that is divided in `N` ways, such as by team and by service. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct SharedPool<const N: usize>(Arc<(Mutex<[FairShare<String>; N]>, Notify)>);

/// An amount of a pool, which is released on drop.
#[derive(Debug)]
pub(crate) struct PoolPermit<const N: usize> {
    pool: SharedPool<N>,
    users: [String; N],
    amount: u64,
}

impl<const N: usize> SharedPool<N> {
    pub(crate) fn new(capacity: u64) -> Self {
        Self(Arc::new((Mutex::new(std::array::from_fn(|_| FairShare::new(capacity))), Notify::new())))
    }

    fn shares(&self) -> MutexGuard<'_, [FairShare<String>; N]> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until `amount` fits the share of each of the `users`. Any amount fits an empty pool. Cancel safe.
    pub(crate) async fn acquire(&self, users: [&str; N], amount: u64) -> PoolPermit<N> {
        let users = users.map(str::to_owned);
        loop {
            let mut released = pin!(self.0.1.notified());
            released.as_mut().enable();
            {
                let mut shares = self.shares();
                if shares.iter().zip(&users).all(|(share, user)| share.total() == 0 || share.admits(user, amount)) {
                    shares.iter_mut().zip(&users).for_each(|(share, user)| share.add(user, amount));
                    return PoolPermit { pool: self.clone(), users, amount };
                }
            }
            released.await;
        }
    }
}

impl<const N: usize> Drop for PoolPermit<N> {
    fn drop(&mut self) {
        self.pool.shares().iter_mut().zip(&self.users).for_each(|(share, user)| share.remove(user, self.amount));
        self.pool.0.1.notify_waiters();
    }
}
