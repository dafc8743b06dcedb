//! `kind: Function`: a function that `AWS` and `AWS_PROXY` integrations invoke by name. `kind: Layer`: its libraries.
//!
//! ```yaml
//! spec:
//!   endpoint: http://10.0.0.5:9001   # a server that implements the Lambda Invoke API
//!   timeout: 10                      # seconds
//! ```
//!
//! A spec without `versions`, `aliases` or `eventSourceMappings` leaves the stored ones in place, because the Lambda API adds them.
//! The same holds for `eventInvokeConfigs` and `provisionedConcurrencyConfigs`.

use sluice_proto::{
    admin::Object,
    model::{Function, Layer, document},
};

use crate::{
    StateView,
    document::read,
    error::AdminError,
    files::{
        ObjectPlan,
        document::{FileDocument, NAME_IS_OUTSIDE},
        export::{function_spec, json_of},
        names::Names,
        spec::Spec,
    },
    planner::Planner,
};

/// Plans one function.
pub(super) fn plan(planner: &mut Planner<'_>, object: &Object) -> Result<ObjectPlan, AdminError> {
    let mut spec = Spec::parse(&planner.tools.schema, &object.spec_json)?;
    spec.write_out("policy");
    ["versions", "aliases"].into_iter().for_each(|field| spec.write_out_each(field, "policy"));
    let [has_versions, has_aliases] = ["versions", "aliases"].map(|field| spec.names().any(|name| name == field));
    let [has_event_configs, has_provisioned] =
        ["eventInvokeConfigs", "provisionedConcurrencyConfigs"].map(|field| spec.contains(field));
    let has_mappings = spec.contains("eventSourceMappings");
    let desired = spec.document::<Function>(&[("functionName", NAME_IS_OUTSIDE)]);
    // The spec may name stored versions and aliases. `put_function` checks the merged function.
    spec.faults.retain(|fault| fault.code != "version-missing");
    let Some(desired) = desired.filter(|_| spec.faults.is_empty()) else { return Err(AdminError::faults(spec.faults)) };
    let mut desired = Function { function_name: object.name.clone(), ..desired };
    let found = read::find::<Function>(planner.view, std::slice::from_ref(&object.name));
    let stored = found.map(|found| planner.opened_function(found.document));
    let before = stored.as_ref().map(function_spec);
    let stored = stored.unwrap_or_default();
    if !has_versions {
        desired.versions = stored.versions;
    }
    if !has_aliases {
        desired.aliases = stored.aliases;
    }
    // Only the Lambda API sets these times, so a spec without them changes nothing.
    for (qualifier, config) in &mut desired.event_invoke_configs {
        let before = stored.event_invoke_configs.get(qualifier);
        config.last_modified = config.last_modified.or(before.and_then(|before| before.last_modified));
    }
    for (qualifier, config) in &mut desired.provisioned_concurrency_configs {
        let before = stored.provisioned_concurrency_configs.get(qualifier);
        config.last_modified = config.last_modified.or(before.and_then(|before| before.last_modified));
    }
    if !has_event_configs {
        desired.event_invoke_configs = stored.event_invoke_configs;
    }
    if !has_provisioned {
        desired.provisioned_concurrency_configs = stored.provisioned_concurrency_configs;
    }
    if !has_mappings {
        desired.event_source_mappings = stored.event_source_mappings;
    }
    let planned = planner.put_function(desired, None).map_err(|error| error.under("spec"))?;
    // The planned function has stored values in place of masked ones.
    let after = match planned.result.document.as_ref().and_then(|document| document.kind.as_ref()) {
        Some(document::Kind::Function(function)) => function_spec(function),
        _ => unreachable!("the plan of a function returns that function"),
    };
    Ok(ObjectPlan::of_row(object.name.clone(), before, &after, planned))
}

impl FileDocument for Layer {
    const NAME_FIELD: &str = "layerName";

    fn prepare(spec: &mut Spec<'_>, name: &str, view: &StateView, _: &Names) -> Result<(), AdminError> {
        spec.write_out_each("versions", "policy");
        spec.inherit(&["versions", "lastModified"], &json_of(&read::by_id::<Self>(view, name).unwrap_or_default()));
        Ok(())
    }
}
