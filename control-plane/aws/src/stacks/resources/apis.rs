//! REST, HTTP and WebSocket APIs, with their OpenAPI definitions.

mod definition;
pub(in crate::stacks) mod endpoint;

use serde_json::{Value, json};
use sluice_proto::model::Kind;

use self::definition::{Defined, import, reopen_http_endpoint, restore_removed_settings};
use super::{
    http_routes::{INTEGRATION, ROUTE},
    row::{Lifecycle, ROW, Row, Update},
    shape::{Problems, Shape, entries, items, shape, text},
    stages::STAGE_V2,
    step::{Result, Step},
};
use crate::stacks::resource_type::{Physical, StepError};

const IMPORT_PROPERTIES: [&str; 5] = ["Body", "BodyS3Location", "BasePath", "Mode", "Parameters"];

pub(super) const ROWS: &[Row] = &[
    Row {
        name: "ApiGateway::RestApi",
        kind: Some(Kind::RestApi),
        shape: shape!({
            Name, Description, Version, ApiKeySourceType as apiKeySource, BinaryMediaTypes: [Text], Policy: JsonText,
            DisableExecuteApiEndpoint: Flag, EndpointAccessMode, SecurityPolicy, MinimumCompressionSize: Number,
            EndpointConfiguration: { IpAddressType, Types: [Text], VpcEndpointIds: [Text] }, Tags: TagMap,
            Body: JsonText, BodyS3Location: { Bucket, Key, Version, ETag }, FailOnWarnings: Flag, Mode, Parameters: (Text),
        }),
        create: "CreateRestApi",
        update: Update::Merge("UpdateRestApi TagResource UntagResource"),
        delete: "DeleteRestApi",
        read: "GetRestApi",
        reference: "{/id}",
        attributes: &[("RestApiId", "{/id}"), ("RootResourceId", "{/rootResourceId}")],
        check,
        prepare,
        lifecycle: &Api,
        ..ROW
    },
    Row {
        name: "ApiGatewayV2::Api",
        kind: Some(Kind::RestApi),
        shape: shape!({
            Name, Description, Version, ProtocolType, RouteSelectionExpression, ApiKeySelectionExpression, Tags: (Text),
            DisableExecuteApiEndpoint: Flag, DisableSchemaValidation: Flag, IpAddressType, Target, RouteKey, CredentialsArn,
            CorsConfiguration: {
                AllowCredentials: Flag, AllowHeaders: [Text], AllowMethods: [Text], AllowOrigins: [Text],
                ExposeHeaders: [Text], MaxAge: Number,
            },
            Body: JsonText, BodyS3Location: { Bucket, Key, Version, Etag }, FailOnWarnings: Flag, BasePath,
        }),
        replaced_by: "ProtocolType",
        create: "CreateApi",
        update: Update::Merge("UpdateApi DeleteCorsConfiguration TagResource UntagResource"),
        delete: "DeleteApi",
        read: "GetApi",
        reference: "{/apiId}",
        attributes: &[
            ("ApiId", "{/apiId}"),
            ("ApiEndpoint", "{/apiEndpoint}"),
            ("ExecuteApiArn", "arn:{partition}:execute-api:{region}:{account}:{/apiId}"),
        ],
        check,
        prepare,
        lifecycle: &Api,
        ..ROW
    },
    Row {
        name: "ApiGatewayV2::ApiGatewayManagedOverrides",
        shape: shape!({
            ApiId, Integration: { Description, IntegrationMethod, PayloadFormatVersion, TimeoutInMillis: Number },
            Route: { AuthorizationScopes: [Text], AuthorizationType, AuthorizerId, OperationName, Target },
            Stage: {
                AccessLogSettings: { DestinationArn, Format }, AutoDeploy: Flag, Description, StageVariables: (Text),
                DefaultRouteSettings: ROUTE_SETTINGS, RouteSettings: (ROUTE_SETTINGS),
            },
        }),
        required: "ApiId",
        replaced_by: "ApiId",
        labels: "ApiId",
        attributes: &[("Id", "{generated}")],
        lifecycle: &ManagedOverrides,
        ..ROW
    },
];

fn check(properties: &Value) -> Problems {
    let sources = ["Body", "BodyS3Location", "Target"].into_iter().filter(|name| properties.get(name).is_some());
    sources
        .skip(1)
        .map(|name| (name.to_owned(), "use only one of Body, BodyS3Location and Target".to_owned()))
        .collect()
}

fn has_definition(step: &Step<'_>) -> bool {
    !step.properties["Body"].is_null() || !step.properties["BodyS3Location"].is_null()
}

fn prepare(step: &mut Step<'_>) {
    step.members["body"].take();
    if step.members["description"] == "" {
        step.members["description"].take();
    }
    if has_definition(step) && step.members["protocolType"].is_null() {
        step.members["protocolType"] = "HTTP".into();
    }
}

/// Returns the step with `name` as the API's name, unless a property sets one.
fn with_default_name<'a>(step: &Step<'a>, name: &Value) -> Step<'a> {
    let mut step = step.clone();
    if step.members["name"].is_null() {
        step.members["name"] = name.clone();
    }
    step
}

/// An API is created empty, and its definition is imported afterwards. Properties take precedence over the definition.
struct Api;

#[tonic::async_trait]
impl Lifecycle for Api {
    async fn create(&self, step: &Step<'_>) -> Result<Physical> {
        let step = with_default_name(step, &step.context.generated_name(128).into());
        step.create(step.creation(), json!({})).await
    }

    async fn complete(&self, step: &Step<'_>, physical: &mut Physical) -> Result<()> {
        if !has_definition(step) {
            return Ok(());
        }
        // The import has overwritten the API's settings, so all properties are applied again.
        import(step, physical).await?.merge_from(None, physical).await
    }

    async fn update(&self, step: &Step<'_>, physical: &mut Physical) -> Result<()> {
        let old = step.old.as_ref().unwrap_or(&Value::Null);
        if old["Target"].is_null() != step.properties["Target"].is_null() {
            return Err(StepError::new("Target cannot be added or removed; give the API another logical ID"));
        }
        let current = step.call(step.bare_request(step.row.read)).await?;
        let previous = step.previous().map(|previous| with_default_name(&previous, &current["name"]));
        with_default_name(step, &current["name"]).merge_from(previous, physical).await?;
        if ["Target", "RouteKey", "CredentialsArn"].iter().any(|name| step.has_changed(name)) {
            let route_key = step.members["routeKey"].as_str().unwrap_or("$default");
            let target = step.text("Target");
            let role = step.text("CredentialsArn");
            let members = json!({"target": target, "routeKey": route_key, "credentialsArn": role});
            step.call(step.bare_request("UpdateApi").members(&members)).await?;
        }
        if !has_definition(step) {
            return Ok(());
        }
        if IMPORT_PROPERTIES.iter().any(|name| step.has_changed(name)) {
            let defined_before = Defined::recorded(physical);
            self.complete(step, physical).await?;
            reopen_http_endpoint(step, defined_before).await
        } else {
            // An import would also delete the routes that other resources declare.
            restore_removed_settings(step).await
        }
    }
}

/// Changes the integration, the route and the stage that an API's `Target` has created.
struct ManagedOverrides;

impl ManagedOverrides {
    async fn apply(step: &Step<'_>, overrides: &Value, physical: &mut Physical) -> Result<()> {
        let managed = |list: Value| {
            let found = items(&list["items"]).find(|item| item["apiGatewayManaged"] == true).cloned();
            found.ok_or_else(|| StepError::new("Overrides apply only to an API that has the property Target"))
        };
        let integration = managed(step.call(step.bare_request("GetIntegrations")).await?)?;
        let route = managed(step.call(step.bare_request("GetRoutes")).await?)?;
        let api_id = step.text("ApiId");
        let integration_id = text(&integration["integrationId"]);
        let (method, version) =
            if integration["integrationType"] == "AWS_PROXY" { ("POST", "2.0") } else { ("ANY", "1.0") };
        let integration = json!({
            "IntegrationType": integration["integrationType"], "IntegrationMethod": method, "PayloadFormatVersion": version,
        });
        let route_defaults = json!({"RouteKey": route["routeKey"], "Target": format!("integrations/{integration_id}")});
        let parts: [(_, &Row, _, _); 3] = [
            ("Integration", &INTEGRATION, integration_id, integration),
            ("Route", &ROUTE, text(&route["routeId"]), route_defaults),
            ("Stage", &STAGE_V2, "$default".to_owned(), json!({"StageName": "$default", "AutoDeploy": true})),
        ];
        for (part, row, id, mut defaults) in parts {
            if physical.state[row.name]["fields"].is_null() && overrides[part].is_null() {
                continue;
            }
            defaults["ApiId"] = json!(api_id);
            let with = |overrides: &Value| {
                let mut properties = defaults.clone();
                entries(&overrides[part]).for_each(|(name, value)| properties[name] = value.clone());
                Step { id: id.clone(), ..Step::new(row, step.context, properties, physical) }
            };
            let previous = step.old.as_ref().map(with);
            let new = Step { old: Some(Value::Null), ..with(overrides) };
            new.merge_into(&[&api_id, &id], previous, physical).await?;
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl Lifecycle for ManagedOverrides {
    async fn create(&self, step: &Step<'_>) -> Result<Physical> {
        Ok(step.announce(&Value::Null, Value::Null))
    }

    async fn complete(&self, step: &Step<'_>, physical: &mut Physical) -> Result<()> {
        Self::apply(step, &step.properties, physical).await
    }

    async fn update(&self, step: &Step<'_>, physical: &mut Physical) -> Result<()> {
        self.complete(step, physical).await
    }

    async fn delete(&self, step: &Step<'_>, physical: &Physical) -> Result<()> {
        if physical.state.is_null() { Ok(()) } else { Self::apply(step, &Value::Null, &mut physical.clone()).await }
    }
}
