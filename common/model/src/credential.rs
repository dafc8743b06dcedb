//! Credentials of backends: constants of an integration, and the secrets of AWS's access keys, that no file, log, backup or
//! answer shows.
//!
//! The leader seals them before a method becomes a row; who compiles the method opens them. Promise: under one key a constant
//! is always sealed the same, so that digests stay, and what was read can be applied again; what was changed does not open.
//! Who reads rows learns how long a credential is, and which are equal. The key follows from the cluster's lookup key, which
//! data nodes are told. A configuration that is restored into another cluster brings its key along, as a row that only a
//! holder of that cluster's lookup key can read: what is sealed in it, and in files that were made of it, goes on to open.
//! Absent: addresses of backends and variables of stages, which stay as they are written.

mod route;

use std::fmt;

use aes_gcm_siv::{
    Aes256GcmSiv, KeyInit as _, Nonce,
    aead::{Aead as _, Payload},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use sluice_proto::model::{Credential, Method};

pub use self::route::{has_readable_mapping, is_secret_mapping};
use crate::{
    Diagnostic, Diagnostics,
    check::{
        expression::{Source, target},
        integration::aggregation::{all_parameters, all_parameters_mut, parameter_path},
    },
};

/// The key of the row of `Table::Setting` that holds the key of a configuration from another cluster.
pub const KEY_ROW: &str = "credential-key";

/// What the name of a header, a query parameter or a path variable has in it when what is set there is a credential, in lower
/// case: Authorization, Proxy-Authorization, Cookie, X-Api-Key, `access_token` and their like. One word too many hides a
/// harmless text from who reads the API; one too few shows a password.
pub const WORDS: [&str; 7] = ["auth", "cookie", "credential", "key", "password", "secret", "token"];

/// What a sealed constant begins with; what follows is base64.
const SEALED: &str = "sealed:";
/// What the cipher is told that it seals: the one never opens as the other.
const CONSTANT: &[u8] = b"constant";
const SECRET: &[u8] = b"secret of an access key";
/// Backends are shown it: what is sealed as anything else must not open here.
const SESSION_TOKEN: &[u8] = b"session token of an access key";
const KEY: &[u8] = b"key";

/// Seals and opens the credentials of one configuration.
#[derive(Clone, PartialEq, Eq)]
pub struct CredentialKey([u8; 32]);

impl fmt::Debug for CredentialKey {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("***")
    }
}

impl CredentialKey {
    /// The key of a cluster's configuration: the one that `row` ([`KEY_ROW`]) holds, where there is one.
    pub fn of(lookup_key: &[u8; 32], row: Option<&[u8]>) -> Self {
        let own = Self(blake3::derive_key("sluice credentials of backends v1", lookup_key));
        let brought = row.and_then(|row| own.open_bytes(KEY, row)?.try_into().ok());
        brought.map_or(own, Self)
    }

    /// The row with which the configuration keeps this key in the cluster of `lookup_key`.
    pub fn to_row(&self, lookup_key: &[u8; 32]) -> Vec<u8> {
        Self::of(lookup_key, None).seal_bytes(KEY, &self.0)
    }

    /// Seals the credentials of a method, but those that are sealed.
    ///
    /// Returns an error for each that is sealed with another key.
    pub fn seal(&self, method: &mut Method) -> Diagnostics {
        let mut problems = Diagnostics::new();
        for (call, name, value) in parameters(method) {
            match Source::parse(value) {
                Some(Source::Static(text)) if is_credential(name) => {
                    *value = self.seal_text(CONSTANT, text);
                }
                Some(Source::Sealed(sealed)) if self.open_text(CONSTANT, sealed).is_none() => {
                    problems.push(unopened(call, name));
                }
                Some(_) | None => {}
            }
        }
        problems
    }

    /// Puts the credentials of a method into it as they are.
    ///
    /// Returns an error for each that does not open.
    pub fn open(&self, method: &mut Method) -> Diagnostics {
        let mut problems = Diagnostics::new();
        for (call, name, value) in parameters(method) {
            let Some(Source::Sealed(sealed)) = Source::parse(value) else { continue };
            match self.open_text(CONSTANT, sealed) {
                Some(text) => *value = format!("'{text}'"),
                None => problems.push(unopened(call, name)),
            }
        }
        problems
    }

    /// Seals the secrets of an access key, but those that are sealed.
    ///
    /// Returns an error for each that is sealed with another key.
    pub fn seal_secrets(&self, credential: &mut Credential) -> Diagnostics {
        let mut problems = Diagnostics::new();
        for (at, what, value) in secrets(credential) {
            self.seal_secret((at, what), value, &mut problems);
        }
        problems
    }

    /// The credential with its secrets as they are; `None` where one does not open.
    pub fn with_open_secrets(&self, mut credential: Credential) -> Option<Credential> {
        for (_, what, value) in secrets(&mut credential) {
            *value = self.open_secret(what, value)?;
        }
        Some(credential)
    }

    /// Seals a secret as `what` it is, if it is not; one of another key, or that is something else, is a problem `at` its field.
    pub(crate) fn seal_secret(
        &self,
        (at, what): (&'static str, &[u8]),
        value: &mut String,
        problems: &mut Diagnostics,
    ) {
        match sealed_text(value) {
            None => *value = self.seal_text(what, value),
            Some(sealed) if self.open_text(what, sealed).is_none() => {
                let message = "cannot decrypt the secret: it was copied from another cluster or another setting; \
                 specify it in plain text";
                problems
                    .push(Diagnostic::error("sealed-elsewhere", at, message).hint("provide the secret in plain text"));
            }
            Some(_) => {}
        }
    }

    pub(crate) fn open_secret(&self, what: &[u8], value: &str) -> Option<String> {
        self.open_text(what, sealed_text(value)?)
    }

    pub(crate) fn seal_text(&self, what: &[u8], text: &str) -> String {
        format!("{SEALED}{}", STANDARD.encode(self.seal_bytes(what, text.as_bytes())))
    }

    fn open_text(&self, what: &[u8], sealed: &str) -> Option<String> {
        String::from_utf8(self.open_bytes(what, &STANDARD.decode(sealed).ok()?)?).ok()
    }

    pub(crate) fn seal_bytes(&self, what: &[u8], bytes: &[u8]) -> Vec<u8> {
        let sealed = self.cipher().encrypt(&Nonce::default(), Payload { msg: bytes, aad: what });
        sealed.expect("documents are far below the 64 GiB that AES-GCM-SIV seals at once")
    }

    pub(crate) fn open_bytes(&self, what: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        self.cipher().decrypt(&Nonce::default(), Payload { msg: sealed, aad: what }).ok()
    }

    /// Made for each use. With one nonce for all it seals equal texts equally, and gives away nothing else (RFC 8452).
    fn cipher(&self) -> Aes256GcmSiv {
        Aes256GcmSiv::new(&self.0.into())
    }
}

/// Whether a constant that is set there, such as `integration.request.header.Authorization`, is a credential.
pub fn is_credential(parameter: &str) -> bool {
    target(parameter, "integration.request").is_some_and(|(_, name)| is_credential_name(name))
}

/// Whether a header, a query parameter or a path variable of this name holds a credential.
pub fn is_credential_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    WORDS.iter().any(|word| name.contains(word))
}

/// Whether a method holds a credential that anyone can read: then it may not become a row.
pub fn is_readable(method: &Method) -> bool {
    let integrations = method.method_integration.iter();
    let mut parameters = integrations.flat_map(|one| all_parameters(&one.request_parameters, one.aggregation.as_ref()));
    parameters.any(|(_, name, value)| value.starts_with('\'') && is_credential(name))
}

/// Whether a credential has a secret that anyone can read: then it may not become a row.
pub fn has_readable_secret(credential: &Credential) -> bool {
    let secrets = [&credential.secret_access_key, &credential.session_token];
    secrets.into_iter().flatten().any(|value| sealed_text(value).is_none())
}

/// The text of a sealed constant; `None` when it is none.
pub(crate) fn sealed_text(value: &str) -> Option<&str> {
    value.strip_prefix(SEALED).filter(|text| STANDARD.decode(text).is_ok_and(|bytes| !bytes.is_empty()))
}

fn parameters(method: &mut Method) -> impl Iterator<Item = (Option<usize>, &String, &mut String)> {
    let integrations = method.method_integration.iter_mut();
    integrations.flat_map(|one| all_parameters_mut(&mut one.request_parameters, one.aggregation.as_mut()))
}

/// The secrets of an access key, by the names of their fields, and what they are sealed as.
fn secrets(credential: &mut Credential) -> impl Iterator<Item = (&'static str, &'static [u8], &mut String)> {
    let secrets = [
        ("secretAccessKey", SECRET, &mut credential.secret_access_key),
        ("sessionToken", SESSION_TOKEN, &mut credential.session_token),
    ];
    secrets.into_iter().filter_map(|(at, what, value)| Some((at, what, value.as_mut()?)))
}

fn unopened(call: Option<usize>, parameter: &str) -> Diagnostic {
    let at = format!("methodIntegration.{}", parameter_path(call, parameter));
    let message = "cannot decrypt the value: it was not encrypted by this cluster";
    Diagnostic::error("sealed-elsewhere", at, message).hint("provide the credential in plain text, in quotes: 'TEXT'")
}

#[cfg(test)]
mod tests {
    use sluice_proto::model::Integration;

    use super::*;

    const AUTHORIZATION: &str = "integration.request.header.Authorization";

    fn method(parameters: &[(&str, &str)]) -> Method {
        let request_parameters = parameters.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        let integration = Integration { request_parameters, ..Integration::default() };
        Method { method_integration: Some(integration), ..Method::default() }
    }

    fn value(method: &Method, name: &str) -> String {
        method.method_integration.as_ref().unwrap().request_parameters[name].clone()
    }

    fn sealed(key: &CredentialKey, text: &str) -> String {
        let mut method = method(&[(AUTHORIZATION, text)]);
        assert!(key.seal(&mut method).is_empty());
        value(&method, AUTHORIZATION)
    }

    #[test]
    fn a_constant_is_a_credential_by_the_name_of_what_it_sets() {
        for name in [
            "header.Authorization",
            "header.Proxy-Authorization",
            "header.cookie",
            "header.X-Api-Key",
            "querystring.access_token",
            "querystring.client_SECRET",
            "path.token",
        ] {
            assert!(is_credential(&format!("integration.request.{name}")), "{name}");
        }
        for name in ["header.Accept", "querystring.page", "header.", "body.token"] {
            assert!(!is_credential(&format!("integration.request.{name}")), "{name}");
        }
    }

    #[test]
    fn only_constants_that_are_credentials_are_sealed_and_they_open_as_they_were() {
        let key = CredentialKey::of(&[1; 32], None);
        let plain = method(&[
            (AUTHORIZATION, "'Bearer it's me'"),
            ("integration.request.header.Accept", "'text/plain'"),
            ("integration.request.header.X-Token", "method.request.header.X-Token"),
            ("integration.request.querystring.key", "''"),
        ]);
        let mut method = plain.clone();
        assert!(is_readable(&method));
        assert!(key.seal(&mut method).is_empty());
        assert!(!is_readable(&method));
        let changed = |name: &str| value(&method, name) != value(&plain, name);
        assert!(changed(AUTHORIZATION) && changed("integration.request.querystring.key"));
        assert!(!changed("integration.request.header.Accept") && !changed("integration.request.header.X-Token"));
        let once = method.clone();
        assert!(key.seal(&mut method).is_empty());
        assert_eq!(method, once, "what is sealed stays");
        assert!(key.open(&mut method).is_empty());
        assert_eq!(method, plain);
    }

    #[test]
    fn equal_constants_are_sealed_equally_and_under_one_key_only() {
        let (key, other) = (CredentialKey::of(&[1; 32], None), CredentialKey::of(&[2; 32], None));
        assert_eq!(sealed(&key, "'a'"), sealed(&key, "'a'"));
        assert_ne!(sealed(&key, "'a'"), sealed(&key, "'b'"));
        let foreign = sealed(&other, "'a'");
        assert_ne!(sealed(&key, "'a'"), foreign);
        let mut method = method(&[(AUTHORIZATION, &foreign)]);
        for problems in [key.seal(&mut method.clone()), key.open(&mut method)] {
            let found = problems.iter().next().unwrap();
            assert_eq!(found.at, format!("methodIntegration.requestParameters[{AUTHORIZATION:?}]"));
        }
        assert_eq!(value(&method, AUTHORIZATION), foreign);
    }

    #[test]
    fn secrets_of_access_keys_are_sealed_and_are_no_constants() {
        let key = CredentialKey::of(&[1; 32], None);
        let (id, secret) = (Some("AKIDEXAMPLE".to_owned()), Some("wJalr/+KEY".to_owned()));
        let plain = Credential { access_key_id: id, secret_access_key: secret, ..Credential::default() };
        assert!(has_readable_secret(&plain));
        let mut credential = plain.clone();
        assert!(key.seal_secrets(&mut credential).is_empty());
        assert!(!has_readable_secret(&credential) && credential.access_key_id == plain.access_key_id);
        let once = credential.clone();
        assert!(key.seal_secrets(&mut credential).is_empty());
        assert_eq!(credential, once, "what is sealed stays");
        assert_eq!(key.with_open_secrets(credential.clone()), Some(plain));
        let other = CredentialKey::of(&[2; 32], None);
        assert_eq!(other.seal_secrets(&mut credential).iter().next().unwrap().at, "secretAccessKey");
        assert_eq!(other.with_open_secrets(credential.clone()), None);
        // Who may edit credentials and APIs cannot have it sent to a backend.
        let secret = credential.secret_access_key.clone();
        let mut thief = Credential { session_token: secret, ..Credential::default() };
        assert_eq!(key.seal_secrets(&mut thief).iter().next().unwrap().at, "sessionToken");
        assert_eq!(key.with_open_secrets(thief), None);
        let mut method = method(&[(AUTHORIZATION, credential.secret_access_key.as_deref().unwrap())]);
        assert!(key.seal(&mut method).has_errors());
    }

    #[test]
    fn a_changed_one_does_not_open() {
        let key = CredentialKey::of(&[1; 32], None);
        let mut bytes = STANDARD.decode(sealed_text(&sealed(&key, "'value'")).unwrap()).unwrap();
        for place in 0..bytes.len() {
            bytes[place] ^= 1;
            assert!(key.open_bytes(CONSTANT, &bytes).is_none(), "byte {place}");
            bytes[place] ^= 1;
        }
        assert_eq!(key.open_bytes(CONSTANT, &bytes).unwrap(), b"value");
    }

    #[test]
    fn a_configuration_keeps_its_key_in_another_cluster_and_in_the_next() {
        let first = CredentialKey::of(&[1; 32], None);
        let second = CredentialKey::of(&[2; 32], Some(&first.to_row(&[2; 32])));
        let third = CredentialKey::of(&[3; 32], Some(&second.to_row(&[3; 32])));
        assert_eq!((&second, &third), (&first, &first));
        let unread = CredentialKey::of(&[4; 32], Some(&first.to_row(&[2; 32])));
        assert_eq!(unread, CredentialKey::of(&[4; 32], None), "only who knows that cluster's lookup key can read it");
        assert_eq!(format!("{first:?}"), "***");
    }
}
