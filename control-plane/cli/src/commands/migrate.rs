//! `migrate aws`: copies the deployed configuration of an AWS account into the cluster.
//!
//! Each kind of AWS resource has a module that reads it, compares it with the cluster and adds to the report.
//! Objects retain their AWS IDs, which is how a later run finds them. Functions, certificates and WAF resources are copied only if a
//! stage, a queue or a domain uses them, because an account also has those of other services.
//! A stage is not copied if that would serve it with less protection than it has on AWS.

pub(super) mod aws;
mod certificates;
mod definition;
mod dependencies;
mod domains;
mod functions;
mod members;
mod migration;
mod report;
mod rest_apis;
mod route_apis;
mod route_definition;
mod stages;
mod trial;
mod trust_stores;
mod usage;
mod usage_plans;
mod vpc_links;
mod web_acls;

use std::collections::BTreeMap;

use clap::{Args, Subcommand};

use self::{
    aws::{AwsClient, SourceFlags},
    functions::{
        FunctionFlags,
        event_sources::{self, EventSources},
    },
    migration::{Migration, Target},
    report::Report,
};
use crate::{
    client::session::Session,
    commands::local::scratch::Scratch,
    error::{CliError, Exit},
    output::Output,
};

/// The start of a warning about an integration that is copied although it does not compile.
pub(crate) const ROUTE_FAILS: &str = "requests to this route fail with status 500: ";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Copy deployed REST, HTTP and WebSocket APIs, their stages, authorizers and functions, usage plans, API keys, custom domains
    /// and web ACLs from an AWS account, and report what could not be copied
    Aws(FromAws),
}

#[derive(Debug, Args)]
#[command(after_help = "\
The command only reads from AWS; it needs the IAM permission apigateway:GET, and read access to the functions,
layers, web ACLs, certificates and trust stores in use. It finds credentials as the AWS CLI does.
APIs, usage plans and keys retain their IDs, and keys their values and remaining quota. Run it again to copy
later changes.
Event source mappings are copied disabled, so that they take no messages from AWS.

The exit status is 1 if something failed to copy. Everything else is still copied.

Examples:
  sluice migrate aws --profile shop --region eu-west-1 --dry-run
  sluice migrate aws --functions remote
  sluice migrate aws --api a1b2c3d4e5 -o json")]
pub(crate) struct FromAws {
    #[command(flatten)]
    selection: Selection,
    /// Show what would be copied, and compile it on a temporary node, without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Replace the definition of an API even if it has changes in this cluster that were never deployed
    #[arg(long)]
    overwrite: bool,
}

/// The account to read, and what to copy from it.
#[derive(Debug, Args)]
pub(crate) struct Selection {
    #[command(flatten)]
    source: SourceFlags,
    /// Copy only the API with this ID, its domains, its usage plans and their keys; may be repeated [default: all APIs]
    #[arg(long = "api", value_name = "ID")]
    apis: Vec<String>,
    /// Use the web ACL that has this ID in this cluster instead of copying it from AWS; may be repeated
    #[arg(long = "local-web-acl", value_name = "ID")]
    local_web_acls: Vec<String>,
    /// Copy web ACLs without their rule of this name, such as one that Sluice cannot enforce. The copies then allow the
    /// requests that the rule blocks; may be repeated
    #[arg(long = "omit-waf-rule", value_name = "NAME")]
    omitted_waf_rules: Vec<String>,
    #[command(flatten)]
    functions: FunctionFlags,
}

impl Command {
    pub(crate) async fn run(self, session: &Session) -> Result<Exit, CliError> {
        let Self::Aws(FromAws { selection, dry_run, overwrite }) = self;
        let target = Target::new(session, dry_run);
        let aws = selection.connect(&target, session.output).await?;
        let report = if dry_run {
            Box::pin(Scratch::run(async |scratch| selection.dry_run(&aws, &target, overwrite, scratch).await)).await??
        } else {
            selection.copy(&aws, &target, overwrite, Report::default()).await?
        };
        report.print(session.output, dry_run);
        Ok(if report.has_errors() { Exit::Failed } else { Exit::Done })
    }
}

impl Selection {
    /// Connects to the source and names it, because variables such as `AWS_ENDPOINT_URL` override the profile.
    async fn connect(&self, target: &Target, output: Output) -> Result<AwsClient, CliError> {
        let aws = AwsClient::connect(self.source.clone(), target.generation().await?).await?;
        output.note(&format!("reading region {} from {}", aws.region, aws.endpoint));
        Ok(aws)
    }

    async fn copy(
        &self,
        aws: &AwsClient,
        target: &Target,
        overwrite: bool,
        report: Report,
    ) -> Result<Report, CliError> {
        let Self { apis, local_web_acls, omitted_waf_rules, functions, .. } = self;
        let status = target.status().await?;
        let mut migration = Migration {
            aws,
            target,
            selected_apis: apis,
            overwrite,
            local_web_acls,
            omitted_waf_rules,
            function_flags: functions,
            function_arns: BTreeMap::new(),
            event_sources: EventSources::default(),
            account: sluice_proto::model::Account {
                data_nodes_in_vpc: Some(status.data_nodes_in_vpc),
                ..target.account().await?
            },
            level: status.level,
            available: BTreeMap::new(),
            report,
        };
        functions.validate(migration.level)?;
        let (rest, routed) = migration.read_apis().await?;
        let mut stages = rest_apis::copy(&mut migration, rest).await?;
        stages.extend(route_apis::copy(&mut migration, routed).await?);
        event_sources::copy_workers(&mut migration).await?;
        usage_plans::copy(&mut migration, &stages).await?;
        domains::copy(&mut migration, &stages).await?;
        Ok(migration.report)
    }
}
