//! Schema patterns agree with Node.js. `patterns.mjs` generates the expected results.

use std::process::Command;

use serde::Deserialize;
use serde_json::json;

use super::{api, first_check};
use crate::fixture::dry;

#[derive(Deserialize)]
struct Table {
    inputs: Vec<String>,
    /// A pattern and one result per input (`1`, `0`, or `-` for no comparison); no results if the pattern is invalid.
    patterns: Vec<(String, Option<String>)>,
}

fn compare(table: &[u8]) {
    let table: Table = serde_json::from_slice(table).unwrap();
    let bodies: Vec<String> = table.inputs.iter().map(|input| json!(input).to_string()).collect();
    let mut wrong = Vec::new();
    for (pattern, expected) in &table.patterns {
        let compiled = dry(&api(&json!({"pattern": pattern}).to_string()).entries(), None, None);
        match (compiled.ok().filter(|compiled| compiled.warnings.is_empty()), expected) {
            (None, None) => {}
            (None, Some(_)) => wrong.push(format!("{pattern} is valid but has a diagnostic")),
            (Some(_), None) => wrong.push(format!("{pattern} is invalid but has no diagnostic")),
            (Some(compiled), Some(expected)) => {
                let check = first_check(&compiled);
                for (body, expected) in bodies.iter().zip(expected.chars()).filter(|(_, expected)| *expected != '-') {
                    if check.model(None).unwrap().judge(body.as_bytes()).is_ok() != (expected == '1') {
                        wrong.push(format!("{pattern} with {body}: expected {expected}"));
                    }
                }
            }
        }
    }
    assert!(table.patterns.len() > 400, "the table is incomplete");
    assert!(wrong.is_empty(), "{} differences:\n{}", wrong.len(), wrong[..wrong.len().min(40)].join("\n"));
}

#[test]
fn patterns_match_the_recorded_results_of_node() {
    compare(include_bytes!("patterns.json"));
}

#[test]
#[ignore = "slow tier"]
fn many_generated_patterns_match_as_in_node() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/validating/patterns.mjs");
    let output = Command::new("node").args([script, "10000"]).output().expect("this test needs Node.js");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    compare(&output.stdout);
}
