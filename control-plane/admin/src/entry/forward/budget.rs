//! Room for the messages that a node has in memory before a service sees them.
//!
//! Promise: all such messages of a node have together at most so many bytes as there is room, from when they are read until
//! their call is answered, whoever sends them, however slowly, and on however many connections. Small messages do not wait
//! for room that large ones have, those of known callers not for what strangers have, and none for what calls have that wait
//! for the fleet. Absent: what a service makes of a message.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use sluice_identity::{Role, roles::Stay};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{timeout, timeout_at},
};
use tonic::{Status, body::Body};

use crate::{
    entry::forward::frame::Arriving,
    error::{Reason, Refused},
    node::replica::PEER_MESSAGE_BYTES_MAX,
};

/// Bytes of a small message, most: all methods but those with documents have no other.
const SMALL_BYTES_MAX: usize = 64 * 1024;
/// Bytes that a message counts for, least: it is not alone in memory.
const COUNTED_BYTES_MIN: usize = 1024;
/// Bytes of all messages of strangers.
const STRANGERS_BYTES: usize = 16 * 1024 * 1024;
/// Bytes of all small messages of known callers.
const SMALL_BYTES: usize = 48 * 1024 * 1024;
/// Bytes of all large messages: three of the largest.
const LARGE_BYTES: usize = 3 * PEER_MESSAGE_BYTES_MAX;
/// Bytes of all messages that stay for as long as their callers like, who may be viewers: 32 of the largest.
const STAYING_BYTES: usize = 32 * 1024 * 1024;
/// How long a small message may take to arrive, and a large one to say how large it is.
const SMALL_WITHIN: Duration = Duration::from_secs(10);
/// How long a large message may take to arrive: the largest at 9 Mbit/s.
const LARGE_WITHIN: Duration = Duration::from_secs(60);

/// Room on one node. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct MessageBudget {
    strangers: Arc<Semaphore>,
    small: Arc<Semaphore>,
    large: Arc<Semaphore>,
    staying: Arc<Semaphore>,
}

impl Default for MessageBudget {
    fn default() -> Self {
        let of = |bytes| Arc::new(Semaphore::new(bytes));
        Self {
            strangers: of(STRANGERS_BYTES),
            small: of(SMALL_BYTES),
            large: of(LARGE_BYTES),
            staying: of(STAYING_BYTES),
        }
    }
}

/// A whole message in its frame, and the room that it has until this is dropped.
#[derive(Debug)]
pub(crate) struct Received {
    pub(crate) framed: Bytes,
    _room: OwnedSemaphorePermit,
}

impl MessageBudget {
    /// Reads the message of a caller who is `role`, of at most `bytes_max` and with that `stay`, by `deadline`. Dropping this
    /// future leaves the room to others.
    ///
    /// # Errors
    /// `resource_exhausted` for a message that is too large, or when there was no room by `deadline`;
    /// `deadline_exceeded` when it did not arrive in time.
    pub(crate) async fn receive(
        &self,
        body: Body,
        role: Role,
        bytes_max: usize,
        stay: Stay,
        deadline: Instant,
    ) -> Result<Received, Status> {
        let begun = by(deadline, SMALL_WITHIN, Arriving::begin(body)).await?;
        let bytes = begun.bytes();
        if bytes > bytes_max {
            let message = format!(
                "the request message has {bytes} bytes, but the limit is {bytes_max}; split it into smaller requests"
            );
            return Err(Refused::new(Reason::Capacity, message).into());
        }
        let room = self.take(bytes, role, stay, deadline).await?;
        let within = if bytes > SMALL_BYTES_MAX { LARGE_WITHIN } else { SMALL_WITHIN };
        let framed = by(deadline, within, begun.rest()).await?;
        Ok(Received { framed, _room: room })
    }

    async fn take(
        &self,
        bytes: usize,
        role: Role,
        stay: Stay,
        deadline: Instant,
    ) -> Result<OwnedSemaphorePermit, Status> {
        let place = match role {
            Role::Anonymous => &self.strangers,
            _ if stay == Stay::AtWill => &self.staying,
            Role::Operator(_) | Role::Control | Role::Data if bytes > SMALL_BYTES_MAX => &self.large,
            Role::Operator(_) | Role::Control | Role::Data => &self.small,
        };
        let counted = u32::try_from(bytes.max(COUNTED_BYTES_MIN)).expect("messages are bounded far below 4 GiB");
        match timeout_at(deadline.into(), Arc::clone(place).acquire_many_owned(counted)).await {
            Ok(room) => Ok(room.expect("room is never closed")),
            Err(_) => {
                let message = "this control node has no memory left for request messages; retry later, or use another control node";
                Err(Refused::new(Reason::Capacity, message).into())
            }
        }
    }
}

/// What arrives by `deadline`, and within `most` from now.
async fn by<T>(
    deadline: Instant,
    most: Duration,
    arriving: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    match timeout(most, timeout_at(deadline.into(), arriving)).await {
        Ok(Ok(arrived)) => arrived,
        Ok(Err(_)) => {
            Err(Status::deadline_exceeded("the request message did not arrive completely before the deadline"))
        }
        Err(_) => Err(Status::deadline_exceeded(format!(
            "the request message did not arrive completely within {} s; use a faster connection or a smaller request",
            most.as_secs()
        ))),
    }
}
