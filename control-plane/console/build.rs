//! Builds the front end in `web`.

use std::env;

/// The files and directories that the manual is generated from, one per line. The generator reads the same list.
///
/// It names each example's README, because an example's directory can contain installed packages and state with secrets.
const MANUAL_SOURCES: &str = include_str!("web/manual/sources.txt");

fn main() -> std::io::Result<()> {
    println!("cargo::rustc-check-cfg=cfg(manual_directory)");
    let mut inputs = vec!["proto", "common/web/design"];
    if reads_manual_from_directory() {
        println!("cargo::rustc-cfg=manual_directory");
    } else {
        // `build.mjs` includes the manual if it finds these.
        inputs.extend(MANUAL_SOURCES.lines());
    }
    sluice_web::build::embed("web console", &inputs)
}

/// Returns whether this is an unoptimized build after `deploy/toolchain.sh`, which names the directory.
fn reads_manual_from_directory() -> bool {
    if env::var("PROFILE").as_deref() != Ok("debug") {
        return false;
    }
    println!("cargo::rerun-if-env-changed=CONSOLE_MANUAL_DIR");
    env::var_os("CONSOLE_MANUAL_DIR").is_some_and(|directory| !directory.is_empty())
}
