//! Converts between typed documents and the envelopes of the `Config` service.

use prost::Message as _;
use serde::{Serialize, de::DeserializeOwned};
use sluice_model::Digest;
use sluice_model::{
    LEVEL,
    level::{FIFTH, Leveled as _},
    match_document,
    native_settings::AsKind,
};
use sluice_proto::{
    admin::{Delete, Operation, Put, Stored, operation},
    model::{self, Kind, Ref, document},
};
use tonic::Status;

use crate::error::Result;

/// A type of configuration object, such as a stage, that the `Config` service stores.
pub(crate) trait Document:
    AsKind + Clone + Default + Serialize + DeserializeOwned + Send + Sync + 'static
{
    const KIND: Kind;
    fn wrap(self) -> document::Kind;
    fn from_envelope(envelope: document::Kind) -> Option<Self>;
}

macro_rules! impl_documents {
    ($($kind:ident $fields:tt)+) => {$(
        impl Document for model::$kind {
            const KIND: Kind = Kind::$kind;

            fn wrap(self) -> document::Kind {
                document::Kind::$kind(self)
            }

            fn from_envelope(envelope: document::Kind) -> Option<Self> {
                if let document::Kind::$kind(document) = envelope { Some(document) } else { None }
            }
        }
    )+};
}

sluice_model::with_kinds!(impl_documents);

/// A stored configuration object and its version number, which is used to detect concurrent changes.
#[derive(Debug, Clone)]
pub(crate) struct Versioned<D> {
    pub(crate) document: D,
    pub(crate) version: u64,
}

impl<D: Document> Versioned<D> {
    pub(crate) fn from_stored(stored: Option<Stored>) -> Result<Self> {
        let read = |stored: Stored| {
            Some(Self { document: D::from_envelope(stored.document?.kind?)?, version: stored.version })
        };
        Ok(stored.and_then(read).ok_or_else(|| Status::internal("the admin service returned no document"))?)
    }
}

pub(crate) fn reference<D: Document>(ids: &[&str]) -> Ref {
    Ref { kind: D::KIND.into(), ids: ids.iter().map(|id| (*id).to_owned()).collect() }
}

/// Hashes a configuration object. An update sends the hash as `Put.expected_digest` to detect concurrent changes.
pub(super) fn digest<D: Document>(document: &D) -> Vec<u8> {
    Digest::of(&model::Document { kind: Some(document.clone().wrap()) }.encode_to_vec()).as_bytes().to_vec()
}

/// Returns the operation that stores `document`.
pub(crate) fn put<D: Document>(document: D, expected_version: Option<u64>) -> Operation {
    let document = Some(model::Document { kind: Some(document.wrap()) });
    Operation {
        kind: Some(operation::Kind::Put(Put { document, expected_version, automatic_rollout: true, ..Put::default() })),
    }
}

/// States the feature levels of a write and of this client.
pub(super) fn declare_levels(operation: &mut Operation) {
    let Some(operation::Kind::Put(put)) = &mut operation.kind else { return };
    put.client_level = LEVEL;
    let Some(kind) = put.document.as_mut().and_then(|document| document.kind.as_mut()) else { return };
    // A leader of an earlier release then rejects the fields that it would otherwise ignore. It judges those of lower levels itself.
    let level = level_of_settings(kind);
    if level >= FIFTH {
        match_document!(kind, document => *document.level_mut() = level);
    }
}

/// Returns the feature level that a document needs without its internal fields. The leader sets those only if the cluster's level
/// allows them, so a write that carries one is valid at a lower level too.
fn level_of_settings(kind: &document::Kind) -> u32 {
    match kind {
        document::Kind::Function(function) => model::Function {
            reservation_caps_queues: false,
            incarnation: 0,
            former_log_groups: Default::default(),
            ..function.clone()
        }
        .level_needed(),
        document::Kind::Alarm(alarm) => {
            model::Alarm { publishes_to_topics: None, signed_region: String::new(), ..alarm.clone() }.level_needed()
        }
        kind => match_document!(kind, document => document.level_needed()),
    }
}

/// Returns the operation that deletes a document.
pub(crate) fn delete<D: Document>(ids: &[&str]) -> Operation {
    delete_expecting::<D>(ids, None)
}

pub(super) fn delete_expecting<D: Document>(ids: &[&str], expected_version: Option<u64>) -> Operation {
    let delete = Delete { target: Some(reference::<D>(ids)), expected_version, ..Delete::default() };
    Operation { kind: Some(operation::Kind::Delete(delete)) }
}
