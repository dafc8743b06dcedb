//! The layout of a control node's `--data-dir`.
//!
//! ```text
//! identity/       identity.json, node.pem (certificate and key; 0600), ca.pem
//! cluster.key     the current encryption key and older keys still in use, one per line; 0600
//! operator.token  the first operator's token, only on the bootstrap node; 0600
//! founding        the bootstrap command, until it is committed; 0600
//! ballast         reserved space, released when the disk is full; written by `sluice-raft`
//! member          the Raft member that owns the contents of `raft/`; written and checked by `sluice-raft`
//! raft/           log, state and snapshots
//! telemetry/      metrics and request logs, unless --telemetry-dir is set; written by `sluice-observe`
//! ```
//! The identity is written last, so a directory with an identity is always complete.

use std::{
    fs,
    io::ErrorKind,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use prost::Message as _;
use sluice_identity::{ClusterBootstrap, Identity, IdentityError, Keyring, NodeRole, write_secret};
use sluice_proto::raft::FoundCluster;

use crate::StartFailure;

const DIRECTORY_MODE: u32 = 0o700;

/// A control node's data directory.
#[derive(Debug, Clone)]
pub(crate) struct DataDir {
    root: PathBuf,
}

impl DataDir {
    pub(crate) fn new(root: &Path) -> Self {
        Self { root: root.to_owned() }
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn identity_directory(&self) -> PathBuf {
        NodeRole::Control.identity_folder(&self.root)
    }

    pub(crate) fn telemetry_directory(&self) -> PathBuf {
        self.root.join("telemetry")
    }

    pub(crate) fn cluster_key_path(&self) -> PathBuf {
        self.root.join("cluster.key")
    }

    /// Returns the path of the file that holds the first operator's token.
    pub(crate) fn operator_token_path(&self) -> PathBuf {
        self.root.join("operator.token")
    }

    fn bootstrap_path(&self) -> PathBuf {
        self.root.join("founding")
    }

    /// Loads the node identity, if the directory has one.
    pub(crate) fn identity(&self) -> Result<Option<Identity>, StartFailure> {
        Ok(Identity::of_folder(&self.root, NodeRole::Control)?)
    }

    pub(crate) fn cluster_keys(&self) -> Result<Keyring, StartFailure> {
        let path = self.cluster_key_path();
        Keyring::load(&path)?.ok_or(StartFailure::Missing { path })
    }

    /// Saves a new cluster's key, operator token, bootstrap command and node identity.
    pub(crate) fn save_bootstrap(&self, founding: &ClusterBootstrap) -> Result<(), StartFailure> {
        let directory = self.identity_directory();
        // A new cluster's key would replace the only one that decrypts the stored secrets.
        if self.root.join("raft").exists() {
            return Err(StartFailure::Missing { path: directory });
        }
        // Create the identity directory and the root first, accessible only to the owner because they hold secrets.
        let create_error = |source| IdentityError::File { action: "make", path: directory.clone(), source };
        fs::DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(&directory).map_err(create_error)?;
        Keyring::save(&self.cluster_key_path(), std::slice::from_ref(&founding.cluster_key))?;
        write_secret(&self.operator_token_path(), founding.operator_token.expose())?;
        write_secret(&self.bootstrap_path(), founding.command.encode_to_vec())?;
        founding.identity.save(&directory)?;
        Ok(())
    }

    /// Loads the bootstrap command, if cluster initialization has not finished.
    pub(crate) fn founding(&self) -> Result<Option<FoundCluster>, StartFailure> {
        let path = self.bootstrap_path();
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(IdentityError::File { action: "read", path, source }.into()),
        };
        let command = FoundCluster::decode(&*bytes).map_err(|error| IdentityError::Malformed {
            path,
            expected: "the cluster's bootstrap command",
            reason: error.to_string(),
        })?;
        Ok(Some(command))
    }

    /// Deletes the saved bootstrap command after it has been committed.
    pub(crate) fn founded(&self) -> Result<(), StartFailure> {
        let path = self.bootstrap_path();
        match fs::remove_file(&path) {
            Err(source) if source.kind() != ErrorKind::NotFound => {
                Err(IdentityError::File { action: "remove", path, source }.into())
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{os::unix::fs::PermissionsExt as _, time::Duration};

    use sluice_identity::{BootstrapOptions, found};

    use super::*;

    #[test]
    fn bootstrap_data_round_trips_and_its_secrets_are_owner_only() {
        let directory = tempfile::tempdir().unwrap();
        let data = DataDir::new(&directory.path().join("node"));
        assert!(data.identity().unwrap().is_none() && data.founding().unwrap().is_none());
        let founding =
            found(BootstrapOptions::Certified { hosts: &["localhost"], life: Duration::from_secs(60), now_ms: 1 })
                .unwrap();
        data.save_bootstrap(&founding).unwrap();
        assert_eq!(data.identity().unwrap().unwrap().node_id, founding.identity.node_id);
        assert_eq!(data.cluster_keys().unwrap().all(), [founding.cluster_key]);
        assert_eq!(data.founding().unwrap().unwrap(), founding.command);
        for path in [data.cluster_key_path(), data.operator_token_path(), data.bootstrap_path()] {
            let mode = fs::metadata(&path).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{}", path.display());
        }
        data.founded().unwrap();
        data.founded().unwrap();
        assert!(data.founding().unwrap().is_none());
    }

    #[test]
    fn the_data_directory_of_a_data_node_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        Identity::plaintext("c1", NodeRole::Data, "d1").save(directory.path()).unwrap();
        let refused = DataDir::new(directory.path()).identity().unwrap_err().to_string();
        assert!(refused.contains("belongs to a data node"), "{refused}");
    }

    #[test]
    fn a_lost_cluster_key_is_named() {
        let data = DataDir::new(tempfile::tempdir().unwrap().path());
        assert!(data.cluster_keys().unwrap_err().to_string().contains("cluster.key"));
    }
}
