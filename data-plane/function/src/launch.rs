//! This program once more, as what functions need: the first moments of their processes, and their warden.
//!
//! Limits are set here, by safe calls, because what runs between fork and exec may do next to nothing. Absent: what a function is
//! told (`program`).

use std::convert::Infallible;
use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use nix::sys::{
    prctl::set_thp_disable,
    resource::{Resource, getrlimit, setrlimit},
};
use nix::unistd::{Gid, Uid, setgid, setgroups, setuid};

use crate::warden::keep_watch;

/// What a process is called until it becomes a function's.
const FUNCTION: &str = "sluice-function";
/// What the one is called that ends them when the node cannot.
const WARDEN: &str = "sluice-function-warden";
/// This program, also where its file has been replaced.
const THIS_PROGRAM: &str = "/proc/self/exe";
/// In the place of a user.
const SAME_USER: &str = "-";
/// Prefixed to a function's variables until its program starts. The launcher may run as root, and must not obey variables such as
/// `LD_PRELOAD` or `LD_LIBRARY_PATH`.
pub(crate) const VARIABLE_PREFIX: &str = "FUNCTION_";
/// Files that a function may open. AWS: 1,024.
const FILES_MAX: u64 = 1_024;

/// Who a function runs as, where that is not the node's own user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FunctionUser {
    /// Number of the user.
    pub uid: u32,
    /// Number of its group, the only one it is in.
    pub gid: u32,
}

/// The command that launches `program`, which leads a group of its own.
pub(crate) fn command<'a>(
    program: &[OsString],
    user: Option<FunctionUser>,
    environment: impl Iterator<Item = (&'a str, OsString)>,
) -> Command {
    let mut command = Command::new(THIS_PROGRAM);
    command.arg0(FUNCTION).process_group(0).env_clear();
    command.envs(environment.map(|(name, value)| (format!("{VARIABLE_PREFIX}{name}"), value)));
    command.arg(user.map_or_else(|| SAME_USER.to_owned(), |user| format!("{}:{}", user.uid, user.gid)));
    command.args(program);
    command
}

/// The command of a warden. In its own group it outlives what ends the node's.
pub(crate) fn warden() -> Command {
    let mut command = Command::new(THIS_PROGRAM);
    command.arg0(WARDEN).process_group(0).env_clear();
    command
}

/// Does what this process was started for, where that was a function or their warden, and does not return then. To be called before
/// anything else.
pub fn launch_if_asked() {
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_default();
    if name == FUNCTION {
        let Err(failure) = launched(arguments);
        eprintln!("the function's program cannot be started: {failure}");
        std::process::exit(126);
    }
    if name == WARDEN {
        keep_watch();
        std::process::exit(0);
    }
}

fn launched(mut arguments: impl Iterator<Item = OsString>) -> Result<Infallible, io::Error> {
    setrlimit(Resource::RLIMIT_CORE, 0, 0)?;
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, FILES_MAX.min(most), most)?;
    // The node refuses them for itself, and that is inherited.
    set_thp_disable(false)?;
    let missing = || io::Error::new(io::ErrorKind::InvalidInput, "expected a user and a program");
    let user = arguments.next().ok_or_else(missing)?;
    if user != SAME_USER {
        become_user(&user.to_string_lossy()).ok_or_else(missing)??;
    }
    let program = arguments.next().ok_or_else(missing)?;
    let environment = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.to_str()?.strip_prefix(VARIABLE_PREFIX)?.to_owned(), value)));
    Err(Command::new(program).args(arguments).env_clear().envs(environment).exec())
}

/// Leaves the node's user for good; `None` where this is no user.
fn become_user(user: &str) -> Option<nix::Result<()>> {
    let (uid, gid) = user.split_once(':')?;
    let (uid, gid) = (Uid::from_raw(uid.parse().ok()?), Gid::from_raw(gid.parse().ok()?));
    // The user comes last: it may not change the others.
    Some(setgroups(&[gid]).and_then(|()| setgid(gid)).and_then(|()| setuid(uid)))
}
