//! The URL at which clients call an API.

use serde::{Deserialize, Serialize};
use sluice_model::{ids::ACCOUNT_ID, protocol::Protocol};
use sluice_proto::{
    admin::WaitRequest,
    model::{Account, RestApi, Revision},
};
use sluice_rpc::admin::fleet_client::FleetClient;

use crate::{client::AdminClient, error::Result};

/// The default address of a data node, for a cluster in which none is connected.
const DEFAULT_ADDRESS: &str = "127.0.0.1:8080";

/// How clients reach the data nodes. Stacks store it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Gateway {
    /// The account's `executeApiUrl`.
    Domain(String),
    /// The address of one data node. The API ID is in the path, which needs no DNS record.
    Node(String),
}

impl Gateway {
    pub(crate) async fn find(admin: &AdminClient) -> Result<Self> {
        Self::find_again(admin, None).await
    }

    /// Like [`Self::find`], but stays with the `former` data node unless it is gone and another one is not.
    pub(crate) async fn find_again(admin: &AdminClient, former: Option<&Self>) -> Result<Self> {
        if let Some(url) = admin.find::<Account>(&[ACCOUNT_ID]).await?.and_then(|account| account.execute_api_url) {
            return Ok(Self::Domain(url));
        }
        // Unlike `Fleet.ListNodes`, this call is open to access keys. It lists the nodes whatever revision they serve.
        let request = WaitRequest { revision: Some(Revision::default()), ..WaitRequest::default() };
        let reply = FleetClient::new(admin.channel()).wait(request).await;
        let nodes = reply.map(|reply| reply.into_inner().nodes).unwrap_or_default();
        let nodes = nodes.into_iter().filter(|node| !node.address.is_empty() && node.edge_location.is_empty());
        let former = if let Some(Self::Node(address)) = former { Some(address.as_str()) } else { None };
        Ok(Self::Node(select_node(nodes.map(|node| (node.state == "gone", node.address)), former)))
    }

    /// Returns the host to which the DNS record of a custom domain must point.
    pub(in crate::services::apigateway) fn dns_target(&self) -> String {
        let url = match self {
            // The wildcard record for API IDs covers this name.
            Self::Domain(url) => url.replacen("://", "://domains.", 1),
            Self::Node(address) => format!("http://{address}"),
        };
        let uri = url.parse::<http::Uri>().unwrap_or_default();
        uri.host().unwrap_or_default().trim_matches(['[', ']']).to_owned()
    }

    /// Returns the URL to which clients append the stage name, if any, and the path.
    pub(crate) fn endpoint(&self, api: &RestApi) -> String {
        let url = match self {
            Self::Domain(url) => url.replacen("://", &format!("://{}.", api.id), 1),
            Self::Node(address) => format!("http://{address}/_aws/execute-api/{}", api.id),
        };
        if Protocol::from_api(api) == Protocol::WebSocket { url.replacen("http", "ws", 1) } else { url }
    }
}

/// Selects an address, given whether each node is gone.
fn select_node(nodes: impl Iterator<Item = (bool, String)>, former: Option<&str>) -> String {
    let nodes = nodes.chain(former.map(|address| (true, address.to_owned())));
    let best = nodes.map(|(is_gone, address)| (is_gone, Some(address.as_str()) != former, address)).min();
    best.map_or_else(|| DEFAULT_ADDRESS.to_owned(), |(.., address)| address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_former_address_changes_only_for_a_better_one() {
        for (nodes, former, expected) in [
            (&[(false, "a"), (false, "b")][..], None, "a"),
            (&[(false, "a"), (false, "b")], Some("b"), "b"),
            (&[(false, "a"), (true, "b")], Some("b"), "a"),
            (&[(true, "a")], Some("b"), "b"),
            (&[], None, DEFAULT_ADDRESS),
        ] {
            assert_eq!(
                select_node(nodes.iter().map(|(is_gone, name)| (*is_gone, (*name).to_owned())), former),
                expected
            );
        }
    }
}
