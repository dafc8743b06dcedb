//! `waf regex-set`: regular expressions that rules refer to.

use clap::{Args, Subcommand};
use sluice_proto::model::{Kind, RegexPatternSet, WafRegex, document};

use super::{delete, get, id_of};
use crate::{
    args::Page,
    client::{resource_kind::ResourceKind, session::Session},
    commands::edge::shared::{self, DeleteArgs, GetArgs},
    error::CliError,
    output::table::{column, count},
};

const REGEX_SET: ResourceKind = ResourceKind {
    kind: Kind::RegexPatternSet,
    word: "waf regex-set",
    id_chars: None,
    columns: &[
        column("ID", "id"),
        column("NAME", "name"),
        count("PATTERNS", "regularExpressionList"),
        column("DESCRIPTION", "description"),
    ],
    absent: &[],
};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create a regex pattern set
    #[command(after_help = "Example:\n  sluice waf regex-set create scanners sqlmap '^nikto'")]
    Create(Definition),
    /// Replace the patterns of a regex pattern set
    #[command(after_help = "Example:\n  sluice waf regex-set set scanners sqlmap '^nikto' masscan")]
    Set(Definition),
    /// List regex pattern sets
    #[command(after_help = "Example:\n  sluice waf regex-set list")]
    List(#[command(flatten)] Page),
    /// Show a regex pattern set
    #[command(after_help = "Example:\n  sluice waf regex-set get scanners")]
    Get(GetArgs),
    /// Delete a regex pattern set; fails if a rule uses it
    #[command(after_help = "Example:\n  sluice waf regex-set delete scanners --yes")]
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct Definition {
    /// Name of the set
    name: String,
    /// Regular expressions; the set matches if any of them does
    #[arg(required = true, value_name = "PATTERN")]
    patterns: Vec<String>,
    /// Description of the set
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
}

impl Definition {
    fn apply(self, mut set: RegexPatternSet) -> document::Kind {
        set.regular_expression_list = self.patterns.into_iter().map(|regex_string| WafRegex { regex_string }).collect();
        set.description = self.description.or(set.description);
        document::Kind::RegexPatternSet(set)
    }
}

impl Command {
    pub(crate) async fn run(self, session: &Session) -> Result<(), CliError> {
        match self {
            Self::Create(definition) => {
                let name = definition.name.clone();
                let set = RegexPatternSet { id: name.clone(), name, ..RegexPatternSet::default() };
                REGEX_SET.create(session, definition.apply(set)).await
            }
            Self::Set(definition) => {
                let id = id_of(session, &REGEX_SET, &definition.name).await?;
                let (set, version) = shared::read(session, &REGEX_SET, &id).await?;
                shared::write(session, &REGEX_SET, &id, definition.apply(set), version).await
            }
            Self::List(page) => REGEX_SET.list(session, &[], &page).await,
            Self::Get(arguments) => get(session, &REGEX_SET, arguments).await,
            Self::Delete(arguments) => delete(session, &REGEX_SET, arguments).await,
        }
    }
}
