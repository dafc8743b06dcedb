"""Automatic deployments: which errors reject a call, and what a stage serves while a route has an error."""

import json

import pytest
from harness import ACCOUNT, archive, error_of, eventually
from http_api_support import HttpApi, echo_backend
from lambda_support import create_function, unique
from routing import function_uri
from stage_problems import codes, problems
from websocket_support import TIMEOUT, WHOAMI, WebSocketApi, call, error_message
from websockets.exceptions import InvalidStatus
from websockets.sync.client import connect

BAD_REQUEST = (400, "BadRequestException")
NEEDS_PROXY = {"overwrite:path": "/new/$request.path.proxy"}
UNUSED_URL = "http://127.0.0.1:9"


@pytest.fixture(scope="module")
def echo():
    with echo_backend() as url:
        yield url


@pytest.fixture
def v2(cluster):
    return cluster.client("apigatewayv2")


@pytest.fixture
def api(cluster, v2):
    api = HttpApi(cluster)
    v2.create_stage(ApiId=api.id, StageName="$default", AutoDeploy=True)
    return api


@pytest.fixture
def chat(cluster):
    return WebSocketApi(cluster.ready["admin"][0], cluster.ready["gateway"], {"whoami": WHOAMI})


def route(api, key):
    found = next(item for item in api.client.get_routes(ApiId=api.id)["Items"] if item["RouteKey"] == key)
    return {"ApiId": api.id, "RouteId": found["RouteId"]}


def results(api, *paths):
    """Returns the path that the backend receives for each request, or the status of the error."""
    api.settle()
    return [response.json()["path"] if response.status == 200 else response.status for response in map(api.call, paths)]


def test_mappings_that_fit_no_route_are_rejected(v2, api):
    existing = {"ApiId": api.id, "IntegrationId": api.proxy("GET /a", UNUSED_URL)}
    for members, text in [
        ({"RequestParameters": {"overwrite:header.Authorization": "Basic eDp5"}}, "reserved"),
        ({"RequestParameters": {"overwrite:path": "/$request.path.proxy/$request.cookie.a"}}, "expected $request"),
        ({"RequestParameters": {"overwrite:header.a": "$context.authorizer.claims.org:id"}}, "braces"),
        ({"ResponseParameters": {"200": {"append:header.a": "$context.status"}}}, "$context"),
        ({"ResponseParameters": {"200": {"remove:header.Content-Length": "''"}}}, "reserved"),
    ]:
        created = error_of(api.proxy, key="GET /b", uri=UNUSED_URL, **members)
        assert created[:2] == BAD_REQUEST and text in created[2] and "eDp5" not in created[2]
        assert error_of(v2.update_integration, **existing, **members) == created
    integration = {"type": "http_proxy", "httpMethod": "GET", "uri": UNUSED_URL, "payloadFormatVersion": "1.0"}
    integration["requestParameters"] = {"overwrite:header.Via": "x"}
    paths = {"/a": {"get": {"x-amazon-apigateway-integration": integration}}}
    body = json.dumps({"openapi": "3.0.1", "info": {"title": "t", "version": "1"}, "paths": paths})
    assert "reserved" in error_of(v2.reimport_api, ApiId=api.id, Body=body)[2]


def test_invalid_websocket_expressions_are_rejected(v2, chat):
    for expression in ["$request.body", "$request.body.@type"]:
        for operation, members in [
            (v2.create_api, {"Name": "chat", "ProtocolType": "WEBSOCKET", "RouteSelectionExpression": expression}),
            (v2.update_api, {"ApiId": chat.id, "RouteSelectionExpression": expression}),
            (v2.create_route, {"ApiId": chat.id, "RouteKey": "a", "ModelSelectionExpression": expression}),
            (v2.create_integration, {"ApiId": chat.id, "IntegrationType": "MOCK", "TemplateSelectionExpression": expression}),
        ]:
            assert error_of(operation, **members)[:2] == BAD_REQUEST


def test_a_bad_route_holds_back_no_change_or_deletion(cluster, v2, api, echo):
    api.proxy("$default", f"{echo}/default")
    api.proxy("GET /secret", f"{echo}/secret")
    api.proxy("GET /other", echo, RequestParameters=NEEDS_PROXY)
    v2.update_route(**route(api, "GET /secret"), AuthorizationType="AWS_IAM")
    assert results(api, "/secret", "/other") == [403, 500]
    v2.delete_route(**route(api, "GET /secret"))
    assert results(api, "/secret", "/other") == ["/default/secret", 500]
    (problem,) = problems(cluster, api.id)
    assert "GET /other" in problem["at"] and "has no parameter proxy" in problem["message"]
    exported = v2.export_api(ApiId=api.id, StageName="$default", Specification="OAS30", OutputType="JSON")
    assert "/other" in json.load(exported["body"])["paths"]
    audit = json.dumps(cluster.cli("audit", "list"))
    assert f"import api {api.id}" not in audit and "sluice-fallback" not in audit

    v2.update_route(**route(api, "GET /other"), RouteKey="GET /other/{proxy+}")
    assert (results(api, "/other/a"), codes(cluster, api.id)) == (["/new/a"], [])


def test_a_route_retains_its_integration_under_its_new_authorization(cluster, v2, api, echo):
    shared = api.proxy("GET /a", f"{echo}/old", RequestParameters={"overwrite:header.x-api-key": "secret"})
    v2.create_route(ApiId=api.id, RouteKey="GET /b/{proxy+}", Target=f"integrations/{shared}")
    v2.update_integration(ApiId=api.id, IntegrationId=shared, RequestParameters=NEEDS_PROXY)
    assert results(api, "/a", "/b/c") == ["/old", "/new/c"]
    # More changes than the stage retains deployments.
    for authorization, expected in [("AWS_IAM", 403), ("NONE", "/old")] * 7:
        v2.update_route(**route(api, "GET /a"), AuthorizationType=authorization)
        assert results(api, "/a") == [expected]
    assert api.call("/a").json()["headers"]["x-api-key"] == ["secret"]
    assert [item["IntegrationId"] for item in v2.get_integrations(ApiId=api.id)["Items"]] == [shared]
    v2.update_stage(ApiId=api.id, StageName="$default", AutoDeploy=False)
    (problem,) = problems(cluster, api.id)
    assert "previous integration" in problem["message"]


def test_a_route_whose_authorization_does_not_compile_responds_with_500(cluster, v2, echo):
    api = HttpApi(cluster)
    cluster.cli("stage", "create", api.id, "$default", "--auto-deploy")
    api.proxy("$default", echo)
    api.proxy("GET /a", echo)
    members = {"AuthorizerUri": function_uri(unique("absent")), "AuthorizerPayloadFormatVersion": "2.0"}
    guard = v2.create_authorizer(ApiId=api.id, Name="g", AuthorizerType="REQUEST", IdentitySource=["$request.header.A"], **members)
    v2.update_route(**route(api, "GET /a"), AuthorizationType="CUSTOM", AuthorizerId=guard["AuthorizerId"])
    assert results(api, "/a", "/b") == [500, "/b"]
    assert codes(cluster, api.id) == ["auto-deploy-failed"]


def test_a_bad_websocket_route_fails_only_its_own_events(cluster, v2, chat):
    cluster.cli("stage", "set", chat.id, "prod", "autoDeploy=true")
    members = {"IntegrationMethod": "POST", "IntegrationUri": UNUSED_URL, "CredentialsArn": f"arn:aws:iam::{ACCOUNT}:role/r"}
    bad = v2.create_integration(ApiId=chat.id, IntegrationType="HTTP_PROXY", **members)["IntegrationId"]
    v2.create_route(ApiId=chat.id, RouteKey="bad", Target=f"integrations/{bad}")
    marker = HttpApi(cluster)
    marker.settle()
    with chat.connect() as client:
        assert error_message(client, {"action": "bad"}) == "Internal server error"
        assert "message" not in call(client, {"action": "whoami"})
    members = {"AuthorizerUri": function_uri(unique("absent")), "IdentitySource": ["route.request.header.A"]}
    guard = v2.create_authorizer(ApiId=chat.id, Name="g", AuthorizerType="REQUEST", **members)["AuthorizerId"]
    v2.create_route(ApiId=chat.id, RouteKey="$connect", AuthorizationType="CUSTOM", AuthorizerId=guard)
    marker.settle()
    assert chat.rejection() == 500
    assert codes(cluster, chat.id) == ["auto-deploy-failed"] * 2


def test_a_server_name_is_ignored_unless_the_integration_is_private(cluster, api, echo):
    code = archive({"index.js": "exports.handler = async () => ({ path: 'function' })"})
    function = create_function(cluster.client("lambda"), Code={"ZipFile": code})["FunctionArn"]
    api.function("GET /a", function, TlsConfig={"ServerNameToVerify": "shop.test"})
    assert results(api, "/a") == ["function"] and codes(cluster, api.id) == []
    api.proxy("GET /b", f"{echo}/b", TlsConfig={"ServerNameToVerify": "shop.test"})
    assert results(api, "/b") == ["/b"] and codes(cluster, api.id) == ["server-name-ignored"]


def map_domain(v2, api_id):
    name = f"{api_id}.shop.test"
    v2.create_domain_name(DomainName=name)
    v2.create_api_mapping(DomainName=name, ApiId=api_id, Stage="$default")
    return name


def test_the_default_stage_of_a_websocket_api_stays_in_the_url(v2, chat):
    v2.create_stage(ApiId=chat.id, StageName="$default", AutoDeploy=True)
    domain = map_domain(v2, chat.id)

    def is_served():
        assert chat.http("/$default").status == 426

    eventually(is_served)
    for address in [f"{chat.host}/$default", f"{chat.host}/%24default", domain]:
        with connect(f"ws://{address}", sock=chat.socket()) as client:
            connection = call(client, {"action": "whoami"})
            for stage in ["$default", "%24default"]:
                chat.management(stage=stage).post_to_connection(ConnectionId=connection, Data=b"hello")
                assert client.recv(TIMEOUT) == "hello"
    for path in ["/", "/other"]:
        with pytest.raises(InvalidStatus, match="403"):
            connect(f"ws://{chat.host}{path}", sock=chat.socket())
    assert f"{chat.id}/$default" in chat.cli("api", "deploy", chat.id, "--stage", "$default")
    v2.delete_domain_name(DomainName=domain)


def test_deleting_a_mapped_api_or_stage_is_a_bad_request(v2, api):
    domain = map_domain(v2, api.id)
    assert error_of(v2.delete_api, ApiId=api.id)[:2] == BAD_REQUEST
    assert error_of(v2.delete_stage, ApiId=api.id, StageName="$default")[:2] == BAD_REQUEST
    assert error_of(v2.create_domain_name, DomainName=domain)[:2] == (409, "ConflictException")
    v2.delete_domain_name(DomainName=domain)
    v2.delete_api(ApiId=api.id)
