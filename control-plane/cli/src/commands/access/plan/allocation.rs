//! `plan get --live`: the current allocation of a plan's limits to data nodes.

use serde_json::{Value, json};
use sluice_proto::admin::{Holding, ListHoldingsRequest};
use sluice_rpc::admin::usage_client::UsageClient;

use crate::{
    args::Page,
    client::{resource_kind::pages, session::Session},
    error::CliError,
    output::table::{Column, column},
};

const COLUMNS: [Column; 8] = [
    column("KEY", "keyId"),
    column("NAME", "keyName"),
    column("METHOD", "method"),
    column("NODE", "node"),
    column("RATE/S", "rate"),
    column("TOKENS", "tokens"),
    column("CREDITS", "credits"),
    column("RESERVED FOR (S)", "keptBackSeconds"),
];

/// Prints one row per active key and data node, and one for the unallocated remainder. Methods with their own limits
/// get separate rows.
pub(crate) async fn show(session: &Session, plan_id: &str) -> Result<(), CliError> {
    let all = Page { all: true, ..Page::default() };
    pages(session, &COLUMNS, &all, async |page_size, page_token| {
        let message = ListHoldingsRequest { plan_id: plan_id.to_owned(), page_size, page_token };
        let reply = session
            .client
            .read(session.timeout, message, async |channel, request| {
                UsageClient::new(channel).list_holdings(request).await
            })
            .await?;
        Ok((reply.items.iter().map(line_json).collect(), reply.next_page_token))
    })
    .await
}

fn line_json(holding: &Holding) -> Value {
    let node = if holding.node_id.is_empty() { "(nobody)" } else { &holding.node_id };
    // One decimal is precise enough.
    let rounded = |number: f64| (number * 10.0).round() / 10.0;
    json!({
        "keyId": holding.key_id,
        "keyName": holding.key_name,
        "method": holding.method,
        "node": node,
        "rate": rounded(holding.rate),
        "tokens": rounded(holding.tokens),
        "credits": holding.credits,
        "keptBackSeconds": holding.kept_back_s,
    })
}
