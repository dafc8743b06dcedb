//! Checks that `tests/run.sh crate` builds each dependency with the features of the whole workspace.

use std::{collections::BTreeSet, process::Command};

/// Returns the name, version and features of each package that the tests of the `selection` need.
fn packages(selection: &[&str]) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--offline", "--prefix", "none", "--format", "{p} [{f}]"]).args(selection);
    let output = cargo.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8(output.stdout).unwrap();
    tree.lines().filter(|line| !line.is_empty()).map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn the_features_package_enables_exactly_the_features_of_the_workspace() {
    let workspace = packages(&["--workspace", "--exclude", "sluice-features"]);
    let enabled = packages(&["--package", "sluice-features"]);
    assert!(workspace.len() > 300, "{workspace:#?}");
    let is_member_without_features = |line: &&String| line.starts_with("sluice-") && line.ends_with(" []");
    let missing: Vec<_> = workspace.difference(&enabled).filter(|line| !is_member_without_features(line)).collect();
    assert!(missing.is_empty(), "add these, or what depends on them, to tests/features/Cargo.toml: {missing:#?}");
    let surplus: Vec<_> = enabled.difference(&workspace).filter(|line| !is_member_without_features(line)).collect();
    assert!(surplus.is_empty(), "only tests/features/Cargo.toml needs these: {surplus:#?}");
}
