//! Cargo requires a target in every package. An example is not built with the tests of another crate.

fn main() {}
