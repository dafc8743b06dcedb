//! Tests control nodes with default settings and TLS over links with long round trips.

use std::{process::Command, time::Duration};

use serde_json::Value;
use sluice_e2e::{certified::Certified, cli::Cli, fixture, peer_link::PeerLink, wait::eventually};

/// The longest supported round trip. The proxy's own delay adds to it, so the link is also reported as slow.
const SUPPORTED: Duration = Duration::from_millis(300);
/// A round trip at which a leader cannot renew its lease.
const UNUSABLE: Duration = Duration::from_millis(700);
const WARNING: &str = "the round trip to another control node is too long";

async fn start(round_trip: Duration) -> (Certified, Vec<PeerLink>) {
    let mut cluster = Certified::start(0, 0, &[]).await;
    let mut links = Vec::new();
    for _ in 0..3 {
        links.push(cluster.add_distant_control(round_trip).await);
    }
    (cluster, links)
}

fn cli_at(cluster: &Certified, index: usize) -> Cli {
    cluster.cli_at(index, "control-1/operator.token")
}

fn log(cluster: &Certified, index: usize) -> String {
    cluster.logged(&format!("control-{}", index + 1))
}

fn is_ready(cluster: &Certified, index: usize) -> bool {
    let [_, http] = cluster.other_ports(index);
    let mut curl = Command::new("curl");
    curl.args(["-qfs", "--noproxy", "*", "--max-time", "10", "--cacert"]);
    curl.arg(cluster.control_dir(0).join("identity/ca.pem")).arg(format!("https://{http}/readyz"));
    curl.output().unwrap().status.success()
}

/// Returns the problems that concern links between control nodes.
fn link_problems(cli: &Cli) -> Vec<Value> {
    let output = cli.run(&["-o", "json", "cluster", "problems"]);
    let response: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let mut problems = response["items"].as_array().unwrap().clone();
    let codes = ["slow-link", "node-down", "leader-unreachable", "clock"];
    problems.retain(|problem| codes.iter().any(|code| problem["code"] == *code));
    problems
}

/// Asserts that every node stays ready, and serves changes and linearizable reads, without an election.
async fn assert_stable(cluster: &Certified) {
    for index in 0..3 {
        eventually("the node is ready", || async { is_ready(cluster, index).then_some(()).ok_or(index) }).await;
    }
    let term = || cluster.cli().json(&["cluster", "status"])["term"].as_u64().unwrap();
    let first_term = term();
    for index in 0..3 {
        let name = format!("key-{index}");
        drop(cli_at(cluster, index).json(&["key", "create", &name]));
        drop(cli_at(cluster, (index + 1) % 3).json(&["key", "get", &name]));
        assert!((0..3).all(|node| is_ready(cluster, node)));
        let problems = link_problems(&cli_at(cluster, index));
        assert!(problems.iter().all(|problem| problem["code"] == "slow-link"), "{problems:?}");
    }
    assert_eq!(term(), first_term);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_on_an_unusable_link_is_replaced_and_reported() {
    let (cluster, links) = start(Duration::ZERO).await;
    let slow = cluster.leader().await;
    links[slow].set_round_trip(UNUSABLE);
    // The followers' connections to each other must stay fast, or no leader could keep its lease.
    for link in &links {
        link.delay_connections_from(cluster.control_pid(slow), UNUSABLE);
    }
    let cli = cli_at(&cluster, (slow + 1) % 3);
    let leader = eventually("another node is the leader", || async {
        let status = cli.json(&["cluster", "status", "--stale"]);
        let leader = status["leader"].as_u64().and_then(|raft_id| (raft_id as usize).checked_sub(1));
        leader.filter(|leader| *leader != slow).ok_or(status)
    })
    .await;
    assert!(log(&cluster, slow).contains("stepped down as the leader"));
    drop(cli.json(&["key", "create", "after"]));

    let problem = eventually("the link is reported", || async {
        link_problems(&cli).into_iter().find(|problem| problem["code"] == "slow-link").ok_or("no such problem")
    })
    .await;
    let measured_ms = problem["message"].as_str().unwrap().split(' ').find_map(|word| word.parse().ok());
    assert!(measured_ms >= Some(UNUSABLE.as_millis()), "{problem}");
    assert!(problem["hint"].as_str().unwrap().contains("--raft-election-max"), "{problem}");
    assert!(log(&cluster, leader).contains(WARNING));

    for link in &links {
        link.set_round_trip(Duration::ZERO);
    }
    eventually("the problem ends", || async { link_problems(&cli).pop().map_or(Ok(()), Err) }).await;
}

#[ignore = "slow tier"]
#[tokio::test(flavor = "multi_thread")]
async fn default_settings_work_at_the_longest_supported_round_trip() {
    let (mut cluster, _links) = start(SUPPORTED).await;
    cluster.add_data().await;
    assert_stable(&cluster).await;
    let api = fixture::import(&cluster.cli(), &fixture::mock(cluster.folder(), "pets", &["/a"]), &[]);
    drop(cluster.cli().text(&["api", "deploy", &api, "--stage", "prod"]));
    drop(cluster.cli().json(&["cluster", "transfer-leader", "2"]));
    assert_eq!(cluster.leader().await, 1);
    cluster.kill_control(1);
    drop(cluster.cli().json(&["key", "create", "after"]));
}

#[ignore = "slow tier"]
#[tokio::test(flavor = "multi_thread")]
async fn the_logged_remedy_repairs_a_cluster_whose_links_are_all_unusable() {
    let (mut cluster, links) = start(Duration::ZERO).await;
    for link in &links {
        link.set_round_trip(UNUSABLE);
    }
    let warning = eventually("a node logs the remedy", || async {
        let logs: String = (0..3).map(|index| log(&cluster, index)).collect();
        logs.lines().find(|line| line.contains(WARNING)).map(str::to_owned).ok_or(logs)
    })
    .await;
    let words: Vec<&str> = warning.split(' ').collect();
    let flags: Vec<&str> = words.windows(2).filter(|pair| pair[0].starts_with("--raft")).flatten().copied().collect();
    for index in 0..3 {
        cluster.kill_control(index);
        cluster.restart_control_with(index, &flags);
    }
    assert_stable(&cluster).await;
    assert_eq!(link_problems(&cluster.cli()), Vec::<Value>::new());
}
