//! A follower that needs a snapshot catches up while the leader goes on writing.

use std::time::{Duration, Instant};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    time::sleep,
};

use crate::harness::{Cluster, deadline, plan_with, wait_until};

/// Starts a proxy to `target` whose connections each carry about 500 KB of requests a second. Returns its address.
async fn narrow_link(target: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let Ok(server) = TcpStream::connect(&target).await else { continue };
            let (mut from_client, mut to_client) = client.into_split();
            let (mut from_server, mut to_server) = server.into_split();
            tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_client).await });
            tokio::spawn(async move {
                let mut buffer = vec![0; 16 << 10];
                while let Ok(count @ 1..) = from_client.read(&mut buffer).await {
                    sleep(Duration::from_micros(2 * count as u64)).await;
                    if to_server.write_all(&buffer[..count]).await.is_err() {
                        break;
                    }
                }
            });
        }
    });
    address
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_catches_up_although_the_next_snapshot_is_due_during_each_transfer() {
    let mut cluster = Cluster::with(3, |settings| {
        settings.snapshot_log_bytes = 16 << 10;
        settings.kept_log_entries = 1;
    })
    .await;
    let behind = 1 + cluster.leader().await % 3;
    cluster.stop(behind).await;
    // The state takes two seconds on the link.
    let mut last = 0;
    for number in 0..16 {
        last = cluster.propose(plan_with(&format!("large-{number}"), &"x".repeat(64 << 10))).await.log_index;
    }
    let link = narrow_link(cluster.settings(behind).advertise).await;
    let leader = cluster.leader().await;
    cluster.raft(leader).set_address(behind, &link).await.unwrap();
    wait_until("the log is purged", || cluster.raft(leader).log_positions().purged >= Some(last - 2)).await;
    cluster.start(behind).await;

    // These writes take a sixth of the link, and make a snapshot due five times a second.
    let end = deadline();
    while cluster.raft(behind).applied_index() < Some(last) {
        assert!(Instant::now() < end, "the follower did not catch up");
        last = cluster.propose(plan_with("changing", &format!("{last}{}", "x".repeat(4 << 10)))).await.log_index;
        sleep(Duration::from_millis(50)).await;
    }
    let leader = cluster.leader().await;
    last = cluster.propose(plan_with("final", &"x".repeat(32 << 10))).await.log_index;
    wait_until("the leader purges again", || cluster.raft(leader).log_positions().purged >= Some(last - 2)).await;
}
