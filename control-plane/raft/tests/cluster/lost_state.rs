//! Tests the start of a node whose state is missing or older than its purged log.

use std::{fs, path::Path, process::Command};

use sluice_raft::{Raft, RaftNodeError};
use sluice_telemetry::Metrics;

use crate::harness::{Cluster, deadline, plan_with, rows, wait_until};

/// Writes until the log is purged beyond everything that was applied before the call.
async fn purge_log(cluster: &Cluster) {
    let applied = cluster.raft(1).applied_index();
    for number in 0..16 {
        cluster.propose(plan_with(&format!("p{number}"), &"x".repeat(4 << 10))).await;
    }
    wait_until("the log is purged", || cluster.raft(1).log_positions().purged > applied).await;
}

fn copy_tree(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-r").arg(from).arg(to).status().unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_behind_the_purged_log_is_rebuilt_from_a_checkpoint_or_refused() {
    let mut cluster = Cluster::with(1, |settings| {
        settings.snapshot_log_bytes = 16 << 10;
        settings.kept_log_entries = 1;
    })
    .await;
    let live = cluster.settings(1).data_dir.join("raft");
    let copies = tempfile::tempdir().unwrap();
    purge_log(&cluster).await;
    cluster.stop(1).await;
    copy_tree(&live, &copies.path().join("old"));
    cluster.start(1).await;
    purge_log(&cluster).await;
    let expected = rows(cluster.raft(1));
    cluster.stop(1).await;
    copy_tree(&live, &copies.path().join("new"));

    for (parts, problem) in [
        (&["new/log"][..], Some("the state is missing")),
        (&["new/log", "old/snapshots"], Some("the state is missing")),
        (&["new/log", "old/state"], Some("the state lacks entries")),
        (&["new/log", "old/state", "old/snapshots"], Some("the state lacks entries")),
        (&["new/log", "new/snapshots"], None),
        (&["new/log", "old/state", "new/snapshots"], None),
        (&["new/log", "new/state"], None),
    ] {
        fs::remove_dir_all(&live).unwrap();
        fs::create_dir(&live).unwrap();
        for part in parts {
            copy_tree(&copies.path().join(part), &live);
        }
        if let Some(problem) = problem {
            let error = Raft::open(cluster.settings(1), cluster.dialer(1), &Metrics::new()).await.unwrap_err();
            assert!(matches!(error, RaftNodeError::Damaged { .. }), "{parts:?}: {error}");
            assert!(error.to_string().contains(problem), "{parts:?}: {error}");
        } else {
            cluster.start(1).await;
            cluster.raft(1).read_barrier(deadline()).await.unwrap();
            assert_eq!(rows(cluster.raft(1)), expected, "{parts:?}");
            cluster.stop(1).await;
        }
    }
}
