//! Recognizes a definition that was deployed to both gateways. Its two deployments have different IDs.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use sluice_model::{
    Digest,
    limits::INTEGRATION_TIMEOUT_MS_DEFAULT,
    protocol::{Protocol, target_id},
};
use sluice_openapi::{Extensions, Format, Imported, ImportedApi, Options, source::Parameters};
use sluice_proto::model::{Deployment, Kind, Route, RouteIntegration, Stage, document};

use super::COPY_DESCRIPTION;
use crate::{
    commands::migrate::{definition, migration::Migration},
    error::CliError,
};

/// A stage that was deployed here with the definition that is new on AWS.
pub(in crate::commands::migrate) struct EqualDeployment {
    /// Whether the API's editable definition has no further changes.
    pub(super) is_latest: bool,
}

impl EqualDeployment {
    /// Compares `existing` with AWS's `deployment`. `definition` is that of a REST API.
    pub(in crate::commands::migrate) async fn find(
        migration: &Migration<'_>,
        existing: Option<&Stage>,
        deployment: &Deployment,
        definition: Option<&ImportedApi>,
    ) -> Result<Option<Self>, CliError> {
        let target = migration.target;
        let Deployment { api_id, id, .. } = deployment;
        let Some(local) = existing.filter(|local| !["", id].contains(&local.deployment_id.as_str())) else {
            return Ok(None);
        };
        let served = target.find(Kind::Deployment, &[api_id, &local.deployment_id]).await?;
        let is_copy = matches!(served, Some(document::Kind::Deployment(served)) if served.description().starts_with(COPY_DESCRIPTION));
        let is_new_on_aws = target.find(Kind::Deployment, &[api_id, id]).await?.is_none();
        if is_copy || !is_new_on_aws || !serves_same_definition(migration, local, definition).await {
            return Ok(None);
        }
        Ok(Some(Self { is_latest: target.has_definition_of(api_id, &local.deployment_id).await? }))
    }
}

/// A failed export counts as a difference.
async fn serves_same_definition(migration: &Migration<'_>, local: &Stage, definition: Option<&ImportedApi>) -> bool {
    let Stage { api_id, stage_name, .. } = local;
    let Ok(Some(document::Kind::RestApi(api))) = migration.target.find(Kind::RestApi, &[api_id]).await else {
        return false;
    };
    let Ok(here) = migration.target.export(api_id, Some(stage_name)).await else { return false };
    match Protocol::from_api(&api) {
        Protocol::Rest => {
            let here = definition::read_own_export(&here, &api).map(rest_contents);
            here.is_some() && here == definition.cloned().map(rest_contents)
        }
        // The definition that is copied has the IDs of AWS's routes, which an export lacks.
        Protocol::Http => {
            let query = [("includeExtensions", "true"), ("outputType", "JSON"), ("stageName", stage_name)];
            let on_aws = migration.aws.get(&["v2", "apis", api_id, "exports", "OAS30"], &query).await;
            let on_aws = on_aws.ok().and_then(|export| http_contents(&export.to_string(), api_id));
            on_aws.is_some() && on_aws == http_contents(&here, api_id)
        }
        // AWS exports no WebSocket API.
        Protocol::WebSocket => false,
    }
}

/// Returns a digest of a REST API's definition that is the same for AWS's export and this cluster's.
pub(in crate::commands::migrate) fn contents_digest(definition: &ImportedApi) -> String {
    let written = sluice_openapi::write(rest_contents(definition.clone()), Format::OpenApi3, &Extensions::All);
    BASE64_STANDARD.encode(Digest::of(written.description.to_string().as_bytes()).as_bytes())
}

/// Returns the [`contents_digest`] of a REST API's editable definition, unless its export fails.
pub(super) async fn editable_contents(migration: &Migration<'_>, api_id: &str) -> Option<String> {
    let Ok(Some(document::Kind::RestApi(api))) = migration.target.find(Kind::RestApi, &[api_id]).await else {
        return None;
    };
    let export = migration.target.export(api_id, None).await.ok()?;
    Some(contents_digest(&definition::read_own_export(&export, &api)?))
}

/// Normalizes a REST API's export. AWS writes the defaults of an integration, and this cluster omits them.
fn rest_contents(api: ImportedApi) -> ImportedApi {
    let mut api = api.canonical();
    for integration in api.methods.iter_mut().filter_map(|method| method.method_integration.as_mut()) {
        integration.passthrough_behavior.take_if(|behavior| behavior == "WHEN_NO_MATCH");
        integration.timeout_in_millis.take_if(|timeout| *timeout == INTEGRATION_TIMEOUT_MS_DEFAULT);
        integration.connection_type.take_if(|connection| connection == "INTERNET");
        integration.response_transfer_mode.take_if(|mode| mode == "BUFFERED");
    }
    api
}

/// Returns the parts of an HTTP API's export that decide how requests are served, without generated IDs.
fn http_contents(export: &str, api_id: &str) -> Option<Value> {
    let options = Options { api_id, name: Some(api_id), ..Options::default() };
    let read = sluice_openapi::read_as(
        Some(Protocol::Http),
        export.as_bytes(),
        "export.json",
        &options,
        &Parameters::default(),
    );
    let Ok(Imported::Http(api)) = read else { return None };
    let route = |route: &Route| {
        let integration = api.integrations.iter().find(|found| Some(found.id.as_str()) == target_id(route));
        let integration = integration.map(|found| RouteIntegration { id: String::new(), ..found.clone() });
        let settings = Route { id: String::new(), target: None, ..route.clone() };
        (route.route_key.clone(), json!([settings, integration]))
    };
    let routes: BTreeMap<_, _> = api.routes.iter().map(route).collect();
    let authorizers: BTreeMap<_, _> = api.authorizers.iter().map(|found| (&found.name, found)).collect();
    Some(json!([routes, authorizers, api.api.cors_configuration, api.api.disable_execute_api_endpoint()]))
}
