//! Verifies a stored identity's certificates, so that a damaged file fails at startup instead of in every TLS handshake.
//!
//! Validity periods are ignored: with an expired certificate, a data node still serves, and a control node issues itself a new one.

#[cfg(test)]
mod tests;

use ring::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use rustls_pki_types::CertificateDer;
use tracing::warn;
use x509_parser::{certificate::X509Certificate, extensions::ParsedExtension};

use crate::{Credentials, Identity, IdentityError, NodeRole, Peer, tls};

const CA: &str = "the cluster CA's certificate";
const NODE: &str = "the certificate";

/// Checks that the bundle belongs to the cluster, and that each CA in it is intact.
pub(crate) fn verify_cas(ca_pem: &str, cluster_id: &str) -> Result<(), IdentityError> {
    let found = tls::cluster_of_ca(ca_pem)?;
    for der in tls::certificates(ca_pem, CA)? {
        let ca = tls::parse(&der)?;
        UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, &*ca.public_key().subject_public_key.data)
            .verify(ca.tbs_certificate.as_ref(), &ca.signature_value.data)
            .map_err(|_| IdentityError::certificate(CA, "its signature is invalid"))?;
    }
    if found != cluster_id {
        let reason = format!("it belongs to cluster {found}, but identity.json names cluster {cluster_id}");
        return Err(IdentityError::certificate(CA, reason));
    }
    tls::roots(ca_pem).map(drop)
}

/// Checks that a CA in the bundle has issued the certificate to the node `identity`.
pub(crate) fn verify_node(credentials: &Credentials, ca_pem: &str, identity: &Identity) -> Result<(), IdentityError> {
    let Identity { cluster_id, role, node_id, .. } = identity;
    let certificate = CertificateDer::from(credentials.certificate_der());
    if tls::peer_of(&certificate).ok() != Some(Peer::node(cluster_id, *role, node_id)) {
        let reason = format!("it was not issued to {role} node {node_id}, which identity.json names");
        return Err(IdentityError::certificate(NODE, reason));
    }
    if tls::verify_issuer(ca_pem, &certificate).is_ok() {
        return Ok(());
    }
    // A data node has intact files of different CAs if a rotation skipped it, or if it crashed while rejoining. It must start to rejoin.
    if *role == NodeRole::Data && has_other_issuer(&tls::parse(&certificate)?, ca_pem)? {
        warn!(
            "node.pem is from a CA that is not in ca.pem; create a token with `sluice cluster token create --role \
             data`, and restart the node with --join-token-file and the same --data-dir"
        );
        return Ok(());
    }
    Err(IdentityError::certificate(NODE, "it has no valid signature from a CA in ca.pem"))
}

/// Returns whether the certificate names an earlier or later CA of the cluster. Both the issuer's name and its key ID must be missing
/// from the bundle, because damage can change either.
fn has_other_issuer(certificate: &X509Certificate<'_>, ca_pem: &str) -> Result<bool, IdentityError> {
    let issuer_key = certificate.iter_extensions().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(authority) => authority.key_identifier.as_ref(),
        _ => None,
    });
    let Some(issuer_key) = issuer_key else { return Ok(false) };
    for der in tls::certificates(ca_pem, CA)? {
        let ca = tls::parse(&der)?;
        let has_key = ca.iter_extensions().any(|extension| {
            matches!(extension.parsed_extension(), ParsedExtension::SubjectKeyIdentifier(key) if key.0 == issuer_key.0)
        });
        if has_key || ca.subject().as_raw() == certificate.issuer().as_raw() {
            return Ok(false);
        }
    }
    Ok(true)
}
