//! Records what a starting node first learns about its cluster, so that it does not serve an outdated copy while it could catch up.

use tokio::sync::watch;

use crate::compiler::ConfigStatus;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FirstContact {
    /// The node is still trying the control nodes.
    Pending,
    /// A control node has reported this revision number.
    Revision(u64),
    /// An attempt with every control node has failed.
    Failed,
}

impl FirstContact {
    /// Publishes this result, unless there already is one.
    pub(crate) fn report(self, contact: &watch::Sender<Self>) {
        contact.send_if_modified(|current| {
            let is_first = *current == Self::Pending;
            if is_first {
                *current = self;
            }
            is_first
        });
    }
}

/// Waits until the node has the revision of its first contact, that contact has failed, or the follower has stopped.
pub(crate) async fn caught_up(mut contact: watch::Receiver<FirstContact>, mut status: watch::Receiver<ConfigStatus>) {
    let result = contact.wait_for(|contact| *contact != FirstContact::Pending).await.map(|contact| *contact);
    let Ok(FirstContact::Revision(number)) = result else { return };
    // Revision numbers continue after a restore, so generations do not matter.
    let is_current = |status: &ConfigStatus| status.revision.as_ref().is_some_and(|revision| revision.number >= number);
    let _ = status.wait_for(is_current).await;
}
