//! A rolling upgrade from the programs of release 0.1.0, under traffic.

use std::{net::SocketAddr, process::Command};

use sluice_e2e::{
    balancer::Balancer,
    cluster::Cluster,
    fixture::{import, mock, route},
    node::DataNode,
    process::{Build, skip},
    wait::eventually,
    writer::{Writer, holds_keys},
};

const SET_ACCOUNT_ID: [&str; 4] = ["account", "set", "--account-id", "123456789012"];

fn data_node(cluster: &Cluster, index: usize, build: Build) -> DataNode {
    let directory = cluster.folder(&format!("data-{index}"));
    DataNode::of(build, &[], &directory, &cluster.urls().join(","), &["--drain-delay", "500ms"])
}

fn ports(nodes: &[DataNode]) -> Vec<(SocketAddr, SocketAddr)> {
    nodes.iter().map(|node| (node.address, node.operations)).collect()
}

/// Imports and deploys an API. `api deploy` returns when every data node serves it.
fn deploy(cluster: &Cluster, name: &str) -> String {
    let api = import(&cluster.cli(), &mock(&cluster.folder(""), name, &["/a"]), &[]);
    drop(cluster.cli().text(&["api", "deploy", &api, "--stage", "prod"]));
    api
}

#[ignore = "slow tier"]
#[tokio::test(flavor = "multi_thread")]
async fn upgrading_from_0_1_0_fails_no_request_and_level_2_waits_for_the_last_node() {
    if let Err(reason) = Build::Released.found() {
        return skip("upgrading_from_0_1_0_fails_no_request_and_level_2_waits_for_the_last_node", &reason);
    }
    let mut cluster = Cluster::start_as(Build::Released, 3).await;
    let mut nodes: Vec<_> = (0..2).map(|index| data_node(&cluster, index, Build::Released)).collect();
    let api = deploy(&cluster, "pets");
    let clients = Balancer::start(ports(&nodes), &route(&api, "prod", "/a"));
    clients.ready(2).await;
    let all = cluster.urls();
    let writer = Writer::strict(all.clone());
    writer.goes_on(0).await;

    for index in 0..3 {
        let raft_id = (index + 1).to_string();
        drop(cluster.cli().json(&["node", "drain", &raft_id]));
        writer.ask(all.iter().filter(|url| **url != cluster.url(index)).cloned().collect()).await;
        assert_eq!(cluster.stop(index), Some(0));
        cluster.restart_as(index, Build::This);
        cluster.ready(index).await;
        writer.ask(all.clone()).await;
        // Each release leads nodes of the other at some point.
        drop(cluster.cli().json(&["cluster", "transfer-leader", &raft_id]));
        writer.goes_on(writer.acknowledged()).await;
        deploy(&cluster, &format!("after-control-{index}"));
        assert_eq!(cluster.cli().refused(1, &SET_ACCOUNT_ID)["error"]["code"], "level");
    }
    for index in 0..nodes.len() {
        assert_eq!(cluster.cli().refused(1, &SET_ACCOUNT_ID)["error"]["code"], "level");
        drop(cluster.cli().json(&["node", "drain", &nodes[index].address.to_string()]));
        assert_eq!(nodes[index].process.stop(), Some(0));
        nodes[index] = data_node(&cluster, index, Build::This);
        clients.set_nodes(ports(&nodes));
        clients.ready(2).await;
        clients.goes_on().await;
        deploy(&cluster, &format!("after-data-{index}"));
    }
    eventually("the cluster is at level 2", || async {
        let output = cluster.cli().run(&SET_ACCOUNT_ID);
        if output.status.success() { Ok(()) } else { Err(output) }
    })
    .await;

    let keys = writer.stop().await;
    assert!(clients.stop().await > 0);
    for url in &all {
        holds_keys(url, &keys).await;
    }
    cluster.agree().await;

    let mut released_cli = Command::new(Build::Released.program("sluice"));
    let output = released_cli.args(["--control", &all[0], "api", "deploy", &api, "--stage", "next"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
