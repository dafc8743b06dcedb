//! Detects the kernel features that this process may use.

use std::path::Path;
use std::process::Stdio;

use landlock::{AccessFs, CompatLevel, Compatible as _, Ruleset, RulesetAttr as _, Scope};
use serde::{Deserialize, Serialize};

use crate::Policy;

/// A set of kernel features for confinement. The default is empty.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Mechanisms {
    /// Landlock (Linux 5.13).
    pub landlock: bool,
    /// Landlock also restricts truncation (Linux 6.2).
    pub landlock_truncate: bool,
    /// Landlock also restricts signals (Linux 6.12).
    pub landlock_signals: bool,
    /// System call filters.
    pub seccomp: bool,
    /// A mount namespace. Without root, it is created inside a user namespace.
    pub mount_namespace: bool,
    /// A PID namespace. It costs two extra processes, so it is used only if Landlock cannot restrict signals.
    pub pid_namespace: bool,
}

impl Mechanisms {
    /// Detects Landlock and seccomp. Blocks for a trial launch.
    pub fn detect() -> Self {
        let ruleset = || Ruleset::default().set_compatibility(CompatLevel::HardRequirement);
        let handles = |access: AccessFs| ruleset().handle_access(access).and_then(Ruleset::create).is_ok();
        Self {
            landlock: handles(AccessFs::ReadFile),
            landlock_truncate: handles(AccessFs::Truncate),
            landlock_signals: ruleset().scope(Scope::Signal).and_then(Ruleset::create).is_ok(),
            seccomp: launches(&Policy { mechanisms: Self { seccomp: true, ..Self::default() }, ..Policy::default() }),
            ..Self::default()
        }
    }

    /// Adds the namespaces that work for [`Policy::user`]. Blocks for trial launches, which hide the existing directory `sample`.
    ///
    /// Only a trial is reliable: AppArmor, for example, can allow a user namespace but deny mounts in it.
    #[must_use]
    pub fn with_namespaces(self, user: Option<(u32, u32)>, sample: &Path) -> Self {
        let mounts = Self { mount_namespace: true, ..self };
        let both = (!self.landlock_signals).then_some(Self { pid_namespace: true, ..mounts });
        let works = |mechanisms: &Self| {
            launches(&Policy { mechanisms: *mechanisms, user, hidden: vec![sample.to_owned()], ..Policy::default() })
        };
        both.into_iter().chain([mounts]).find(works).unwrap_or(self)
    }

    /// Whether hidden paths, and the memory and environment of other processes, are out of reach.
    pub fn protects_files(self) -> bool {
        self.landlock || self.pid_namespace
    }

    /// Whether a process can signal only itself and its descendants.
    pub fn protects_signals(self) -> bool {
        self.landlock_signals || self.pid_namespace
    }
}

/// Runs the launcher without a program, so that it exits after applying the policy.
fn launches(policy: &Policy) -> bool {
    let status = policy
        .command(&[], [])
        .and_then(|mut command| command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status());
    status.is_ok_and(|status| status.success())
}
