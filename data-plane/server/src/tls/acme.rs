//! Responds to ACME TLS-ALPN-01 challenges (RFC 8737).

use std::{error::Error, sync::Arc};

use rcgen::{CertificateParams, CustomExtension, KeyPair};
use ring::digest::{SHA256, digest};
use rustls::{
    ServerConfig,
    server::{ClientHello, NoServerSessionStorage},
    sign::SingleCertAndKey,
};
use sluice_compile::Snapshot;
use tracing::warn;

const ALPN_ACME: &[u8] = b"acme-tls/1";

/// Returns the configuration for a certificate authority's validation handshake, or `None` for any other handshake.
pub(super) fn challenge_config(hello: &ClientHello<'_>, snapshot: &Snapshot) -> Option<Arc<ServerConfig>> {
    let name = hello.server_name()?;
    if snapshot.acme_challenges.is_empty() || !hello.alpn()?.eq([ALPN_ACME]) {
        return None;
    }
    let created = config(name, snapshot.acme_challenges.tls_alpn_01(name)?);
    created.inspect_err(|error| warn!(name, %error, "cannot respond to an ACME challenge")).ok().map(Arc::new)
}

fn config(name: &str, key_authorization: &str) -> Result<ServerConfig, Box<dyn Error>> {
    let mut params = CertificateParams::new([name.to_owned()])?;
    let proof = digest(&SHA256, key_authorization.as_bytes());
    params.custom_extensions = vec![CustomExtension::new_acme_identifier(proof.as_ref())];
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    // rustls's `with_single_cert` would reject the critical extension.
    let certified = sluice_x509::certified_key(&params.self_signed(&key)?.pem(), "", &key.serialize_pem())?;
    let mut config = ServerConfig::builder_with_provider(Arc::new(sluice_x509::crypto_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)));
    config.alpn_protocols = vec![ALPN_ACME.to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    Ok(config)
}
