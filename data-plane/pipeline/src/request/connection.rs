//! A client connection: its peer, port, scheme and private network.

use std::net::IpAddr;
use std::sync::Arc;

/// What a client speaks under HTTP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scheme {
    /// Plaintext.
    Http,
    /// TLS.
    Https,
}

impl Scheme {
    /// As in a URL.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
        }
    }
}

/// A client's connection, as its requests need it. Made once per connection.
#[derive(Debug)]
pub struct Connection {
    /// The peer, which may be a proxy.
    pub(crate) peer: IpAddr,
    /// The same as text.
    pub(crate) address: Box<str>,
    /// The port that the client called.
    pub(crate) port: Box<str>,
    pub(crate) scheme: Scheme,
    /// Where it comes from, if it came by a private listener.
    pub(crate) network: Option<Arc<PrivateNetwork>>,
}

/// The operator's own network, whose callers reach private APIs. Of AWS it is a VPC with an endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PrivateNetwork {
    /// What policies know as `aws:SourceVpc`.
    pub vpc: Option<String>,
    /// What policies know as `aws:SourceVpce`.
    pub vpc_endpoint: Option<String>,
}

impl Connection {
    /// A connection from `peer`, which called `port`.
    pub fn new(peer: IpAddr, port: u16, scheme: Scheme) -> Self {
        let peer = peer.to_canonical();
        Self { peer, address: peer.to_string().into(), port: port.to_string().into(), scheme, network: None }
    }

    /// The same by a private listener, which stands for `network`.
    #[must_use]
    pub fn within(self, network: Arc<PrivateNetwork>) -> Self {
        Self { network: Some(network), ..self }
    }
}
