//! The CA certificates that a cluster trusts, as one PEM file.
//!
//! The first certificate issues the certificates of nodes. A comment before it holds a version, so that a control node that is behind
//! cannot make a node trust a retired CA again. PEM parsers ignore the comment (RFC 7468, section 2).

const HEADER: &str = "# Sluice CA bundle, version ";

/// Joins PEM-encoded certificates to a bundle.
pub fn encode(version: u32, certificates: &[&str]) -> String {
    format!("{HEADER}{version}\n{}", certificates.concat())
}

/// Returns the version of a bundle, or 0 for the certificate of a CA that was never rotated.
pub fn version(pem: &str) -> u32 {
    pem.strip_prefix(HEADER).and_then(|rest| rest.lines().next()?.parse().ok()).unwrap_or(0)
}
