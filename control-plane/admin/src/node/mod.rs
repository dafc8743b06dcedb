//! Interfaces to the control node that hosts the admin services: its Raft replica, data node sessions, clock and threads.

pub(crate) mod blocking;
pub(crate) mod clock;
pub(crate) mod function_hosts;
pub(crate) mod import_memory;
pub(crate) mod replica;
pub(crate) mod secrets;
pub(crate) mod sessions;
pub(crate) mod shared_pool;
pub(crate) mod trial_warnings;
