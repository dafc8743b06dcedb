//! Builds the response to a retried request that was already applied, from the current rows.

use sluice_model::{ids::ACCOUNT_ID, kind::IdSource, match_document};
use sluice_plan::{
    StateView,
    document::{
        ids::Ids,
        read,
        resource_kind::{KindLayout, ResourceKind, ref_of},
    },
    error::fault,
    planner::{ACCESS_KEY, Tools, without_secrets},
    secrets::VariableReader,
};
use sluice_proto::{
    admin::{DeployCanary, Operation, RevokePreviousKeyValues, RotateApiKey, StartRollout, Stored, operation},
    model::{Diagnostic, Document, Kind, Ref, document},
};

/// Rebuilds the results of a retried change from current state. A row deleted since then has no document.
///
/// `version` is that of the rows that the change wrote.
pub(super) fn replayed(
    view: &StateView,
    tools: &Tools,
    mut ids: Ids,
    operations: &[Operation],
    version: u64,
) -> Vec<Stored> {
    let mut results = Vec::with_capacity(operations.len());
    for (index, operation) in operations.iter().enumerate() {
        ids.start_operation(index);
        let name = match &operation.kind {
            Some(operation::Kind::Put(put)) => {
                put.document.clone().and_then(|document| put_name(view, &mut ids, document))
            }
            Some(operation::Kind::Patch(patch)) => patch.target.clone(),
            Some(operation::Kind::Delete(delete)) => delete.target.clone(),
            Some(operation::Kind::Deploy(deploy)) => {
                let named = deploy.deployment_id.clone();
                let id = named.unwrap_or_else(|| deployment_made(view, &mut ids, &deploy.api_id));
                Some(Ref { kind: Kind::Deployment.into(), ids: vec![deploy.api_id.clone(), id] })
            }
            Some(
                operation::Kind::DeployCanary(DeployCanary { api_id, .. })
                | operation::Kind::StartRollout(StartRollout { api_id, .. }),
            ) => {
                let id = deployment_made(view, &mut ids, api_id);
                Some(Ref { kind: Kind::Deployment.into(), ids: vec![api_id.clone(), id] })
            }
            Some(operation::Kind::ControlRollout(control)) => {
                Some(Ref { kind: Kind::Stage.into(), ids: vec![control.api_id.clone(), control.stage_name.clone()] })
            }
            Some(operation::Kind::FlushStageCache(flush)) => {
                Some(Ref { kind: Kind::Stage.into(), ids: vec![flush.api_id.clone(), flush.stage_name.clone()] })
            }
            Some(operation::Kind::RenewAcmeCertificate(renew)) => {
                Some(Ref { kind: Kind::Certificate.into(), ids: vec![renew.id.clone()] })
            }
            Some(
                operation::Kind::RotateApiKey(RotateApiKey { id, .. })
                | operation::Kind::RevokePreviousKeyValues(RevokePreviousKeyValues { id }),
            ) => Some(Ref { kind: Kind::ApiKey.into(), ids: vec![id.clone()] }),
            None => None,
        };
        results.push(stored(view, tools, name.unwrap_or_default(), created_by(operation).then_some(version)));
    }
    results
}

/// Returns whether the operation creates an API key or its value. If so, the response includes the key's value.
fn created_by(operation: &Operation) -> bool {
    match &operation.kind {
        Some(operation::Kind::Put(put)) => match put.document.as_ref().and_then(|document| document.kind.as_ref()) {
            Some(document::Kind::ApiKey(key)) => key.id.is_empty() || put.expected_version == Some(0),
            _ => false,
        },
        Some(operation::Kind::RotateApiKey(_)) => true,
        _ => false,
    }
}

/// Returns a warning for each API key whose value the first response had, and these `results` lack.
pub(super) fn omitted_values(operations: &[Operation], results: &[Stored]) -> Vec<Diagnostic> {
    let created = operations.iter().zip(results).filter(|(operation, _)| created_by(operation));
    let warnings = created.filter_map(|(_, result)| match result.document.as_ref()?.kind.as_ref()? {
        document::Kind::ApiKey(key) if key.value.is_none() => {
            let message =
                format!("API key {} has changed since this request was applied, so its value is omitted", key.id);
            let warning = fault(
                "key-value-omitted",
                "",
                message,
                "read it with `sluice key get --show-value`, or rotate the key",
            );
            Some(Diagnostic { severity: "warning".to_owned(), ..warning })
        }
        _ => None,
    });
    warnings.collect()
}

/// An API key includes its value only at `revealed_version`. A later value is not the caller's to read.
fn stored(view: &StateView, tools: &Tools, name: Ref, revealed_version: Option<u64>) -> Stored {
    let is_named = KindLayout::from_kind(name.kind()).is_some_and(|layout| layout.key_len == name.ids.len());
    let found = if is_named { read::document(view, name.kind(), &name.ids) } else { None };
    let Some((document, version)) = found else {
        return Stored { r#ref: Some(name), document: None, version: 0 };
    };
    let document = match document.kind {
        Some(document::Kind::ApiKey(key)) => {
            let sealed = key.sealed_value.clone().unwrap_or_default();
            let value =
                if revealed_version == Some(version) { tools.secrets.open(&key.id, &sealed).ok() } else { None };
            let mut key = without_secrets(key);
            key.value = value;
            key.into_document()
        }
        Some(document::Kind::Function(function)) => {
            VariableReader::unrestricted(&*tools.secrets, view).function(function).into_document()
        }
        kind => Document { kind },
    };
    Stored { r#ref: Some(name), document: Some(document), version }
}

/// Generates the next ID that is not taken.
type GenerateId = fn(&mut Ids, &dyn Fn(&str) -> bool) -> String;

/// Returns the kind and IDs under which the first execution stored `document`.
fn put_name(view: &StateView, ids: &mut Ids, document: Document) -> Option<Ref> {
    if let Some(document::Kind::MigrationRecord(record)) = &document.kind {
        let id = view.migration_record_id(&view.scope_owner(), &record.object);
        return Some(Ref { kind: Kind::MigrationRecord.into(), ids: vec![id] });
    }
    Some(match_document!(document.kind?, document => with_generated_id(view, ids, document)))
}

/// Returns the kind and IDs of `document`, recomputing any ID that the first execution generated.
fn with_generated_id<N: ResourceKind>(view: &StateView, ids: &mut Ids, mut document: N) -> Ref {
    let generate: GenerateId = match N::ID_SOURCE {
        IdSource::Client => return ref_of(&document),
        IdSource::Account => {
            ACCOUNT_ID.clone_into(document.id_mut());
            return ref_of(&document);
        }
        IdSource::Short => |ids, taken| ids.short(taken),
        IdSource::Api => |ids, taken| ids.api(taken),
        IdSource::ApiKey => |ids, taken| ids.api_key(taken),
        IdSource::AccessKey => |ids, taken| ids.iam(ACCESS_KEY, taken),
    };
    let mut parent = document.key();
    if parent.pop().is_some_and(|id| id.is_empty()) {
        let exists = |id: &str| read::exists(view, N::TABLE, &[&parent[..], &[id.to_owned()]].concat());
        *document.id_mut() = made(ids, generate, exists);
    }
    ref_of(&document)
}

/// Recovers the deployment ID generated by the first execution.
fn deployment_made(view: &StateView, ids: &mut Ids, api_id: &str) -> String {
    made(ids, |ids, taken| ids.short(taken), |id| read::deployment_exists(view, api_id, id))
}

/// Returns the first generated ID that exists, or the first one generated if none does.
fn made(
    ids: &mut Ids,
    make: impl Fn(&mut Ids, &dyn Fn(&str) -> bool) -> String,
    exists: impl Fn(&str) -> bool,
) -> String {
    let first = make(&mut ids.clone(), &|_| false);
    let found = make(ids, &|id| !exists(id));
    if exists(&found) { found } else { first }
}
