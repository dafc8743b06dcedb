//! The build script of the three programs: links their unoptimized builds at a fixed address.
//!
//! A position-independent executable (PIE) of that size needs over half a million relocations at each start, and the tests start the
//! CLI thousands of times. Optimized builds remain PIE, for address space randomization. A flag in `RUSTFLAGS` would also reach
//! procedural macros, which are shared libraries.

use std::{
    env,
    io::{self, Write as _},
};

fn main() -> io::Result<()> {
    let is = |name: &str, expected: &str| env::var(name).is_ok_and(|value| value == expected);
    let mut cargo = io::stdout();
    // Without such a line, cargo would run the script after every change in the package.
    writeln!(cargo, "cargo::rerun-if-env-changed=PROFILE")?;
    if is("PROFILE", "debug") && is("CARGO_CFG_TARGET_ENV", "gnu") {
        writeln!(cargo, "cargo::rustc-link-arg=-no-pie")?;
    }
    Ok(())
}
