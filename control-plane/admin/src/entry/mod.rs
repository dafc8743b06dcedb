//! The entry point to the admin services: authentication, authorization, auditing and forwarding to the leader.

pub(crate) mod assembly;
pub(crate) mod audit;
pub(crate) mod catch_up;
pub(crate) mod denial_recorder;
pub(crate) mod forward;
