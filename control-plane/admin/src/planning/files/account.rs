//! `kind: Account`: what holds for the whole cluster. There is one, whoever's files say it.

use sluice_model::ids::ACCOUNT_ID;
use sluice_proto::{
    admin::Object,
    model::{Account, document},
};
use sluice_state::Tables;

use crate::{
    document::read,
    error::Refused,
    planning::{
        files::{ObjectPlan, export::account_spec, spec::Spec},
        plan::Planner,
    },
};

/// Plans the account, whose name is always the same.
pub(super) fn plan<T: Tables>(planner: &mut Planner<'_, T>, object: &Object) -> Result<ObjectPlan, Refused> {
    if object.name != ACCOUNT_ID {
        let text = format!("the name of the Account object must be `{ACCOUNT_ID}`, found `{}`", object.name);
        return Err(Refused::invalid("name", text, "a cluster has exactly one Account object, with a fixed name"));
    }
    let mut spec = Spec::parse(&planner.tools.schema, &object.spec_json)?;
    let wanted = spec.document::<Account>(&[("id", "the name belongs in the top-level `name` field, next to `kind`")]);
    let Some(wanted) = wanted.filter(|_| spec.faults.is_empty()) else { return Err(Refused::faults(spec.faults)) };
    let found = read::find::<Account, _>(&planner.view, &[ACCOUNT_ID.to_owned()]);
    let before = account_spec(&found.map(|found| found.document).unwrap_or_default());
    let planned = planner.put_account(wanted, None).map_err(|refused| refused.under("spec"))?;
    // The planned document has its secret encrypted, like the stored one.
    let after = match planned.answer.document.as_ref().and_then(|document| document.kind.as_ref()) {
        Some(document::Kind::Account(account)) => account_spec(account),
        _ => account_spec(&Account::default()),
    };
    Ok(ObjectPlan::of_row(ACCOUNT_ID.to_owned(), Some(before), &after, planned))
}
