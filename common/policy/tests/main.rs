//! Integration tests of IAM policies, linked as one binary.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod accounts;
mod conditions;
mod documented;
mod lint;
mod naive;
mod paths;
mod roles;
mod teams;
