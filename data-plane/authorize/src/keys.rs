//! Public keys of an issuer: a JSON Web Key Set (RFC 7517).

use std::rc::Rc;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::signature::{RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents};
use serde::Deserialize;
use sluice_model::limits;

/// The RSA signing keys of an issuer.
#[derive(Debug, Default)]
pub struct Keys(Vec<Rc<Key>>);

/// A public key of RSA.
#[derive(Debug)]
pub struct Key {
    id: Option<Box<str>>,
    /// Whether the issuer allows RS256 for it or names no algorithm.
    is_rs256: bool,
    modulus: Vec<u8>,
    exponent: Vec<u8>,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<WebKey>,
}

#[derive(Deserialize)]
struct WebKey {
    kty: String,
    kid: Option<Box<str>>,
    #[serde(rename = "use")]
    purpose: Option<String>,
    alg: Option<String>,
    n: Option<String>,
    e: Option<String>,
}

impl Keys {
    /// Reads a key set; what cannot have signed a token is left out. `None` for what is no key set.
    pub fn read(text: &[u8]) -> Option<Self> {
        let set: KeySet = serde_json::from_slice(text).ok()?;
        let keys = set.keys.into_iter().take(limits::ISSUER_KEYS_MAX).filter_map(|key| {
            let is_for_signatures = key.kty == "RSA" && key.purpose.is_none_or(|purpose| purpose == "sig");
            let (modulus, exponent) = (number(&key.n?)?, number(&key.e?)?);
            let is_rs256 = key.alg.is_none_or(|algorithm| algorithm == "RS256");
            is_for_signatures.then(|| Rc::new(Key { id: key.kid, is_rs256, modulus, exponent }))
        });
        Some(Self(keys.collect()))
    }

    /// Returns the key with this ID. If the ID is empty or the key has none, returns the issuer's only RS256 key: OpenID Connect Core
    /// 1.0, section 10.1, requires `kid` only when there are several.
    pub fn find(&self, id: &str) -> Option<Rc<Key>> {
        if let Some(key) = self.0.iter().rfind(|key| key.id.as_deref() == Some(id)) {
            return Some(Rc::clone(key));
        }
        let mut candidates = self.0.iter().filter(|key| key.is_rs256);
        let only = candidates.next().filter(|_| candidates.next().is_none())?;
        (id.is_empty() || only.id.is_none()).then(|| Rc::clone(only))
    }
}

impl Key {
    pub(crate) fn has_signed(&self, text: &[u8], signature: &[u8]) -> bool {
        let key = RsaPublicKeyComponents { n: &self.modulus, e: &self.exponent };
        key.verify(&RSA_PKCS1_2048_8192_SHA256, text, signature).is_ok()
    }
}

/// A number without zeros before it, as ring wants it; some issuers write one.
fn number(text: &str) -> Option<Vec<u8>> {
    let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
    let start = bytes.iter().position(|byte| *byte != 0)?;
    Some(bytes[start..].to_vec())
}
