//! Checks that `sluice cluster problems` lists each node problem until it is resolved.

use std::{collections::BTreeSet, net::SocketAddr};

use serde_json::Value;
use sluice_e2e::{
    cluster::Cluster,
    fixture::{import, mock, route},
    functions::code,
    http::get,
    node::DataNode,
    process::skip,
    volume::Volume,
    wait::eventually,
};

/// Waits until the listed problems have exactly the codes `expected`.
async fn await_problems(cluster: &Cluster, expected: &[&str]) {
    eventually("the problems are listed", || async {
        let output = cluster.cli().run(&["-o", "json", "cluster", "problems"]);
        let listed: Value = serde_json::from_slice(&output.stdout).map_err(|_| format!("{output:?}"))?;
        let items = listed["items"].as_array().unwrap();
        assert_eq!(output.status.code(), Some(i32::from(!items.is_empty())));
        assert!(items.iter().all(|item| item["hint"] != ""), "{listed}");
        let codes: BTreeSet<_> = items.iter().map(|item| item["code"].as_str().unwrap()).collect();
        if codes == expected.iter().copied().collect() { Ok(()) } else { Err(listed.to_string()) }
    })
    .await;
}

async fn await_page(address: SocketAddr, path: &str, text: &str) {
    eventually(text, || async {
        let response = get(address, path, &[]).await.map_err(|error| error.to_string())?;
        let body = String::from_utf8_lossy(response.body()).into_owned();
        if response.status() == 200 && body.contains(text) { Ok(()) } else { Err(body) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_lists_and_counts_the_node_that_is_down() {
    let mut cluster = Cluster::start(3, &[]).await;
    await_problems(&cluster, &[]).await;
    let first = cluster.leader().await;
    cluster.kill(first);
    await_problems(&cluster, &["node-down"]).await;
    let metrics = cluster.http(cluster.leader().await);
    await_page(metrics, "/metrics", "sluice_cluster_problems{severity=\"error\"} 1").await;
    cluster.restart_with(first, &["--max-feature-level", "2"]);
    await_problems(&cluster, &["node-level"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_node_with_a_wrong_clock_is_listed() {
    let library = format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
    if !std::path::Path::new(&library).is_file() {
        return skip("a_data_node_with_a_wrong_clock_is_listed", "libfaketime is not installed");
    }
    let cluster = Cluster::start(1, &[]).await;
    let starter = ["env", &format!("LD_PRELOAD={library}"), "FAKETIME=+120", "FAKETIME_DONT_FAKE_MONOTONIC=1"];
    let _node = DataNode::start(&starter, &cluster.folder("data"), &cluster.url(0));
    await_problems(&cluster, &["clock"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_node_reports_its_full_disk_and_saves_what_it_missed() {
    let mut cluster = Cluster::start(1, &[]).await;
    let cli = cluster.cli();
    let url = cluster.url(0);
    let files = cluster.folder("");
    let directory = cluster.folder("data");
    let volume = match Volume::mount(&directory, 300 << 20) {
        Ok(volume) => volume,
        Err(reason) => return skip("a_data_node_reports_its_full_disk_and_saves_what_it_missed", &reason),
    };
    let starter = ["nsenter", "--mount", "--target", &volume.holder().to_string(), "--"];
    let flags = ["--drain-delay", "0s", "--limits-functions", "1", "--functions-no-cgroup"];
    let start = || DataNode::with(&starter, &directory, &url, &flags);
    let mut node = start();
    let api = import(&cli, &mock(&files, "pets", &["/a"]), &[]);
    for stage in ["prod", "revoked"] {
        drop(cli.text(&["api", "deploy", &api, "--stage", stage]));
        await_page(node.address, &route(&api, stage, "/a"), "").await;
    }

    volume.fill("filler", 0);
    // The code, and the API below, are too large for the space that the deletion of the saved configuration frees.
    let noise: String = (0..10_000_u64).map(|number| number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_string()).collect();
    let source = code(&files, "hello", "index.js", &format!("exports.handler = async () => 1 // {noise}"));
    // The variable makes the change too large for the rest of the file's last block.
    let create = ["function", "create", "hello", "--zip-file", &source, "--variable", &format!("PADDING={:04000}", 0)];
    drop(cli.text(&[&create[..], &["--runtime", "nodejs20.x", "--handler", "index.handler"]].concat()));
    let paths: Vec<_> = (0..300).map(|number| format!("/{number:0100}")).collect();
    let large = import(&cli, &mock(&files, "large", &paths.iter().map(String::as_str).collect::<Vec<_>>()), &[]);
    drop(cli.text(&["api", "deploy", &large, "--stage", "prod"]));
    drop(cli.text(&["stage", "delete", &api, "revoked", "--yes"]));
    // The node runs as root, which entering the volume's namespace requires.
    let as_root = "functions-run-as-root";
    await_problems(&cluster, &["disk-low", "function-code-unavailable", "last-good-stale", as_root]).await;
    await_page(node.operations, "/metrics", "\nsluice_last_good_stale 1").await;
    let state = || cli.json(&["node", "list", "--role", "data"])["items"][0]["state"].clone();
    assert_eq!(state(), "broken");

    volume.clear("filler");
    await_problems(&cluster, &[as_root]).await;
    assert_eq!(state(), "serving");
    cluster.kill(0);
    node.process.kill();
    let node = start();
    await_page(node.address, &route(&api, "prod", "/a"), "").await;
    assert_eq!(get(node.address, &route(&api, "revoked", "/a"), &[]).await.unwrap().status(), 403);
}
