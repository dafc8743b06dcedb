//! Loads the cluster's certificates, and presents a stage's certificate to its backends.

use std::sync::Arc;

use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use sluice_compile::CompiledCertificate;

use crate::fault::{Fault, FaultKind};

/// Returns a certificate with its signing key. Only the first call for a certificate parses it.
///
/// # Errors
/// Why the certificate cannot be used.
pub fn certified_key(certificate: &CompiledCertificate) -> Result<&Arc<CertifiedKey>, &str> {
    let parsed: &Result<Arc<CertifiedKey>, String> = certificate.parsed.get_or_init(|| {
        let key = certificate.key_pem.as_deref().ok_or("it does not exist, or its private key cannot be decrypted")?;
        sluice_x509::certified_key(&certificate.chain_pem, "", key).map(Arc::new).map_err(|error| error.to_string())
    });
    parsed.as_ref().map_err(String::as_str)
}

/// Returns a copy of `config` that presents `certificate`.
pub(crate) fn with_client_certificate(
    config: &ClientConfig,
    certificate: &CompiledCertificate,
) -> Result<Arc<ClientConfig>, Fault> {
    let key = certified_key(certificate).map_err(|reason| {
        let detail = format!("cannot load the stage's client certificate {}: {reason}", certificate.id);
        Fault::before_sending(FaultKind::Tls, detail)
    })?;
    let mut config = config.clone();
    config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(Arc::clone(key)));
    // A resumed session has the identity of the handshake that created it.
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}
