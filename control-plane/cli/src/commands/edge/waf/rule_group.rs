//! `waf rule-group`: rules that several web ACLs can share.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use sluice_proto::model::{Kind, RuleGroup, document};

use super::{
    delete,
    file::{SearchStrings, Source, parse_document, read_spec},
    get, id_of,
};
use crate::{
    args::Page,
    client::{resource_kind::ResourceKind, session::Session},
    commands::edge::shared::{self, DeleteArgs, GetArgs},
    error::CliError,
    output::table::{column, count},
};

const RULE_GROUP: ResourceKind = ResourceKind {
    kind: Kind::RuleGroup,
    word: "waf rule-group",
    id_chars: None,
    columns: &[
        column("ID", "id"),
        column("NAME", "name"),
        count("RULES", "rules"),
        column("DESCRIPTION", "description"),
    ],
    absent: &[],
};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create a rule group
    #[command(after_help = "Example:\n  sluice waf rule-group create baseline -f rule-group.json")]
    Create(Definition),
    /// Replace the rules and settings of a rule group; takes effect immediately in the web ACLs that use it
    #[command(after_help = "Example:\n  sluice waf rule-group set baseline -f rule-group.json")]
    Set(Definition),
    /// List rule groups
    #[command(after_help = "Example:\n  sluice waf rule-group list")]
    List(#[command(flatten)] Page),
    /// Show a rule group
    #[command(after_help = "Example:\n  sluice waf rule-group get baseline -o yaml")]
    Get(GetArgs),
    /// Delete a rule group; fails if a web ACL uses it
    #[command(after_help = "Example:\n  sluice waf rule-group delete baseline --yes")]
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct Definition {
    /// Name of the rule group
    name: String,
    /// JSON or YAML file with a rule group in AWS's format, such as the output of `aws wafv2 get-rule-group`; - reads stdin
    #[arg(short = 'f', long, value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    search_strings: SearchStrings,
}

impl Definition {
    async fn document(&self, session: &Session) -> Result<(RuleGroup, Source), CliError> {
        let (spec, source) = read_spec(&self.file, self.search_strings)?;
        Ok((parse_document(session, "RuleGroup", &self.name, &source, spec).await?, source))
    }
}

impl Command {
    pub(crate) async fn run(self, session: &Session) -> Result<(), CliError> {
        match self {
            Self::Create(definition) => {
                let (group, source) = definition.document(session).await?;
                let group = RuleGroup { id: definition.name.clone(), name: definition.name, ..group };
                RULE_GROUP.create(session, document::Kind::RuleGroup(group)).await.map_err(|error| source.locate(error))
            }
            Self::Set(definition) => {
                let id = id_of(session, &RULE_GROUP, &definition.name).await?;
                let (stored, version) = shared::read::<RuleGroup>(session, &RULE_GROUP, &id).await?;
                let (mut group, source) = definition.document(session).await?;
                group.id.clone_from(&id);
                group.capacity = group.capacity.or(stored.capacity);
                group.tags = if group.tags.is_empty() { stored.tags } else { group.tags };
                let written = shared::write(session, &RULE_GROUP, &id, document::Kind::RuleGroup(group), version).await;
                written.map_err(|error| source.locate(error))
            }
            Self::List(page) => RULE_GROUP.list(session, &[], &page).await,
            Self::Get(arguments) => get(session, &RULE_GROUP, arguments).await,
            Self::Delete(arguments) => delete(session, &RULE_GROUP, arguments).await,
        }
    }
}
