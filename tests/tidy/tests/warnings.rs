//! Checks that each warning about a configuration names a declared code, which states its effect.

use std::fs;

use sluice_tidy::{Metadata, files};

/// The code whose warnings reach `sluice check`. Other warnings concern the operation of a cluster.
const DIRECTORIES: [&str; 4] = [
    "common/",
    "control-plane/plan/",
    "control-plane/cli/src/commands/check",
    "control-plane/cli/src/commands/migrate",
];
/// The ways to raise a warning with a bare string as its code, without white space.
const BARE: [&str; 5] =
    ["::warning(\"", ".warning(\"", ".warn(\"", "warning(fault(\"", "\"warning\".to_owned(),..fault("];

#[test]
fn no_warning_about_a_configuration_has_a_bare_code() {
    let root = Metadata::read().root().to_path_buf();
    let mut found = Vec::new();
    for path in files(&root, &[".rs"]) {
        let name = path.strip_prefix(&root).unwrap().to_string_lossy();
        if name.contains("/tests") || !DIRECTORIES.iter().any(|directory| name.starts_with(directory)) {
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        let code: String = text.split("\nmod tests {").next().unwrap().split_whitespace().collect();
        found.extend(BARE.iter().filter(|call| code.contains(**call)).map(|call| format!("{name}: {call}")));
    }
    assert!(found.is_empty(), "declare these warnings' codes with `declare_codes!`: {found:#?}");
}
