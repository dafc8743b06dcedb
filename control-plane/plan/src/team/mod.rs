//! The ownership of objects by teams and the platform.
//!
//! A member's change is planned on the team's view, where other owners' objects do not exist. Whoever makes a change, its references are
//! resolved in the view of the object that holds them. [`enforce`] then checks the planned rows against the whole state, so its rules apply
//! to every transport and input format.

mod callers;
mod documents;
mod domain;
mod enforce;
mod function_name;
mod grants;
mod quota;
mod references;
mod reservation;
mod rows;
mod sealed;
#[cfg(test)]
mod tests;
mod transfer;
mod upgrade;
mod uses;

pub use callers::{caller_warnings, unreviewed_callers};
pub use enforce::{Author, check_upsert, enforce};
pub(crate) use function_name::check_function_name;
pub use grants::grant_fits;
pub use reservation::RestoredIds;
pub use rows::{ObjectId, claim, claim_named, claim_upload};
pub(crate) use sealed::SealedValueCheck;
pub use transfer::Transfer;
pub use upgrade::{unreviewed_shares, upgrade};
pub use uses::document_roles;
