//! Who can reach a route.
//!
//! `guards` derives a route's guards from the state. [`review`] compares them in two states, whichever command or tool made the
//! change, so no writer has rules of its own. A comparison errs on the side of a warning: what it cannot decide "may admit more".

mod account;
mod addresses;
mod authorization;
mod changed;
mod compare;
pub mod credentials;
mod domains;
mod guards;
mod identities;
mod listing;
mod mappings;
mod parts;
pub mod policy;
mod restored;
mod review;
pub mod routing;
#[cfg(test)]
mod tests;
mod weakening;
mod web_acl;

pub use self::{
    changed::{ChangedObjects, frees_space},
    listing::list_routes,
    parts::GuardCache,
    restored::unchecked_returns,
    review::{Comparison, compare_definitions, review},
    weakening::Weakening,
};
