//! Rotations for tests.

use std::time::Instant;

use super::{keyring, steps};
use crate::{services::admin::Admin, testing::MemoryReplica};

/// Turns until there is no more to do: what was rotated is sealed anew, and the key before is forgotten.
pub(crate) async fn turn_all(admin: &Admin<MemoryReplica>) {
    let mut rotating = steps::Rotating::default();
    loop {
        keyring::follow(admin, Instant::now()).await.unwrap();
        if rotating.turn(admin).await.unwrap() == steps::Turn::Quiet {
            return;
        }
    }
}
