//! IAM policy documents: parsed once, evaluated for each request.
//!
//! AWS: "IAM JSON policy elements reference". An explicit deny always wins. A document that cannot be evaluated in full is rejected;
//! no element is skipped. Not supported: policy variables (`${aws:username}`), `BinaryEquals`, and role sessions as principals.

mod condition;
mod key;
mod lint;
mod path;
mod pattern;
mod policy;
mod principal;
mod read;
mod resource;

pub use lint::lint;
pub use path::is_path_char;
pub use policy::{Asked, Facts, Policy, Ruling, Verdict};
pub use read::Attached;
