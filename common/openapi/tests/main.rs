//! Integration tests of OpenAPI import and export, linked as one binary.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod cases;
mod github;
mod robust;
mod round_trip;
