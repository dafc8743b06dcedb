//! What server and client certificates share: reading their PEM and reporting its problems.

use sluice_model::certificate::is_sealed;
use sluice_proto::model::Diagnostic;
use sluice_x509::{Input, PemError, has_private_key};

use crate::error::{Refused, fault};

/// The JSON fields in which a kind of document has its certificate and its chain.
#[derive(Clone, Copy)]
pub(super) struct PemFields {
    pub(super) certificate: &'static str,
    pub(super) chain: &'static str,
}

impl PemFields {
    pub(super) fn error(self, problem: PemError) -> Refused {
        Refused::faults(vec![self.diagnostic(problem)])
    }

    pub(super) fn warning(self, problem: PemError) -> Diagnostic {
        Diagnostic { severity: "warning".to_owned(), ..self.diagnostic(problem) }
    }

    fn diagnostic(self, problem: PemError) -> Diagnostic {
        let at = match problem.input {
            Input::Certificate => self.certificate,
            Input::Chain => self.chain,
            Input::PrivateKey => "privateKey",
            Input::RevocationLists => "revocationLists",
        };
        fault(problem.code, at, problem.message, problem.hint)
    }
}

/// Returns the key to verify `certificate` with: the given one, else the one in `certificate` (as empty text), else the stored
/// one. `open` decrypts a sealed key.
pub(super) fn plain_key(
    certificate: &str,
    given: Option<&String>,
    stored: Option<&String>,
    open: impl FnOnce(String) -> Option<String>,
) -> Result<String, Refused> {
    let given = given.filter(|key| !key.is_empty());
    let key = given.or(stored.filter(|_| !has_private_key(certificate))).cloned().unwrap_or_default();
    if !is_sealed(&key) {
        return Ok(key);
    }
    open(key).ok_or_else(|| {
        let message = "cannot decrypt the private key: it was copied from another cluster or another setting";
        Refused::faults(vec![fault("sealed-elsewhere", "privateKey", message, "provide the key as PEM")])
    })
}

/// Treats empty text as absent.
pub(super) fn non_empty(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}
