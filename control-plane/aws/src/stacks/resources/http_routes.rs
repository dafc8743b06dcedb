//! The contents of an HTTP or WebSocket API.

use serde_json::Value;
use sluice_proto::model::Kind;

use super::{
    row::{ROW, Row, Update},
    shape::{Shape, entries, items, shape, text},
};

const IN_API: Row = Row { labels: "ApiId", replaced_by: "ApiId", ..ROW };

pub(super) const INTEGRATION: Row = Row {
    name: "ApiGatewayV2::Integration",
    kind: Some(Kind::RouteIntegration),
    shape: shape!({
        ApiId, IntegrationType, IntegrationSubtype, IntegrationMethod, IntegrationUri, ConnectionId, ConnectionType,
        ContentHandlingStrategy, CredentialsArn, Description, PassthroughBehavior, PayloadFormatVersion,
        RequestParameters: (Text), RequestTemplates: (Text), TemplateSelectionExpression, TimeoutInMillis: Number,
        ResponseParameters: ({ ResponseParameters: [{ Destination, Source }] }), TlsConfig: { ServerNameToVerify },
    }),
    required: "ApiId IntegrationType",
    create: "CreateIntegration",
    update: Update::Merge("UpdateIntegration"),
    delete: "DeleteIntegration",
    reference: "{/integrationId}",
    attributes: &[("IntegrationId", "{/integrationId}")],
    prepare: |step| {
        let by_status = entries(&step.members["responseParameters"]).map(|(status, list)| {
            let mappings = items(&list["responseParameters"])
                .map(|parameter| (text(&parameter["destination"]), text(&parameter["source"])));
            (status.clone(), mappings.collect::<Value>())
        });
        step.members["responseParameters"] = by_status.collect();
    },
    ..IN_API
};

pub(super) const ROUTE: Row = Row {
    name: "ApiGatewayV2::Route",
    kind: Some(Kind::Route),
    shape: shape!({
        ApiId, RouteKey, Target, ApiKeyRequired: Flag, AuthorizationScopes: [Text], AuthorizationType, AuthorizerId,
        ModelSelectionExpression, OperationName, RequestModels: (Text), RequestParameters: ({ Required: Flag }),
        RouteResponseSelectionExpression,
    }),
    required: "ApiId RouteKey",
    create: "CreateRoute",
    update: Update::Merge("UpdateRoute"),
    delete: "DeleteRoute",
    reference: "{/routeId}",
    attributes: &[("RouteId", "{/routeId}")],
    ..IN_API
};

pub(super) const ROWS: &[Row] = &[
    INTEGRATION,
    ROUTE,
    Row {
        name: "ApiGatewayV2::IntegrationResponse",
        shape: shape!({
            ApiId, IntegrationId, IntegrationResponseKey, ContentHandlingStrategy, ResponseParameters: (Text),
            ResponseTemplates: (Text), TemplateSelectionExpression,
        }),
        required: "ApiId IntegrationId IntegrationResponseKey",
        replaced_by: "ApiId IntegrationId",
        labels: "ApiId IntegrationId",
        create: "CreateIntegrationResponse",
        update: Update::Changes("UpdateIntegrationResponse"),
        delete: "DeleteIntegrationResponse",
        reference: "{/integrationResponseId}",
        attributes: &[("IntegrationResponseId", "{/integrationResponseId}")],
        ..ROW
    },
    Row {
        name: "ApiGatewayV2::RouteResponse",
        shape: shape!({
            ApiId, RouteId, RouteResponseKey, ModelSelectionExpression, ResponseModels: (Text),
            ResponseParameters: ({ Required: Flag }),
        }),
        required: "ApiId RouteId RouteResponseKey",
        replaced_by: "ApiId RouteId",
        labels: "ApiId RouteId",
        create: "CreateRouteResponse",
        update: Update::Changes("UpdateRouteResponse"),
        delete: "DeleteRouteResponse",
        reference: "{/routeResponseId}",
        attributes: &[("RouteResponseId", "{/routeResponseId}")],
        ..ROW
    },
    Row {
        name: "ApiGatewayV2::Authorizer",
        kind: Some(Kind::Authorizer),
        shape: shape!({
            ApiId, Name, AuthorizerType, AuthorizerCredentialsArn, AuthorizerPayloadFormatVersion, AuthorizerUri,
            AuthorizerResultTtlInSeconds: Number, EnableSimpleResponses: Flag, IdentitySource: [Text],
            IdentityValidationExpression, JwtConfiguration: { Audience: [Text], Issuer },
        }),
        required: "ApiId Name AuthorizerType",
        create: "CreateAuthorizer",
        update: Update::Merge("UpdateAuthorizer"),
        delete: "DeleteAuthorizer",
        reference: "{/authorizerId}",
        attributes: &[("AuthorizerId", "{/authorizerId}")],
        ..IN_API
    },
    Row {
        name: "ApiGatewayV2::Model",
        kind: Some(Kind::Model),
        shape: shape!({ ApiId, Name, Schema: JsonText, ContentType, Description }),
        required: "ApiId Name Schema",
        // AWS renames a model in place. Here, routes refer to it by name until they are updated.
        replaced_by: "ApiId Name",
        create: "CreateModel",
        update: Update::Changes("UpdateModel"),
        delete: "DeleteModel",
        reference: "{/modelId}",
        attributes: &[("ModelId", "{/modelId}")],
        ..IN_API
    },
];
