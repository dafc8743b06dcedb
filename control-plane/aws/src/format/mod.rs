//! Converts between AWS's JSON and the documents whose shape differs from it. `sluice migrate aws` uses the same conversions.
//!
//! A member that Sluice cannot store is an error, because dropping it could change which requests are served.

pub mod routing_rule;
pub mod waf;
