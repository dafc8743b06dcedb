//! Tracks the rotation of the cluster key and stores re-encrypted secrets.
//!
//! Only key IDs are replicated; the keys are files on the control nodes. A rotation has three steps:
//!
//! 1. `Begin`: the new key encrypts, but in-flight changes may still use the old one.
//! 2. `Close`: values encrypted with the old key are rejected.
//! 3. `End`: the old key is retired. The proposer must have checked that no document uses it.

use prost::Message;
use sluice_model::limits;
use sluice_proto::raft::{
    ClusterRow, KeyFields, Reseal, RotateKey, StoredRow, Table, rejected::Code, rotate_key::Step,
};

use super::{
    rejection::{StepResult, invalid, reject, reject_row},
    transaction::Transaction,
};
use crate::{keys, keys::RowId, rows, tables::Tables};

/// The maximum length of a cluster key ID.
const KEY_ID_CHARS_MAX: usize = 64;
/// The number of retired key IDs to retain for control nodes that were offline during a rotation.
const RETIRED_MAX: usize = 16;

/// Returns the ID of the cluster key that encrypts new secrets.
pub fn sealing_key(cluster: &ClusterRow) -> &str {
    match cluster.sealing_key_id.as_str() {
        "" => cluster.sealed_lookup_key.split_once(':').map_or("", |(id, _)| id),
        id => id,
    }
}

impl<T: Tables + ?Sized> Transaction<'_, '_, T> {
    pub(super) fn rotate_key(&mut self, rotate: &RotateKey) -> StepResult {
        let mut cluster = rows::cluster(self.draft).unwrap_or_default();
        if rotate.key_id.is_empty() || rotate.key_id.len() > KEY_ID_CHARS_MAX {
            return invalid(format!("expected the id of a key, of 1 to {KEY_ID_CHARS_MAX} characters"));
        }
        match rotate.step() {
            Step::Begin => begin(&mut cluster, &rotate.key_id)?,
            Step::Close => {
                expect_in_progress(&cluster, &rotate.key_id)?;
                cluster.old_key_closed = true;
            }
            Step::End => {
                expect_in_progress(&cluster, &rotate.key_id)?;
                if !cluster.old_key_closed {
                    return invalid(
                        "expected a rotation in which nothing more is sealed with the old key, found another",
                    );
                }
                let old = std::mem::take(&mut cluster.old_key_id);
                cluster.old_key_closed = false;
                cluster.retired_key_ids.push(old);
                let excess = cluster.retired_key_ids.len().saturating_sub(RETIRED_MAX);
                cluster.retired_key_ids.drain(..excess);
            }
            Step::Unspecified => {
                return invalid("expected a step of a rotation that this release knows, found another");
            }
        }
        self.draft.put(keys::CLUSTER.to_vec(), cluster.encode_to_vec());
        Ok(())
    }

    /// Stores secrets that were re-encrypted with the new cluster key. The rows that data nodes receive do not change.
    pub(super) fn reseal(&mut self, reseal: &Reseal) -> StepResult {
        let mut cluster = rows::cluster(self.draft).unwrap_or_default();
        if reseal.key_id != sealing_key(&cluster) {
            return reject(Code::VersionChanged, "expected secrets that are sealed with the present key, found others");
        }
        if reseal.rows.len() > limits::CHANGE_ROWS_MAX {
            return invalid(format!("expected at most {} rows, found {}", limits::CHANGE_ROWS_MAX, reseal.rows.len()));
        }
        if !reseal.sealed_lookup_key.is_empty() {
            cluster.sealed_lookup_key.clone_from(&reseal.sealed_lookup_key);
            cluster.sealed_ca_key.clone_from(&reseal.sealed_ca_key);
            // These secrets cannot change while the cluster key is rotated, and are empty below feature level 3.
            cluster.sealed_credential_keys.clone_from(&reseal.sealed_credential_keys);
            if let Some(rotation) = &mut cluster.ca_rotation {
                rotation.sealed_new_ca_key.clone_from(&reseal.sealed_new_ca_key);
            }
            self.draft.put(keys::CLUSTER.to_vec(), cluster.encode_to_vec());
        }
        for row in &reseal.rows {
            let id = RowId::of_parts(Table::ApiKey, &[&row.id]);
            let Some(current) = self.stored(&id).filter(|current| current.version == row.expected_version) else {
                continue;
            };
            let key_fields =
                KeyFields { sealed_with: reseal.key_id.clone(), ..current.key_fields.clone().unwrap_or_default() };
            let resealed = StoredRow { document: row.document.clone(), key_fields: Some(key_fields), ..current };
            self.write_row(&id, resealed)?;
        }
        Ok(())
    }

    /// Rejects an API key whose value was encrypted with a cluster key that has been rotated out. The caller must re-encrypt the value with
    /// the current key.
    pub(super) fn expect_open_key(&self, id: &RowId, fields: &KeyFields) -> StepResult {
        if fields.sealed_with.is_empty() {
            return Ok(());
        }
        let cluster = rows::cluster(self.draft).unwrap_or_default();
        let closed = cluster.old_key_closed && fields.sealed_with == cluster.old_key_id;
        if closed || cluster.retired_key_ids.contains(&fields.sealed_with) {
            let message = "expected a value that is sealed with the present cluster key, found one of the key before";
            return reject_row(Code::VersionChanged, id, message);
        }
        Ok(())
    }
}

fn begin(cluster: &mut ClusterRow, key_id: &str) -> StepResult {
    let present = sealing_key(cluster).to_owned();
    if present == key_id {
        return Ok(());
    }
    if !cluster.old_key_id.is_empty() {
        let message = format!("expected no rotation of the cluster key, found one to {present} under way");
        return reject(Code::AlreadyExists, message);
    }
    if cluster.retired_key_ids.iter().any(|retired| retired == key_id) {
        return invalid(format!("expected a new key, found {key_id}, which was retired"));
    }
    cluster.old_key_id = present;
    cluster.old_key_closed = false;
    key_id.clone_into(&mut cluster.sealing_key_id);
    Ok(())
}

fn expect_in_progress(cluster: &ClusterRow, key_id: &str) -> StepResult {
    if cluster.old_key_id.is_empty() || cluster.sealing_key_id != key_id {
        return reject(
            Code::NotFound,
            format!("expected a rotation of the cluster key to {key_id}, found none under way"),
        );
    }
    Ok(())
}
