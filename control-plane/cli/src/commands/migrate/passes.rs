//! The passes of a run. All of them execute the same code on the same responses from AWS, and differ only in their [`Target`].
//!
//! The plan reads everything and writes nothing. A real run then applies it. A dry run precedes it with a trial on a temporary node,
//! which compiles the deployments.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use sluice_proto::model::{Account, Credential, Kind, WafAction, WebAcl, document};

use super::{
    Selection,
    access::{self, inventory},
    aws::AwsClient,
    domains,
    functions::{
        event_sources::{self, EventSources},
        location::CANNOT_MOVE,
    },
    members::text,
    merge::digest,
    migration::Migration,
    records::{RecordUpdate, Records},
    report::Report,
    rest_apis, route_apis,
    stages::{CopiedStages, has_complete_record, local_stages, protections::Protections, report_deleted_apis},
    target::{Mode, Target},
};
use crate::{
    client::{resource_kind::put, session::Session},
    codes,
    commands::local::scratch::Scratch,
    error::{CliError, Exit, diagnostic_text},
    output::Output,
};

pub(super) struct Run<'a> {
    selection: &'a Selection,
    aws: AwsClient,
    pub(super) overwrite: bool,
}

impl<'a> Run<'a> {
    /// Connects to the source and names it, because variables such as `AWS_ENDPOINT_URL` override the profile.
    pub(super) async fn connect(selection: &'a Selection, session: &Session, output: Output) -> Result<Self, CliError> {
        let generation = Target::new(session, Mode::Plan).generation().await?;
        let aws = AwsClient::connect(selection.source.clone(), generation).await?;
        output.note(&format!("reading region {} from {}", aws.region, aws.endpoint));
        Ok(Self { selection, aws, overwrite: false })
    }

    pub(super) async fn apply(&self, session: &Session) -> Result<Report, CliError> {
        let target = Target::new(session, Mode::Plan);
        let plan = self.plan(&target, Report::default()).await?;
        let failures = [codes::AWS_ERROR.name(), codes::AWS_UNREACHABLE.name()];
        let is_source_incomplete = plan.report.diagnostics().iter().any(|diagnostic| {
            // A denied list hides objects too. Other denials are often permanent, and hide none.
            let is_listed = matches!(diagnostic.at.split(' ').next(), Some("ApiKey" | "DomainName" | "UsagePlan"));
            failures.contains(&&*diagnostic.code) || (is_listed && diagnostic.code == codes::AWS_DENIED.name())
        });
        if !plan.return_commands.is_empty() {
            announce_needs(&plan.report, session.output);
        }
        let doubts = plan.records.into_doubts();
        let target = Target::new(session, Mode::Apply);
        let mut migration = self.start(&target).await?;
        migration.is_source_incomplete = is_source_incomplete;
        let apis = survey(&mut migration).await?;
        migration.commit_records(&doubts).await?;
        if !doubts.is_empty() {
            migration.records.reload(&target).await?;
        }
        // Revocations must not wait, and a stage that starts to require keys must find them. Plans get new stages afterwards.
        let mut early = std::mem::take(&mut migration.report);
        if !migration.earlier_stages.is_empty() {
            Box::pin(access::copy(&mut migration, &CopiedStages::new())).await?;
        }
        std::mem::swap(&mut early, &mut migration.report);
        Box::pin(copy(&mut migration, apis)).await?;
        migration.report.include_changes(early);
        for command in &migration.return_commands {
            migration.report.notes.push(format!("to return a switched stage to Lambda, run `{command}`"));
        }
        remember_warnings(&mut migration).await;
        Ok(migration.report)
    }

    pub(super) async fn copy_usage(&self, target: &Target) -> Result<Report, CliError> {
        let mut migration = self.start(target).await?;
        if !self.selection.apis.is_empty() {
            // This rejects an ID that AWS does not have.
            migration.read_apis().await?;
        }
        access::copy_usage(&mut migration).await?;
        Ok(migration.report)
    }

    pub(super) async fn dry_run(&self, session: &Session, scratch: &Scratch) -> Result<Report, CliError> {
        let target = Target::new(session, Mode::DryRun);
        let account = target.account().await?;
        let listed = target.list(Kind::Credential, &[]).await?.into_iter();
        let names = listed.filter_map(|found| {
            if let document::Kind::Credential(credential) = found { Some(credential.name) } else { None }
        });
        // A team's member may not see the default credential.
        for name in names.chain(account.default_credential.clone()) {
            let copy = Credential {
                name,
                for_functions: Some(true),
                access_key_id: Some("unused".to_owned()),
                secret_access_key: Some("unused".to_owned()),
                ..Credential::default()
            };
            scratch.session.change(vec![put(document::Kind::Credential(copy), None)]).await?;
        }
        let data_nodes_in_vpc = Some(target.status().await?.data_nodes_in_vpc);
        scratch.set_account(Account { acme_issuer: None, data_nodes_in_vpc, ..account }).await?;
        let trial = self.trial(scratch, Some(&target)).await?;
        Ok(self.plan(&target, Report::after(trial)).await?.report)
    }

    /// Returns the report of a migration to a new cluster. With `--functions keep`, it places functions as `cluster` does.
    pub(super) async fn trial(&self, scratch: &Scratch, cluster: Option<&Target>) -> Result<Report, CliError> {
        for id in &self.selection.local_web_acls {
            let default_action = Some(WafAction { allow: Some(Default::default()), ..WafAction::default() });
            let acl = WebAcl { id: id.clone(), name: id.clone(), default_action, ..WebAcl::default() };
            scratch.session.change(vec![put(document::Kind::WebAcl(acl), None)]).await?;
        }
        let target = Target::trial(scratch);
        let mut migration = self.start(&target).await?;
        migration.cluster = cluster.unwrap_or(&target);
        let apis = survey(&mut migration).await?;
        Box::pin(copy(&mut migration, apis)).await?;
        Ok(migration.report)
    }

    /// # Errors
    /// The run would break a serving stage by moving its functions.
    async fn plan<'b>(&'b self, target: &'b Target, report: Report) -> Result<Migration<'b>, CliError> {
        let mut migration = self.start(target).await?;
        migration.report = report;
        let apis = survey(&mut migration).await?;
        Box::pin(copy(&mut migration, apis)).await?;
        let mut diagnostics = migration.report.diagnostics();
        diagnostics.retain(|diagnostic| diagnostic.severity == "error");
        if diagnostics.iter().any(|diagnostic| diagnostic.code == CANNOT_MOVE) {
            let message = "nothing was changed, because moving the functions from Lambda to the data nodes would break a serving \
                           stage; to leave them where they are, pass --functions keep";
            return Err(CliError { diagnostics, ..CliError::new(Exit::Failed, CANNOT_MOVE, message) });
        }
        Ok(migration)
    }

    async fn start<'b>(&'b self, target: &'b Target) -> Result<Migration<'b>, CliError> {
        let Selection { apis, local_web_acls, omitted_waf_rules, functions, .. } = self.selection;
        let status = target.status().await?;
        functions.validate(status.level)?;
        Ok(Migration {
            aws: &self.aws,
            target,
            cluster: target,
            selected_apis: apis,
            overwrite: self.overwrite,
            local_web_acls,
            omitted_waf_rules,
            function_flags: functions,
            function_arns: BTreeMap::new(),
            event_sources: EventSources::default(),
            account: Account { data_nodes_in_vpc: Some(status.data_nodes_in_vpc), ..target.account().await? },
            level: status.level,
            available: BTreeMap::new(),
            records: Records::read(target, status.level).await?,
            protections: Protections::default(),
            earlier_stages: Vec::new(),
            unrecorded_apis: BTreeSet::new(),
            is_source_incomplete: false,
            has_local_functions: false,
            has_data_nodes: status.data_nodes > 0,
            started_functions: BTreeSet::new(),
            return_commands: Vec::new(),
            report: Report::default(),
        })
    }
}

/// Prints the roles and credentials that functions may lack, before any stage switches to them.
fn announce_needs(plan: &Report, output: Output) {
    let needs = [codes::FUNCTION_CREDENTIAL_MISSING.name(), codes::FUNCTION_ROLE_MISSING.name()];
    for warning in plan.diagnostics().iter().filter(|warning| needs.contains(&&*warning.code)) {
        output.note_always(&diagnostic_text(warning));
    }
}

/// Marks the warnings that the last run with the same APIs had, and records this run's for the next one.
async fn remember_warnings(migration: &mut Migration<'_>) {
    let apis: BTreeSet<_> = migration.selected_apis.iter().collect();
    let selection = digest("", &format!("{} {apis:?}", migration.records.source()).into());
    let id = format!("warnings-{}", selection.as_str().unwrap_or_default());
    let last = migration.records.digests(Kind::Account, &id);
    migration.report.known_warnings = serde_json::from_value(last["warnings"].clone()).unwrap_or_default();
    let current = migration.report.lasting_warnings();
    let record = if current.is_empty() { Value::Null } else { json!({"warnings": current}) };
    // Without the record, the next run only prints more.
    drop(migration.commit_records(&[RecordUpdate::new(Kind::Account, &id, record)]).await);
}

struct SourceApis {
    /// Whether the lists have every API of the source.
    is_complete: bool,
    rest: Vec<Value>,
    routed: Vec<Value>,
}

/// Reads the selected APIs, and finds what earlier runs have copied from this source.
async fn survey(migration: &mut Migration<'_>) -> Result<SourceApis, CliError> {
    let (rest, routed) = migration.read_apis().await?;
    let mut ids: BTreeSet<_> = rest.iter().map(|api| text(api, "id")).collect();
    ids.extend(routed.iter().map(|api| text(api, "apiId")));
    for id in &ids {
        let stages = local_stages(migration.target, id).await?;
        let is_recorded = stages.iter().any(|stage| has_complete_record(migration, stage));
        if !stages.is_empty() && !is_recorded {
            migration.unrecorded_apis.insert((*id).to_owned());
        }
        migration.earlier_stages.extend(local_stages(migration.cluster, id).await?);
    }
    // The copying of keys and plans reports these errors.
    let plans = inventory::list_plans(migration.aws).await.unwrap_or_default();
    let keys = inventory::list_keys(migration.aws).await.unwrap_or_default();
    ids.extend(plans.keys().chain(keys.keys()).map(String::as_str));
    migration.records.identify_source(&ids, &migration.aws.caller);
    let is_complete = migration.selected_apis.is_empty() && !migration.report.has_errors();
    Ok(SourceApis { is_complete, rest, routed })
}

async fn copy(migration: &mut Migration<'_>, apis: SourceApis) -> Result<(), CliError> {
    if !migration.records.ids(Kind::DomainName).is_empty() {
        migration.protections = Protections::read(migration.target, &migration.records).await?;
    }
    if apis.is_complete {
        let ids = apis.rest.iter().map(|api| text(api, "id")).chain(apis.routed.iter().map(|api| text(api, "apiId")));
        report_deleted_apis(migration, &ids.map(str::to_owned).collect()).await?;
    }
    let mut stages = rest_apis::copy(migration, apis.rest).await?;
    stages.extend(route_apis::copy(migration, apis.routed).await?);
    event_sources::copy_workers(migration).await?;
    event_sources::report_replaced(migration).await?;
    access::copy(migration, &stages).await?;
    domains::copy(migration, &stages).await
}
