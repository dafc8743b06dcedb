//! Reads the PEM of server and client certificates, and reports its problems.

use sluice_model::{CredentialKey, certificate::is_sealed, owner::OwnerId};
use sluice_proto::model::Diagnostic;
use sluice_x509::{Input, KeyPairPem, PemError, Purpose, has_private_key};

use crate::{
    StateView,
    error::{AdminError, fault},
};

/// The JSON fields in which a kind of document has its certificate and its chain.
#[derive(Clone, Copy)]
pub(super) struct PemFields {
    pub(super) certificate: &'static str,
    pub(super) chain: &'static str,
}

/// The PEM text of a certificate, its chain and its private key.
#[derive(Clone, Copy)]
pub(super) struct Material<'a> {
    pub(super) certificate: &'a str,
    /// The certificate chain. In an update, an empty string removes the stored chain.
    pub(super) chain: Option<&'a str>,
    pub(super) private_key: Option<&'a str>,
}

impl PemFields {
    pub(super) fn error(self, problem: PemError) -> AdminError {
        AdminError::faults(vec![self.diagnostic(problem)])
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

    /// Parses a certificate and checks it against its private key. An omitted key defaults to the stored one, as does an omitted chain if
    /// it still matches. `open` decrypts an encrypted key.
    pub(super) fn key_pair(
        self,
        (given, stored): (Material<'_>, Material<'_>),
        purpose: Purpose,
        now: i64,
        open: impl FnOnce(String) -> Option<String>,
    ) -> Result<KeyPairPem, AdminError> {
        let key = given.private_key.filter(|key| !key.is_empty());
        let key = key.or(stored.private_key.filter(|_| !has_private_key(given.certificate)));
        let private_key = plain_key(key.unwrap_or_default(), open)?;
        let parse = |chain: &str| KeyPairPem::parse(given.certificate, chain, &private_key, purpose);
        let pair = parse(given.chain.unwrap_or_default()).map_err(|mut problem| {
            if problem.code == "key-mismatch" && key.is_some() && key == stored.private_key {
                problem.message = format!("no new key was given, so the stored key was used, but {}", problem.message);
                problem.hint = "also provide the private key of the new certificate";
            }
            self.error(problem)
        })?;
        let stored_chain = stored.chain.filter(|_| given.chain.is_none() && pair.chain.is_empty());
        let is_usable = |pair: &KeyPairPem| pair.certificate == stored.certificate || pair.check_validity(now).is_ok();
        Ok(stored_chain.and_then(|chain| parse(chain).ok()).filter(is_usable).unwrap_or(pair))
    }
}

/// Binds `key` to the owner of the object that is planned on `view`.
pub(super) fn for_owner(key: CredentialKey, view: &StateView) -> CredentialKey {
    let team_id = view.scope_owner().team().map(|team| view.team_id(team));
    key.for_team(team_id.as_ref().map(OwnerId::as_str))
}

/// Limits `open` to private keys that were sealed for the caller's team or equal the `stored` one. An opened key is sealed again for the
/// team, so the later check of the planned rows cannot detect a copied one.
pub(super) fn within_team(
    view: &StateView,
    key: &CredentialKey,
    stored: Option<String>,
    open: impl Fn(String) -> Option<String>,
) -> impl FnOnce(String) -> Option<String> {
    let team_id = view.team().map(|team| view.team_id(team).to_string());
    move |sealed: String| {
        let is_own = team_id.is_none() || key.sealing_team(&sealed) == team_id;
        let opened = open(sealed);
        if is_own || opened == stored.and_then(open) { opened } else { None }
    }
}

fn plain_key(key: &str, open: impl FnOnce(String) -> Option<String>) -> Result<String, AdminError> {
    if !is_sealed(key) {
        return Ok(key.to_owned());
    }
    open(key.to_owned()).ok_or_else(|| {
        let message = "cannot decrypt the private key: it was copied from another cluster, team or setting";
        AdminError::faults(vec![fault("sealed-elsewhere", "privateKey", message, "provide the key as PEM")])
    })
}

/// Treats empty text as absent.
pub(super) fn non_empty(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}
