//! Reads and verifies the certificates, private keys and revocation lists that operators import.
//!
//! Times are Unix seconds and are passed as arguments. No error contains key material.

mod error;
mod info;
mod key_pair;
mod pem;
mod revocation;
#[cfg(test)]
mod tests;
mod trust;

pub use error::{Input, PemError};
pub use info::{CertificateInfo, describe};
pub use key_pair::{KeyPairPem, Purpose, certified_key};
pub use pem::{certificates, der_to_pem, has_private_key, is_pkcs7, revocation_lists};
pub use revocation::{RevocationListInfo, describe_revocation_lists};
pub use trust::{TrustBundle, incomplete_chains};

/// Returns the cryptography of every TLS connection. Pass it to rustls explicitly; no provider is installed globally.
pub fn crypto_provider() -> rustls::crypto::CryptoProvider {
    #[expect(deprecated, reason = "ring lacks post-quantum key exchange, but it is Sluice's only crypto library")]
    rustls::crypto::ring::default_provider()
}
