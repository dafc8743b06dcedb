//! The steps of copying a stage that are the same for all types of API.

pub(super) mod equality;
pub(super) mod protections;

use std::collections::BTreeSet;

use serde_json::{Value, json};
use sluice_model::protocol::Protocol;
use sluice_proto::{
    admin::operation,
    model::{Deployment, Kind, Stage, document},
};
use sluice_waf::id_from_arn;

use self::equality::EqualDeployment;
use super::{
    ROUTE_FAILS, certificates,
    members::{optional_text, text},
    migration::Migration,
    reconcile::Update,
    records::RecordUpdate,
    report::{Effect, Item},
    target::Target,
    web_acls,
};
use crate::{
    codes,
    error::{CliError, Exit},
};

/// The API IDs and names of the stages that match AWS after the migration.
pub(super) type CopiedStages = BTreeSet<(String, String)>;

/// The codes of commit warnings to ignore, because the `dependencies` module already adds them to the migration report.
const DEPENDENCY_WARNINGS: [&str; 3] = ["function-missing", "vpc-link-missing", "vpc-link-unmapped"];

/// The start of the description of a copied deployment.
const COPY_DESCRIPTION: &str = "Copy of AWS deployment";
/// Marks the first record of an earlier copy, if the run could not read all that was copied with the stage.
const INCOMPLETE: &str = "(incomplete)";
/// Stands for the version of an API while a run imports its definition.
const IMPORTING: &str = "importing";

/// An API in the cluster whose stages are being copied.
pub(super) struct LocalApi {
    /// Whether it existed before this run.
    pub(super) exists: bool,
    /// Whether this run has copied a definition with one of the stages.
    pub(super) has_new_definition: bool,
    /// Whether the definition has changes of this cluster that must not be replaced.
    is_protected: bool,
}

impl LocalApi {
    /// Reads the API's state, and reports the stages that are not among `source_stages`.
    pub(super) async fn read(
        migration: &Migration<'_>,
        api_id: &str,
        source_stages: &[Value],
        item: &mut Item,
    ) -> Result<Self, CliError> {
        let target = migration.target;
        for Stage { stage_name: name, .. } in local_stages(target, api_id).await? {
            if !source_stages.iter().any(|stage| text(stage, "stageName") == name) {
                let message = format!("stage {name} does not exist on AWS, but Sluice still serves it");
                item.warn(
                    codes::NOT_IN_AWS,
                    message,
                    format!("delete it with `sluice stage delete {api_id} '{name}'`"),
                );
            }
        }
        if source_stages.is_empty() {
            item.warn(codes::NOT_DEPLOYED, "the API has no stage, so it is not copied", "deploy it on AWS first");
        }
        Ok(Self {
            exists: target.find(Kind::RestApi, &[api_id]).await?.is_some(),
            has_new_definition: false,
            is_protected: !migration.overwrite && has_local_definition(migration, api_id).await?,
        })
    }

    /// Fails if replacing the definition would discard changes that were made only here.
    pub(super) fn check_replaceable(&self, api_id: &str, equal: Option<&EqualDeployment>) -> Result<(), CliError> {
        if !self.is_protected || equal.is_some_and(|equal| equal.is_latest) {
            return Ok(());
        }
        let message = format!(
            "the API's definition has changes in this cluster, which the copy would discard; review them with \
             `sluice deployment diff {api_id}` and `sluice deployment list {api_id}`, then pass --overwrite"
        );
        Err(CliError::new(Exit::Failed, "local-changes", message))
    }

    /// Derives an API's migration outcome from the outcomes of its stages.
    pub(super) fn effect(&self, stages: &[Effect]) -> Effect {
        let any = |effects: &[Effect]| stages.iter().any(|effect| effects.contains(effect));
        if any(&[Effect::Created, Effect::Changed]) {
            match (self.exists, self.has_new_definition) {
                (false, _) => Effect::Created,
                (true, true) => Effect::Changed,
                (true, false) => Effect::Unchanged,
            }
        } else {
            [Effect::Unchanged, Effect::Failed].into_iter().find(|effect| any(&[*effect])).unwrap_or(Effect::Skipped)
        }
    }
}

/// Returns whether the editable definition of an API was changed here. A deployed change counts too, because the next deployment
/// would otherwise undo it.
async fn has_local_definition(migration: &Migration<'_>, api_id: &str) -> Result<bool, CliError> {
    let target = migration.target;
    if target.find(Kind::RestApi, &[api_id]).await?.is_none() {
        return Ok(false);
    }
    let imported = &migration.records.digests(Kind::RestApi, api_id)["version"];
    let version = target.version(Kind::RestApi, &[api_id]);
    if *imported == version {
        return Ok(false);
    }
    // A version is a position in the cluster's log, so this API has not changed since the interrupted run last wrote the record.
    if imported == IMPORTING && version <= migration.records.version(target, Kind::RestApi, api_id).await? {
        return Ok(false);
    }
    if let Some(expected) = migration.records.digests(Kind::RestApi, api_id)["contents"].as_str()
        && equality::editable_contents(migration, api_id).await.is_some_and(|found| found == expected)
    {
        return Ok(false);
    }
    for found in target.list(Kind::Deployment, &[api_id]).await? {
        if let document::Kind::Deployment(deployment) = found
            && deployment.description().starts_with(COPY_DESCRIPTION)
            && target.has_definition_of(api_id, &deployment.id).await?
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Records that a run is importing a definition with this digest of its `contents`. Each call returns another value, so that every
/// change that prepares the import also writes the record.
pub(super) fn importing_record(api_id: &str, contents: &str) -> RecordUpdate {
    let step = uuid::Uuid::new_v4().to_string();
    RecordUpdate::new(Kind::RestApi, api_id, json!({"version": IMPORTING, "contents": contents, "step": step}))
}

/// Records the `version` that an import gave an API, so that a run which ends before the deployment leaves no local changes.
pub(super) fn import_record(api_id: &str, version: impl Into<Value>) -> RecordUpdate {
    RecordUpdate::new(Kind::RestApi, api_id, json!({"version": version.into()}))
}

pub(super) async fn find(target: &Target, api_id: &str, name: &str) -> Result<Option<Stage>, CliError> {
    match target.find(Kind::Stage, &[api_id, name]).await? {
        Some(document::Kind::Stage(stage)) => Ok(Some(stage)),
        _ => Ok(None),
    }
}

pub(super) async fn local_stages(target: &Target, api_id: &str) -> Result<Vec<Stage>, CliError> {
    let found = target.list(Kind::Stage, &[api_id]).await?.into_iter();
    Ok(found.filter_map(|found| if let document::Kind::Stage(stage) = found { Some(stage) } else { None }).collect())
}

/// Warns if a stage that could not be migrated still exists in the cluster with its old configuration.
pub(super) async fn report_outdated(target: &Target, api_id: &str, name: &str, item: &mut Item) {
    if let Ok(Some(_)) = target.find(Kind::Stage, &[api_id, name]).await {
        let hint = format!("correct the error; or, to stop serving it, run `sluice stage delete {api_id} '{name}'`");
        item.warn(codes::COPY_OUTDATED, "the earlier copy of this stage is still served", hint);
    }
}

/// Returns the copy of the deployment that `source` serves.
pub(super) fn deployment(api_id: &str, id: String, source: &Stage) -> Deployment {
    Deployment {
        id,
        api_id: api_id.to_owned(),
        description: Some(format!("{COPY_DESCRIPTION} {}", source.deployment_id)),
        allow_invalid_integrations: Some(true),
        ..Deployment::default()
    }
}

/// Commits the operations for one stage, and reports the cluster's warnings.
pub(super) async fn commit(
    migration: &Migration<'_>,
    operations: Vec<operation::Kind>,
    records: &[RecordUpdate],
    item: &mut Item,
) -> Result<(), CliError> {
    let mut warnings = migration.commit(operations, records).await?;
    if !warnings.is_empty() {
        // The stage is copied even if its problems cannot be read.
        let mut invalid = migration.target.problems().await.unwrap_or_default();
        invalid.retain(|problem| problem.code == "integration-invalid");
        for warning in &mut warnings {
            let is_cause = |(field, message): (&str, &str)| warning.at.ends_with(field) && warning.message == message;
            if invalid.iter().filter_map(|problem| problem.message.split_once(": ")).any(is_cause) {
                warning.message.insert_str(0, ROUTE_FAILS);
            }
        }
    }
    item.extend(warnings.into_iter().filter(|warning| !DEPENDENCY_WARNINGS.contains(&warning.code.as_str())));
    Ok(())
}

/// Rejects the encrypted backend credentials in the request parameters of an export from another Sluice cluster.
pub(super) fn reject_encrypted<'a>(
    mut parameters: impl Iterator<Item = (&'a String, &'a String)>,
) -> Result<(), CliError> {
    let Some((name, _)) = parameters.find(|(_, value)| value.starts_with("sealed:")) else { return Ok(()) };
    let message = format!(
        "the source is a Sluice cluster, which exports the backend credential in {name} only in encrypted form; copy its \
         configuration with `sluice cluster backup` and `sluice cluster restore` instead"
    );
    Err(CliError::new(Exit::Failed, "credential-encrypted", message))
}

/// Copies the web ACL and the client certificate of a stage, given as AWS's object.
pub(super) async fn copy_referenced(migration: &mut Migration<'_>, stage: &Value) -> Result<(), CliError> {
    if let Some(arn) = optional_text(stage, "webAclArn") {
        web_acls::copy(migration, &arn).await?;
    }
    if let Some(id) = optional_text(stage, "clientCertificateId") {
        certificates::copy_client_certificate(migration, &id).await?;
    }
    Ok(())
}

/// Warns about stage settings that cannot be migrated, and unsets a client certificate that was not copied. Fails if the stage's web ACL is
/// not available in the cluster.
pub(super) fn check_settings(migration: &Migration<'_>, stage: &mut Stage, item: &mut Item) -> Result<(), CliError> {
    stage.web_acl_arn.take_if(|arn| arn.is_empty());
    stage.client_certificate_id.take_if(|id| id.is_empty());
    if let Some(arn) = &stage.web_acl_arn {
        let id = id_from_arn(arn);
        if migration.is_available(Kind::WebAcl, id) != Some(true) {
            let message = format!(
                "the stage is not copied, because its web ACL {arn} is not; correct its error, leave out a rule \
                 with --omit-waf-rule NAME, or create a web ACL with the ID {id} in this cluster and pass --local-web-acl {id}"
            );
            return Err(CliError::new(Exit::Failed, "web-acl-not-copied", message));
        }
    }
    let is_missing = |id: &mut String| migration.is_available(Kind::ClientCertificate, id) != Some(true);
    if let Some(id) = stage.client_certificate_id.take_if(is_missing) {
        let message =
            format!("client certificate {id} is not copied, so backends that require it will reject requests");
        item.warn(codes::CLIENT_CERTIFICATE_NOT_COPIED, message, "");
    }
    if let Some(canary) = &stage.canary_settings {
        let message = format!(
            "the canary (deployment {}, {} % of requests) is not copied, because AWS exports only the main deployment",
            canary.deployment_id,
            canary.percent_traffic()
        );
        item.warn(codes::CANARY_NOT_COPIED, message, "promote it on AWS, then migrate with --functions keep");
    }
    if !stage.documentation_version().is_empty() {
        let message =
            format!("the stage's link to documentation version {} is not copied", stage.documentation_version());
        item.warn(codes::SETTING_NOT_COPIED, message, "");
    }
    Ok(())
}

/// Merges AWS's changes to a stage that serves `deployment` there. Returns `None` if the copy was deleted here.
pub(super) async fn reconcile(
    migration: &Migration<'_>,
    source: Stage,
    deployment: &Deployment,
    existing: Option<&Stage>,
    equal: Option<&EqualDeployment>,
    item: &mut Item,
) -> Result<Option<Update<Stage>>, CliError> {
    let api_id = &deployment.api_id;
    let mut subject = migration.subject(Kind::Stage, &format!("{api_id}/{}", source.stage_name));
    subject.is_part_of_unrecorded_copy = migration.unrecorded_apis.contains(api_id);
    if migration.earlier_stages.iter().all(|stage| stage.api_id != *api_id) {
        // The run that left no record may have copied this API too, and it may have been deleted here since.
        subject.is_requested = !migration.selected_apis.is_empty();
        subject.is_part_of_unrecorded_copy = !migration.unrecorded_apis.is_empty();
    }
    // The flags decide where functions run.
    subject.rules.ignored.push("lambdaCredential".to_owned());
    // A migration never removes these.
    subject.retain_unless_set("webAclArn", source.web_acl_arn.as_ref());
    subject.retain_unless_set("clientCertificateId", source.client_certificate_id.as_ref());
    if let Some(existing) = existing {
        report_detached(migration, &source, existing, item);
    }
    let mut local = existing.cloned();
    // The copying of another stage may have deployed the same definition to an automatic one.
    if let Some(local) = local.as_mut().filter(|local| local.deployment_id != deployment.id)
        && (equal.is_some()
            || (local.auto_deploy() && migration.target.has_definition_of(api_id, &deployment.id).await?))
    {
        local.deployment_id.clone_from(&deployment.id);
        item.fields.push("deploymentId".to_owned());
    }
    let source = with_local_fields(source, deployment, &local.clone().unwrap_or_default());
    let Some(mut update) = migration.reconcile(&subject, source, local.as_ref(), item)? else { return Ok(None) };
    web_acls::reject_lost_changes(migration, &json!(existing), &json!(update.document)).await?;
    migration.protections.update_web_acl(&update.document);
    // The merge works on JSON, which lacks the level. Callers compare the result with the stored stage.
    update.document.level = existing.map_or(0, |existing| existing.level);
    if update.document.canary_settings.is_some() {
        item.retain(vec!["canarySettings".to_owned()]);
    }
    if subject.is_part_of_unrecorded_copy && migration.is_source_incomplete {
        update.record.digests[INCOMPLETE] = true.into();
    }
    Ok(Some(update))
}

/// Warns about the protections that were copied to a stage, and that it no longer has on AWS.
fn report_detached(migration: &Migration<'_>, source: &Stage, existing: &Stage, item: &mut Item) {
    let Stage { api_id, stage_name, .. } = existing;
    let copied = migration.records.digests(Kind::Stage, &format!("{api_id}/{stage_name}"));
    for (field, on_aws, here) in [
        ("webAclArn", &source.web_acl_arn, &existing.web_acl_arn),
        ("clientCertificateId", &source.client_certificate_id, &existing.client_certificate_id),
    ] {
        if let (None, Some(value), Some(_)) = (on_aws, here, copied.get(field)) {
            let message = format!("the stage no longer has {field} on AWS, but Sluice still applies {value}");
            item.warn(
                codes::NOT_IN_AWS,
                message,
                format!("remove it with `sluice stage set {api_id} '{stage_name}' {field}-`"),
            );
        }
    }
}

/// Reports the copied APIs that AWS no longer lists among the IDs `listed`.
pub(super) async fn report_deleted_apis(
    migration: &mut Migration<'_>,
    listed: &BTreeSet<String>,
) -> Result<(), CliError> {
    let mut stages = migration.records.ids(Kind::Stage);
    stages.retain(|id| migration.records.is_from_source(Kind::Stage, id));
    let copied: BTreeSet<_> = stages.iter().filter_map(|id| id.split('/').next()).collect();
    for id in copied.into_iter().filter(|id| !listed.contains(*id)) {
        let Ok(Some(document::Kind::RestApi(api))) = migration.target.find(Kind::RestApi, &[id]).await else {
            continue;
        };
        let kind = match Protocol::from_api(&api) {
            Protocol::Rest => "RestApi",
            Protocol::Http => "HttpApi",
            Protocol::WebSocket => "WebSocketApi",
        };
        let mut item = Item::new(kind, id, &api.name);
        let message = "the API does not exist on AWS, but Sluice still serves it";
        item.warn(codes::NOT_IN_AWS, message, format!("delete it with `sluice api delete {id}`"));
        migration.report.add(item, Effect::Unchanged);
    }
    Ok(())
}

/// Returns whether a stage has a record, as do the plans and domains that were copied with it.
pub(super) fn has_complete_record(migration: &Migration<'_>, stage: &Stage) -> bool {
    let digests = migration.records.digests(Kind::Stage, &format!("{}/{}", stage.api_id, stage.stage_name));
    digests.is_object() && digests[INCOMPLETE].is_null()
}

/// Combines the settings from AWS with the other fields of the `existing` stage, such as its canary and its history.
fn with_local_fields(source: Stage, deployment: &Deployment, existing: &Stage) -> Stage {
    Stage {
        web_acl_arn: source.web_acl_arn,
        client_certificate_id: source.client_certificate_id,
        api_id: deployment.api_id.clone(),
        stage_name: source.stage_name,
        deployment_id: deployment.id.clone(),
        description: source.description,
        variables: source.variables,
        method_settings: source.method_settings,
        cache_cluster_enabled: source.cache_cluster_enabled,
        cache_cluster_size: source.cache_cluster_size,
        access_log_settings: source.access_log_settings,
        tracing_enabled: source.tracing_enabled,
        tags: source.tags,
        auto_deploy: source.auto_deploy,
        route_settings: source.route_settings,
        allow_missing_backends: Some(true),
        ..existing.clone()
    }
}
