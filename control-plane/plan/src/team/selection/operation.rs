//! Finds the object that an operation changes, and thus the owner among whose objects its names are resolved.

use sluice_model::{match_document, team::kind_name};
use sluice_proto::{
    admin::{Operation, operation},
    model::{Diagnostic, Ref, document},
    raft::Table,
};
use sluice_state::{OwnerView, has_generated_ids};

use crate::{
    StateView,
    document::resource_kind::{KindLayout, ref_of},
    error::AdminError,
    team::{check_edit, check_upsert},
};

/// Returns the view on which to plan `operation`, and a warning if a name selects another owner's object.
///
/// # Errors
/// The operation names an object that the caller cannot select by name.
pub(crate) fn select_owner<'a>(
    view: &'a StateView<'a>,
    operation: &Operation,
) -> Result<(OwnerView<'a>, Option<Diagnostic>), AdminError> {
    let Some(kind) = &operation.kind else { return Ok((OwnerView::new(view), None)) };
    let Some((table, key)) = subject(view, kind) else { return Ok((OwnerView::new(view), None)) };
    if let Some(name) = created_by_name(kind) {
        check_upsert(view, table, &key).map_err(|error| error.about(name.kind(), &name.ids))?;
    }
    let warning = check_edit(view, table, &key)?;
    Ok((OwnerView::for_row(view, table, &key), warning))
}

/// Returns the row whose owner an operation acts for. The match is exhaustive, so a new operation must name one.
fn subject(view: &StateView, operation: &operation::Kind) -> Option<(Table, Vec<String>)> {
    let by_id = |table: Table, id: &String| Some((table, vec![id.clone()]));
    let by_ref = |name: &Ref| Some((KindLayout::from_kind(name.kind())?.table, name.ids.clone()));
    match operation {
        operation::Kind::Put(put) => match put.document.as_ref()?.kind.as_ref()? {
            // A new access key gets the owner of its user.
            document::Kind::IamAccessKey(key) if view.get(Table::IamAccessKey, &[&key.access_key_id]).is_none() => {
                by_id(Table::IamUser, &key.user_name)
            }
            kind => by_ref(&match_document!(kind, document => ref_of(document))),
        },
        operation::Kind::Patch(patch) => by_ref(patch.target.as_ref()?),
        operation::Kind::Delete(delete) => by_ref(delete.target.as_ref()?),
        operation::Kind::Deploy(deploy) => by_id(Table::RestApi, &deploy.api_id),
        operation::Kind::DeployCanary(deploy) => by_id(Table::RestApi, &deploy.api_id),
        operation::Kind::StartRollout(start) => by_id(Table::RestApi, &start.api_id),
        operation::Kind::ControlRollout(control) => by_id(Table::RestApi, &control.api_id),
        operation::Kind::FlushStageCache(flush) => by_id(Table::RestApi, &flush.api_id),
        operation::Kind::RenewAcmeCertificate(renew) => by_id(Table::Certificate, &renew.id),
        operation::Kind::RotateApiKey(rotate) => by_id(Table::ApiKey, &rotate.id),
        operation::Kind::RevokePreviousKeyValues(revoke) => by_id(Table::ApiKey, &revoke.id),
    }
}

/// Returns the object that an operation can only create, if its name is its key. Clients expect a conflict when that name is taken.
fn created_by_name(operation: &operation::Kind) -> Option<Ref> {
    let operation::Kind::Put(put) = operation else { return None };
    let name = match_document!(put.document.as_ref()?.kind.as_ref()?, document => ref_of(document));
    let table = KindLayout::from_kind(name.kind())?.table;
    let is_named = kind_name(table).is_some() && !has_generated_ids(table);
    (is_named && put.expected_version == Some(0)).then_some(name)
}
