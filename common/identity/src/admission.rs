//! Certificates in the admission check, with which a disconnected data node finds out whether its cluster rejects it.
//!
//! The node must verify the control node even if it has missed a rotation of the CA. Each CA therefore signs a *cross-certificate* for its
//! successor. Control nodes present these only on request, and only this check requests them: a retired CA may have been stolen, so it must
//! not vouch for a source of configuration.

use std::time::{SystemTime, UNIX_EPOCH};

use rustls_pki_types::{CertificateDer, UnixTime};
use sluice_proto::raft::ClusterRow;

use crate::{IdentityError, NodeRole, tls};

/// The ALPN name that a client offers, in addition to `h2`, to request the cross-certificates. It is never negotiated.
pub(crate) const CROSS_CERTIFICATES_ALPN: &[u8] = b"sluice-cross-certificates";

/// The reason that a certificate from this cluster fails the TLS handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CertificateError {
    /// The validity period has ended.
    #[error("its certificate has expired")]
    Expired,
    /// The validity period has not begun.
    #[error("its certificate is not valid yet")]
    NotValidYet,
    /// The cluster no longer trusts the issuer.
    #[error("its certificate is from a retired CA")]
    RetiredCa,
}

/// A certificate that a current or earlier CA of the cluster has issued to a data node.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DataNodeCertificate {
    /// The node's ID.
    pub node_id: String,
    /// The reason that control nodes reject the certificate, if they do.
    pub error: Option<CertificateError>,
}

impl DataNodeCertificate {
    /// Evaluates the certificate `der` as a TLS handshake would at `now`.
    ///
    /// # Errors
    /// `Certificate` if it was never valid for a data node of `cluster`.
    pub fn evaluate(der: &[u8], cluster: &ClusterRow, now: SystemTime) -> Result<Self, IdentityError> {
        let certificate = CertificateDer::from(der);
        let node_id = tls::node_of(&certificate, NodeRole::Data, &cluster.cluster_id)?;
        let now = UnixTime::since_unix_epoch(now.duration_since(UNIX_EPOCH).unwrap_or_default());
        if tls::verify(&cluster.ca_certificate_pem, &certificate, now).is_ok() {
            return Ok(Self { node_id, error: None });
        }
        if let Err(error) = tls::verify_issuer(&cluster.ca_certificate_pem, &certificate) {
            let rotation = cluster.ca_rotation.as_ref().ok_or(error)?;
            tls::verify_issuer(&rotation.old_ca_pems.concat(), &certificate)?;
            return Ok(Self { node_id, error: Some(CertificateError::RetiredCa) });
        }
        let not_before = tls::parse(der)?.validity().not_before.timestamp();
        let is_early = u64::try_from(not_before).is_ok_and(|start| now.as_secs() < start);
        let error = if is_early { CertificateError::NotValidYet } else { CertificateError::Expired };
        Ok(Self { node_id, error: Some(error) })
    }
}
