//! Performs TLS handshakes with the settings of the server name that the client requests.
//!
//! These settings give a client an early and clear error. They are not the access check: the pipeline checks each request
//! against the domain in its `Host` header.

use std::{io, sync::Arc};

use rustls::{
    HandshakeKind, ServerConfig, ServerConnection,
    crypto::{CryptoProvider, ring},
    server::{ClientHello, NoServerSessionStorage, ProducesTickets, ResolvesServerCert},
    sign::SingleCertAndKey,
};
use sluice_compile::{CompiledDomain, Exposure, Snapshot, canonical_host};
use sluice_integrate::certified_key;
use sluice_model::domain::TlsVersion;
use sluice_pipeline::{CipherSuite, PresentedCertificate, SnapshotSource, TlsSession, api_id_in_host};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{LazyConfigAcceptor, server::TlsStream};

use super::{
    ALPN_HTTP1, ALPN_HTTP2, acme, client_chain::ClientChain, sni::SniResolver, tickets::ScopedTickets,
    trust_store::TrustVerifier,
};

/// Accepts TLS connections. Clones share their session tickets.
#[derive(Clone)]
pub(crate) struct Acceptor {
    pub(super) configurations: Arc<Configurations>,
    pub(super) source: Arc<dyn SnapshotSource>,
}

/// The certificate files, session ticket keys and default TLS configuration that all server names share.
#[derive(Debug)]
pub(super) struct Configurations {
    files: Arc<SniResolver>,
    tickets: Arc<dyn ProducesTickets>,
    /// The TLS configuration for server names that have no settings of their own.
    default: Arc<ServerConfig>,
}

/// The TLS settings for one server name (SNI).
#[derive(Default)]
struct NameSettings {
    min_version: Option<TlsVersion>,
    /// The domain's own certificate. If `None`, the node's certificate files are used.
    certificate: Option<Arc<dyn ResolvesServerCert>>,
    verifier: Option<Arc<TrustVerifier>>,
}

impl Acceptor {
    /// Performs the TLS handshake. `listener` specifies whether the connection arrived on a public or private listener.
    ///
    /// # Errors
    /// The connection or the handshake failed.
    pub(crate) async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        socket: S,
        listener: Exposure,
    ) -> io::Result<(TlsStream<S>, TlsSession)> {
        let start = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), socket).await?;
        let (config, verifier) = self.select(&start.client_hello(), listener).map_err(io::Error::other)?;
        let stream = start.into_stream(config).await?;
        let session = session(stream.get_ref().1, verifier.as_deref());
        Ok((stream, session))
    }

    /// Returns the configuration for a handshake, and its verifier of client certificates.
    fn select(
        &self,
        hello: &ClientHello<'_>,
        listener: Exposure,
    ) -> Result<(Arc<ServerConfig>, Option<Arc<TrustVerifier>>), rustls::Error> {
        let Configurations { files, tickets, default } = &*self.configurations;
        let named = hello.server_name().zip(self.source.load());
        if let Some(config) = named.as_ref().and_then(|(_, served)| acme::challenge_config(hello, &served.snapshot)) {
            return Ok((config, None));
        }
        let Some(settings) = named.and_then(|(name, served)| NameSettings::find(&served.snapshot, name, listener))
        else {
            return Ok((Arc::clone(default), None));
        };
        Ok((settings.config(files, tickets)?, settings.verifier))
    }
}

impl Configurations {
    pub(super) fn new(files: Arc<SniResolver>) -> Result<Self, rustls::Error> {
        let tickets = ring::Ticketer::new()?;
        Ok(Self { default: NameSettings::default().config(&files, &tickets)?, files, tickets })
    }
}

impl NameSettings {
    fn find(snapshot: &Snapshot, name: &str, listener: Exposure) -> Option<Self> {
        if let Some(domain) = snapshot.domains.find(name) {
            let is_served = domain.exposure == Exposure::Public || listener == Exposure::Private;
            return is_served.then(|| Self::from_domain(domain, snapshot));
        }
        // The stage is not known yet, so the weakest policy of the API's stages applies.
        let api = snapshot.api(api_id_in_host(&canonical_host(name))?)?;
        let stages = api.stages().filter_map(|(_, unit)| unit.serving.as_ref());
        let min_version = stages.map(|stage| stage.main.api.tls.min_version).min()??;
        Some(Self { min_version: Some(min_version), ..Self::default() })
    }

    fn from_domain(domain: &CompiledDomain, snapshot: &Snapshot) -> Self {
        let domains = &snapshot.domains;
        let key = domain.certificate_id.as_deref().and_then(|id| certified_key(domains.certificate(id)?).ok());
        let verifier = |reference: &str| {
            let loaded = domains.trust_store(reference).and_then(|store| TrustVerifier::from_store(store).ok());
            // The default verifier trusts no client.
            loaded.cloned().unwrap_or_default()
        };
        Self {
            min_version: domain.tls.min_version,
            certificate: key
                .map(|key| Arc::new(SingleCertAndKey::from(Arc::clone(key))) as Arc<dyn ResolvesServerCert>),
            verifier: domain.trust_store.as_deref().map(verifier),
        }
    }

    fn config(
        &self,
        files: &Arc<SniResolver>,
        tickets: &Arc<dyn ProducesTickets>,
    ) -> Result<Arc<ServerConfig>, rustls::Error> {
        let versions = match self.min_version {
            Some(TlsVersion::Tls13) => &[&rustls::version::TLS13][..],
            Some(TlsVersion::Tls12) | None => rustls::DEFAULT_VERSIONS,
        };
        let builder =
            ServerConfig::builder_with_provider(Arc::new(self.provider())).with_protocol_versions(versions)?;
        let builder = match &self.verifier {
            Some(verifier) => builder.with_client_cert_verifier(Arc::<TrustVerifier>::clone(verifier)),
            None => builder.with_no_client_auth(),
        };
        let mut config = builder.with_cert_resolver(match &self.certificate {
            Some(certificate) => Arc::clone(certificate),
            None => Arc::<SniResolver>::clone(files),
        });
        let scope = self.verifier.as_ref().map_or(0, |verifier| verifier.fingerprint);
        config.alpn_protocols = vec![ALPN_HTTP2.to_vec(), ALPN_HTTP1.to_vec()];
        config.ticketer = Arc::new(ScopedTickets { inner: Arc::clone(tickets), scope: scope.to_be_bytes() });
        config.session_storage = Arc::new(NoServerSessionStorage {});
        Ok(Arc::new(config))
    }

    fn provider(&self) -> CryptoProvider {
        let mut provider = sluice_x509::crypto_provider();
        if let Some(min_version) = self.min_version {
            provider.cipher_suites.retain(|suite| CipherSuite(suite.suite().into()).is_allowed(min_version));
        }
        provider
    }
}

/// Extracts the session details from a completed TLS handshake. `verifier` is the handshake's client certificate verifier, if any.
fn session(connection: &ServerConnection, verifier: Option<&TrustVerifier>) -> TlsSession {
    let client = connection.peer_certificates().zip(verifier).and_then(|(certificates, verifier)| {
        // rustls does not verify the certificate of a resumed session again.
        let verified_by = (connection.handshake_kind() != Some(HandshakeKind::Resumed)).then_some(verifier);
        Some(Arc::new(ClientChain::new(certificates, verified_by)?) as Arc<dyn PresentedCertificate>)
    });
    TlsSession {
        server_name: connection.server_name().map(|name| canonical_host(name).into()),
        cipher_suite: CipherSuite(connection.negotiated_cipher_suite().map_or(0, |suite| suite.suite().into())),
        client,
    }
}
