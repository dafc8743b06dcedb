//! Runs the current executables on data files written by earlier releases (`tests/data/release-*`).
//!
//! Usage, logs and metrics expire, so every program runs under libfaketime, shortly after the files were written.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
    time::{SystemTime, UNIX_EPOCH},
};

use serde_json::Value;
use tempfile::TempDir;

use crate::{
    cli::Cli,
    http::get,
    node::DataNode,
    ports::free_address,
    process::{Process, program, skip},
    wait::eventually,
};

/// The apparent age of the release's data files, in seconds, under the fake clock that the tested programs use.
const AGE_SECONDS: i64 = 30;

/// A published release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Release {
    /// The release's version number.
    pub version: &'static str,
    /// The highest cluster feature level (version of the replicated data format) that the release supports.
    pub level: u32,
}

impl Release {
    /// Release 0.1.0.
    pub const V0_1: Self = Self { version: "0.1.0", level: 1 };
    /// Release 0.2.0.
    pub const V0_2: Self = Self { version: "0.2.0", level: 2 };
    /// Release 0.3.0.
    pub const V0_3: Self = Self { version: "0.3.0", level: 3 };
    /// Release 0.4.0.
    pub const V0_4: Self = Self { version: "0.4.0", level: 4 };
    /// Release 0.5.0.
    pub const V0_5: Self = Self { version: "0.5.0", level: 5 };
    /// Release 0.6.0.
    pub const V0_6: Self = Self { version: "0.6.0", level: 6 };
    /// Every release, oldest first.
    pub const ALL: &[Self] = &[Self::V0_1, Self::V0_2, Self::V0_3, Self::V0_4, Self::V0_5, Self::V0_6];

    /// Returns the path of a file in the release's fixture directory.
    #[must_use]
    pub fn fixture_path(self, name: &str) -> PathBuf {
        Path::new(&format!("../data/release-{}", self.version)).join(name)
    }
}

/// Returns the path of a fixture of release 0.1.0.
#[must_use]
pub fn fixture_path(name: &str) -> PathBuf {
    Release::V0_1.fixture_path(name)
}

/// A temporary copy of the data files that an earlier release wrote.
#[derive(Debug)]
pub struct ReleasedFiles(TempDir);

impl ReleasedFiles {
    /// Unpacks the archive of release 0.1.0.
    #[must_use]
    pub fn unpack() -> Self {
        Self::from_release(Release::V0_1)
    }

    /// Unpacks the archive of `release`.
    ///
    /// # Panics
    /// When `tar` fails.
    #[must_use]
    pub fn from_release(release: Release) -> Self {
        let directory = TempDir::new().expect("a temporary directory can be created");
        let mut tar = Command::new("tar");
        tar.args(["--no-same-owner", "-xzf"]).arg(release.fixture_path("files.tar.gz")).arg("-C").arg(directory.path());
        assert!(tar.status().expect("tar starts").success());
        Self(directory)
    }

    /// Returns the path of an unpacked file.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Reads an unpacked text file, without its final newline.
    ///
    /// # Panics
    /// When the archive has no such file.
    #[must_use]
    pub fn text(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).expect("the archive has the file").trim_end().to_owned()
    }
}

/// A fixture that runs the current executables on data files written by an earlier release.
#[derive(Debug)]
pub struct ReleaseLab {
    /// The release that wrote the files.
    pub release: Release,
    /// The files that the programs use and modify.
    pub files: ReleasedFiles,
    /// The libfaketime environment variables that set a process's clock to just after the files were written.
    clock: Vec<(&'static str, String)>,
    admin: SocketAddr,
    http: SocketAddr,
}

impl ReleaseLab {
    /// Sets up the current programs to run on the files of release 0.1.0.
    #[must_use]
    pub fn new(test: &str) -> Option<Self> {
        Self::from_release(Release::V0_1, test)
    }

    /// Sets up the current executables to run on the data files of `release`. Returns `None` and records `test` as skipped if libfaketime
    /// is not installed.
    ///
    /// # Panics
    /// When the archive is damaged.
    #[must_use]
    pub fn from_release(release: Release, test: &str) -> Option<Self> {
        let library = format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
        if !Path::new(&library).is_file() {
            skip(test, "libfaketime is not installed");
            return None;
        }
        let files = ReleasedFiles::from_release(release);
        let created: i64 = files.text("created").parse().expect("a Unix time");
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is past 1970").as_secs().cast_signed();
        let clock = vec![
            ("LD_PRELOAD", library),
            ("FAKETIME", format!("{:+}", created + AGE_SECONDS - now)),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ];
        Some(Self { release, files, clock, admin: free_address(), http: free_address() })
    }

    /// Starts a control node on the directory `name`, and waits until it is ready.
    pub async fn control_node(&self, name: &str, flags: &[&str]) -> Process {
        let mut command = Command::new(program("sluice-control"));
        command.envs(self.clock.clone()).arg("--data-dir").arg(self.files.path(name)).args(flags);
        command.args(["--listen-admin", &self.admin.to_string(), "--listen-http", &self.http.to_string()]);
        command.args(["--listen-peer", "127.0.0.1:0"]);
        let process = Process::start("sluice-control", &mut command, Some(self.files.path("control.log")));
        ready(self.http).await;
        process
    }

    /// Starts a data node on the directory `name`, and waits until it is ready.
    pub async fn data_node(&self, name: &str) -> DataNode {
        let variables = self.clock.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>();
        let starter: Vec<&str> = ["env"].into_iter().chain(variables.iter().map(String::as_str)).collect();
        let flags = ["--drain-delay", "0s", "--limits-functions", "2"];
        let node = DataNode::with(&starter, &self.files.path(name), &self.url(), &flags);
        ready(node.operations).await;
        node
    }

    /// Returns the CLI for the control node.
    #[must_use]
    pub fn cli(&self) -> Cli {
        self.clock.iter().fold(Cli::new(&[self.url()]), |cli, (name, value)| cli.with_variable(name, value))
    }

    /// Sends a signed request to the control node's AWS management API, and returns the status and body.
    ///
    /// `key` is the JSON output of `sluice iam grant create`, and `options` are curl's.
    ///
    /// # Panics
    /// When curl gets no response.
    #[must_use]
    pub fn call_aws(&self, key: &Value, service: &str, path: &str, options: &[&str]) -> (u16, String) {
        let [id, secret] = ["accessKeyId", "secretAccessKey"].map(|name| key[name].as_str().expect("an access key"));
        let mut curl = Command::new("curl");
        curl.envs(self.clock.clone()).args(["-qsS", "--noproxy", "*", "--max-time", "60", "-w", "%{http_code}"]);
        curl.args(["--aws-sigv4", &format!("aws:amz:us-east-1:{service}"), "--user", &format!("{id}:{secret}")]);
        let output = curl.args(options).arg(format!("http://{}{path}", self.http)).output().expect("curl starts");
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8_lossy(&output.stdout);
        let (body, status) = text.split_at(text.len() - 3);
        (status.parse().expect("an HTTP status"), body.to_owned())
    }

    /// Returns the URL of the control node's gRPC API.
    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}", self.admin)
    }
}

async fn ready(address: SocketAddr) {
    eventually("the node is ready", || async {
        let response = get(address, "/readyz", &[]).await.map_err(|error| error.to_string())?;
        if response.status() == 200 { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}
