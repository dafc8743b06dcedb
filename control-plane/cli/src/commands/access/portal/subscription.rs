//! `portal subscription`: the subscriptions of a portal's developers.

use clap::{Args, Subcommand};
use sluice_model::portal::{APPROVED, REJECTED, STATUSES};
use sluice_proto::{
    admin::{Delete, ListRequest, operation},
    model::Kind,
};

use crate::{
    args::{Confirmation, Page, freshness::Freshness, patch::replace},
    client::{
        resource_kind::{ResourceKind, pages},
        session::{Session, ShowValue},
    },
    error::CliError,
    output::table::{column, time},
};

const SUBSCRIPTION: ResourceKind = ResourceKind {
    kind: Kind::PortalSubscription,
    word: "portal subscription",
    id_chars: None,
    columns: &[
        column("ID", "id"),
        column("EMAIL", "email"),
        column("VERIFIED", "emailVerified"),
        column("PLAN", "planId"),
        column("STATUS", "status"),
        time("UPDATED", "lastUpdatedDate"),
        column("MESSAGE", "requestMessage"),
    ],
    absent: &[],
};
/// The maximum number of subscriptions deleted in one commit.
const DELETE_BATCH: u32 = 200;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the subscriptions of a portal
    #[command(after_help = "Example:\n  sluice portal subscription list docs --status PENDING")]
    List {
        /// Name of the portal
        portal: String,
        /// List only subscriptions with this status
        #[arg(long, value_parser = STATUSES, ignore_case = true)]
        status: Option<String>,
        #[command(flatten)]
        page: Page,
    },
    /// Show a subscription with its developer and key IDs
    #[command(after_help = "Example:\n  sluice portal subscription get docs 4f9k2m7qa1zx8c3vb6nd5tgold")]
    Get {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        freshness: Freshness,
    },
    /// Approve a subscription, so that its developer can create API keys
    #[command(after_help = "Example:\n  sluice portal subscription approve docs 4f9k2m7qa1zx8c3vb6nd5tgold")]
    Approve {
        #[command(flatten)]
        target: Target,
        /// Message that the developer sees with the subscription
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        message: String,
    },
    /// Reject or suspend a subscription. This deletes its API keys, and the developer cannot subscribe to the plan again
    #[command(after_help = "\
Example:
  sluice portal subscription reject docs 4f9k2m7qa1zx8c3vb6nd5tgold --message 'For partners only' --yes")]
    Reject {
        #[command(flatten)]
        target: Target,
        /// Message that the developer sees with the subscription
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        message: String,
        #[command(flatten)]
        consent: Confirmation,
    },
    /// Delete a subscription and its API keys. The developer can subscribe again and then has a new quota
    #[command(after_help = "Example:\n  sluice portal subscription delete docs 4f9k2m7qa1zx8c3vb6nd5tgold --yes")]
    Delete {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        consent: Confirmation,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// Name of the portal
    portal: String,
    /// ID of the subscription, from `sluice portal subscription list`
    id: String,
}

impl Command {
    pub(crate) async fn run(self, session: &Session) -> Result<(), CliError> {
        match self {
            Self::List { portal, status, page } => {
                list(&session.with_freshness(page.freshness), portal, status, &page).await
            }
            Self::Get { target, freshness } => {
                SUBSCRIPTION.get(&session.with_freshness(freshness), &target.ids(), ShowValue::No).await
            }
            Self::Approve { target, message } => target.decide(session, APPROVED, message).await,
            Self::Reject { target, message, consent } => {
                session.consent(consent, &format!("reject subscription {} and delete its API keys", target.id))?;
                target.decide(session, REJECTED, message).await
            }
            Self::Delete { target, consent } => SUBSCRIPTION.delete(session, &target.ids(), &target.id, consent).await,
        }
    }
}

impl Target {
    fn ids(&self) -> [&str; 2] {
        [&self.portal, &self.id]
    }

    async fn decide(&self, session: &Session, status: &str, message: String) -> Result<(), CliError> {
        let operations = vec![replace("status", status), replace("statusMessage", message)];
        SUBSCRIPTION.patch(session, &status.to_ascii_lowercase(), &self.ids(), operations).await
    }
}

fn list_request(portal: &str, page_size: Option<u32>) -> ListRequest {
    ListRequest { kind: SUBSCRIPTION.kind.into(), parent: vec![portal.to_owned()], page_size, ..ListRequest::default() }
}

async fn list(session: &Session, portal: String, status: Option<String>, page: &Page) -> Result<(), CliError> {
    let name = status.map(|status| status.to_ascii_uppercase());
    pages(session, SUBSCRIPTION.columns, page, async |page_size, page_token| {
        let reply =
            session.list(ListRequest { name: name.clone(), page_token, ..list_request(&portal, page_size) }).await?;
        Ok((reply.items.iter().map(|stored| SUBSCRIPTION.json(stored)).collect(), reply.next_page_token))
    })
    .await
}

/// Deletes every subscription of a portal.
pub(super) async fn delete_all(session: &Session, portal: &str) -> Result<(), CliError> {
    loop {
        let items = session.list(list_request(portal, Some(DELETE_BATCH))).await?.items;
        if items.is_empty() {
            return Ok(());
        }
        let deletions = items.into_iter().map(|stored| Delete {
            target: stored.r#ref,
            expected_version: None,
            ..Delete::default()
        });
        session.change(deletions.map(operation::Kind::Delete).collect()).await?;
    }
}
