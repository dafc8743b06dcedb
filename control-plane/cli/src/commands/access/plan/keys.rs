//! `plan add-key` and `plan remove-key`.

use serde_json::json;
use sluice_proto::{
    admin::{Delete, operation},
    model::{Kind, UsagePlanKey, document},
};

use crate::{
    args::Confirmation,
    client::{
        kinds::{KEY, PLAN},
        resource_kind::ResourceKind,
        session::Session,
    },
    error::CliError,
    output::{ChangeSummary, document::stored_json},
};

const PLAN_KEY: ResourceKind =
    ResourceKind { kind: Kind::UsagePlanKey, word: "membership", id_chars: None, columns: &[], absent: &[] };

/// Adds a key to a plan. Succeeds if it is already there.
pub(crate) async fn add(session: &Session, plan: &str, key: &str) -> Result<(), CliError> {
    let (plan_id, key_id) = ids(session, plan, key).await?;
    let member = UsagePlanKey { plan_id: plan_id.clone(), key_id: key_id.clone(), ..UsagePlanKey::default() };
    let reply = match PLAN_KEY.put_new(session, document::Kind::UsagePlanKey(member)).await {
        Ok(reply) => reply,
        Err(failure) if failure.code == "conflict" && failure.message.contains(" already exists") => {
            let value = json!({"planId": plan_id, "keyId": key_id});
            session.output.value_or_text(&value, &format!("key {key} is already in plan {plan}; nothing to do"));
            return Ok(());
        }
        Err(failure) => return Err(failure),
    };
    let what = format!("key {key} to plan {plan}");
    let document = reply.results.first().map(stored_json).unwrap_or_default();
    session.output.changed(ChangeSummary { verb: "added", what, document, revision: reply.revision });
    Ok(())
}

/// Removes an API key from a usage plan, after confirmation.
pub(crate) async fn remove(session: &Session, plan: &str, key: &str, consent: Confirmation) -> Result<(), CliError> {
    let (plan_id, key_id) = ids(session, plan, key).await?;
    session.consent(consent, &format!("remove key {key} from plan {plan}"))?;
    let delete =
        Delete { target: Some(PLAN_KEY.named(&[&plan_id, &key_id])), expected_version: None, ..Delete::default() };
    let reply = session.change(vec![operation::Kind::Delete(delete)]).await;
    let reply = reply.map_err(|failure| match failure.code.as_str() {
        "not-found" => CliError { message: format!("key {key} is not in plan {plan}"), ..failure },
        _ => failure,
    })?;
    let document = json!({"deleted": {"kind": PLAN_KEY.word, "ids": [plan_id, key_id]}});
    let what = format!("key {key} from plan {plan}");
    session.output.changed(ChangeSummary { verb: "removed", what, document, revision: reply.revision });
    Ok(())
}

async fn ids(session: &Session, plan: &str, key: &str) -> Result<(String, String), CliError> {
    Ok((session.id_of(&PLAN, plan).await?, session.id_of(&KEY, key).await?))
}
