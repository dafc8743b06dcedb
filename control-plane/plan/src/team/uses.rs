//! Finds the objects that a document names without a row reference, because they need not exist.

use std::collections::BTreeSet;

use sluice_compile::callees_named;
use sluice_model::{
    check::alarm::cloudwatch::API_NAME,
    log_group::{access_group, function_group, row_key},
    target::cloud_map::DEFAULT_CREDENTIAL,
};
use sluice_proto::{
    model::{
        Aggregation, Alarm, Authorizer, Function, Method, PortalSubscription, RouteIntegration, Stage, VpcLink, WebAcl,
    },
    raft::Table,
};

use super::rows::ObjectId;
use crate::{
    StateView,
    cache::compiler::{uncached_entries, uncached_entries_of_parts},
    document::{canary::canary_as_stage, read},
};

/// Returns the objects that the document in `bytes` names. `view` resolves names that are not IDs.
pub(super) fn named_objects(view: &StateView, table: Table, bytes: &[u8]) -> Vec<ObjectId> {
    let group = |name: &str| ObjectId::new(Table::LogGroup, row_key(name));
    let (mut roles, mut named) = (document_roles(table, bytes), Vec::new());
    match table {
        Table::Function => {
            let function: Function = read::decode(table, bytes).unwrap_or_default();
            named.push(group(&function_group(&function)));
            let versions = function.versions.into_values().filter_map(|version| version.lambda_settings);
            roles.extend(versions.chain(function.lambda_settings).filter_map(|settings| settings.role));
            let layers = function.layers.iter().filter_map(|layer| layer.arn.rsplit(':').nth(1));
            let layers = layers.map(|name| ObjectId::new(Table::Layer, name));
            named.extend(layers.filter(|layer| layer.exists(view)));
        }
        Table::Stage => named.extend(read::decode::<Stage>(table, bytes).as_ref().and_then(access_group).map(group)),
        Table::VpcLink => {
            let link: VpcLink = read::decode(table, bytes).unwrap_or_default();
            let is_discovered = |target: &String| target.starts_with("cloudmap://") || target.starts_with("arn:");
            let default = link.target_arns.iter().any(is_discovered).then(|| DEFAULT_CREDENTIAL.to_owned());
            let credential = link.cloud_map.and_then(|settings| settings.credential).or(default);
            named.extend(credential.map(|name| ObjectId::new(Table::Credential, name)));
        }
        Table::PortalSubscription => {
            let subscription = read::decode::<PortalSubscription>(table, bytes);
            named.extend(subscription.map(|subscription| ObjectId::new(Table::Plan, subscription.plan_id)));
        }
        Table::Alarm => named.extend(monitored_objects(view, &read::decode::<Alarm>(table, bytes).unwrap_or_default())),
        _ => {}
    }
    for name in roles.iter().filter_map(|role| role.rsplit('/').next()) {
        named.extend([Table::IamRole, Table::Credential].map(|table| ObjectId::new(table, name)));
    }
    named
}

/// Returns the backends and roles that an API names, in its current definition or in a deployment that it serves.
///
/// A stage's row references are not enough: they omit undeployed changes, and a stage that allows missing backends has none. The current
/// definition may be deployed to any stage, so it is resolved with the variables of each stage and canary.
pub(super) fn api_backends(view: &StateView, api_id: &str) -> Vec<ObjectId> {
    let parts = view.api_row(api_id).map(|(_, api)| api.parts).unwrap_or_default();
    let definition = uncached_entries_of_parts(view, &parts);
    let rows = view.list(Table::Stage, &[api_id], None, usize::MAX - 1).items;
    let stages = rows.iter().filter_map(|(_, row)| read::decode::<Stage>(Table::Stage, &row.bytes));
    let stages: Vec<Stage> = stages.flat_map(|stage| canary_as_stage(&stage).into_iter().chain([stage])).collect();
    let mut named = if stages.is_empty() { callees_named(&definition, &Stage::default()) } else { BTreeSet::new() };
    for stage in &stages {
        named.extend(callees_named(&definition, stage));
        named.extend(callees_named(&uncached_entries(view, api_id, &stage.deployment_id), stage));
    }
    named.into_iter().map(|(table, id)| ObjectId::new(table, id)).collect()
}

/// Returns the objects that an alarm's dimensions select.
pub(super) fn monitored_objects(view: &StateView, alarm: &Alarm) -> Vec<ObjectId> {
    let mut objects = Vec::new();
    for (dimension, value) in &alarm.dimensions {
        let (table, ids) = match dimension.as_str() {
            "ApiId" => (Table::RestApi, vec![value.clone()]),
            "VpcLinkId" => (Table::VpcLink, vec![value.clone()]),
            "WebACL" => (Table::WebAcl, web_acls_with_metric(view, value)),
            API_NAME => (Table::RestApi, read::ids_by_name(view, Table::RestApi, value)),
            _ => continue,
        };
        objects.extend(ids.into_iter().map(|id| ObjectId::new(table, id)));
    }
    objects
}

/// Returns the name under which a web ACL's metrics are stored.
pub(super) fn metric_name(acl: &WebAcl) -> &str {
    let configured = acl.visibility_config.as_ref().map(|config| config.metric_name.as_str());
    configured.filter(|name| !name.is_empty()).unwrap_or(&acl.name)
}

/// Returns the IDs of the web ACLs that have this metric name.
pub(super) fn web_acls_with_metric(view: &StateView, name: &str) -> Vec<String> {
    read::all::<WebAcl>(view).into_iter().filter(|acl| metric_name(acl) == name).map(|acl| acl.id).collect()
}

/// Returns the roles of an encoded method, integration or authorizer, as they are written.
pub fn document_roles(table: Table, bytes: &[u8]) -> Vec<String> {
    let fields: Option<(Option<String>, Option<Aggregation>)> = match table {
        Table::Method => read::decode::<Method>(table, bytes)
            .and_then(|method| method.method_integration)
            .map(|integration| (integration.credentials, integration.aggregation)),
        Table::RouteIntegration => read::decode::<RouteIntegration>(table, bytes)
            .map(|integration| (integration.credentials_arn, integration.aggregation)),
        Table::Authorizer => read::decode::<Authorizer>(table, bytes).map(|one| (one.authorizer_credentials, None)),
        _ => None,
    };
    let (own, aggregation) = fields.unwrap_or_default();
    let calls = aggregation.into_iter().flat_map(|aggregation| aggregation.calls).filter_map(|call| call.credentials);
    calls.chain(own).filter(|role| !role.is_empty()).collect()
}
