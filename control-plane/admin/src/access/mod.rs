//! The caller of an admin method: its identity, origin and permissions.

pub(crate) mod call;
pub(crate) mod forwarded;
pub(crate) mod operators;
pub(crate) mod origin;
