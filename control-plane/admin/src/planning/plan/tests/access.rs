//! Access settings that would not be enforced are refused in new changes.

use serde_json::{Value, json};
use sluice_proto::{
    admin::{ApplyReply, ApplyRequest, Object},
    model::{CanarySettings, IamPolicy},
};

use super::*;
use crate::testing::deploy_canary;

const URI: &str = "arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/auth/invocations";

/// Applies an API with one method, and deploys it.
async fn apply(admin: &Admin, mut method: Value, policy: Option<Value>) -> Result<ApplyReply, tonic::Status> {
    method["methodIntegration"] = json!({"type": "MOCK"});
    let authorizer = json!({"type": "TOKEN", "authorizerUri": URI, "identitySource": "method.request.header.Auth"});
    let api = json!({
        "policy": policy.map(|policy| policy.to_string()).unwrap_or_default(),
        "resources": {"/": {"methods": {"GET": method}}},
        "authorizers": {"auth": authorizer},
        "stages": {"prod": {"deploy": true}},
    });
    let object = |kind: &str, name: &str, spec: Value| Object {
        kind: kind.into(),
        name: name.into(),
        spec_json: spec.to_string(),
        ..Object::default()
    };
    let objects = vec![object("RestApi", "pets", api), object("Function", "auth", json!({"endpoint": "http://b"}))];
    let request = ApplyRequest { objects, ..ApplyRequest::default() };
    Admin::apply(admin, Request::new(request)).await.map(tonic::Response::into_inner)
}

fn deny(principal: &Value, condition: &Value) -> Value {
    json!({"Statement": {"Effect": "Deny", "Principal": principal, "Action": "*", "Resource": "*", "Condition": condition}})
}

#[tokio::test]
async fn an_authorizer_or_scope_that_would_be_ignored_is_refused() {
    let admin = founded();
    for (method, expected) in [
        (json!({"authorizer": "auth"}), "authorizationType is missing"),
        (json!({"authorizer": "auth", "authorizationType": "NONE"}), "authorizationType is NONE"),
        (json!({"authorizer": "auth", "authorizationType": "AWS_IAM"}), "authorizationType is AWS_IAM"),
        (
            json!({"authorizer": "auth", "authorizationType": "COGNITO_USER_POOLS", "authorizationScopes": ["a"]}),
            "is a Lambda authorizer",
        ),
    ] {
        let error = apply(&admin, method, None).await.unwrap_err();
        assert!(error.message().contains(expected), "{error}");
    }
    let applied = apply(&admin, json!({"authorizer": "auth", "authorizationType": "CUSTOM"}), None).await.unwrap();
    let api = crate::document::read::find::<RestApi, _>(&admin.replica.view(), &[applied.objects[0].id.clone()])
        .unwrap()
        .document;
    let ids = [&*api.id, &*api.root_resource_id, "GET"];
    let (_, message) = admin.refused(patch(Kind::Method, &ids, &[("remove", "authorizationType", "")])).await;
    assert!(message.contains("names an authorizer"), "{message}");
    admin.done(patch(Kind::Method, &ids, &[("remove", "authorizationType", ""), ("remove", "authorizerId", "")])).await;
}

#[tokio::test]
async fn every_new_deployment_checks_the_resource_policy() {
    let admin = founded();
    let organization = deny(&json!("*"), &json!({"StringNotEquals": {"aws:PrincipalOrgID": "o-1"}}));
    let applied = apply(&admin, json!({}), Some(organization)).await.unwrap();
    assert!(applied.diagnostics.iter().any(|found| found.code == "policy-key-absent"), "{applied:?}");

    let wildcard = deny(&json!({"AWS": "arn:aws:iam::123456789012:user/*"}), &json!({}));
    let error = apply(&admin, json!({}), Some(wildcard.clone())).await.unwrap_err();
    assert!(error.message().contains("wildcard"), "{error}");
    let api_id = &applied.objects[0].id;
    admin.done(patch(Kind::RestApi, &[api_id], &[("replace", "policy", &wildcard.to_string())])).await;
    for operation in [deploy(api_id, "prod"), deploy_canary(api_id, "prod", CanarySettings::default())] {
        let (_, message) = admin.refused(operation).await;
        assert!(message.contains("wildcard"), "{message}");
    }
}

#[tokio::test]
async fn an_identity_policy_with_a_duplicate_key_is_refused() {
    let policy_document =
        r#"{"Statement": {"Effect": "Deny", "Effect": "Allow", "Action": "*", "Resource": "*"}}"#.into();
    let policy = IamPolicy { policy_name: "pets".into(), policy_document, ..IamPolicy::default() };
    let (_, message) = founded().refused(put(policy)).await;
    assert!(message.contains("appears twice"), "{message}");
}
