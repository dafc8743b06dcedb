//! Tests control nodes with full disks. A node that is low on space rejects changes until space is freed. A node that cannot write stops
//! instead of acknowledging the write; the cluster continues, and the node can rejoin.

use sluice_e2e::{
    cluster::Cluster,
    fixture::{import, mock},
    follow::Observer,
    grpc::{change, made, new_key, read_key, request_id},
    process::skip,
    wait::eventually,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_control_node_with_a_full_disk_stops_and_the_others_continue() {
    let mut cluster = Cluster::start(3, &[]).await;
    let before = cluster.cli().json(&["key", "create", "before"]);
    let full = cluster.leader().await;
    let fine: Vec<usize> = (0..3).filter(|index| *index != full).collect();
    cluster.fill_disk(full);
    let id = request_id();
    let written = eventually("a write is acknowledged by the others", || {
        let url = cluster.url(fine[0]);
        let id = id.clone();
        async move { change(&url, &id, vec![new_key("after", "")]).await }
    })
    .await;
    let key = made(&written);
    let mut ended = || cluster.ended(full).ok_or("it runs");
    let status = eventually("the node that cannot write has stopped", || std::future::ready(ended())).await;
    assert_eq!(status.code(), Some(1), "it stops, though its last words cannot be written either: {status}");
    read_key(&cluster.url(fine[1]), &key).await.unwrap();

    cluster.kill(full);
    cluster.restart(full);
    cluster.ready(full).await;
    for id in [before["id"].as_str().unwrap(), &key] {
        read_key(&cluster.url(full), id).await.unwrap();
    }
    let keys = cluster.cli().json(&["key", "list", "--all"]);
    assert_eq!(
        keys["items"].as_array().map(Vec::len),
        Some(2),
        "a write that was asked for again was made once: {keys}"
    );
}

/// A volume size that fits two databases, their write-ahead logs and the emergency reserve file.
const DISK: u64 = 384 << 20;
const RESERVE: u64 = 64 << 20;

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_allows_only_removals_and_recovers_without_a_restart() {
    const NAME: &str = "a_full_disk_allows_only_removals_and_recovers_without_a_restart";
    let mut cluster = match Cluster::on_volumes(3, DISK, &["--disk-reserve", "64MiB"]).await {
        Ok(cluster) => cluster,
        Err(reason) => return skip(NAME, &reason),
    };
    let keys: Vec<String> = (0..4)
        .map(|index| cluster.cli().json(&["key", "create", &format!("before-{index}")]))
        .map(|made| made["id"].as_str().unwrap().to_owned())
        .collect();
    let api = import(&cluster.cli(), &mock(&cluster.folder(""), "pets", &["/a"]), &[]);
    let deploy = ["api", "deploy", &api, "--stage", "prod", "--wait=false"];
    drop(cluster.cli().json(&deploy));
    let leader = cluster.leader().await;
    let followers: Vec<usize> = (0..3).filter(|index| *index != leader).collect();

    // With one follower's disk full, the other nodes still form a majority.
    cluster.volume(followers[0]).fill("filler", RESERVE / 2);
    written(&cluster, "with-a-minority-full").await;

    // With a majority of disks full, every node rejects changes that do more than delete or remove access.
    cluster.volume(followers[1]).fill("filler", RESERVE / 2);
    refused(&cluster, &[followers[0] + 1, followers[1] + 1]).await;
    let elsewhere = cluster.cli_of(followers[0]).refused(1, &["key", "create", "refused"]);
    assert_eq!(elsewhere["error"]["code"], "disk-full", "{elsewhere}");
    let follower = cluster.cli_of(followers[0]);
    drop(follower.json(&["key", "rotate", &keys[0], "--overlap", "0s"]));
    drop(follower.json(&["key", "disable", &keys[0]]));
    assert_eq!(follower.refused(1, &["key", "enable", &keys[0]])["error"]["code"], "disk-full");
    drop(follower.json(&["route", "set", &api, "GET", "/a", "apiKeyRequired=true"]));
    drop(follower.json(&deploy));
    assert_eq!(follower.refused(1, &deploy)["error"]["code"], "disk-full");
    let file = cluster.folder("").join("key.yaml");
    std::fs::write(&file, "{kind: ApiKey, name: before-3, spec: {enabled: false}}").unwrap();
    drop(follower.json(&["apply", "-f", file.to_str().unwrap()]));
    drop(cluster.cli().json(&["key", "delete", &keys[0], "--yes"]));
    let status = cluster.cli().json(&["cluster", "status"]);
    assert_eq!(status["warnings"][0]["code"], "disk-full", "{status}");

    // Freeing space restores writes without a restart.
    followers.iter().for_each(|index| cluster.volume(*index).clear("filler"));
    written(&cluster, "healed").await;

    // If only the leader's disk is full, it transfers leadership, and no change fails meanwhile.
    let leader = cluster.leader().await;
    cluster.volume(leader).fill("filler", RESERVE / 2);
    eventually("another node is the leader", || async {
        for action in ["enable", "disable"] {
            drop(cluster.cli().json(&["key", action, &keys[2]]));
        }
        if cluster.leader().await == leader { Err("the leader is unchanged") } else { Ok(()) }
    })
    .await;
    drop(cluster.cli().json(&["key", "delete", &keys[1], "--yes"]));

    restart_on_a_full_disk(&mut cluster, leader).await;
    written(&cluster, "at-the-end").await;

    let listed = cluster.cli().json(&["key", "list", "--all"]);
    let names: Vec<_> = listed["items"].as_array().unwrap().iter().map(|key| key["name"].as_str().unwrap()).collect();
    assert_eq!(names.len(), 5, "two of four were deleted, three made: {names:?}");
    same_everywhere(&cluster).await;
}

/// Checks that a node deletes its reserve file (the ballast) in order to start on a completely full disk, and then frees the disk.
async fn restart_on_a_full_disk(cluster: &mut Cluster, node: usize) {
    // The running node may have deleted the ballast already: its databases preallocate files, which can use up the little space left.
    cluster.volume(node).clear("filler");
    let ballast = cluster.volume(node).path("ballast");
    eventually("there is a ballast to give up", || async {
        match std::fs::metadata(&ballast) {
            Ok(found) if found.len() > 0 => Ok(()),
            other => Err(other),
        }
    })
    .await;
    cluster.kill(node);
    cluster.volume(node).fill("filler", 0);
    let logged_before = cluster.log(node).len();
    cluster.restart(node);
    cluster.ready(node).await;
    // Check the log, because the ballast may exist again: opening the databases released their preallocated WAL space.
    let log = cluster.log(node).split_off(logged_before);
    assert!(log.contains("deleted the placeholder file that reserved emergency disk space"), "{log}");
    cluster.volume(node).clear("filler");
}

/// Creates an API key, retrying until the cluster notices that there is enough disk space.
async fn written(cluster: &Cluster, name: &str) {
    eventually("a change is taken", || async {
        let output = cluster.cli().run(&["key", "create", name]);
        if output.status.success() { Ok(()) } else { Err(output) }
    })
    .await;
}

/// Waits until a change fails with a `disk-full` error that names `nodes`.
async fn refused(cluster: &Cluster, nodes: &[usize]) {
    let names = nodes.iter().map(usize::to_string).collect::<Vec<_>>().join(", ");
    eventually("changes are refused", || async {
        let output = cluster.cli().run(&["-o", "json", "plan", "create", "refused"]);
        let message = String::from_utf8_lossy(&output.stderr).into_owned();
        if output.status.success() {
            // The cluster has not noticed the full disk yet, so undo the change.
            let made: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
            drop(cluster.cli().json(&["plan", "delete", made["id"].as_str().unwrap_or_default(), "--yes"]));
        }
        let is_named = message.contains(&format!("node {names} ")) || message.contains(&format!("nodes {names} "));
        if output.status.code() == Some(1) && message.contains("disk-full") && is_named { Ok(()) } else { Err(message) }
    })
    .await;
}

/// Waits until all control nodes have the same configuration revision and digest.
async fn same_everywhere(cluster: &Cluster) {
    let status = cluster.cli().json(&["cluster", "status"]);
    let observer = Observer::new(status["clusterId"].as_str().unwrap());
    eventually("all nodes hold the same", || async {
        let mut digests = Vec::new();
        for index in 0..3 {
            let end = observer.snapshot(&cluster.url(index)).await.map_err(|status| status.to_string())?;
            digests.push((end.revision, end.digest));
        }
        if digests.windows(2).all(|pair| pair[0] == pair[1]) { Ok(()) } else { Err(format!("{digests:?}")) }
    })
    .await;
}
