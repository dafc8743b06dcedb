//! Integration tests of the limiter, linked as one binary.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod release;
mod token_bucket;
