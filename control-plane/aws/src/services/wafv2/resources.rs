//! Creates, reads, updates, deletes and lists the four kinds of resources.

use std::collections::BTreeSet;

use serde::Deserialize as _;
use serde_json::{Map, Value, json};
use sluice_model::{AwsAccount, waf_arn::WafKind};
use sluice_proto::{
    admin::{self, Delete, operation},
    model::{IpSet, RegexPatternSet, RuleGroup, WafRule, WebAcl},
};

use super::{
    errors::{invalid_parameter, stale_lock_token},
    kinds::Resource,
    request::{self, Common},
};
use crate::{
    client::{AdminClient, Warnings, put, reference},
    error::{AwsError, Result},
    format::waf,
    operation::{Call, Operation, operations},
    services::{
        apigateway::commit::{commit, finish, first_document},
        tag_list::{self, Tag},
    },
};

pub(super) const OPERATIONS: &[Operation] = operations! {
    CreateWebACL => create::<WebAcl>;
    GetWebACL => get::<WebAcl>;
    UpdateWebACL => update::<WebAcl>;
    DeleteWebACL => delete::<WebAcl>;
    ListWebACLs => list::<WebAcl>;
    CreateRuleGroup => create::<RuleGroup>;
    GetRuleGroup => get::<RuleGroup>;
    UpdateRuleGroup => update::<RuleGroup>;
    DeleteRuleGroup => delete::<RuleGroup>;
    ListRuleGroups => list::<RuleGroup>;
    CreateIPSet => create::<IpSet>;
    GetIPSet => get::<IpSet>;
    UpdateIPSet => update::<IpSet>;
    DeleteIPSet => delete::<IpSet>;
    ListIPSets => list::<IpSet>;
    CreateRegexPatternSet => create::<RegexPatternSet>;
    GetRegexPatternSet => get::<RegexPatternSet>;
    UpdateRegexPatternSet => update::<RegexPatternSet>;
    DeleteRegexPatternSet => delete::<RegexPatternSet>;
    ListRegexPatternSets => list::<RegexPatternSet>;
    CheckCapacity => check_capacity;
};

/// Returns a digest of the settings. As on AWS, tags and the logging configuration do not change it.
fn lock_token<D: Resource>(document: &D) -> String {
    let digest = blake3::hash(format!("{}{}", document.id(), Value::Object(waf::to_aws(document))).as_bytes());
    uuid::Builder::from_random_bytes(*digest.as_bytes().first_chunk().unwrap_or(&[0; 16])).into_uuid().to_string()
}

fn check_lock_token<D: Resource>(document: &D, common: &Common) -> Result<(), AwsError> {
    if common.lock_token == Some(lock_token(document)) { Ok(()) } else { Err(stale_lock_token()) }
}

/// Returns the settings and tags in a request.
fn read<D: Resource>(call: &Call) -> Result<D, AwsError> {
    let mut members: Map<String, Value> = call.input.members()?;
    let tags = Option::<Vec<Tag>>::deserialize(members.remove("Tags").unwrap_or_default());
    members.retain(|name, _| !matches!(name.as_str(), "Scope" | "Id" | "LockToken"));
    let mut document: D = waf::from_aws(members).map_err(invalid_parameter)?;
    *document.tags() = tag_list::to_map(tags.map_err(|error| invalid_parameter(format!("Tags: {error}")))?);
    if document.name().is_empty() { Err(invalid_parameter("Name is required")) } else { Ok(document) }
}

async fn create<D: Resource>(call: Call) -> Result<Value> {
    call.input.members::<Common>()?.require_regional()?;
    let document = read::<D>(&call)?.with_id(uuid::Uuid::new_v4().to_string());
    let stored: D = first_document(commit(&call.admin, vec![put(document, Some(0))]).await?)?;
    Ok(json!({"Summary": summary(&stored, &call.admin.account().await?)}))
}

async fn get<D: Resource>(call: Call) -> Result<Value> {
    let arn = request::text(&call, "ARN")?;
    let document: D = if arn.is_empty() {
        call.input.members::<Common>()?.find(&call.admin).await?.document
    } else {
        request::find_by_arn(&call.admin, &arn).await?
    };
    let members = render(&call.admin, &document).await?;
    Ok(json!({(D::SHAPE): members, "LockToken": lock_token(&document)}))
}

async fn update<D: Resource>(call: Call) -> Result<Value> {
    let common: Common = call.input.members()?;
    let id = common.find::<D>(&call.admin).await?.document.id().to_owned();
    let settings = read::<D>(&call)?.with_id(id.clone());
    let edit = |document: &mut D| {
        check_lock_token(document, &common)?;
        let mut stored = std::mem::replace(document, settings.clone());
        *document.tags() = std::mem::take(stored.tags());
        document.inherit(stored);
        Ok(())
    };
    let reply = call.admin.commit_update(&[&id], Warnings::Ignore, edit).await?;
    let stored: D = first_document(finish(&call.admin, reply).await)?;
    Ok(json!({"NextLockToken": lock_token(&stored)}))
}

async fn delete<D: Resource>(call: Call) -> Result<()> {
    let common: Common = call.input.members()?;
    let found = common.find::<D>(&call.admin).await?;
    check_lock_token(&found.document, &common)?;
    let delete = Delete {
        target: Some(reference::<D>(&[found.document.id()])),
        expected_version: Some(found.version),
        ..Delete::default()
    };
    call.admin.change(vec![admin::Operation { kind: Some(operation::Kind::Delete(delete)) }]).await.map(drop)
}

async fn list<D: Resource>(call: Call) -> Result<Value> {
    let all = call.admin.list::<D>(&[]).await?;
    let account = call.admin.account().await?;
    let summaries = all.iter().map(|document| (document.name().to_owned(), summary(document, &account))).collect();
    call.input.members::<Common>()?.page(&format!("{}s", D::SHAPE), summaries)
}

async fn check_capacity(call: Call) -> Result<Value> {
    call.input.members::<Common>()?.require_regional()?;
    let rules = call.input.members::<Map<String, Value>>()?.remove("Rules").unwrap_or_default();
    let rules = waf::rules_from_aws(rules).map_err(invalid_parameter)?;
    Ok(json!({"Capacity": capacity(&call.admin, &rules).await?}))
}

async fn capacity(admin: &AdminClient, rules: &[WafRule]) -> Result<u64> {
    let references = sluice_waf::references(rules).into_iter();
    let ids: BTreeSet<_> =
        references.filter(|reference| reference.kind == WafKind::RuleGroup).map(|reference| reference.id).collect();
    let mut groups = Vec::new();
    for id in ids {
        groups.push(admin.get::<RuleGroup>(&[&id]).await?);
    }
    Ok(sluice_waf::capacity(rules, &groups))
}

fn summary<D: Resource>(document: &D, account: &AwsAccount) -> Value {
    json!({
        "Name": document.name(),
        "Id": document.id(),
        "Description": document.description(),
        "ARN": document.arn(account),
        "LockToken": lock_token(document),
    })
}

pub(super) async fn render<D: Resource>(admin: &AdminClient, document: &D) -> Result<Value> {
    let account = admin.account().await?;
    let mut members = waf::to_aws(document);
    members.entry(D::LIST_MEMBER).or_insert(json!([]));
    let mut members = Value::Object(members);
    members["Id"] = document.id().into();
    members["ARN"] = document.arn(&account).into();
    members["Description"] = document.description().into();
    let Some(rules) = document.rules() else { return Ok(members) };
    if members["Capacity"].is_null() {
        members["Capacity"] = capacity(admin, rules).await?.into();
    }
    let namespace = format!("awswaf:{}:{}:{}:", account.id(), D::SHAPE.to_ascii_lowercase(), document.name());
    if D::WAF_KIND == WafKind::WebAcl {
        members["ManagedByFirewallManager"] = false.into();
    } else {
        let labels: BTreeSet<_> = rules.iter().flat_map(|rule| &rule.rule_labels).map(|label| &label.name).collect();
        members["AvailableLabels"] = labels.iter().map(|name| json!({"Name": format!("{namespace}{name}")})).collect();
    }
    members["LabelNamespace"] = namespace.into();
    Ok(members)
}
