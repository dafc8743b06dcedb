//! Request and response bodies: streaming, buffering within a memory budget, and compression.

pub(crate) mod budget;
pub(crate) mod buffer;
mod closure;
pub(crate) mod coding;
pub(crate) mod compress;
pub(crate) mod copy;
pub(crate) mod decompress;
pub(crate) mod discard;
pub(crate) mod end_observer;
pub(crate) mod idle_timer;
pub(crate) mod read_ahead;
pub(crate) mod request;
pub(crate) mod response;
pub(crate) mod spool;
