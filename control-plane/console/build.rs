//! Builds the front end in `web`.

/// The files and directories that the manual is generated from, one per line. The generator reads the same list.
///
/// It names each example's README, because an example's directory can contain installed packages and state with secrets.
const MANUAL_SOURCES: &str = include_str!("web/manual/sources.txt");

fn main() -> std::io::Result<()> {
    let inputs: Vec<_> = ["proto", "common/web/design"].into_iter().chain(MANUAL_SOURCES.lines()).collect();
    sluice_web::build::embed("web console", &inputs)
}
