//! IAM principals through the in-process channel.

use ring::{digest, hmac};
use sluice_proto::{
    admin::{ApplyRequest, AssumeRoleRequest, CreateOperatorRequest},
    model::{IamAccessKey, IamRole, IamUser},
    raft::ForwardRequest,
};
use sluice_rpc::{
    admin::{iam_server::Iam as _, operators_client::OperatorsClient},
    raft::peer_server::Peer as _,
};
use sluice_sigv4::BodyHash;

use super::*;
use crate::{
    access::{
        forwarded,
        iam::{IamPrincipal, SignedRequest},
        principal::Principal,
    },
    entry::forward::PeerCalls,
    testing::{NoSessions, as_admin, patch},
};

const KEY_ID: &str = "AKIAIOSFODNN7EXAMPLE";
const SECRET: &str = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
const ANN: &str = "arn:aws:iam::000000000000:user/ann";

/// Returns a follower whose cluster has the user `ann` with a policy of `statements`.
async fn node_with_user(statements: &str) -> Node {
    let node = Node::follower();
    let user = IamUser { user_name: "ann".into(), attached_policies: vec!["p".into()], ..IamUser::default() };
    let (access_key_id, secret_access_key) = (KEY_ID.to_owned(), Some(SECRET.to_owned()));
    let key = IamAccessKey { access_key_id, user_name: "ann".into(), secret_access_key, ..IamAccessKey::default() };
    node.leader.try_change(vec![policy("p", statements), put(user), put(key)]).await.unwrap();
    node
}

/// Signs a request without a body, such as `POST /restapis`.
fn sign(request: &str, key_id: &str, secret: &str, service: &str) -> SignedRequest {
    let (method, path) = request.split_once(' ').unwrap();
    let now =
        time::UtcDateTime::from_unix_timestamp((crate::node::clock::now_ms(0) / 1_000).try_into().unwrap()).unwrap();
    let day = format!("{:04}{:02}{:02}", now.year(), u8::from(now.month()), now.day());
    let date = format!("{day}T{:02}{:02}{:02}Z", now.hour(), now.minute(), now.second());
    let sha256 = |text: &str| hex::encode(digest::digest(&digest::SHA256, text.as_bytes()));
    let canonical_path = path.replace("//", "/").replace('%', "%25");
    let canonical = format!("{method}\n{canonical_path}\n\nhost:example.com\n\nhost\n{}", sha256(""));
    let scope = format!("{day}/eu-west-1/{service}/aws4_request");
    let to_sign = format!("AWS4-HMAC-SHA256\n{date}\n{scope}\n{}", sha256(&canonical));
    let mac = |key: Vec<u8>, text: &str| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), text.as_bytes()).as_ref().to_vec()
    };
    let signature = hex::encode(mac(scope.split('/').fold(format!("AWS4{secret}").into_bytes(), mac), &to_sign));
    let authorization =
        format!("AWS4-HMAC-SHA256 Credential={key_id}/{scope}, SignedHeaders=host, Signature={signature}");
    let mut headers = http::HeaderMap::new();
    headers.insert("authorization", authorization.parse().unwrap());
    headers.insert("x-amz-date", date.parse().unwrap());
    SignedRequest {
        method: method.parse().unwrap(),
        uri: path.parse().unwrap(),
        host: "example.com".into(),
        headers,
        body_hash: BodyHash::default(),
        secure_transport: true,
    }
}

fn signed(node: &Node, request: SignedRequest) -> BoxedService {
    node.channel(ClientCredential::Iam(Box::new(request)))
}

fn as_ann(node: &Node, request: &str) -> BoxedService {
    signed(node, sign(request, KEY_ID, SECRET, "apigateway"))
}

#[tokio::test]
async fn a_write_that_a_policy_allows_is_forwarded_and_audited() {
    let allow =
        r#"{"Effect": "Allow", "Action": "apigateway:POST", "Resource": "arn:aws:apigateway:eu-west-1::/restapis"}"#;
    let node = node_with_user(allow).await;
    change(&as_ann(&node, "POST /restapis"), create_api()).await.unwrap();
    assert_eq!(node.last_write().await, format!("{ANN} iam done"));
    for request in ["PUT /restapis", "POST /apikeys"] {
        let status = change(&as_ann(&node, request), create_api()).await.unwrap_err();
        assert!(status.message().contains("no identity-based policy allows"), "{status}");
        assert_eq!(node.rejections(), [format!("{ANN} iam denied")]);
    }
}

#[tokio::test]
async fn a_deny_statement_cannot_be_bypassed() {
    let deny = |rest: &str| format!(r#"{ALLOW_ALL}, {{"Effect": "Deny", "Action": "apigateway:*", {rest}}}"#);
    let by_path = deny(r#""Resource": "arn:aws:apigateway:ap-south-1::/restapis*""#);
    let by_address = deny(r#""Resource": "*", "Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}"#);
    let by_agent = deny(r#""Resource": "*", "Condition": {"StringEquals": {"aws:UserAgent": "curl"}}"#);
    for (statements, request, reason) in [
        (&by_path, "POST /restapis", "explicit deny"),
        (&by_path, "POST /rest%61pis", "canonical form"),
        (&by_path, "POST //restapis", "canonical form"),
        (&by_address, "POST /restapis", "explicit deny"),
        (&by_agent, "POST /restapis", "condition key"),
    ] {
        let node = node_with_user(statements).await;
        let status = change(&as_ann(&node, request), create_api()).await.unwrap_err();
        assert!(status.code() == Code::PermissionDenied && status.message().contains(reason), "{request}: {status}");
    }
}

#[tokio::test]
async fn a_policy_that_allows_everything_grants_only_api_gateway_resources() {
    let node = node_with_user(ALLOW_ALL).await;
    let (channel, log_index) = (as_ann(&node, "POST /restapis"), node.leader.replica.log_index());
    let with_policy = [create_api(), vec![policy("own", ALLOW_ALL)]].concat();
    let denials = [
        change(&channel, with_policy).await.unwrap_err(),
        change(&channel, vec![delete(Kind::IamAccessKey, &[KEY_ID])]).await.unwrap_err(),
        change(&as_ann(&node, "GET /restapis"), create_api()).await.unwrap_err(),
        get(&channel, Kind::Credential, "c").await,
        ConfigClient::new(channel.clone()).apply(ApplyRequest::default()).await.unwrap_err(),
        OperatorsClient::new(channel.clone()).create(CreateOperatorRequest::default()).await.unwrap_err(),
    ];
    for status in denials {
        assert_eq!(status.code(), Code::PermissionDenied, "{status}");
    }
    assert_eq!(node.leader.replica.log_index(), log_index);
    assert_eq!(get(&as_ann(&node, "GET /restapis/a1"), Kind::RestApi, "a1").await.code(), Code::NotFound);
}

#[tokio::test]
async fn an_invalid_signature_or_key_is_denied_and_audited() {
    let node = node_with_user(ALLOW_ALL).await;
    let code = async |key_id: &str, secret: &str, service: &str| {
        let channel = signed(&node, sign("POST /restapis", key_id, secret, service));
        let status = change(&channel, create_api()).await.unwrap_err();
        assert_eq!(node.rejections(), ["anonymous anonymous denied"]);
        ErrorDetails::decode(status.details()).unwrap().code
    };
    assert_eq!(code(KEY_ID, "wrong", "apigateway").await, "invalid-signature");
    assert_eq!(code(KEY_ID, SECRET, "execute-api").await, "invalid-signature");
    assert_eq!(code("", SECRET, "apigateway").await, "unrecognized-client");
    node.leader.done(patch(Kind::IamAccessKey, &[KEY_ID], &[("replace", "status", "Inactive")])).await;
    assert_eq!(code(KEY_ID, SECRET, "apigateway").await, "unrecognized-client");
}

#[tokio::test]
async fn a_role_session_is_valid_until_its_role_is_deleted() {
    let node = node_with_user(ALLOW_ALL).await;
    let role = IamRole { role_name: "ci".into(), attached_policies: vec!["p".into()], ..IamRole::default() };
    node.leader.done(put(role)).await;
    let assume = AssumeRoleRequest { role_name: "ci".into(), role_session_name: "job".into(), duration_seconds: 0 };
    let session = node.leader.assume_role(as_admin(assume)).await.unwrap().into_inner();
    let mut request = sign("POST /restapis", &session.access_key_id, &session.secret_access_key, "apigateway");
    request.headers.insert("x-amz-security-token", session.session_token.parse().unwrap());
    let channel = signed(&node, request);
    change(&channel, create_api()).await.unwrap();
    assert_eq!(node.last_write().await, format!("{} iam done", session.assumed_role_arn));
    node.leader.done(delete(Kind::IamRole, &["ci"])).await;
    assert_eq!(change(&channel, create_api()).await.unwrap_err().code(), Code::Unauthenticated);
}

#[tokio::test]
async fn the_leader_authorizes_a_forwarded_iam_principal_again() {
    let leader = node_with_user(ALLOW_ALL).await.leader;
    let (view, request) = (leader.replica.view(), sign("POST /restapis", KEY_ID, SECRET, "apigateway"));
    let key = leader.tools.secrets.credentials(&view).unwrap();
    let principal = IamPrincipal::authenticate(&view, &key, &request, [192, 0, 2, 7].into()).unwrap();
    let identified = forwarded::request_for(&Principal::Iam(Box::new(principal)));
    let keys = leader.tools.secrets.keys().clone();
    let calls = PeerCalls::over(routes(&leader), leader.replica.clone(), Arc::new(NoSessions), keys);
    let forward = async |identified: &ForwardRequest, operations: Vec<Operation>| {
        let message = ChangeRequest { request_id: Vec::new(), operations }.encode_to_vec().into();
        let path = "/sluice.admin.v1.Config/Change".to_owned();
        let request = ForwardRequest { path, message, timeout_ms: 5_000, ..identified.clone() };
        calls
            .forward(tonic::Request::new(request))
            .await
            .map(|reply| reply.get_ref().code)
            .map_err(|status| status.code())
    };
    assert_eq!(forward(&identified, create_api()).await, Ok(0));
    assert_eq!(forward(&identified, vec![policy("own", ALLOW_ALL)]).await, Err(Code::PermissionDenied));
    // A leader of release 0.1.0 does not see the new field.
    let without_caller = ForwardRequest { iam_caller: None, ..identified.clone() };
    assert_eq!(forward(&without_caller, create_api()).await, Err(Code::InvalidArgument));
    leader.done(patch(Kind::IamUser, &["ann"], &[("remove", "attachedPolicies", "p")])).await;
    assert_eq!(forward(&identified, create_api()).await, Err(Code::PermissionDenied));
}
