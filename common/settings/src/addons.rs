//! Locates add-ons: the packages that `sluice addon install` puts on a machine.
//!
//! An add-on is the directory `ROOT/NAME`. It appears atomically, so one that exists is complete.

use std::{ffi::OsString, path::PathBuf};

/// The root for all users. Services can read it in spite of `ProtectHome`.
pub const SYSTEM_ROOT: &str = "/usr/local/lib/sluice/addons";

/// Returns the roots in search order: only `SLUICE_ADDON_DIR` if it is set, otherwise the user's root and [`SYSTEM_ROOT`].
///
/// The paths are absolute, and need not exist.
pub fn roots() -> Vec<PathBuf> {
    roots_from(|name| std::env::var_os(name))
}

/// Returns the directory of the add-on `name`, if it is installed.
pub fn find(name: &str) -> Option<PathBuf> {
    roots().into_iter().map(|root| root.join(name)).find(|directory| directory.is_dir())
}

fn roots_from(variable: impl Fn(&str) -> Option<OsString>) -> Vec<PathBuf> {
    if let Some(root) = variable("SLUICE_ADDON_DIR").and_then(|root| std::path::absolute(root).ok()) {
        return vec![root];
    }
    // The XDG specification ignores relative paths.
    let absolute = |name| variable(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let data = absolute("XDG_DATA_HOME").or_else(|| Some(absolute("HOME")?.join(".local/share")));
    data.map(|data| data.join("sluice/addons")).into_iter().chain([SYSTEM_ROOT.into()]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variable_replaces_the_user_and_system_roots() {
        let check = |variables: &[(&str, &str)], expected: &[&str]| {
            let lookup = |name: &str| variables.iter().find(|entry| entry.0 == name).map(|entry| entry.1.into());
            assert_eq!(roots_from(lookup), expected.iter().map(PathBuf::from).collect::<Vec<_>>());
        };
        check(&[("SLUICE_ADDON_DIR", "")], &[SYSTEM_ROOT]);
        check(&[("HOME", "/h"), ("XDG_DATA_HOME", "relative")], &["/h/.local/share/sluice/addons", SYSTEM_ROOT]);
        check(&[("HOME", "/h"), ("XDG_DATA_HOME", "/d")], &["/d/sluice/addons", SYSTEM_ROOT]);
        check(&[("HOME", "/h"), ("SLUICE_ADDON_DIR", "/a")], &["/a"]);
    }
}
