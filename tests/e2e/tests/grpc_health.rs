//! The standard gRPC health service reports the same readiness as `/readyz`.

use sluice_e2e::{certified::Certified, cluster::Cluster, grpc::channel, http::get, wait::PATIENCE};
use sluice_identity::{Dialer, NodeRole, OperatorProof, Plaintext, Purpose, ServerTrust};
use tonic::{Code, Streaming};
use tonic_health::pb::{
    HealthCheckRequest, HealthCheckResponse, health_check_response::ServingStatus, health_client::HealthClient,
};

fn request(service: &str) -> HealthCheckRequest {
    HealthCheckRequest { service: service.to_owned() }
}

async fn next_status(watch: &mut Streaming<HealthCheckResponse>) -> Option<ServingStatus> {
    let response = tokio::time::timeout(PATIENCE, watch.message()).await.unwrap().unwrap();
    response.map(|response| response.status())
}

#[tokio::test(flavor = "multi_thread")]
async fn check_and_watch_follow_quorum_loss_recovery_and_shutdown() {
    let mut cluster = Cluster::start(2, &[]).await;
    let mut client = HealthClient::new(channel(&cluster.url(0)));
    for service in ["", "sluice.admin.v1.Config"] {
        assert_eq!(client.check(request(service)).await.unwrap().get_ref().status(), ServingStatus::Serving);
    }
    for service in ["unknown", "sluice.raft.v1.Raft"] {
        assert_eq!(client.check(request(service)).await.unwrap_err().code(), Code::NotFound);
    }
    let mut unknown = client.watch(request("unknown")).await.unwrap().into_inner();
    assert_eq!(next_status(&mut unknown).await, Some(ServingStatus::ServiceUnknown));
    let mut watch = client.watch(request("")).await.unwrap().into_inner();
    assert_eq!(next_status(&mut watch).await, Some(ServingStatus::Serving));

    cluster.kill(1);
    assert_eq!(next_status(&mut watch).await, Some(ServingStatus::NotServing));
    assert_eq!(client.check(request("")).await.unwrap().get_ref().status(), ServingStatus::NotServing);
    assert_eq!(get(cluster.http(0), "/readyz", &[]).await.unwrap().status(), 503);
    cluster.restart(1);
    assert_eq!(next_status(&mut watch).await, Some(ServingStatus::Serving));

    assert_eq!(cluster.stop(0), Some(0));
    assert_eq!(next_status(&mut watch).await, Some(ServingStatus::NotServing));
    assert_eq!([next_status(&mut watch).await, next_status(&mut unknown).await], [None; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_probe_needs_no_credentials_over_tls() {
    let cluster = Certified::start(1, 0, &[]).await;
    let ca = std::fs::read_to_string(cluster.control_dir(0).join("identity/ca.pem")).unwrap();
    let dialer = Dialer::of_operator(&ServerTrust::Ca(ca), OperatorProof::None, Plaintext::LoopbackOnly).unwrap();
    let mut client = HealthClient::new(dialer.channel(&cluster.url(0), NodeRole::Control, Purpose::Admin).unwrap());
    assert_eq!(client.check(request("")).await.unwrap().get_ref().status(), ServingStatus::Serving);
}
