//! The entries of an API and their encoded documents.

use bytes::Bytes;
use sluice_model::Digest;
use sluice_proto::raft::Table;

/// An entry of an API with its document.
#[derive(Debug, Clone)]
pub struct Entry {
    /// The table of the entry.
    pub table: Table,
    /// Its key parts; the first is the API's id.
    pub key: Vec<String>,
    /// The digest of `bytes`.
    pub digest: Digest,
    /// The encoded document.
    pub bytes: Bytes,
}

/// Finds documents by digest.
pub(crate) type Contents<'a> = dyn Fn(&Digest) -> Option<&'a [u8]> + 'a;
