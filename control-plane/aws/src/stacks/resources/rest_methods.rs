//! The contents of a REST API.

use sluice_proto::model::Kind;

use super::{
    row::{ROW, Row, Update},
    shape::{Shape, items, shape},
    step::{Request, Step},
};

const IN_API: Row = Row { labels: "RestApiId", reference: "{/id}", ..ROW };

pub(super) const ROWS: &[Row] = &[
    Row {
        name: "ApiGateway::Resource",
        kind: Some(Kind::Resource),
        shape: shape!({ RestApiId, ParentId, PathPart }),
        required: "RestApiId ParentId PathPart",
        replaced_by: "*",
        create: "CreateResource",
        delete: "DeleteResource",
        attributes: &[("ResourceId", "{/id}")],
        // The path of CreateResource ends with the parent.
        prepare: |step| {
            if step.id.is_empty() {
                step.id = step.text("ParentId");
            }
        },
        ..IN_API
    },
    Row {
        name: "ApiGateway::Method",
        kind: Some(Kind::Method),
        shape: shape!({
            RestApiId, ResourceId, HttpMethod, ApiKeyRequired: Flag, AuthorizationScopes: [Text], AuthorizationType,
            AuthorizerId, OperationName, RequestModels: (Text), RequestParameters: (Flag), RequestValidatorId,
            MethodResponses: [{ StatusCode, ResponseModels: (Text), ResponseParameters: (Flag) }],
            Integration: {
                Type, Uri, IntegrationHttpMethod as httpMethod, CacheKeyParameters: [Text], CacheNamespace, ConnectionId,
                ConnectionType, ContentHandling, Credentials, IntegrationTarget, PassthroughBehavior,
                RequestParameters: (Text), RequestTemplates: (Text), ResponseTransferMode, TimeoutInMillis: Number,
                IntegrationResponses: [{
                    StatusCode, SelectionPattern, ContentHandling, ResponseParameters: (Text), ResponseTemplates: (Text),
                }],
            },
        }),
        required: "RestApiId ResourceId HttpMethod",
        replaced_by: "RestApiId ResourceId HttpMethod",
        labels: "RestApiId ResourceId HttpMethod",
        create: "PutMethod",
        update: Update::Merge("UpdateMethod UpdateIntegration DeleteIntegration"),
        delete: "DeleteMethod",
        reference: "{RestApiId}|{ResourceId}|{HttpMethod}",
        prepare: |step| {
            step.properties["HttpMethod"] = step.text("HttpMethod").to_ascii_uppercase().into();
            if step.members["authorizationType"].is_null() {
                // `NONE` would silently discard an authorizer.
                let default = if step.text("AuthorizerId").is_empty() { "NONE" } else { "CUSTOM" };
                step.members["authorizationType"] = default.into();
            }
        },
        after_create: method_parts,
        ..ROW
    },
    Row {
        name: "ApiGateway::Authorizer",
        kind: Some(Kind::Authorizer),
        shape: shape!({
            RestApiId, Name, Type, AuthType, AuthorizerCredentials, AuthorizerResultTtlInSeconds: Number, AuthorizerUri,
            IdentitySource, IdentityValidationExpression, ProviderARNs: [Text],
            JwtConfiguration: { DefaultAlgorithms: [Text], Issuers: [{ Issuer, Audiences: [Text], AdditionalClaims: [{
                ClaimName, ExpectedValues: [Text], Format, Required: Flag,
            }] }] },
        }),
        required: "RestApiId Name Type",
        replaced_by: "RestApiId",
        create: "CreateAuthorizer",
        update: Update::Merge("UpdateAuthorizer"),
        delete: "DeleteAuthorizer",
        attributes: &[("AuthorizerId", "{/id}")],
        ..IN_API
    },
    Row {
        name: "ApiGateway::Model",
        kind: Some(Kind::Model),
        shape: shape!({ RestApiId, Name, ContentType, Description, Schema: JsonText }),
        required: "RestApiId",
        replaced_by: "RestApiId Name ContentType",
        create: "CreateModel",
        update: Update::Merge("UpdateModel"),
        delete: "DeleteModel",
        reference: "{/name}",
        prepare: |step| {
            for (member, default) in
                [("name", step.context.generated_name(64).replace('-', "")), ("schema", "{}".into())]
            {
                if step.members[member].is_null() {
                    step.members[member] = default.into();
                }
            }
        },
        ..IN_API
    },
    Row {
        name: "ApiGateway::RequestValidator",
        kind: Some(Kind::RequestValidator),
        shape: shape!({ RestApiId, Name, ValidateRequestBody: Flag, ValidateRequestParameters: Flag }),
        required: "RestApiId",
        replaced_by: "RestApiId Name",
        generated_name: Some(("Name", 64)),
        create: "CreateRequestValidator",
        update: Update::Merge("UpdateRequestValidator"),
        delete: "DeleteRequestValidator",
        attributes: &[("RequestValidatorId", "{/id}")],
        ..IN_API
    },
    Row {
        name: "ApiGateway::GatewayResponse",
        kind: Some(Kind::GatewayResponse),
        shape: shape!({ RestApiId, ResponseType, StatusCode, ResponseParameters: (Text), ResponseTemplates: (Text) }),
        required: "RestApiId ResponseType",
        replaced_by: "RestApiId ResponseType",
        labels: "RestApiId ResponseType",
        create: "PutGatewayResponse",
        update: Update::Merge("PutGatewayResponse"),
        delete: "DeleteGatewayResponse",
        reference: "{RestApiId}:{ResponseType}",
        attributes: &[("Id", "{RestApiId}:{ResponseType}")],
        ..ROW
    },
    Row {
        name: "ApiGateway::DocumentationPart",
        shape: shape!({ RestApiId, Location: { Method, Name, Path, StatusCode, Type }, Properties: JsonText }),
        required: "RestApiId Location Properties",
        replaced_by: "RestApiId Location",
        create: "CreateDocumentationPart",
        update: Update::Patch("UpdateDocumentationPart", "properties"),
        delete: "DeleteDocumentationPart",
        attributes: &[("DocumentationPartId", "{/id}")],
        ..IN_API
    },
    Row {
        name: "ApiGateway::DocumentationVersion",
        kind: Some(Kind::DocumentationVersion),
        shape: shape!({ RestApiId, DocumentationVersion, Description }),
        required: "RestApiId DocumentationVersion",
        replaced_by: "RestApiId DocumentationVersion",
        create: "CreateDocumentationVersion",
        update: Update::Patch("UpdateDocumentationVersion", "description"),
        delete: "DeleteDocumentationVersion",
        reference: "{/version}",
        ..IN_API
    },
];

fn method_parts(step: &Step<'_>) -> Vec<Request> {
    let integration = &step.members["integration"];
    let parts = (items(&step.members["methodResponses"]).map(|response| ("PutMethodResponse", response)))
        .chain(integration.is_object().then_some(("PutIntegration", integration)))
        .chain(items(&integration["integrationResponses"]).map(|response| ("PutIntegrationResponse", response)));
    parts.map(|(operation, part)| step.bare_request(operation).label(&part["statusCode"]).members(part)).collect()
}
