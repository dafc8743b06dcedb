//! Tokens that let a node join the cluster.
//!
//! A token contains the CA certificate, with which the node verifies the server, and a 256-bit secret, of which the cluster stores only the
//! hash. The secret is derived from the cluster key and the request ID, so a retry returns the same token even from a new leader.
//! `sluice-state` enforces single use, unless the token is reusable.

mod text;

use std::path::Path;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use sluice_proto::raft;

use self::text::Text;
use crate::{ClusterKey, IdentityError, NodeRole, Secret, files, token_hash, unused_token::TOKEN_ID_FILE};

/// The key derivation context for join tokens.
const CONTEXT: &str = "sluice join tokens v1";
const ID_BYTES: usize = 5;
const SECRET_BYTES: usize = 32;
const SECRET_PREFIX: &str = "slj_";
/// The start of a reusable token's secret. The cluster's record decides whether a token is reusable; this only informs its holder.
const REUSABLE_SECRET_PREFIX: &str = "sljr_";

/// A join token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinToken {
    /// The token's public ID.
    pub id: String,
    /// The role of the node that may join.
    pub role: NodeRole,
    /// The secret that the node presents when joining.
    pub secret: Secret<String>,
    /// The ID of the issuing cluster.
    pub cluster_id: String,
    /// PEM of the CA's certificate; absent in a cluster without certificates.
    pub ca_pem: Option<String>,
}

impl JoinToken {
    /// Derives a join token from the cluster key and the caller's request ID.
    ///
    /// The secret cannot be predicted without `key`. Each request ID must create only one token, which the state machine enforces.
    pub fn of_request(
        key: &ClusterKey,
        (actor, request_id): (&str, &[u8]),
        cluster_id: &str,
        role: NodeRole,
        ca_pem: Option<&str>,
    ) -> Self {
        // The length prefix makes the concatenation unambiguous.
        let input = [&(actor.len() as u64).to_le_bytes(), actor.as_bytes(), request_id].concat();
        let bytes: [u8; SECRET_BYTES + ID_BYTES] = key.derive(CONTEXT, &input);
        let (secret, id) = bytes.split_at(SECRET_BYTES);
        Self {
            id: hex::encode(id),
            role,
            secret: Secret::new(format!("{SECRET_PREFIX}{}", URL_SAFE_NO_PAD.encode(secret))),
            cluster_id: cluster_id.to_owned(),
            ca_pem: ca_pem.filter(|pem| !pem.is_empty()).map(str::to_owned),
        }
    }

    /// Marks a new token as reusable.
    #[must_use]
    pub fn into_reusable(self) -> Self {
        let secret = Secret::new(self.secret.expose().replacen(SECRET_PREFIX, REUSABLE_SECRET_PREFIX, 1));
        Self { secret, ..self }
    }

    /// Returns whether the token was created to admit any number of data nodes.
    pub fn is_reusable(&self) -> bool {
        self.secret.expose().starts_with(REUSABLE_SECRET_PREFIX)
    }

    /// Returns whether the node whose identity is in `directory` has used this token up.
    pub fn is_spent(&self, directory: &Path) -> bool {
        let used_token_id = files::read_if_exists(&directory.join(TOKEN_ID_FILE)).ok().flatten();
        !self.is_reusable() && used_token_id.as_ref() == Some(&self.id)
    }

    /// Returns the hash that the cluster stores instead of the secret.
    pub fn secret_hash(&self) -> blake3::Hash {
        token_hash(self.secret.expose())
    }

    /// Encodes the token as one line for `--join-token-file`.
    pub fn to_text(&self) -> Secret<String> {
        let text = Text {
            id: self.id.clone(),
            role: self.role.as_str().to_owned(),
            secret: self.secret.expose().clone(),
            cluster: self.cluster_id.clone(),
            ca: self.ca_pem.clone(),
        };
        Secret::new(text.write())
    }

    /// Parses the output of [`JoinToken::to_text`].
    ///
    /// # Errors
    /// `JoinToken` if the text is malformed.
    pub fn parse(text: &str) -> Result<Self, IdentityError> {
        let wrong = |reason: &str| IdentityError::JoinToken { reason: reason.to_owned() };
        let text = Text::read(text).map_err(wrong)?;
        let role = NodeRole::parse(&text.role).ok_or_else(|| wrong("its role is neither control nor data"))?;
        Ok(Self { id: text.id, role, secret: Secret::new(text.secret), cluster_id: text.cluster, ca_pem: text.ca })
    }
}

/// Why a join token is not accepted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JoinTokenError {
    /// The secret is wrong, or the cluster has no record of the token. It deletes those of used, revoked and expired ones.
    #[error(
        "the join token is not accepted: it has expired, was already used, was revoked or belongs to another cluster; \
         create one with `sluice cluster token create`"
    )]
    Unknown,
    /// The token has expired.
    #[error("the join token expired {ago_ms} ms ago; create a new one with `sluice cluster token create`")]
    Expired {
        /// Milliseconds since it expired.
        ago_ms: u64,
    },
    /// The token was issued for a different node role.
    #[error("the join token is for a {token} node, but the joining node is a {node} node")]
    Role {
        /// The role that the token allows.
        token: String,
        /// The joining node's role.
        node: String,
    },
}

/// Validates a presented join token against its stored record, which is `None` for an unknown ID.
///
/// # Errors
/// Returns the failed check. A wrong secret is indistinguishable from an unknown ID.
pub fn admit(
    stored: Option<&raft::JoinToken>,
    secret: &str,
    role: NodeRole,
    now_ms: u64,
) -> Result<(), JoinTokenError> {
    let presented_hash = token_hash(secret);
    let known =
        stored.filter(|stored| blake3::Hash::from_slice(&stored.secret_hash).is_ok_and(|hash| hash == presented_hash));
    let Some(stored) = known else { return Err(JoinTokenError::Unknown) };
    if stored.expires_ms <= now_ms {
        return Err(JoinTokenError::Expired { ago_ms: now_ms - stored.expires_ms });
    }
    if stored.role != role.as_str() {
        return Err(JoinTokenError::Role { token: stored.role.clone(), node: role.as_str().to_owned() });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(ca_pem: Option<&str>) -> JoinToken {
        JoinToken::of_request(&ClusterKey::generate().unwrap(), ("local", b"1"), "c1", NodeRole::Data, ca_pem)
    }

    #[test]
    fn a_token_is_deterministic_and_unique_per_key_and_request() {
        let key = ClusterKey::generate().unwrap();
        let other_key = ClusterKey::generate().unwrap();
        let derive = |key: &ClusterKey, request| JoinToken::of_request(key, request, "c1", NodeRole::Data, None);
        let token = derive(&key, ("local", b"request 1"));
        assert_eq!(derive(&key, ("local", b"request 1")), token);
        assert_eq!((token.id.len(), token.secret.expose().len()), (10, 47));
        for other in [
            derive(&key, ("local", b"request 2")),
            derive(&key, ("bootstrap", b"request 1")),
            derive(&key, ("localr", b"equest 1")),
            derive(&other_key, ("local", b"request 1")),
        ] {
            assert!(other.id != token.id && other.secret != token.secret);
        }
    }

    #[test]
    fn a_token_round_trips_through_text() {
        for ca_pem in [None, Some("-----BEGIN CERTIFICATE-----\n")] {
            let token = token(ca_pem);
            let text = token.to_text();
            assert_eq!(JoinToken::parse(&format!("  {}\n", text.expose())).unwrap(), token);
            assert!(!format!("{token:?}").contains(token.secret.expose().as_str()));
        }
    }

    #[test]
    fn a_malformed_token_error_explains_how_to_create_one() {
        let valid = token(None).to_text();
        let cut = &valid.expose()[..valid.expose().len() - 3];
        for text in ["", "slo_abc", "sluice-join-1.", "sluice-join-1.%%", cut] {
            let message = JoinToken::parse(text).unwrap_err().to_string();
            assert!(message.contains("sluice cluster token create"), "{message}");
        }
    }

    #[test]
    fn admission_checks_secret_expiry_and_role() {
        let token = token(None);
        let stored = raft::JoinToken {
            id: token.id.clone(),
            role: "data".into(),
            secret_hash: token.secret_hash().as_bytes().to_vec().into(),
            expires_ms: 1_000,
            ..Default::default()
        };
        let secret = token.secret.expose();
        assert_eq!(admit(Some(&stored), secret, NodeRole::Data, 999), Ok(()));
        assert_eq!(admit(Some(&stored), secret, NodeRole::Data, 1_000), Err(JoinTokenError::Expired { ago_ms: 0 }));
        assert_eq!(admit(Some(&stored), "other", NodeRole::Data, 0), Err(JoinTokenError::Unknown));
        assert_eq!(admit(None, secret, NodeRole::Data, 0), Err(JoinTokenError::Unknown));
        let refused = admit(Some(&stored), secret, NodeRole::Control, 0).unwrap_err();
        assert!(matches!(refused, JoinTokenError::Role { .. }), "{refused}");
    }
}
