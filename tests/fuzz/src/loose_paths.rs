//! Fuzzes the readings that backends may have of a request's path.

use crate::{
    Target,
    included::{
        canonical_path::canonical,
        loose_path::{has_one_reading, readings},
    },
};

const READINGS_MAX: usize = 144;

/// The `loose_paths` fuzz target, with its seeds and mutation dictionary.
pub const TARGET: Target = Target {
    name: "loose_paths",
    run,
    seeds: || vec![b"Admin;x/..%2fusers\\a//".to_vec()],
    words: &["/", "..", ";", "%2F", "%5c", "%3B", "%2e", "%25", "\\"],
};

/// Lists the readings of the input as a path.
///
/// # Panics
/// There are too many, they lack the path that a policy sees, or the fast check hides one.
pub fn run(input: &[u8]) {
    let path = format!("/{}", String::from_utf8_lossy(input));
    let all = readings(&path);
    assert!(all.len() <= READINGS_MAX, "{path}");
    assert!(all.iter().any(|reading| *reading == canonical(&path)), "{path}: {all:?}");
    assert!(!has_one_reading(&path) || all == [path]);
}
