//! `vpc-link get --live`: the health check results of a link's targets.

use serde_json::{Value, json};
use sluice_proto::admin::{DescribeTargetHealthRequest, TargetHealthLine};
use sluice_rpc::admin::vpc_links_client::VpcLinksClient;

use crate::{
    client::session::Session,
    error::CliError,
    output::table::{Column, column},
};

const COLUMNS: [Column; 5] = [
    column("TARGET", "target"),
    column("ADDRESS", "address"),
    column("STATE", "state"),
    column("WHY", "description"),
    column("PROBED BY", "node"),
];

/// Prints a line for each address of each target.
pub(crate) async fn show(session: &Session, vpc_link_id: &str) -> Result<(), CliError> {
    let message = DescribeTargetHealthRequest { vpc_link_id: vpc_link_id.to_owned() };
    let reply = session
        .client
        .read(session.timeout, message, async |channel, request| {
            VpcLinksClient::new(channel).describe_target_health(request).await
        })
        .await?;
    let items: Vec<_> = reply.items.iter().map(line_json).collect();
    session.show_list(&COLUMNS, &items, None);
    Ok(())
}

fn line_json(line: &TargetHealthLine) -> Value {
    let TargetHealthLine { target, address, state, reason, description, node_id } = line;
    json!({
        "target": target,
        "address": address,
        "state": state,
        "reason": reason,
        "description": description,
        "node": node_id,
    })
}
