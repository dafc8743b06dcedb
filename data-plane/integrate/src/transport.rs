//! Opens and pools TCP and TLS connections to backends.

pub(crate) mod address_pool;
pub(crate) mod connection_share;
pub(crate) mod dial;
pub(crate) mod io;
pub(crate) mod pool;
