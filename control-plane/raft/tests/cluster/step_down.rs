//! Tests a leader that loses its majority.

use crate::harness::{Cluster, has_plan, plan, wait_until};

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_without_a_majority_steps_down_in_its_term_and_can_restart() {
    let mut cluster = Cluster::of(2).await;
    let leader = cluster.leader().await;
    let follower = 3 - leader;
    let leadership = cluster.raft(leader).leadership();
    let term = leadership.borrow().term;
    cluster.kill(follower);
    wait_until("the leader steps down", || !leadership.borrow().this).await;
    assert_eq!(leadership.borrow().leader, None);
    assert_eq!(leadership.borrow().term, term);

    cluster.stop(leader).await;
    cluster.start(leader).await;
    cluster.start(follower).await;
    let last = cluster.propose(plan("after")).await.log_index;
    cluster.wait_applied(last).await;
    assert!(has_plan(cluster.raft(leader), "after"));
}
