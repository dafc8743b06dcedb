//! A node as a child process.

use std::{ffi::OsString, process::Stdio, time::Duration};

use clap::{Arg, CommandFactory as _};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use sluice_settings::VARIABLES;
use tokio::{
    process::{Child, Command},
    time::timeout,
};

use crate::error::CliError;

/// How long a child may take to stop before it is killed: longer than its drain and the handover of leadership.
const STOP: Duration = Duration::from_secs(15);

/// A child that is killed when this is dropped.
pub(super) struct Process {
    child: Child,
}

impl Process {
    /// Starts `program` from the directory of this executable.
    ///
    /// # Errors
    /// The program is missing or cannot be run.
    pub(super) fn start(program: &str, arguments: &[OsString]) -> Result<Self, CliError> {
        let own = std::env::current_exe()
            .map_err(|failure| CliError::failed(format!("cannot find the path of the sluice executable: {failure}")))?;
        let path = own.with_file_name(program);
        let mut command = Command::new(&path);
        command
            .args(arguments)
            .stdin(Stdio::null())
            // Reserve stdout for the `ready` line.
            .stdout(Stdio::from(std::io::stderr()))
            // Use a separate process group, so that Ctrl-C reaches only the parent, which stops the nodes in order.
            .process_group(0)
            .kill_on_drop(true);
        // The caller's settings must not reach the nodes, which would also reject unknown names. Other variables apply as in this process.
        let daemons = [sluice_control::Options::command(), sluice_data::Options::command()];
        let settings: Vec<_> =
            daemons.iter().flat_map(|daemon| daemon.get_arguments()).filter_map(Arg::get_env).collect();
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            let is_unknown = text.starts_with("SLUICE_") && !VARIABLES.iter().any(|known| *known == text);
            if is_unknown || settings.contains(&name.as_os_str()) {
                command.env_remove(&name);
            }
        }
        let child = command.spawn().map_err(|failure| {
            let hint = "install it in the same directory as `sluice`, or omit --processes";
            CliError::failed(format!("cannot start {}: {failure}; {hint}", path.display()))
        })?;
        Ok(Self { child })
    }

    /// Returns the process ID, or `None` after the child has exited.
    pub(super) fn pid(&self) -> Option<u32> {
        self.child.id()
    }

    /// Waits for the child to exit and describes its exit status. Cancel safe.
    pub(super) async fn ended(&mut self) -> String {
        match self.child.wait().await {
            Ok(status) => status.to_string(),
            Err(failure) => failure.to_string(),
        }
    }

    /// Signals the child to stop, and kills it if it does not exit in time.
    pub(super) async fn stop(mut self) {
        let pid = self.child.id().and_then(|id| i32::try_from(id).ok());
        // No ID, or a failed signal, means that the process has already exited.
        if let Some(pid) = pid {
            let _ = kill(Pid::from_raw(pid), Signal::SIGTERM);
        }
        if timeout(STOP, self.child.wait()).await.is_err() {
            drop(self.child.kill().await);
        }
    }
}
