//! `kind: Credential`: what calls of AWS's services are signed with.
//!
//! ```yaml
//! spec:
//!   accessKeyId: AKIAIOSFODNN7EXAMPLE
//!   secretAccessKey: { valueFrom: { env: AWS_SECRET_ACCESS_KEY } }
//!   endpoints: { dynamodb: http://10.0.0.5:8000 }   # who stands for a service of AWS
//! ```

use sluice_proto::{admin::Object, model::Credential};
use sluice_state::Tables;

use crate::{
    document::read,
    error::Refused,
    planning::{
        files::{ObjectPlan, export::credential_spec, spec::Spec},
        plan::Planner,
    },
};

/// Plans one credential. Secrets are compared as they are stored: under one key equal ones are sealed equally.
pub(super) fn plan<T: Tables>(planner: &mut Planner<'_, T>, object: &Object) -> Result<ObjectPlan, Refused> {
    let mut spec = Spec::parse(&planner.tools.schema, &object.spec_json)?;
    let wanted =
        spec.document::<Credential>(&[("name", "the name belongs in the top-level `name` field, next to `kind`")]);
    let Some(wanted) = wanted.filter(|_| spec.faults.is_empty()) else { return Err(Refused::faults(spec.faults)) };
    let wanted = Credential { name: object.name.clone(), ..wanted };
    let wanted = planner.sealed(wanted).map_err(|refused| refused.under("spec"))?;
    let found = read::find::<Credential, _>(&planner.view, std::slice::from_ref(&object.name));
    let before = found.map(|found| credential_spec(&found.document));
    let after = credential_spec(&wanted);
    let planned = planner.put_credential(wanted, None).map_err(|refused| refused.under("spec"))?;
    Ok(ObjectPlan::of_row(object.name.clone(), before, &after, planned))
}
