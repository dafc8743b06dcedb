//! Obtains and renews certificates with ACME (RFC 8555), and exports the expiry of all stored certificates.
//!
//! Only the leader contacts a certificate authority. It commits each step to the certificate's row before the authority can
//! act on it, so a new leader continues the same order with the same keys. Data nodes read the challenges from that row.

mod account;
mod attempt;
mod backoff;
mod error;
mod expiry;
mod local_authority;
mod manager;
mod order;
mod renewal_info;
mod signer;
mod store;
mod transport;

pub use expiry::ExpiryMetrics;
pub use manager::AcmeManager;
