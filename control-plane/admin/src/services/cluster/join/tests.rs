//! Tests of successful, repeated and rejected joins.

use sluice_identity::{JoinToken, certificate_request};
use sluice_proto::{
    admin::CreateTokenRequest,
    raft::{Stamp, Trim, command::Kind},
};
use tonic::Request;

use super::*;
use crate::{
    access::call::new_request_id,
    services::cluster::token,
    testing::{MemoryReplica, certified, founded},
};

async fn asked(admin: &Admin<MemoryReplica>, role: &str) -> JoinRequest {
    // Generated first, so that it is older than the token's request ID.
    let request_id = new_request_id();
    let message = CreateTokenRequest { role: role.into(), ..CreateTokenRequest::default() };
    let reply = token::create(admin, &Call::from_request(&Request::new(())), message).await.unwrap();
    let token = JoinToken::parse(&reply.token).unwrap();
    JoinRequest {
        request_id,
        token_id: token.id.clone(),
        token_secret: token.secret.expose().clone(),
        csr_pem: String::new(),
        node: Some(Node {
            role: role.into(),
            peer_address: "h:7101".into(),
            level: sluice_model::LEVEL,
            ..Node::default()
        }),
        ..JoinRequest::default()
    }
}

async fn join(admin: &Admin<MemoryReplica>, message: &JoinRequest) -> Result<JoinReply, AdminError> {
    super::join(admin, &Call::from_request(&Request::new(())), message.clone()).await
}

/// Advances cluster time until all stored request IDs expire.
fn much_later(admin: &Admin<MemoryReplica>) {
    let stamp = Stamp { actor: "local".into(), time_ms: admin.replica.now_ms() + 660_000, ..Default::default() };
    admin.replica.apply(&Command { kind: Some(Kind::Trim(Trim { stamp: Some(stamp) })) });
}

#[tokio::test]
async fn a_node_that_asks_again_much_later_gets_its_answer_and_leaves_no_ghost() {
    for role in ["control", "data"] {
        let admin = founded();
        let message = asked(&admin, role).await;
        let first = join(&admin, &message).await.unwrap();
        much_later(&admin);
        let index = admin.replica.log_index();
        // The node's address may have changed; it announces that after startup.
        let mut moved = message.clone();
        moved.node.as_mut().unwrap().peer_address = "other:7101".into();
        for again in [&message, &moved] {
            assert_eq!(join(&admin, again).await.unwrap(), first, "{role}");
        }
        assert_eq!((admin.replica.view().nodes().len(), admin.replica.log_index()), (1, index), "{role}");
    }
}

#[tokio::test]
async fn a_request_that_was_made_long_ago_and_never_arrived_is_still_good() {
    let admin = founded();
    let early = asked(&admin, "data").await;
    much_later(&admin);
    join(&admin, &early).await.unwrap();
}

#[tokio::test]
async fn who_has_another_secret_is_not_the_node_that_joined() {
    let admin = founded();
    let message = asked(&admin, "control").await;
    join(&admin, &message).await.unwrap();
    let guessed = JoinRequest { token_secret: "guessed".into(), ..message.clone() };
    let other = JoinRequest { request_id: message.request_id.clone(), ..asked(&admin, "control").await };
    let mut role = message;
    role.node.as_mut().unwrap().role = "data".into();
    for wrong in [guessed, other, role] {
        assert_eq!(join(&admin, &wrong).await.unwrap_err().reason, Reason::RequestReused);
    }
    assert_eq!(admin.replica.view().nodes().len(), 1);
}

#[tokio::test]
async fn a_node_announces_no_name_by_which_nodes_verify_each_other_and_nothing_that_is_no_host() {
    let admin = certified();
    let (_, csr_pem) = certificate_request().unwrap();
    let asked = JoinRequest { csr_pem, ..asked(&admin, "data").await };
    let control = format!("control.{}.sluice.internal:1", admin.replica.view().cluster().unwrap().cluster_id);
    for wrong in [&control, "*.sluice.internal:1", "*:1", "a b:1", "http://data-1:8080", "data-1", "data-1:0"] {
        for at in ["node.peerAddress", "node.publicAddress"] {
            let mut message = asked.clone();
            let node = message.node.as_mut().unwrap();
            match at {
                "node.peerAddress" => node.peer_address = wrong.into(),
                _ => node.public_address = wrong.into(),
            }
            let refused = join(&admin, &message).await.unwrap_err();
            let [fault] = refused.diagnostics.as_slice() else { panic!("{wrong}: {refused:?}") };
            assert_eq!((refused.reason, fault.at.as_str()), (Reason::Invalid, at), "{wrong}");
            assert!(fault.hint.contains("--advertise"), "{fault:?}");
        }
    }
    assert_eq!((admin.replica.view().nodes().len(), admin.replica.view().join_tokens().len()), (0, 1));
    let mut right = asked;
    right.node.as_mut().unwrap().public_address = "data-1.example:8080".into();
    assert!(join(&admin, &right).await.unwrap().certificate_pem.contains("BEGIN CERTIFICATE"));
}

/// Builds a join request with a token unknown to this cluster.
async fn asked_by_a_stranger(admin: &Admin<MemoryReplica>) -> JoinRequest {
    let known = asked(admin, "data").await;
    JoinRequest { token_id: "0123456789".into(), csr_pem: "none".into(), ..known }
}

#[tokio::test]
async fn a_stranger_with_a_guessed_secret_costs_no_barrier_and_no_signature() {
    let admin = certified();
    let known = JoinRequest { csr_pem: "none".into(), ..asked(&admin, "data").await };
    let guessed = JoinRequest { token_secret: "guessed".into(), ..known.clone() };
    let mut role = known;
    role.node.as_mut().unwrap().role = "control".into();
    let before = admin.replica.barriers();
    for wrong in [guessed, role] {
        assert_eq!(join(&admin, &wrong).await.unwrap_err().reason, Reason::Expired);
    }
    assert_eq!(admin.replica.barriers(), before);
}

#[tokio::test]
async fn an_unknown_token_is_looked_at_again_before_anything_is_signed() {
    let admin = certified();
    let unknown = asked_by_a_stranger(&admin).await;
    let before = admin.replica.barriers();
    assert_eq!(join(&admin, &unknown).await.unwrap_err().reason, Reason::Expired, "not the request to sign");
    assert_eq!(admin.replica.barriers(), before + 1);
}

#[tokio::test]
async fn a_token_that_was_made_a_moment_ago_is_good_on_a_node_that_has_yet_to_hear_of_it() {
    let admin = certified();
    let before = admin.replica.tables();
    let message = JoinRequest { csr_pem: certificate_request().unwrap().1, ..asked(&admin, "data").await };
    admin.replica.lag_at(before.clone());
    let first = join(&admin, &message).await.unwrap();
    admin.replica.lag_at(before);
    let again = join(&admin, &message).await.unwrap();
    assert_eq!(again.node_id, first.node_id, "and so is the node that was admitted by it");
}

#[tokio::test]
async fn of_many_strangers_at_once_few_wait_and_a_known_token_is_not_held_up() {
    let admin = certified();
    let unknown = asked_by_a_stranger(&admin).await;
    let known = JoinRequest { csr_pem: certificate_request().unwrap().1, ..asked(&admin, "data").await };
    let crowd = admin.strangers.crowd();
    let before = admin.replica.barriers();
    let refused = join(&admin, &unknown).await.unwrap_err();
    assert_eq!((refused.reason, admin.replica.barriers()), (Reason::Unavailable, before), "{refused:?}");
    join(&admin, &known).await.unwrap();
    join(&admin, &known).await.unwrap();
    drop(crowd);
    assert_eq!(join(&admin, &unknown).await.unwrap_err().reason, Reason::Expired);
}
