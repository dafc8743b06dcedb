"""apigatewayv2: routes, integrations, their responses, authorizers, models, deployments and stages."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import assert_sets_every_member, error_of

FUNCTION = "arn:aws:lambda:us-east-1:000000000000:function:missing"
INVOCATION = f"arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/{FUNCTION}/invocations"
ROLE = "arn:aws:iam::000000000000:role/invoker"
PROXY = {"IntegrationType": "HTTP_PROXY", "IntegrationMethod": "ANY", "IntegrationUri": "http://127.0.0.1:1"}
SCHEMA = json.dumps({"type": "object", "properties": {"id": {"type": "integer"}}})
JWT = {
    "Name": "jwt",
    "AuthorizerType": "JWT",
    "IdentitySource": ["$request.header.Authorization"],
    "JwtConfiguration": {"Issuer": "https://127.0.0.1:1/realm", "Audience": ["shop"]},
}


@pytest.fixture(scope="module")
def v2(cluster):
    return cluster.client("apigatewayv2")


@pytest.fixture
def http(v2, request):
    return {"ApiId": v2.create_api(Name=request.node.name, ProtocolType="HTTP")["ApiId"]}


@pytest.fixture
def socket(v2, request):
    api = v2.create_api(Name=request.node.name, ProtocolType="WEBSOCKET", RouteSelectionExpression="$request.body.a")
    return {"ApiId": api["ApiId"]}


def round_trip(v2, noun, parent, members, changes, omitted=()):
    """Creates, reads, lists and updates a resource, and returns its key. An empty change must remove its member."""
    name, key_name = noun.title().replace("_", ""), noun.title().replace("_", "") + "Id"
    assert_sets_every_member(v2, f"Create{name}", parent | members, omitted)
    created = getattr(v2, f"create_{noun}")(**parent, **members)
    key = parent | {key_name: created[key_name]}
    assert getattr(v2, f"get_{noun}")(**key).items() >= members.items()
    listed = getattr(v2, f"get_{noun}s")(**parent)["Items"]
    assert [item.items() >= members.items() for item in listed if item[key_name] == key[key_name]] == [True]
    updated = getattr(v2, f"update_{noun}")(**key, **changes)
    assert updated[key_name] == key[key_name]
    for member, value in (members | changes).items():
        assert updated.get(member) == (None if value in ("", [], {}) else value), member
    return key


def assert_deletes(v2, noun, key):
    name = noun.title().replace("_", "")
    getattr(v2, f"delete_{noun}")(**key)
    expected = (404, "NotFoundException", f"Invalid {name} identifier specified {key[name + 'Id']}")
    assert [error_of(getattr(v2, f"{verb}_{noun}"), **key) for verb in ("get", "delete")] == [expected] * 2


def add_route(v2, api, key="GET /pets"):
    integration_id = v2.create_integration(**api, **PROXY)["IntegrationId"]
    return v2.create_route(**api, RouteKey=key, Target=f"integrations/{integration_id}")


def test_websocket_routes_and_their_responses(v2, socket):
    v2.create_model(**socket, Name="Message", Schema=SCHEMA)
    request = {"AuthorizerType": "REQUEST", "AuthorizerUri": INVOCATION, "IdentitySource": ["route.request.header.A"]}
    members = {
        "RouteKey": "$connect",
        "Target": "integrations/" + v2.create_integration(**socket, IntegrationType="MOCK")["IntegrationId"],
        "ApiKeyRequired": True,
        "AuthorizationType": "CUSTOM",
        "AuthorizerId": v2.create_authorizer(**socket, Name="a", **request)["AuthorizerId"],
        "ModelSelectionExpression": "$request.body.kind",
        "OperationName": "Connect",
        "RequestModels": {"$default": "Message"},
        "RequestParameters": {"route.request.header.a": {"Required": True}},
        "RouteResponseSelectionExpression": "$default",
    }
    changes = {"AuthorizationType": "NONE", "AuthorizerId": "", "OperationName": "", "RequestModels": {}}
    route = round_trip(v2, "route", socket, members, changes, omitted=["AuthorizationScopes"])
    v2.delete_route_request_parameter(**route, RequestParameterKey="route.request.header.a")
    assert "RequestParameters" not in v2.get_route(**route)
    assert error_of(v2.delete_route_request_parameter, **route, RequestParameterKey="route.request.header.a")[0] == 404

    members = {
        "RouteResponseKey": "$default",
        "ModelSelectionExpression": "$request.body.kind",
        "ResponseModels": {"$default": "Message"},
        "ResponseParameters": {"route.response.header.a": {"Required": False}},
    }
    response = round_trip(v2, "route_response", route, members, {"ResponseModels": {}})
    assert error_of(v2.create_route_response, **route, RouteResponseKey="$default")[0] == 409
    assert_deletes(v2, "route_response", response)
    assert_deletes(v2, "route", route)


def test_websocket_integrations_and_their_responses(v2, socket):
    members = {
        "IntegrationType": "HTTP",
        "IntegrationMethod": "PUT",
        "IntegrationUri": "http://127.0.0.1:1/a",
        "Description": "text",
        "ConnectionType": "VPC_LINK",
        "ConnectionId": "abc123",
        "CredentialsArn": ROLE,
        "ContentHandlingStrategy": "CONVERT_TO_TEXT",
        "PassthroughBehavior": "NEVER",
        "PayloadFormatVersion": "1.0",
        "RequestParameters": {"integration.request.header.Authorization": "'Bearer secret'"},
        "RequestTemplates": {"$default": "{}"},
        "TemplateSelectionExpression": "\\$default",
        "TimeoutInMillis": 123,
        "TlsConfig": {"ServerNameToVerify": "backend.example.com"},
    }
    changes = {"ConnectionType": "INTERNET", "ConnectionId": "", "RequestTemplates": {}, "TlsConfig": {}}
    integration = round_trip(v2, "integration", socket, members, changes, ["IntegrationSubtype", "ResponseParameters"])
    members = {
        "IntegrationResponseKey": "/4\\d\\d/",
        "ContentHandlingStrategy": "CONVERT_TO_TEXT",
        "ResponseParameters": {"route.response.header.a": "'b'"},
        "ResponseTemplates": {"$default": "{}"},
        "TemplateSelectionExpression": "\\$default",
    }
    response = round_trip(v2, "integration_response", integration, members, {"IntegrationResponseKey": "$default"})
    v2.create_integration_response(**integration, IntegrationResponseKey="/5\\d\\d/")
    first = v2.get_integration_responses(**integration, MaxResults="1")
    second = v2.get_integration_responses(**integration, MaxResults="1", NextToken=first["NextToken"])
    assert first["Items"] != second["Items"] and "NextToken" not in second
    assert_deletes(v2, "integration_response", response)
    assert_deletes(v2, "integration", integration)

    defaults = {"PassthroughBehavior": "WHEN_NO_MATCH", "TimeoutInMillis": 29000, "ConnectionType": "INTERNET"}
    assert v2.create_integration(**socket, IntegrationType="MOCK").items() >= defaults.items()


def test_parameter_mappings_merge_as_terraform_expects(v2, http):
    created = v2.create_integration(
        **http,
        **PROXY,
        PassthroughBehavior="WHEN_NO_MATCH",
        RequestParameters={"overwrite:header.x-api-key": "secret", "remove:querystring.a": "''"},
        ResponseParameters={"404": {"append:header.a": "b"}, "500": {"overwrite:statuscode": "403"}},
    )
    assert "PassthroughBehavior" not in created
    updated = v2.update_integration(
        **http,
        IntegrationId=created["IntegrationId"],
        RequestParameters={"remove:querystring.a": "", "overwrite:path": "/b"},
        ResponseParameters={"404": {}},
    )
    assert updated["RequestParameters"] == {"overwrite:header.x-api-key": "secret", "overwrite:path": "/b"}
    assert updated["ResponseParameters"] == {"500": {"overwrite:statuscode": "403"}}
    queue = {"QueueUrl": "https://sqs.us-east-1.amazonaws.com/000000000000/q", "MessageBody": "$request.body"}
    members = {"IntegrationSubtype": "SQS-SendMessage", "CredentialsArn": ROLE, "RequestParameters": queue}
    created = v2.create_integration(**http, IntegrationType="AWS_PROXY", **members)
    assert created.items() >= members.items() and "IntegrationMethod" not in created


def test_authorizers(v2, http):
    members = {
        "Name": "lambda",
        "AuthorizerType": "REQUEST",
        "AuthorizerUri": INVOCATION,
        "AuthorizerCredentialsArn": ROLE,
        "AuthorizerPayloadFormatVersion": "2.0",
        "AuthorizerResultTtlInSeconds": 60,
        "EnableSimpleResponses": True,
        "IdentitySource": ["$request.header.A", "$context.routeKey"],
        "IdentityValidationExpression": "a.*",
    }
    key = round_trip(v2, "authorizer", http, members, {"AuthorizerCredentialsArn": ""}, omitted=["JwtConfiguration"])
    assert "caching is enabled" in error_of(v2.update_authorizer, **key, IdentitySource=[])[2]
    changed = v2.update_authorizer(**key, **JWT)
    assert changed.items() >= JWT.items() and "AuthorizerUri" not in changed
    del members["AuthorizerPayloadFormatVersion"]
    message = "AuthorizerPayloadFormatVersion is a required parameter for REQUEST authorizer"
    assert error_of(v2.create_authorizer, **http, **members) == (400, "BadRequestException", message)

    protected = {"AuthorizationType": "JWT", "AuthorizerId": key["AuthorizerId"], "AuthorizationScopes": ["read"]}
    route = v2.create_route(**http, RouteKey="GET /", **protected)
    assert route.items() >= protected.items()
    assert error_of(v2.delete_authorizer, **key)[:2] == (409, "ConflictException")
    opened = v2.update_route(**http, RouteId=route["RouteId"], AuthorizationType="NONE")
    assert not {"AuthorizerId", "AuthorizationScopes"} & opened.keys()
    assert_deletes(v2, "authorizer", key)


def test_models_retain_their_id_when_renamed(v2, socket):
    members = {"Name": "First", "Description": "text", "ContentType": "application/json", "Schema": SCHEMA}
    key = round_trip(v2, "model", socket, members, {"Name": "Second", "Description": ""})
    assert '"id"' in v2.get_model_template(**key)["Value"]
    assert v2.update_model(**key, Description="again")["Name"] == "Second"
    v2.create_model(**socket, Name="Third", Schema=SCHEMA)
    assert error_of(v2.update_model, **key, Name="Third")[:2] == (409, "ConflictException")
    assert error_of(v2.update_model, **key, Schema="{")[0] == 400
    assert_deletes(v2, "model", key)


def test_route_keys_are_unique_also_under_concurrent_requests(v2, http):
    with ThreadPoolExecutor(8) as pool:
        routes = list(pool.map(lambda number: add_route(v2, http, f"GET /{number}"), range(8)))
    pages = v2.get_paginator("get_routes").paginate(**http, PaginationConfig={"PageSize": 3})
    assert [len(page["Items"]) for page in pages] == [3, 3, 2]
    expected = (409, "ConflictException", "Route with key GET /0 already exists for this API")
    assert error_of(v2.create_route, **http, RouteKey="GET /0") == expected
    assert error_of(v2.update_route, **http, RouteId=routes[1]["RouteId"], RouteKey="GET /0") == expected
    assert error_of(v2.delete_integration, **http, IntegrationId=routes[0]["Target"].split("/")[1])[0] == 409
    assert error_of(v2.get_routes, **http, MaxResults="many")[0] == 400


def test_deployments(v2, http):
    assert "no valid routes" in error_of(v2.create_deployment, **http)[2]
    add_route(v2, http)
    assert "Stage prod does not exist" in error_of(v2.create_deployment, **http, StageName="prod")[2]
    assert "DeploymentId" not in v2.create_stage(**http, StageName="prod")
    deployed = v2.create_deployment(**http, StageName="prod")
    assert (deployed["DeploymentStatus"], deployed["AutoDeployed"]) == ("DEPLOYED", False)
    assert v2.get_stage(**http, StageName="prod")["DeploymentId"] == deployed["DeploymentId"]
    assert "Active stages" in error_of(v2.delete_deployment, **http, DeploymentId=deployed["DeploymentId"])[2]
    key = round_trip(v2, "deployment", http, {"Description": "a"}, {"Description": "b"}, omitted=["StageName"])
    assert v2.update_stage(**http, StageName="prod", AutoDeploy=True)["AutoDeploy"]
    assert "AutoDeploy" in error_of(v2.update_stage, **key, StageName="prod")[2]
    assert_deletes(v2, "deployment", key)


def test_stages(v2, socket):
    add_route(v2, socket, "$default")
    settings = {
        "DataTraceEnabled": True,
        "DetailedMetricsEnabled": True,
        "LoggingLevel": "INFO",
        "ThrottlingBurstLimit": 0,
        "ThrottlingRateLimit": 0.0,
    }
    key = socket | {"StageName": "prod"}
    members = {
        "DeploymentId": v2.create_deployment(**socket)["DeploymentId"],
        "AutoDeploy": False,
        "Description": "text",
        "AccessLogSettings": {"DestinationArn": "arn:aws:logs:us-east-1:000000000000:log-group:a", "Format": "$context.requestId"},
        "DefaultRouteSettings": settings,
        "RouteSettings": {"$default": settings, "a/b": settings},
        "StageVariables": {"a": "1", "b": "2"},
        "Tags": {"team": "a"},
    }
    assert_sets_every_member(v2, "CreateStage", key | members, omitted=["ClientCertificateId"])
    assert "does not exist" in error_of(v2.create_stage, **key, **members, ClientCertificateId="abc123")[2]
    v2.create_stage(**key, **members)
    assert v2.get_stages(**socket)["Items"][0].items() >= members.items()
    assert error_of(v2.create_stage, **key) == (409, "ConflictException", "Stage already exists")
    assert error_of(v2.update_stage, **key, DeploymentId="nosuch")[2] == "Invalid deployment identifier specified"

    stage = v2.update_stage(**key, StageVariables={"a": "", "c": "3"}, DefaultRouteSettings={"ThrottlingRateLimit": 5})
    assert stage["StageVariables"] == {"b": "2", "c": "3"}
    assert stage["DefaultRouteSettings"] == settings | {"ThrottlingRateLimit": 5}
    assert "AccessLogSettings" not in v2.update_stage(**key, AccessLogSettings={})
    v2.update_stage(**key, AccessLogSettings=members["AccessLogSettings"])
    v2.delete_access_log_settings(**key)
    v2.delete_route_settings(**key, RouteKey="a/b")
    assert error_of(v2.delete_route_settings, **key, RouteKey="a/b")[0] == 404
    stage = v2.get_stage(**key)
    assert "AccessLogSettings" not in stage and list(stage["RouteSettings"]) == ["$default"]
    v2.delete_stage(**key)
    assert error_of(v2.get_stage, **key) == (404, "NotFoundException", "Invalid stage identifier specified")


def test_stage_defaults_and_the_authorizer_cache(cluster, v2, http, socket):
    defaults = {"DetailedMetricsEnabled": False}
    assert v2.create_stage(**http, StageName="prod")["DefaultRouteSettings"] == defaults
    defaults |= {"DataTraceEnabled": False, "LoggingLevel": "OFF"}
    assert v2.create_stage(**socket, StageName="prod")["DefaultRouteSettings"] == defaults
    v2.reset_authorizers_cache(**http, StageName="prod")
    assert int(cluster.cli("stage", "get", http["ApiId"], "prod")["authorizerCacheEpoch"]) == 1
