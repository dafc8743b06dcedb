//! `kind: ApiKey`: an API key with a supplied or generated value.

use sluice_model::{Diagnostic, codes};
use sluice_proto::{admin::Object, model::ApiKey, raft::Table};

use crate::{
    document::read,
    error::AdminError,
    files::{
        ObjectPlan,
        document::{NAME_IS_OUTSIDE, SET_BY_SERVER},
        export::key_spec,
        names,
        spec::Spec,
    },
    planner::{Planner, without_secrets},
};

/// Plans the changes for one API key. A supplied value is compared with the stored one but never appears in the diff.
pub(super) fn plan(planner: &mut Planner<'_>, object: &Object) -> Result<ObjectPlan, AdminError> {
    let mut spec = Spec::parse(&planner.tools.schema, &object.spec_json)?;
    let made = [
        ("id", SET_BY_SERVER),
        ("name", NAME_IS_OUTSIDE),
        ("createdDate", SET_BY_SERVER),
        ("lastUpdatedDate", SET_BY_SERVER),
        ("previousValues", SET_BY_SERVER),
        ("lastUsedDay", SET_BY_SERVER),
        ("expiresInSeconds", "every apply would extend the key; use expiresDate"),
    ];
    let desired = spec.document::<ApiKey>(&made);
    let Some(desired) = desired.filter(|_| spec.faults.is_empty()) else { return Err(AdminError::faults(spec.faults)) };
    let id = names::present(planner.view, Table::ApiKey, "ApiKey", &object.name, "name")?;
    let found = id.as_ref().and_then(|id| read::find::<ApiKey>(planner.view, std::slice::from_ref(id)));
    let desired = ApiKey { id: id.unwrap_or_default(), name: object.name.clone(), ..desired };
    let before = found.as_ref().map(|found| key_spec(&found.document));
    let after = key_spec(&without_secrets(desired.clone()));
    let removed_expiry = found.and_then(|found| found.document.expires_date).filter(|_| desired.expires_date.is_none());
    let mut planned = planner.put_api_key(desired, None).map_err(|error| error.under("spec"))?;
    planned.warnings.extend(removed_expiry.map(|date| {
        let message = "the file has no expiresDate, so it removes the key's expiry";
        let warning = Diagnostic::warning(codes::KEY_EXPIRY_REMOVED, "expiresDate", message);
        sluice_proto::model::Diagnostic::from(warning.hint(format!("to retain it, add `expiresDate: {date}`")))
    }));
    let id = planned.result.name.ids.first().cloned().unwrap_or_default();
    Ok(ObjectPlan::of_row(id, before, &after, planned))
}
