//! The add-ons and their package managers. `addons/update.sh` in this crate generates the lock files.

use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use ring::digest::{Context, SHA256};
use tokio::{process::Command, time::timeout};

const VERSION_TIMEOUT: Duration = Duration::from_secs(30);

/// Embeds files of an add-on, each with its name.
macro_rules! embed {
    ($addon:literal: $($file:literal),+) => {
        &[$(($file, include_str!(concat!("../../../../addons/", $addon, "/", $file)))),+]
    };
}

pub(super) const ADDONS: &[Addon] = &[
    Addon { name: "python", contents: "boto3", manager: &PIP, files: embed!("python": "requirements.txt") },
    Addon {
        name: "nodejs",
        contents: "@aws-sdk",
        manager: &NPM,
        files: embed!("nodejs": "package.json", "package-lock.json"),
    },
    Addon { name: "sam", contents: "aws-sam-translator", manager: &PIP, files: embed!("sam": "requirements.txt") },
];

const PIP: PackageManager = PackageManager {
    name: "pip",
    debian_package: "python3-pip",
    interpreter: "python3",
    version_min: &[3, 10],
    program: "python3",
    // Unlike source distributions, wheels run no code when they are installed.
    arguments: "-m pip install --quiet --no-input --disable-pip-version-check --no-user --no-warn-conflicts \
                --require-hashes --only-binary :all: --target . --requirement requirements.txt",
};

const NPM: PackageManager = PackageManager {
    name: "npm",
    debian_package: "npm",
    interpreter: "node",
    version_min: &[18],
    program: "npm",
    // The SDK declares Node.js 20, but works with version 18 of Debian 12 and Ubuntu 24.04.
    arguments: "ci --ignore-scripts --no-engine-strict --no-audit --no-fund --no-update-notifier --loglevel error",
};

/// A set of pinned packages.
pub(super) struct Addon {
    pub(super) name: &'static str,
    pub(super) contents: &'static str,
    pub(super) manager: &'static PackageManager,
    /// The names and contents of the files that the package manager reads.
    pub(super) files: &'static [(&'static str, &'static str)],
}

pub(super) struct PackageManager {
    pub(super) name: &'static str,
    pub(super) debian_package: &'static str,
    interpreter: &'static str,
    /// The oldest supported interpreter, with as many components as identify its ABI.
    version_min: &'static [u32],
    pub(super) program: &'static str,
    /// The arguments that install the packages into the working directory.
    pub(super) arguments: &'static str,
}

impl Addon {
    /// Identifies the pinned packages and the interpreter's version, on which bytecode and binary packages depend.
    ///
    /// # Errors
    /// The interpreter is missing or too old.
    pub(super) async fn fingerprint(&self) -> Result<String, String> {
        let mut hash = Context::new(&SHA256);
        self.files.iter().for_each(|(_, text)| hash.update(text.as_bytes()));
        Ok(format!("{} {}\n", self.manager.interpreter_version().await?, STANDARD.encode(hash.finish())))
    }
}

impl PackageManager {
    async fn interpreter_version(&self) -> Result<String, String> {
        let dotted = |version: &[u32]| version.iter().map(u32::to_string).collect::<Vec<_>>().join(".");
        let requirement = format!("it needs {} {} or later in PATH", self.interpreter, dotted(self.version_min));
        let mut command = Command::new(self.interpreter);
        // The installation does not see a version manager's settings for the working directory either.
        command.arg("--version").current_dir("/").kill_on_drop(true);
        let Ok(Ok(output)) = timeout(VERSION_TIMEOUT, command.output()).await else { return Err(requirement) };
        let text = String::from_utf8_lossy(&output.stdout);
        let numbers = text.split(|character: char| !character.is_ascii_digit()).filter_map(|part| part.parse().ok());
        let version: Vec<u32> = numbers.take(self.version_min.len()).collect();
        if version.as_slice() < self.version_min {
            return Err(format!("{requirement}, found {:?}", text.trim()));
        }
        Ok(dotted(&version))
    }
}
