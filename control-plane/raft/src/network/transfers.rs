//! Tracks the followers to which this node is sending a snapshot.

use std::sync::Mutex;

use super::lock;

/// The Raft ID of the receiver of each snapshot in flight.
#[derive(Debug, Default)]
pub(crate) struct SnapshotTransfers(Mutex<Vec<u64>>);

/// One transfer, which ends when this is dropped.
pub(super) struct Transfer<'a> {
    transfers: &'a SnapshotTransfers,
    receiver: u64,
}

impl SnapshotTransfers {
    pub(super) fn begin(&self, receiver: u64) -> Transfer<'_> {
        lock(&self.0).push(receiver);
        Transfer { transfers: self, receiver }
    }

    pub(crate) fn receivers(&self) -> Vec<u64> {
        lock(&self.0).clone()
    }
}

impl Drop for Transfer<'_> {
    fn drop(&mut self) {
        let mut receivers = lock(&self.transfers.0);
        if let Some(index) = receivers.iter().position(|receiver| *receiver == self.receiver) {
            receivers.swap_remove(index);
        }
    }
}
