//! The ownership of objects by teams.
//!
//! A member's change is planned on the team's view, where other teams' objects do not exist. [`enforce`] then checks the planned rows
//! against the whole state, so its rules apply to every transport and input format.

mod documents;
mod domain;
mod enforce;
mod function_name;
mod reservation;
mod rows;
mod sealed;
mod transfer;
mod uses;

pub use enforce::{Author, enforce};
pub(crate) use function_name::check_function_name;
pub use rows::{ObjectId, claim, claim_upload};
pub(crate) use sealed::SealedValueCheck;
pub use transfer::Transfer;
pub use uses::document_roles;
