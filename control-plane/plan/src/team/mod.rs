//! The ownership of objects by teams.

mod rows;

pub use rows::{claim, claim_upload};
