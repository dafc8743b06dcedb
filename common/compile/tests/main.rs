//! Integration tests of the compiler, linked as one binary.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod compiling;
mod defects;
mod fixture;
mod http_routes;
mod routing;
mod validating;
mod web_acls;
