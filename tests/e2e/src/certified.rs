//! A mutual-TLS test cluster on loopback, whose nodes join with tokens.
//!
//! A node's ports and directory survive restarts. Raft IDs start at 1 and follow the join order.

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Command, ExitStatus},
    time::Duration,
};

use tempfile::TempDir;

use crate::{
    cli::Cli,
    peer_link::PeerLink,
    ports::free_address,
    process::{Process, program},
    wait::eventually,
};

/// A mutual-TLS cluster of control and data nodes in a temporary directory.
#[derive(Debug)]
pub struct Certified {
    control: Vec<Member>,
    data: Vec<Member>,
    flags: Vec<String>,
    directory: TempDir,
}

/// A control or data node of the test cluster.
#[derive(Debug)]
struct Member {
    /// The name of the node's directory and `.log` file, such as `control-1` or `data-2`.
    name: String,
    /// The listen addresses: admin, peer and HTTP for a control node; traffic, operations and peer for a data node.
    addresses: [SocketAddr; 3],
    /// The peer address that a control node advertises instead of its own.
    advertised: Option<SocketAddr>,
    process: Option<Process>,
}

impl Certified {
    /// Starts the given numbers of control and data nodes and waits until all have joined. `flags` go to the control nodes.
    ///
    /// # Panics
    /// If the cluster does not form.
    pub async fn start(control: usize, data: usize, flags: &[&str]) -> Self {
        let directory = TempDir::new().expect("a temporary directory can be created");
        let flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
        let mut cluster = Self { control: Vec::new(), data: Vec::new(), flags, directory };
        for _ in 0..control {
            cluster.add_control().await;
        }
        for _ in 0..data {
            cluster.add_data().await;
        }
        cluster
    }

    /// Starts another control node and waits until it is a voter.
    ///
    /// # Panics
    /// On timeout.
    pub async fn add_control(&mut self) {
        self.join_control(Member::new("control", self.control.len())).await;
    }

    /// Like [`Self::add_control`], but the other nodes reach the new one through the returned link.
    ///
    /// # Panics
    /// On timeout.
    pub async fn add_distant_control(&mut self, round_trip: Duration) -> PeerLink {
        let member = Member::new("control", self.control.len());
        let link = PeerLink::start(member.addresses[1], round_trip).await;
        self.join_control(Member { advertised: Some(link.address), ..member }).await;
        link
    }

    async fn join_control(&mut self, member: Member) {
        let index = self.control.len();
        self.control.push(member);
        if index == 0 {
            self.launch_control(0, &["--bootstrap"]);
        } else {
            let url = self.url(0);
            let token = self.token("control");
            self.launch_control(
                index,
                &["--join", &url, "--join-token-file", token.to_str().expect("a path of a test")],
            );
        }
        self.states("voter", index + 1).await;
    }

    /// Starts another data node and waits until it is serving.
    ///
    /// # Panics
    /// On timeout.
    pub async fn add_data(&mut self) {
        let index = self.data.len();
        self.data.push(Member::new("data", index));
        let urls = (0..self.control.len()).map(|index| self.url(index)).collect::<Vec<_>>().join(",");
        let token = self.token("data");
        self.launch_data(index, &["--join", &urls, "--join-token-file", token.to_str().expect("a path of a test")]);
        self.states("serving", index + 1).await;
    }

    /// Starts a control node that was stopped.
    pub fn restart_control(&mut self, index: usize) {
        self.launch_control(index, &[]);
    }

    /// Starts a control node that was stopped, with extra flags for this start.
    pub fn restart_control_with(&mut self, index: usize, flags: &[&str]) {
        self.launch_control(index, flags);
    }

    /// Starts a data node that was stopped.
    pub fn restart_data(&mut self, index: usize) {
        let urls = (0..self.control.len()).map(|index| self.url(index)).collect::<Vec<_>>().join(",");
        self.launch_data(index, &["--follow", &urls]);
    }

    fn launch_control(&mut self, index: usize, how: &[&str]) {
        let member = &self.control[index];
        let mut command = Command::new(program("sluice-control"));
        command.arg("--data-dir").arg(self.control_dir(index)).args(how).args(&self.flags);
        for (flag, address) in ["--listen-admin", "--listen-peer", "--listen-http"].iter().zip(member.addresses) {
            command.args([*flag, &address.to_string()]);
        }
        if let Some(address) = member.advertised {
            command.args(["--advertise", &address.to_string()]);
        }
        let process = Process::start("sluice-control", &mut command, Some(self.log(&member.name)));
        self.control[index].process = Some(process);
    }

    fn launch_data(&mut self, index: usize, how: &[&str]) {
        let member = &self.data[index];
        let mut command = Command::new(program("sluice-data"));
        command.arg("--data-dir").arg(self.data_dir(index)).args(["--cores", "1", "--drain-delay", "0s"]).args(how);
        for (flag, address) in ["--listen-http", "--listen-operations", "--listen-peer"].iter().zip(member.addresses) {
            command.args([*flag, &address.to_string()]);
        }
        let process = Process::start("sluice-data", &mut command, Some(self.log(&member.name)));
        self.data[index].process = Some(process);
    }

    /// Creates a join token for one node and returns the file that holds it.
    fn token(&self, role: &str) -> PathBuf {
        let made = self.cli().json(&["cluster", "token", "create", "--role", role]);
        let file =
            self.directory.path().join(format!("{role}-{}.join", made["id"].as_str().expect("a token has an id")));
        fs::write(&file, made["token"].as_str().expect("a token is text")).expect("the test directory is writable");
        file
    }

    /// Waits until `count` nodes are in `state`. The leader also counts as a voter.
    ///
    /// # Panics
    /// On timeout.
    pub async fn states(&self, state: &str, count: usize) {
        let cli = self.cli();
        eventually("the nodes are what they are to be", || async {
            let output = cli.run(&["-o", "json", "node", "list"]);
            let nodes: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
            let items = nodes["items"].as_array().cloned().unwrap_or_default();
            let is = |found: &str| found == state || (state == "voter" && found == "leader");
            let found = items.iter().filter(|node| node["state"].as_str().is_some_and(is)).count();
            if found == count { Ok(()) } else { Err(output) }
        })
        .await;
    }

    /// Returns a CLI for all running control nodes, authenticated as the bootstrap operator.
    #[must_use]
    pub fn cli(&self) -> Cli {
        let running = (0..self.control.len()).filter(|index| self.control[*index].process.is_some());
        self.cli_to(&running.map(|index| self.url(index)).collect::<Vec<_>>())
    }

    fn cli_to(&self, urls: &[String]) -> Cli {
        trusting(urls, &self.control_dir(0)).with(&["--token-file", &text(&self.control_dir(0).join("operator.token"))])
    }

    /// Returns a CLI for all control nodes that uses the token in `file`, relative to the cluster's directory.
    #[must_use]
    pub fn cli_of(&self, file: &str) -> Cli {
        self.without_proof().with(&["--token-file", &text(&self.directory.path().join(file))])
    }

    /// Returns a CLI that connects only to control node `index` and authenticates with the token in `file`.
    #[must_use]
    pub fn cli_at(&self, index: usize, file: &str) -> Cli {
        self.cli_of(file).with(&["--control", &self.url(index)])
    }

    /// Returns a CLI that trusts the cluster CA but presents no credentials.
    #[must_use]
    pub fn without_proof(&self) -> Cli {
        let urls: Vec<_> = (0..self.control.len()).map(|index| self.url(index)).collect();
        trusting(&urls, &self.control_dir(0))
    }

    /// Returns a control node's admin URL.
    #[must_use]
    pub fn url(&self, index: usize) -> String {
        format!("https://{}", self.control[index].addresses[0])
    }

    /// Returns a control node's peer address and its HTTP address for health and metrics.
    #[must_use]
    pub fn other_ports(&self, index: usize) -> [SocketAddr; 2] {
        let [_, peers, http] = self.control[index].addresses;
        [peers, http]
    }

    /// Looks up the node ID of data node `index`.
    ///
    /// # Panics
    /// If the cluster does not list the node.
    #[must_use]
    pub fn data_id(&self, index: usize) -> String {
        let address = self.data[index].addresses[0].to_string();
        self.cli().json(&["node", "get", &address])["id"].as_str().expect("a node has an id").to_owned()
    }

    /// Returns a data node's address for client traffic.
    #[must_use]
    pub fn gateway(&self, index: usize) -> SocketAddr {
        self.data[index].addresses[0]
    }

    /// Returns a data node's address for health checks and metrics.
    #[must_use]
    pub fn operations(&self, index: usize) -> SocketAddr {
        self.data[index].addresses[1]
    }

    /// Returns a control node's data directory.
    #[must_use]
    pub fn control_dir(&self, index: usize) -> PathBuf {
        self.directory.path().join(&self.control[index].name)
    }

    /// Returns a data node's data directory.
    #[must_use]
    pub fn data_dir(&self, index: usize) -> PathBuf {
        self.directory.path().join(&self.data[index].name)
    }

    /// Returns the log of the named node, such as `control-1` or `data-1`.
    #[must_use]
    pub fn logged(&self, name: &str) -> String {
        fs::read_to_string(self.log(name)).unwrap_or_default()
    }

    fn log(&self, name: &str) -> PathBuf {
        self.directory.path().join(format!("{name}.log"))
    }

    /// Returns the temporary directory that holds all nodes' files.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.directory.path()
    }

    /// Stops a control node with SIGTERM and returns its exit code.
    pub fn stop_control(&mut self, index: usize) -> Option<i32> {
        self.control[index].process.take().and_then(|mut process| process.stop())
    }

    /// Returns the process ID of a control node.
    ///
    /// # Panics
    /// When the node is not running.
    #[must_use]
    pub fn control_pid(&self, index: usize) -> u32 {
        self.control[index].process.as_ref().expect("the node is running").pid()
    }

    /// Kills a control node with SIGKILL.
    pub fn kill_control(&mut self, index: usize) {
        if let Some(mut process) = self.control[index].process.take() {
            process.kill();
        }
    }

    /// Stops a data node with SIGTERM and returns its exit code.
    pub fn stop_data(&mut self, index: usize) -> Option<i32> {
        self.data[index].process.take().and_then(|mut process| process.stop())
    }

    /// Returns a control node's exit status, if it has exited on its own.
    pub fn control_ended(&mut self, index: usize) -> Option<ExitStatus> {
        self.control[index].process.as_mut().and_then(Process::ended)
    }

    /// Returns a data node's exit status, if it has exited on its own.
    pub fn data_ended(&mut self, index: usize) -> Option<ExitStatus> {
        self.data[index].process.as_mut().and_then(Process::ended)
    }

    /// Waits for a leader and returns its index among the control nodes.
    pub async fn leader(&self) -> usize {
        let leader = eventually("there is a leader", || async {
            let output = self.cli().run(&["-o", "json", "--timeout", "5s", "cluster", "status"]);
            let status: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
            status["leader"].as_u64().filter(|leader| *leader > 0).ok_or(output)
        })
        .await;
        usize::try_from(leader - 1).expect("a cluster of a test is small")
    }
}

/// Returns a CLI that trusts the CA in the control node data directory `directory`.
fn trusting(urls: &[String], directory: &Path) -> Cli {
    Cli::new(urls).with(&["--ca-file", &text(&directory.join("identity/ca.pem"))])
}

fn text(path: &Path) -> String {
    path.to_str().expect("a path of a test").to_owned()
}

impl Member {
    fn new(role: &str, index: usize) -> Self {
        let addresses = [free_address(), free_address(), free_address()];
        Self { name: format!("{role}-{}", index + 1), addresses, advertised: None, process: None }
    }
}
