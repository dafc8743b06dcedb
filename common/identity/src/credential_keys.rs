//! Stores the keys from rotations of the credential key, encrypted with the cluster key.

use sluice_model::CredentialKey;
use sluice_proto::raft::{ClusterRow, Reseal};

use crate::{IdentityError, Keyring, Sealer, Secret, bootstrap::CA_KEY_LOCATION, reseal_cluster, secret::random_bytes};

const LOCATION: &str = "credential-keys";

impl Keyring {
    /// Decrypts the concatenated keys, newest first. `sealed` and the result are empty before the first rotation.
    ///
    /// # Errors
    /// `Sealed` if this keyring cannot decrypt them.
    pub fn open_credential_keys(&self, sealed: &str) -> Result<Secret<Vec<u8>>, IdentityError> {
        if sealed.is_empty() { Ok(Secret::new(Vec::new())) } else { self.open(LOCATION, sealed) }
    }

    /// Returns the credential key of a cluster. `row` is its [`sluice_model::credential::KEY_ROW`].
    ///
    /// # Errors
    /// `Sealed` if this keyring cannot decrypt the cluster's secrets.
    pub fn credential_key(&self, cluster: &ClusterRow, row: Option<&[u8]>) -> Result<CredentialKey, IdentityError> {
        let rotated = self.open_credential_keys(&cluster.sealed_credential_keys)?;
        Ok(CredentialKey::with_rotations(&self.open_lookup_key(&cluster.sealed_lookup_key)?, rotated.expose(), row))
    }

    /// Adds a random key to the credential keys in `sealed`, and encrypts them with the cluster key `key_id`.
    ///
    /// # Errors
    /// `Sealed` or `Random`.
    pub fn add_credential_key(&self, key_id: &str, sealed: &str) -> Result<String, IdentityError> {
        let mut keys = random_bytes::<32>()?.to_vec();
        keys.extend_from_slice(self.open_credential_keys(sealed)?.expose());
        Sealer::under(self, key_id)?.seal(LOCATION, &keys)
    }

    /// Returns the command that re-encrypts all secrets of the cluster's row with the cluster key `key_id`.
    ///
    /// # Errors
    /// `Sealed` if this keyring lacks the old or the new cluster key.
    pub fn reseal_cluster_row(&self, key_id: &str, cluster: &ClusterRow) -> Result<Reseal, IdentityError> {
        let (sealed_ca_key, sealed_lookup_key) =
            reseal_cluster(self, key_id, &cluster.sealed_ca_key, &cluster.sealed_lookup_key)?;
        let sealer = Sealer::under(self, key_id)?;
        let new_ca_key = cluster.ca_rotation.as_ref().map_or("", |rotation| rotation.sealed_new_ca_key.as_str());
        Ok(Reseal {
            key_id: key_id.to_owned(),
            sealed_ca_key,
            sealed_lookup_key,
            sealed_credential_keys: sealer.reseal(LOCATION, &cluster.sealed_credential_keys)?,
            sealed_new_ca_key: sealer.reseal(CA_KEY_LOCATION, new_ca_key)?,
            ..Reseal::default()
        })
    }
}
