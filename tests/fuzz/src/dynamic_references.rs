//! Fuzzes the parser of CloudFormation's dynamic references.

use sluice_model::dynamic_reference::{START, Segment, parse};

use crate::Target;

/// The `dynamic_references` fuzz target, with its seeds and mutation dictionary.
pub const TARGET: Target = Target {
    name: "dynamic_references",
    run,
    seeds: || {
        vec![b"a {{resolve:ssm:/b:1}}{{resolve:secretsmanager:arn:aws:secretsmanager:r:1:secret:c::d:e}}".to_vec()]
    },
    words: &[START, "}}", ":", "arn:", "ssm-secure:", "SecretString", "\u{e9}"],
};

/// Parses a string.
///
/// # Panics
/// If the parser accepts the string but overlooks a reference.
pub fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let Ok(segments) = parse(&text) else { return };
    let references = segments.iter().filter(|segment| matches!(segment, Segment::Reference(_)));
    assert_eq!(references.count(), text.matches(START).count());
}
