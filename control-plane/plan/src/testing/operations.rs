//! Test helpers that build operations and read their responses.

use sluice_proto::{
    admin::{Delete, Deploy, DeployCanary, FlushStageCache, Operation, Patch, PatchOperation, Put, Stored, operation},
    model::{CanarySettings, Document, Kind, Ref, document},
};

use super::ResourceKind;

pub(crate) fn put<N: ResourceKind>(document: N) -> Operation {
    let put = Put { document: Some(document.into_document()), expected_version: None, ..Put::default() };
    Operation { kind: Some(operation::Kind::Put(put)) }
}

pub(crate) fn patch(kind: Kind, ids: &[&str], operations: &[(&str, &str, &str)]) -> Operation {
    let operations = operations.iter().map(|(op, path, value)| PatchOperation {
        op: (*op).to_owned(),
        path: (*path).to_owned(),
        value: (*value).to_owned(),
        from: String::new(),
    });
    let patch = Patch { target: Some(named(kind, ids)), operations: operations.collect(), expected_version: None };
    Operation { kind: Some(operation::Kind::Patch(patch)) }
}

pub(crate) fn delete(kind: Kind, ids: &[&str]) -> Operation {
    let delete = Delete { target: Some(named(kind, ids)), expected_version: None, ..Delete::default() };
    Operation { kind: Some(operation::Kind::Delete(delete)) }
}

pub(crate) fn deploy(api_id: &str, stage: &str) -> Operation {
    let deploy = Deploy { api_id: api_id.into(), stage_name: stage.into(), ..Deploy::default() };
    Operation { kind: Some(operation::Kind::Deploy(deploy)) }
}

pub(crate) fn named(kind: Kind, ids: &[&str]) -> Ref {
    Ref { kind: kind.into(), ids: ids.iter().map(|id| (*id).to_owned()).collect() }
}

/// Returns a stored document's own ID, the last component of its key.
pub(crate) fn id_of(stored: &Stored) -> String {
    stored.r#ref.as_ref().unwrap().ids.last().unwrap().clone()
}

macro_rules! unwrapper {
    ($name:ident, $variant:ident, $noun:ty) => {
        pub(crate) fn $name(stored: &Stored) -> $noun {
            match stored.document.clone() {
                Some(Document { kind: Some(document::Kind::$variant(document)) }) => document,
                other => panic!("expected another document, found {other:?}"),
            }
        }
    };
}

unwrapper!(rest_api_of, RestApi, sluice_proto::model::RestApi);
unwrapper!(resource_of, Resource, sluice_proto::model::Resource);
unwrapper!(stage_of, Stage, sluice_proto::model::Stage);
unwrapper!(key_of, ApiKey, sluice_proto::model::ApiKey);

pub(crate) fn deploy_canary(api_id: &str, stage: &str, settings: CanarySettings) -> Operation {
    let deploy = DeployCanary {
        api_id: api_id.into(),
        stage_name: stage.into(),
        settings: Some(settings),
        ..DeployCanary::default()
    };
    Operation { kind: Some(operation::Kind::DeployCanary(deploy)) }
}

pub(crate) fn flush(api_id: &str, stage: &str) -> Operation {
    let flush = FlushStageCache { api_id: api_id.into(), stage_name: stage.into() };
    Operation { kind: Some(operation::Kind::FlushStageCache(flush)) }
}
