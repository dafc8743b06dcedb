//! The URL at which clients call an API.

use sluice_model::{ids::ACCOUNT_ID, protocol::Protocol};
use sluice_proto::{
    admin::WaitRequest,
    model::{Account, RestApi, Revision},
};
use sluice_rpc::admin::fleet_client::FleetClient;

use crate::{client::AdminClient, error::Result};

/// The default address of a data node, for a cluster in which none is connected.
const DEFAULT_ADDRESS: &str = "127.0.0.1:8080";

/// How clients reach the data nodes.
#[derive(Debug)]
pub(crate) enum Gateway {
    /// The account's `executeApiUrl`.
    Domain(String),
    /// The address of one data node. The API ID is in the path, which needs no DNS record.
    Node(String),
}

impl Gateway {
    pub(crate) async fn find(admin: &AdminClient) -> Result<Self> {
        if let Some(url) = admin.find::<Account>(&[ACCOUNT_ID]).await?.and_then(|account| account.execute_api_url) {
            return Ok(Self::Domain(url));
        }
        // Unlike `Fleet.ListNodes`, this call is open to access keys. It lists the nodes whatever revision they serve.
        let request = WaitRequest { revision: Some(Revision::default()), ..WaitRequest::default() };
        let reply = FleetClient::new(admin.channel()).wait(request).await;
        let nodes = reply.map(|reply| reply.into_inner().nodes).unwrap_or_default();
        let nodes = nodes.into_iter().filter(|node| !node.address.is_empty() && node.edge_location.is_empty());
        let first = nodes.map(|node| (node.state == "gone", node.address)).min();
        Ok(Self::Node(first.map_or_else(|| DEFAULT_ADDRESS.to_owned(), |(_, address)| address)))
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
