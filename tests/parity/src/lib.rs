//! Data-driven tests of parity with AWS. A case holds a configuration, a request, and the expected backend request and client response.
//!
//! `cases` has one directory per topic. Each YAML document in its files is one [`Case`]. A document without a `name` sets defaults for the
//! cases that follow it in the file.
//!
//! `cargo test -p sluice-parity` runs every case on its own data node. Append `-- mapping` to select that topic, or part of a name to
//! select a case. Failures show the expected and actual values.
//!
//! Expected responses must come from the case's `source`, never from Sluice's own output. Unknown fields in a case or its API are errors.

mod backend;
mod body;
mod case;
mod comparison;
mod configuration;
mod file;
mod run;
mod signature;

pub use body::Body;
pub use case::{Answer, Authorizer, Case, Request, Values};
pub use file::{Located, cases, cases_beside};
pub use run::run;
pub use signature::Signature;
