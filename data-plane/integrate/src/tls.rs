//! TLS for backend connections: the trusted CAs, and the checks that remain with `insecureSkipVerification`.
//!
//! The configuration is built once per process and shared by all cores. CAs come from the system and from extra files. Host names are
//! always verified, except by health probes.

mod certificate;
mod verifier;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::danger::ServerCertVerifier;
use rustls::{CertificateError, ClientConfig, RootCertStore};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;
use sluice_sign::Signer;
use tokio::runtime::Handle;
use tracing::warn;

pub use self::certificate::certified_key;
pub(crate) use self::certificate::with_client_certificate;
use self::verifier::{Checks, TrustStore, Verifier};

/// The process-wide TLS client configurations for backend connections.
#[derive(Debug, Clone)]
pub struct UpstreamTls {
    pub(crate) verified: Arc<ClientConfig>,
    pub(crate) any_authority: Arc<ClientConfig>,
    /// A configuration that skips certificate verification. Only health probes use it.
    pub(crate) unverified: Arc<ClientConfig>,
    verifier: Arc<Verifier>,
}

/// An error from loading the TLS configuration for backends.
#[derive(Debug, thiserror::Error)]
pub enum UpstreamTlsError {
    /// The file cannot be read as PEM.
    #[error("expected a PEM file of certificates at {path}: {reason}")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The I/O or parse error.
        reason: String,
    },
    /// The file is PEM but holds no certificate.
    #[error("expected at least one certificate in {path}, found none")]
    Empty {
        /// The file.
        path: PathBuf,
    },
    /// A certificate in the file cannot be used as a trust anchor.
    #[error("the certificate in {path} cannot be used as a CA: {reason}")]
    NotAnAuthority {
        /// The file.
        path: PathBuf,
        /// The reason that rustls rejected the certificate.
        reason: rustls::Error,
    },
    /// The crypto provider lacks the protocol versions.
    #[error("TLS is not available: {0}")]
    Unavailable(rustls::Error),
}

/// Whether to trust the operating system's root certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SystemRoots {
    /// Trust the system's roots as well as the configured CA files.
    Trusted,
    /// Trust only the configured CA files.
    Ignored,
}

impl UpstreamTls {
    /// Loads the CAs in `ca_files` (PEM) and, optionally, the system's roots. Missing system roots only cause a warning.
    ///
    /// # Errors
    /// A CA file is unreadable or invalid.
    pub fn load(system: SystemRoots, ca_files: &[PathBuf]) -> Result<Self, UpstreamTlsError> {
        let mut store = TrustStore { roots: RootCertStore::empty(), certificates: Vec::new() };
        if system == SystemRoots::Trusted {
            let native = rustls_native_certs::load_native_certs();
            let (added, _) = store.roots.add_parsable_certificates(native.certs.iter().cloned());
            store.certificates = native.certs;
            if added == 0 {
                warn!(errors = native.errors.len(), "no trusted CA certificates found on this system");
            }
        }
        for path in ca_files {
            add_file(&mut store, path)?;
        }
        let verifier = Verifier::new(Checks::Full(store));
        Ok(Self {
            verified: client_config(Arc::clone(&verifier))?,
            any_authority: client_config(Verifier::new(Checks::AnyIssuer))?,
            unverified: client_config(Verifier::new(Checks::None))?,
            verifier,
        })
    }

    /// The configuration that fully verifies certificates, for other HTTP/1.1 clients.
    pub fn client_config(&self) -> &ClientConfig {
        &self.verified
    }

    /// Returns the server certificate verifier, for clients that build their own TLS configuration.
    pub fn verifier(&self) -> Arc<dyn ServerCertVerifier> {
        Arc::<Verifier>::clone(&self.verifier)
    }

    /// Creates a signer for calls to AWS services. It fetches credentials on `runtime`.
    pub fn signer(&self, runtime: Handle) -> Signer {
        Signer::new(runtime, Arc::clone(&self.verified))
    }

    /// Returns a client for calls off the request path, which verifies certificates.
    pub fn http_client(&self) -> sluice_http_client::HttpClient {
        sluice_http_client::HttpClient::new(Arc::clone(&self.verified))
    }
}

fn client_config(verifier: Arc<Verifier>) -> Result<Arc<ClientConfig>, UpstreamTlsError> {
    let builder = ClientConfig::builder_with_provider(Arc::new(sluice_x509::crypto_provider()));
    let builder = builder.with_safe_default_protocol_versions().map_err(UpstreamTlsError::Unavailable)?;
    let mut config = builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

fn add_file(store: &mut TrustStore, path: &Path) -> Result<(), UpstreamTlsError> {
    let unreadable = |error: rustls_pki_types::pem::Error| UpstreamTlsError::Unreadable {
        path: path.to_owned(),
        reason: error.to_string(),
    };
    let mut found = false;
    let pem = std::fs::read(path).map_err(|error| unreadable(rustls_pki_types::pem::Error::Io(error)))?;
    for certificate in CertificateDer::pem_slice_iter(&sluice_model::text::decode_if_text(pem)) {
        let certificate = certificate.map_err(unreadable)?;
        let added = store.roots.add(certificate.clone());
        added.map_err(|reason| UpstreamTlsError::NotAnAuthority { path: path.to_owned(), reason })?;
        store.certificates.push(certificate);
        found = true;
    }
    if found { Ok(()) } else { Err(UpstreamTlsError::Empty { path: path.to_owned() }) }
}

/// How the operator can fix a handshake that failed because of the backend's certificate.
pub(crate) fn remedy(error: &io::Error) -> Option<&'static str> {
    let rustls::Error::InvalidCertificate(error) = error.get_ref()?.downcast_ref::<rustls::Error>()? else {
        return None;
    };
    match error {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            Some("add the certificate or its CA to --backend-ca-file")
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            Some("the certificate must list the host of the integration URI in subjectAltName")
        }
        // webpki's `CaUsedAsEndEntity` and `UnsupportedCertVersion` have no variant of their own in rustls.
        CertificateError::Other(_) => Some(
            "the certificate must be X.509 version 3, and must itself be in --backend-ca-file if it is self-signed or has CA:TRUE",
        ),
        _ => None,
    }
}

/// Adds an explanation if the error message mentions a TLS alert from the backend.
///
/// This matches on text, because TLS 1.3 alerts arrive after the handshake, where HTTP/2 errors expose them only as text.
pub(crate) fn explain_alert(detail: String) -> String {
    let Some((_, rest)) = detail.split_once("received fatal alert: ") else { return detail };
    let explanation = match rest.split(|character: char| !character.is_ascii_alphanumeric()).next() {
        Some("CertificateRequired") => {
            "the backend requires a client certificate, but the gateway presented none; set the stage's clientCertificateId"
        }
        Some("UnknownCA") => {
            "the backend does not trust the gateway's client certificate; make it trust the stage's clientCertificateId"
        }
        Some("CertificateExpired" | "CertificateRevoked") => {
            "the backend rejected the gateway's client certificate; replace the stage's clientCertificateId"
        }
        Some("BadCertificate" | "CertificateUnknown" | "UnsupportedCertificate" | "AccessDenied" | "DecryptError") => {
            "the backend rejected the gateway's client certificate, or requires one; check the stage's clientCertificateId"
        }
        Some("HandshakeFailure") => {
            "the backend rejected the handshake; if it requires a client certificate, set the stage's clientCertificateId"
        }
        _ => "the backend rejected the gateway's TLS connection",
    };
    format!("{detail}; {explanation}")
}
