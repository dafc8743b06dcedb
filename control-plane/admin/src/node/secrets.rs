//! Generates, seals and hashes API key values, and opens the key that seals backend credentials.
//!
//! A value leaves this module only sealed, hashed, or in the response to a caller that may see it.

use std::sync::{Arc, OnceLock};

use rand::RngExt as _;
use sluice_identity::{Authority, IdentityError, Keyring, Sealer};
use sluice_model::{
    CredentialKey, credential,
    owner::OwnerId,
    part::{LookupHash, lookup_hash},
};
use sluice_plan::{
    StateView,
    error::{AdminError, Reason},
    secrets::Secrets,
};
use sluice_proto::raft::{ClusterRow, Table};
use sluice_x509::{KeyPairPem, PemError};

/// Length of a generated API key value, as in AWS. Gives 238 random bits.
const VALUE_CHARS: usize = 40;
const ALPHABET: &[u8; 62] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

/// Encrypts, decrypts and hashes API key values. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct ClusterSecrets {
    keys: Keyring,
    /// The decrypted lookup key, cached because it never changes.
    lookup_key: Arc<OnceLock<LookupKey>>,
}

#[derive(Clone, Copy)]
struct LookupKey([u8; 32]);

impl std::fmt::Debug for LookupKey {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("***")
    }
}

impl ClusterSecrets {
    pub(crate) fn new(keys: Keyring) -> Self {
        Self { keys, lookup_key: Arc::default() }
    }

    /// The cluster keys that this node holds.
    pub(crate) fn keys(&self) -> &Keyring {
        &self.keys
    }

    /// Decrypts the cluster's newest CA. During a rotation, operators can thus replace their certificates before the old CA is retired.
    ///
    /// # Errors
    /// As [`ClusterSecrets::node_authority`].
    pub(crate) fn authority(&self, cluster: &ClusterRow) -> Result<Authority, AdminError> {
        match cluster.ca_rotation.as_ref().filter(|rotation| !rotation.sealed_new_ca_key.is_empty()) {
            Some(new) => Authority::unseal(&self.keys, &new.new_ca_pem, &new.sealed_new_ca_key).map_err(unavailable),
            None => self.node_authority(cluster),
        }
    }

    /// Decrypts the CA that signs the certificates of nodes.
    ///
    /// # Errors
    /// `Unavailable` if this node lacks the matching cluster key.
    pub(crate) fn node_authority(&self, cluster: &ClusterRow) -> Result<Authority, AdminError> {
        Authority::unseal(&self.keys, &cluster.ca_certificate_pem, &cluster.sealed_ca_key).map_err(unavailable)
    }

    /// Returns the key that encrypts the secrets of management-only access keys. Restoring another cluster's backup does not change it.
    ///
    /// # Errors
    /// As [`ClusterSecrets::credentials`].
    pub(crate) fn grant_key(&self, view: &StateView) -> Result<CredentialKey, AdminError> {
        self.credential_key(view, None)
    }

    fn credential_key(&self, view: &StateView, row: Option<&[u8]>) -> Result<CredentialKey, AdminError> {
        let sealed = view.cluster().unwrap_or_default().sealed_credential_keys;
        let rotated = self.keys.open_credential_keys(&sealed).map_err(unavailable)?;
        Ok(CredentialKey::with_rotations(self.lookup_key_in(view)?, rotated.expose(), row))
    }

    /// Hashes a request to detect reuse of its ID. The hash is stored in the log and the state, so it is keyed with the cluster's lookup
    /// key to prevent offline guessing of passwords in the request.
    ///
    /// INVARIANT: the hash is the same on every node and in every release, because a retry may reach any node.
    ///
    /// # Errors
    /// See [`ClusterSecrets::credentials`].
    pub(crate) fn request_hash(&self, view: &StateView, request: &[u8]) -> Result<[u8; 32], AdminError> {
        let key = blake3::derive_key("sluice requests of callers v1", self.lookup_key_in(view)?);
        Ok(*blake3::keyed_hash(&key, request).as_bytes())
    }

    fn lookup_key_in(&self, view: &StateView) -> Result<&[u8; 32], AdminError> {
        if let Some(key) = self.lookup_key.get() {
            return Ok(&key.0);
        }
        let unfounded =
            "this control node has not received the cluster's configuration yet; retry when it has caught up";
        let cluster = view.cluster().ok_or_else(|| AdminError::new(Reason::Unavailable, unfounded))?;
        self.lookup_key(&cluster.sealed_lookup_key)
    }

    fn lookup_key(&self, sealed: &str) -> Result<&[u8; 32], AdminError> {
        if let Some(key) = self.lookup_key.get() {
            return Ok(&key.0);
        }
        let opened = LookupKey(self.keys.open_lookup_key(sealed).map_err(unavailable)?);
        Ok(&self.lookup_key.get_or_init(|| opened).0)
    }
}

impl Secrets for ClusterSecrets {
    fn generate_value(&self) -> String {
        // The thread's generator is a CSPRNG seeded by the system.
        let mut random = rand::rng();
        (0..VALUE_CHARS).map(|_| char::from(ALPHABET[random.random_range(0..ALPHABET.len())])).collect()
    }

    fn seal(&self, cluster_key_id: &str, id: &str, value: &str) -> Result<String, AdminError> {
        let sealer = Sealer::under(&self.keys, cluster_key_id).map_err(unavailable)?;
        sealer.seal(&sealing_context(id), value.as_bytes()).map_err(unavailable)
    }

    fn open(&self, id: &str, sealed: &str) -> Result<String, AdminError> {
        let opened = self.keys.open(&sealing_context(id), sealed).map_err(unavailable)?;
        String::from_utf8(opened.expose().clone()).map_err(|_| {
            AdminError::new(Reason::Unavailable, "an encrypted value is not valid UTF-8; restore it from a backup")
        })
    }

    fn hash(&self, sealed_lookup_key: &str, value: &str) -> Result<LookupHash, AdminError> {
        Ok(lookup_hash(self.lookup_key(sealed_lookup_key)?, value))
    }

    fn credentials(&self, view: &StateView) -> Result<CredentialKey, AdminError> {
        let row = view.get(Table::Setting, &[credential::KEY_ROW]);
        let team_id = view.team().map(|team| view.team_id(team));
        Ok(self
            .credential_key(view, row.as_ref().map(|row| &*row.bytes))?
            .for_team(team_id.as_ref().map(OwnerId::as_str)))
    }

    fn generate_client_certificate(&self, common_name: &str, now: i64) -> Result<KeyPairPem, PemError> {
        KeyPairPem::generate_client(common_name, now)
    }
}

fn sealing_context(id: &str) -> String {
    format!("api-key/{id}")
}

pub(crate) fn unavailable(failure: IdentityError) -> AdminError {
    AdminError::new(Reason::Unavailable, failure.to_string())
}

#[cfg(test)]
mod tests {
    use sluice_identity::ClusterKey;
    use sluice_state::{MemoryTables, View};

    use super::*;

    #[test]
    fn a_value_has_forty_letters_and_digits_and_opens_only_in_its_own_row() {
        let secrets = ClusterSecrets::new(Keyring::of(vec![ClusterKey::generate().unwrap()]));
        let value = secrets.generate_value();
        assert_eq!(value.len(), VALUE_CHARS);
        assert!(value.bytes().all(|byte| byte.is_ascii_alphanumeric()));
        assert_ne!(value, secrets.generate_value());
        let sealed = secrets.seal("k1", "a1", &value).unwrap();
        assert_eq!(secrets.open("a1", &sealed).unwrap(), value);
        assert!(secrets.open("a2", &sealed).is_err());
    }

    #[test]
    fn a_request_has_the_same_hash_in_every_release_and_none_without_the_lookup_key() {
        let secrets = ClusterSecrets::new(Keyring::of(vec![ClusterKey::generate().unwrap()]));
        let view = View(MemoryTables::default());
        assert_eq!(secrets.request_hash(&view, b"a request").unwrap_err().reason, Reason::Unavailable);
        secrets.lookup_key.set(LookupKey([7; 32])).unwrap();
        let hash = secrets.request_hash(&view, b"a request").unwrap();
        assert_eq!(hex::encode(hash), "5b6f83a4c0b92324ea63125e222ca99581b2c9cd5b2ee4b944a2892fa1a84e2a");
    }
}
