//! Creates outgoing gRPC channels to cluster nodes.
//!
//! Plaintext is limited to loopback by default. With TLS, both the DNS name and the URI in the server's certificate must match the expected
//! cluster and role, and the node must not have been removed. Channels connect lazily, reconnect automatically and detect dead peers with
//! HTTP/2 pings. Callers handle retries and deadlines.

use std::{error::Error, io, sync::Arc, time::Duration};

use http::{HeaderMap, HeaderName, HeaderValue};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::{Status, transport::Endpoint};

use crate::{
    Channel, Connection, ConnectionPeer, Credentials, Identity, IdentityError, JoinToken, NodeRole, Proof,
    RevocationList, Secret, Trust,
    address::{Address, Scheme},
    admission::CROSS_CERTIFICATES_ALPN,
    layers::{CLUSTER_HEADER, NODE_HEADER, ROLE_HEADER},
    tls,
    trusted_cas::TrustedCas,
};

/// A channel's type of traffic, which determines its connect and keepalive timeouts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Latency-sensitive Raft traffic: heartbeats, votes and log entries.
    Raft,
    /// The transfer of a Raft snapshot to a lagging node.
    Snapshot,
    /// Other calls between control nodes.
    Peer,
    /// A data node's stream of configuration.
    Sync,
    /// Calls between data nodes, such as cache lookups, for which an API client is waiting.
    Cache,
    /// Calls of operators and of joining nodes.
    Admin,
}

/// The addresses on which connections without TLS are allowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plaintext {
    /// Loopback addresses only.
    LoopbackOnly,
    /// Any address, as the `--insecure` flag allows.
    Anywhere,
}

/// How an operator or a joining node verifies servers.
#[derive(Debug, Clone)]
pub enum ServerTrust {
    /// No CA is configured, so only plaintext connections are possible.
    None,
    /// Verifies servers against this PEM-encoded cluster CA certificate.
    Ca(String),
}

/// An operator's client credentials.
#[derive(Debug, Clone, Copy)]
pub enum OperatorProof<'a> {
    /// No credentials, as for a cluster without TLS.
    None,
    /// A bearer token.
    Token(&'a Secret<String>),
    /// A TLS client certificate.
    Certificate {
        /// The PEM-encoded certificate, issued by the cluster's CA.
        certificate_pem: &'a str,
        /// The PEM-encoded private key.
        key_pem: &'a Secret<String>,
    },
}

/// Creates authenticated gRPC channels to cluster nodes. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Dialer {
    tls: Option<Tls>,
    /// The identity headers for calls without TLS.
    stated: Arc<HeaderMap>,
    /// The authorization header, if any, for calls over TLS.
    proof: Arc<HeaderMap>,
    plaintext: Plaintext,
    /// Removed nodes, which are rejected even if their certificates are valid.
    revoked: RevocationList,
}

#[derive(Debug, Clone)]
struct Tls {
    /// The configuration for the CAs that were trusted at startup.
    config: Arc<ClientConfig>,
    cas: TrustedCas,
    own: Option<Credentials>,
    cluster_id: Arc<str>,
    /// Whether `http://` addresses are rejected even on loopback.
    is_required: bool,
}

/// The identity that a TLS server must have, and the settings that verify it.
#[derive(Clone)]
struct ExpectedServer {
    settings: Tls,
    role: NodeRole,
    name: ServerName<'static>,
}

impl Tls {
    fn expected_server(&self, role: NodeRole) -> Result<ExpectedServer, IdentityError> {
        let name = tls::server_name(role, &self.cluster_id)?;
        Ok(ExpectedServer { settings: self.clone(), role, name })
    }
}

impl Dialer {
    /// Creates a dialer that authenticates as the node `identity`.
    ///
    /// # Errors
    /// `Certificate` if the node's certificate or key is unusable.
    pub fn of_node(identity: &Identity, plaintext: Plaintext) -> Result<Self, IdentityError> {
        let Trust::Tls { ca_pem, credentials } = &identity.trust else {
            let stated = [
                (CLUSTER_HEADER, identity.cluster_id.as_str()),
                (ROLE_HEADER, identity.role.as_str()),
                (NODE_HEADER, identity.node_id.as_str()),
            ];
            let revoked = RevocationList::default();
            return Ok(Self { tls: None, stated: headers(&stated)?, proof: Arc::default(), plaintext, revoked });
        };
        let config = tls::client_config(ca_pem, Some(credentials))?;
        let tls = Some(Tls {
            config,
            cas: credentials.cas.clone(),
            own: Some(credentials.clone()),
            cluster_id: identity.cluster_id.as_str().into(),
            is_required: false,
        });
        Ok(Self { tls, stated: Arc::default(), proof: Arc::default(), plaintext, revoked: RevocationList::default() })
    }

    /// Returns a dialer for an [admission check](crate::admission) of the node `identity`. It presents no certificate, and verifies
    /// servers against the CAs that the node trusts now.
    ///
    /// # Errors
    /// `Certificate` if the node has no usable CA.
    pub fn for_admission_check(&self, identity: &Identity) -> Result<Self, IdentityError> {
        let Trust::Tls { ca_pem, credentials } = &identity.trust else {
            return Err(IdentityError::certificate("the cluster CA's certificate", "this cluster does not use TLS"));
        };
        let installed = credentials.cas.installed();
        let mut config = tls::client_config(installed.as_deref().unwrap_or(ca_pem), None)?;
        Arc::make_mut(&mut config).alpn_protocols.push(CROSS_CERTIFICATES_ALPN.to_vec());
        let cluster_id = identity.cluster_id.as_str().into();
        let tls = Tls { config, cas: TrustedCas::default(), own: None, cluster_id, is_required: true };
        Ok(Self { tls: Some(tls), ..self.clone() })
    }

    /// Rejects TLS servers in `revoked`, including nodes that are added to it later.
    #[must_use]
    pub fn refusing(self, revoked: RevocationList) -> Self {
        Self { revoked, ..self }
    }

    /// Returns the list of removed nodes that this dialer rejects.
    pub fn revoked(&self) -> &RevocationList {
        &self.revoked
    }

    /// Passes the cluster's CA bundle to this node's [`crate::Renewal`], which saves and installs it.
    pub fn offer_ca_bundle(&self, pem: &str) {
        if let Some(tls) = &self.tls {
            tls.cas.offer(pem);
        }
    }

    /// Makes this dialer and its channels verify servers against a new CA bundle.
    ///
    /// # Errors
    /// `Certificate` if the bundle is unusable.
    pub fn trust_ca_bundle(&self, pem: &str) -> Result<(), IdentityError> {
        self.tls.as_ref().map_or(Ok(()), |tls| tls.cas.install(pem))
    }

    /// Creates a dialer for an operator. The credentials are sent only over TLS.
    ///
    /// # Errors
    /// `Certificate` if the CA's or the operator's certificate is unusable.
    pub fn of_operator(
        trust: &ServerTrust,
        proof: OperatorProof<'_>,
        plaintext: Plaintext,
    ) -> Result<Self, IdentityError> {
        let (bearer, own) = match proof {
            OperatorProof::None => (None, None),
            OperatorProof::Token(token) => (Some(Secret::new(format!("Bearer {}", token.expose()))), None),
            OperatorProof::Certificate { certificate_pem, key_pem } => {
                (None, Some(Credentials::new(certificate_pem, key_pem.clone())?))
            }
        };
        let proof = match &bearer {
            Some(bearer) => headers(&[(http::header::AUTHORIZATION.as_str(), bearer.expose())])?,
            None => Arc::default(),
        };
        let tls = match trust {
            ServerTrust::None => None,
            ServerTrust::Ca(pem) => Some(Tls {
                config: tls::client_config(pem, own.as_ref())?,
                cas: TrustedCas::default(),
                own,
                cluster_id: tls::cluster_of_ca(pem)?.into(),
                is_required: false,
            }),
        };
        Ok(Self { tls, stated: Arc::default(), proof, plaintext, revoked: RevocationList::default() })
    }

    /// Creates a dialer for a joining node, which has no certificate yet. Servers are verified against the CA in `token`.
    ///
    /// # Errors
    /// `Certificate` if the CA certificate is unusable.
    pub fn of_joining(token: Option<&JoinToken>, plaintext: Plaintext) -> Result<Self, IdentityError> {
        let trust = match token.and_then(|token| token.ca_pem.clone()) {
            Some(pem) => ServerTrust::Ca(pem),
            None => ServerTrust::None,
        };
        Self::of_operator(&trust, OperatorProof::None, plaintext)
    }

    /// Creates a channel to a node with `role` at `address` (`HOST:PORT` or a URL). It connects on the first call.
    ///
    /// Must be called within a tokio runtime, which then runs the connection.
    ///
    /// # Errors
    /// `Address`, `Scheme` or `PlaintextOffLoopback`.
    pub fn channel(&self, address: &str, role: NodeRole, purpose: Purpose) -> Result<Channel, IdentityError> {
        self.channel_with_tls_delay(address, role, purpose, Duration::ZERO)
    }

    /// Like [`Dialer::channel`], for a server that may be overloaded: the TLS handshake may take `delay` longer.
    ///
    /// # Errors
    /// As for [`Dialer::channel`].
    pub fn channel_with_tls_delay(
        &self,
        address: &str,
        role: NodeRole,
        purpose: Purpose,
        delay: Duration,
    ) -> Result<Channel, IdentityError> {
        let target = Address::parse(address)?;
        let tls = self.tls_for(address, &target)?;
        let expected_server = tls.map(|tls| tls.expected_server(role)).transpose()?;
        let metadata = if tls.is_some() { self.proof.clone() } else { self.stated.clone() };
        let (endpoint, tcp_timeout) = endpoint(&target, purpose)?;
        let endpoint = endpoint.connect_timeout(tcp_timeout + delay);
        let plaintext = self.plaintext;
        let revoked = self.revoked.clone();
        let connect = tower::service_fn(move |_| {
            let target = target.clone();
            let expected_server = expected_server.clone();
            let revoked = revoked.clone();
            async move { connect(&target, tcp_timeout, expected_server, plaintext, &revoked).await.map(TokioIo::new) }
        });
        let runtime = tokio::runtime::Handle::current();
        let open = move || {
            let _entered = runtime.enter();
            endpoint.connect_with_connector_lazy(connect.clone())
        };
        let retirement = tls.map(|tls| tls.cas.clone()).unwrap_or_default().watch();
        Ok(Channel::new(Box::new(open), retirement, metadata))
    }

    /// Returns the TLS configuration for `target`, or `None` to use plaintext. Fails if neither is allowed.
    fn tls_for(&self, address: &str, target: &Address) -> Result<Option<&Tls>, IdentityError> {
        let scheme = |reason| Err(IdentityError::Scheme { address: address.to_owned(), reason });
        match (&self.tls, target.scheme) {
            (Some(tls), Scheme::Unspecified | Scheme::Https) => Ok(Some(tls)),
            // An operator may hold a CA file and still speak to a plaintext cluster on this machine.
            (Some(tls), Scheme::Http) if tls.is_required || !target.is_loopback() => {
                scheme("TLS is required; use an https:// address")
            }
            (None, Scheme::Https) => scheme(
                "no CA certificate is configured to verify the cluster; pass it with --ca-file, or pass \
                 --join-token-file if this node is joining the cluster",
            ),
            (None, Scheme::Unspecified) | (_, Scheme::Http) => {
                if target.is_loopback() || self.plaintext == Plaintext::Anywhere {
                    Ok(None)
                } else {
                    Err(IdentityError::PlaintextOffLoopback { address: address.to_owned() })
                }
            }
        }
    }
}

/// Returns whether the source chain of `status` contains an `E`. For example, a `ConnectError` means that the request was never sent.
pub fn has_cause<E: Error + 'static>(status: &Status) -> bool {
    let mut cause = status.source();
    while let Some(inner) = cause {
        if inner.is::<E>() {
            return true;
        }
        cause = inner.source();
    }
    false
}

fn headers(pairs: &[(&'static str, &str)]) -> Result<Arc<HeaderMap>, IdentityError> {
    let mut headers = HeaderMap::new();
    for (name, value) in pairs {
        let mut value = HeaderValue::from_bytes(value.as_bytes())
            .map_err(|_| IdentityError::certificate("a token or ID", "expected visible ASCII characters"))?;
        value.set_sensitive(true);
        headers.insert(HeaderName::from_static(name), value);
    }
    Ok(Arc::new(headers))
}

/// Returns the settings of a channel, and its connect timeout.
fn endpoint(target: &Address, purpose: Purpose) -> Result<(Endpoint, Duration), IdentityError> {
    // tonic always sees `http`, because the custom connector handles TLS.
    let endpoint = Endpoint::from_shared(format!("http://{}", target.authority))
        .map_err(|_| IdentityError::Address { found: target.authority.to_string() })?;
    // Raft must detect a dead peer within about two election timeouts (1,200 ms each), and cache calls delay API clients. Other traffic can
    // wait longer.
    let (connect_ms, ping_ms, pong_ms) = match purpose {
        Purpose::Raft | Purpose::Cache => (1_000, 1_000, 2_000),
        Purpose::Snapshot | Purpose::Peer | Purpose::Sync => (2_000, 5_000, 5_000),
        Purpose::Admin => (5_000, 10_000, 10_000),
    };
    // Large enough that one round trip of 10 ms does not slow a snapshot or an import below 100 MB/s.
    let stream_window_bytes = 1024 * 1024;
    let connection_window_bytes = 4 * 1024 * 1024;
    // An error's trailers can contain up to 1,000 validation faults, which exceeds h2's default limit of 16 KiB.
    let trailers_bytes_max = 2 * 1024 * 1024;
    let endpoint = endpoint
        .http2_keep_alive_interval(Duration::from_millis(ping_ms))
        .keep_alive_timeout(Duration::from_millis(pong_ms))
        .keep_alive_while_idle(true)
        .http2_max_header_list_size(trailers_bytes_max)
        .initial_stream_window_size(stream_window_bytes)
        .initial_connection_window_size(connection_window_bytes);
    Ok((endpoint, Duration::from_millis(connect_ms)))
}

async fn connect(
    target: &Address,
    tcp_timeout: Duration,
    expected_server: Option<ExpectedServer>,
    plaintext: Plaintext,
    revoked: &RevocationList,
) -> io::Result<Connection> {
    let stream = tokio::time::timeout(tcp_timeout, TcpStream::connect((target.host.as_str(), target.port))).await??;
    stream.set_nodelay(true)?;
    let address = stream.peer_addr()?;
    let Some(ExpectedServer { settings: Tls { config, cas, own, cluster_id, .. }, role, name }) = expected_server
    else {
        // A `.localhost` name could resolve to a remote address, so check the actual peer.
        if plaintext == Plaintext::LoopbackOnly && !address.ip().is_loopback() {
            let refused = IdentityError::PlaintextOffLoopback { address: address.to_string() };
            return Err(io::Error::other(refused));
        }
        return Ok(Connection::plain(stream, address));
    };
    let expected = name.to_str().into_owned();
    let retirement = cas.watch();
    let config = match cas.installed() {
        Some(ca_pem) => tls::client_config(&ca_pem, own.as_ref()).map_err(io::Error::other)?,
        None => config,
    };
    let stream = TlsConnector::from(config).connect(name, stream).await.map_err(|error| {
        io::Error::new(
            error.kind(),
            format!("TLS handshake with {} failed (expected server name {expected}): {error}", target.authority),
        )
    })?;
    let presented = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
    // Do not rely on the DNS name alone. The URI contains the identity that the cluster assigned.
    let server = presented.map(|certificate| tls::node_of(certificate, role, &cluster_id)).transpose();
    let node_id = server.map_err(|failure| io::Error::other(format!("{}: {failure}", target.authority)))?;
    match node_id {
        Some(node_id) if !revoked.contains(&node_id) => {
            Ok(Connection::tls(stream.into(), ConnectionPeer::new(address, Proof::NoCertificate), retirement))
        }
        Some(node_id) => Err(io::Error::other(format!(
            "the server at {} is node {node_id}, which was removed from the cluster",
            target.authority
        ))),
        None => Err(io::Error::other(format!("the server at {} presented no TLS certificate", target.authority))),
    }
}
