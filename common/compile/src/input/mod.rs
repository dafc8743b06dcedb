//! The compiler's input: encoded rows of the replicated state, and the entries of an API.

pub(crate) mod entry;
pub(crate) mod level;
pub(crate) mod rows;
