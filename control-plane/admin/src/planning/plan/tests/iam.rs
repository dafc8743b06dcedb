//! Identities: secrets that are shown once, and what holds on to what.

use sluice_proto::{
    model::{IamAccessKey, IamPolicy, IamUser, document},
    raft::Table,
};

use super::*;
use crate::node::replica::Replica as _;

fn policy(effect: &str) -> IamPolicy {
    let policy_document =
        format!(r#"{{"Statement": {{"Effect": "{effect}", "Action": "execute-api:Invoke", "Resource": "*"}}}}"#);
    IamPolicy { policy_name: "pets".into(), policy_document, ..IamPolicy::default() }
}

fn user(policies: &[&str]) -> IamUser {
    let attached_policies = policies.iter().map(|name| (*name).to_owned()).collect();
    IamUser { user_name: "ann".into(), attached_policies, ..IamUser::default() }
}

fn key_of(stored: &Stored) -> IamAccessKey {
    match stored.document.clone().unwrap().kind.unwrap() {
        document::Kind::IamAccessKey(key) => key,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn the_secret_of_an_access_key_is_shown_when_it_is_made_and_never_again() {
    let admin = founded();
    let access_key = || IamAccessKey { user_name: "ann".into(), ..IamAccessKey::default() };
    let (code, message) = admin.refused(put(access_key())).await;
    assert!(code == "invalid" && message.contains("there is no user \"ann\""), "{message}");
    admin.done(put(user(&[]))).await;
    let made = key_of(&admin.done(put(access_key())).await);
    let (id, secret) = (made.access_key_id, made.secret_access_key.unwrap());
    assert!(id.starts_with("AKIA") && id.len() == 20 && secret.len() == 40, "{id}");
    let disabled = patch(Kind::IamAccessKey, &[&id], &[("replace", "status", "Inactive")]);
    let shown = key_of(&admin.done(disabled).await);
    assert!(shown.secret_access_key.unwrap().starts_with("sealed:"));
    let view = admin.replica.view();
    let row = view.get(Table::IamAccessKey, &[&id]).unwrap();
    assert!(!String::from_utf8_lossy(&row.bytes).contains(&secret));
}

#[tokio::test]
async fn what_an_identity_names_stays_until_it_does_not() {
    let admin = founded();
    assert!(admin.refused(put(user(&["pets"]))).await.1.contains("there is no policy \"pets\""));
    let (code, message) = admin.refused(put(policy("Perhaps"))).await;
    assert!(code == "invalid" && message.contains("Allow or Deny"), "{message}");
    admin.done(put(policy("Allow"))).await;
    admin.done(put(user(&["pets"]))).await;
    let (code, message) = admin.refused(delete(Kind::IamPolicy, &["pets"])).await;
    assert!(code == "referenced" && message.contains("sluice iam user detach-policy ann pets"), "{message}");
    admin.done(patch(Kind::IamUser, &["ann"], &[("remove", "attachedPolicies", "pets")])).await;
    admin.done(delete(Kind::IamPolicy, &["pets"])).await;
    let key = key_of(&admin.done(put(IamAccessKey { user_name: "ann".into(), ..IamAccessKey::default() })).await);
    let (_, message) = admin.refused(delete(Kind::IamUser, &["ann"])).await;
    assert!(message.contains(&format!("sluice iam access-key delete {}", key.access_key_id)), "{message}");
}
