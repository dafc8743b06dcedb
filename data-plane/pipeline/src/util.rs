//! Text and time helpers. This layer depends on no other.

pub(crate) mod text;
pub(crate) mod time;
