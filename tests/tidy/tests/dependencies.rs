//! Checks that each dependency is used, has a stated reason, is declared once, and is allowed by `deny.toml`.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use sluice_tidy::{Metadata, files, licence, manifest};
use toml::{Table, Value};

/// Cargo's default registry.
const REGISTRY: &str = "registry+https://github.com/rust-lang/crates.io-index";

fn root() -> PathBuf {
    Metadata::read().root().to_path_buf()
}

fn members() -> Vec<PathBuf> {
    let metadata = Metadata::read();
    metadata.crates().keys().map(|directory| metadata.root().join(directory)).collect()
}

fn deny() -> Table {
    toml::from_str(&fs::read_to_string(root().join("deny.toml")).unwrap()).unwrap()
}

#[test]
fn every_declared_dependency_is_used() {
    let mut bad = Vec::new();
    // That package has no code, and a test of its own.
    for directory in members().into_iter().filter(|directory| !directory.ends_with("tests/features")) {
        let manifest = manifest::read(&directory);
        let elsewhere = manifest::named_elsewhere(&manifest);
        for (section, roots) in manifest::SECTIONS {
            let sources = sources(&directory, roots);
            let unused = manifest::dependencies(&manifest, section).into_keys().filter(|dependency| {
                !elsewhere.contains(dependency) && !sources.iter().any(|code| manifest::names(code, dependency))
            });
            bad.extend(unused.map(|dependency| format!("{}: {dependency} in [{section}]", directory.display())));
        }
    }
    assert!(bad.is_empty(), "dependencies that no code names: {bad:#?}");
}

/// Reads a crate's source files under `roots`, and the files that it includes by path from other crates.
fn sources(directory: &Path, roots: &[&str]) -> Vec<String> {
    let roots: Vec<PathBuf> = roots.iter().map(|root| directory.join(root)).collect();
    let listed = files(directory, &[".rs"]);
    let listed = listed.iter().filter(|file| roots.iter().any(|root| file.starts_with(root)));
    listed
        .flat_map(|file| {
            let code = fs::read_to_string(file).unwrap();
            let accepted = code.split("#[path = \"").skip(1).filter_map(|rest| rest.split('"').next());
            let accepted = accepted.map(|path| fs::read_to_string(file.parent().unwrap().join(path)).unwrap());
            accepted.collect::<Vec<_>>().into_iter().chain([code])
        })
        .collect()
}

#[test]
fn every_dependency_is_in_the_root_manifest_with_a_reason_and_is_used() {
    let text = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let table = text.split("[workspace.dependencies]").nth(1).unwrap().split("\n[").next().unwrap();
    let lines = table.lines().filter(|line| !line.is_empty() && !line.starts_with('#') && !line.contains("path = "));
    let silent: Vec<_> = lines.filter(|line| !line.contains(" # ")).collect();
    assert!(silent.is_empty(), "dependencies without a reason: {silent:#?}");

    let mut used = BTreeSet::new();
    for directory in members() {
        let manifest = manifest::read(&directory);
        for (section, _) in manifest::SECTIONS {
            for (name, value) in manifest::dependencies(&manifest, section) {
                let inherited = value.get("workspace").and_then(Value::as_bool) == Some(true);
                assert!(inherited, "{}: {name} has a version of its own", directory.display());
                used.insert(name.to_owned());
            }
        }
    }
    let root = manifest::read(&root());
    let listed = root["workspace"]["dependencies"].as_table().unwrap();
    let unused: Vec<_> = listed.keys().filter(|name| !used.contains(*name)).collect();
    assert!(unused.is_empty(), "no member depends on {unused:?}");
}

#[test]
fn licences_and_sources_are_those_that_are_allowed() {
    let deny = deny();
    let texts = |list: &'_ Value| -> Vec<String> {
        list.as_array().unwrap().iter().filter_map(Value::as_str).map(str::to_owned).collect()
    };
    let allowed = texts(&deny["licenses"]["allow"]);
    let exceptions = deny["licenses"]["exceptions"].as_array().unwrap();
    let metadata = Metadata::with_dependencies();
    let mut bad = Vec::new();
    for foreign in metadata.foreign() {
        let excepted = exceptions.iter().filter(|exception| exception["crate"].as_str() == Some(foreign.name));
        let accepted: Vec<String> =
            excepted.flat_map(|exception| texts(&exception["allow"])).chain(allowed.clone()).collect();
        let accepted: Vec<&str> = accepted.iter().map(String::as_str).collect();
        if !foreign.licence.is_some_and(|expression| licence::is_met(expression, &accepted)) {
            bad.push(format!("{} {}: licence {:?}", foreign.name, foreign.version, foreign.licence));
        }
        if foreign.source != REGISTRY {
            bad.push(format!("{} {}: from {}", foreign.name, foreign.version, foreign.source));
        }
    }
    assert!(metadata.foreign().count() > 100, "the workspace has dependencies");
    assert!(bad.is_empty(), "{bad:#?}");
}

#[test]
fn banned_crates_and_banned_duplicate_versions_are_absent() {
    let metadata = Metadata::with_dependencies();
    let mut versions: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for foreign in metadata.foreign() {
        versions.entry(foreign.name).or_default().insert(foreign.version);
    }
    for ban in deny()["bans"]["deny"].as_array().unwrap() {
        let name = ban["crate"].as_str().unwrap();
        let found = versions.get(name).map_or(0, BTreeSet::len);
        let most = usize::from(ban.get("deny-multiple-versions").is_some());
        assert!(found <= most, "{name}: at most {most} versions, found {:?}", versions.get(name));
    }
}
