//! The error type of this crate.

/// The input that an error or warning concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input {
    /// The certificate, or the certificates of a trust store.
    Certificate,
    /// The intermediate certificates.
    Chain,
    /// The private key.
    PrivateKey,
    /// The revocation lists of a trust store.
    RevocationLists,
}

/// A problem with PEM input, and how to fix it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct PemError {
    /// The input that has the problem.
    pub input: Input,
    /// A stable diagnostic code.
    pub code: &'static str,
    /// The problem.
    pub message: String,
    /// The fix.
    pub hint: &'static str,
}

impl PemError {
    pub(crate) fn new(input: Input, code: &'static str, message: impl Into<String>, hint: &'static str) -> Self {
        Self { input, code, message: message.into(), hint }
    }
}
