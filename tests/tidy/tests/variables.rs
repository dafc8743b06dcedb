//! Checks that the list of known environment variables matches those that the code reads. A daemon rejects unlisted variables.

use std::{collections::BTreeSet, fs, path::Path};

use sluice_tidy::{Metadata, files};

const LIST: &str = "common/settings/src/variable.rs";
/// Environment variables used by the add-on lookup, the build script and tests, rather than as settings.
const BESIDE_SETTINGS: [&str; 5] =
    ["SLUICE_ADDON_DIR", "SLUICE_CACHE", "SLUICE_NEXT", "SLUICE_SKIPS", "SLUICE_SKIP_WEB_BUILD"];

/// Returns the variable names in a file that appear between `before` and a quotation mark.
fn names(path: &Path, before: &str) -> BTreeSet<String> {
    let text = fs::read_to_string(path).expect("git lists files that are there");
    let named = text.split(before).skip(1).filter_map(|rest| rest.split('"').next());
    named.filter(|name| name.starts_with("SLUICE_") && !name.contains("SAMPLE")).map(str::to_owned).collect()
}

#[test]
fn every_variable_that_a_program_reads_is_known_to_the_daemons() {
    let root = Metadata::read().root().to_path_buf();
    let known = names(&root.join(LIST), "\"");
    let mut read: BTreeSet<String> = BESIDE_SETTINGS.into_iter().map(str::to_owned).collect();
    read.extend(files(&root, &[".rs"]).iter().flat_map(|path| names(path, concat!("env = ", "\""))));
    assert_eq!(known, read, "{LIST} and the settings of the programs differ");
}
