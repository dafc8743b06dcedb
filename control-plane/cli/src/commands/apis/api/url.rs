//! `api url`: translates an `execute-api` URL of AWS into the one that reaches this cluster.

use serde_json::json;
use sluice_model::ids::ACCOUNT_ID;
use sluice_proto::model::{Revision, document};

use crate::{
    client::{
        kinds::{ACCOUNT, API},
        rollout::node_states,
        session::Session,
    },
    commands::apis::deploy::is_here,
    error::CliError,
};

pub(super) async fn run(session: &Session, url: &str) -> Result<(), CliError> {
    let (scheme, api_id, rest) = split(url).ok_or_else(|| {
        CliError::usage(format!(
            "expected a URL such as https://API_ID.execute-api.REGION.amazonaws.com/STAGE, found `{url}`"
        ))
    })?;
    let Some(document::Kind::RestApi(api)) = session.find(&API, &[api_id]).await? else {
        return Err(CliError::not_found(format!(
            "this cluster has no API with the ID {api_id}; see `sluice api list`"
        )));
    };
    let is_private =
        api.endpoint_configuration.iter().flat_map(|endpoint| &endpoint.types).any(|kind| kind == "PRIVATE");
    let domain = match session.find(&ACCOUNT, &[ACCOUNT_ID]).await? {
        Some(document::Kind::Account(account)) if !is_private => account.execute_api_url,
        _ => None,
    };
    let base = match domain {
        Some(domain) => domain.replacen("://", &format!("://{api_id}."), 1),
        None => format!("http://{}/_aws/execute-api/{api_id}", node_address(session, is_private).await?),
    };
    let url = base.replacen("http", scheme, 1) + rest;
    session.output.either(&json!({"url": url}), &url);
    Ok(())
}

/// Returns the scheme without TLS, the API ID, and the stage, path and query. Placeholders such as `{id}` are allowed.
///
/// A data node's path address is accepted too, because Terraform prints one as `api_endpoint`.
fn split(url: &str) -> Option<(&'static str, &str, &str)> {
    // `terraform output` quotes strings.
    let url = url.trim().trim_matches('"');
    let (scheme, address) = match url.split_once("://").unwrap_or(("https", url)) {
        ("http" | "https", address) => ("http", address),
        ("ws" | "wss", address) => ("ws", address),
        _ => return None,
    };
    let (host, rest) = split_segment(address);
    let (api_id, rest) = match host.split_once(".execute-api.") {
        // The ID of a private API may be followed by that of a VPC endpoint.
        Some((label, _)) => (label.split("-vpce-").next()?, rest),
        None => split_segment(rest.strip_prefix("/_aws/execute-api/")?),
    };
    (!api_id.is_empty()).then_some((scheme, api_id, rest))
}

/// Splits `text` at the end of its host or first path segment.
fn split_segment(text: &str) -> (&str, &str) {
    text.split_at(text.find(['/', '?', '#']).unwrap_or(text.len()))
}

async fn node_address(session: &Session, is_private: bool) -> Result<String, CliError> {
    let nodes = node_states(session, Some(Revision::default())).await?.into_iter();
    let nodes = nodes.filter(|node| node.state != "gone" && node.edge_location.is_empty());
    let addresses = nodes.map(|node| if is_private { node.private_address } else { node.address });
    let address = addresses.filter(|address| !address.is_empty()).min().ok_or_else(|| {
        let listener = if is_private { " with --listen-private-http" } else { "" };
        CliError::failed(format!("no data node{listener} is connected; see `sluice node list`"))
    })?;
    if !is_here(&address) {
        session.output.note(
            "this URL needs `--path-addresses on` on the data node; to get host names for public APIs instead, run \
             `sluice account set --execute-api-url URL`",
        );
    }
    Ok(address)
}
