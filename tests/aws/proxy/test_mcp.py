"""Stages as MCP servers, with the official Python and TypeScript clients on two data nodes."""

import json
import ssl
import subprocess
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from harness import ACCOUNT, REGION, archive, eventually, request, start_cluster
from http_api_support import HttpApi, echo_backend
from lambda_support import create_function, unique, uri
from paths import SUPPORT

credentials = pytest.importorskip("mcp.client.auth.extensions.client_credentials")
support = pytest.importorskip("mcp_support")

AUTHORIZER = """
exports.handler = async ({ authorizationToken, methodArn }) => {
  if (authorizationToken !== 'clerk') throw new Error('Unauthorized')
  const Statement = [{ Effect: 'Allow', Action: 'execute-api:Invoke', Resource: methodArn.replace(/GET.*/, 'GET/reports/*') }]
  return { principalId: 'clerk', policyDocument: { Version: '2012-10-17', Statement } }
}
"""


@pytest.fixture(scope="module")
def issuer(tmp_path_factory):
    with support.start_authorization_server(tmp_path_factory.mktemp("issuer")) as server:
        yield server


@pytest.fixture(scope="module")
def cluster(issuer):
    log, env = issuer.certificate.with_name("dev.log"), {"SSL_CERT_FILE": str(issuer.certificate)}
    with start_cluster(log, "--control-nodes", "1", "--data-nodes", "2", env=env) as running:
        yield running


@pytest.fixture(scope="module")
def echo():
    with echo_backend() as url:
        yield url


@pytest.fixture(scope="module")
def api_id(cluster, echo, tmp_path_factory):
    function = create_function(cluster.client("lambda"), Code={"ZipFile": archive({"index.js": AUTHORIZER})})
    file = tmp_path_factory.mktemp("mcp") / "shop.json"
    file.write_text(json.dumps(support.pet_shop("shop", uri(function["FunctionArn"]))))
    cluster.cli("api", "import", str(file), "--backend", echo)
    return cluster.client("apigateway").get_rest_apis()["items"][0]["id"]


@pytest.fixture
def shop(cluster, api_id):
    """A new stage of the pet shop. `shop.key` is an API key with a quota of 100 requests."""
    server, client = support.Server(cluster, api_id, unique("s")), cluster.client("apigateway")
    cluster.cli("api", "deploy", api_id, "--stage", server.stage)
    stages, key = [{"apiId": api_id, "stage": server.stage}], client.create_api_key(name=server.stage, enabled=True)
    server.plan = client.create_usage_plan(name=server.stage, apiStages=stages, quota={"limit": 100, "period": "MONTH"})["id"]
    client.create_usage_plan_key(usagePlanId=server.plan, keyId=key["id"], keyType="API_KEY")
    server.key = {"x-api-key": key["value"]}
    assert server.post("ping").status == 403
    server.set("mcp/enabled=true")
    return server


@pytest.mark.parametrize(("mode", "version"), [("auto", "2026-07-28"), ("legacy", "2025-11-25")])
def test_the_python_client_lists_and_calls_tools(shop, echo, mode, version):
    async def use(client):
        assert (client.protocol_version, client.server_info.name, client.instructions) == (version, "shop", "Sells pets.")
        listed = await client.list_tools()
        calls = [("listPets", {"limit": 2}), ("getPet", {"id": "a b?c"}), ("listPets", {"x-status": "503"})]
        return listed, [await client.call_tool(*call) for call in calls]

    listed, (pets, pet, failed) = shop.session(use, mode, headers=shop.key)
    assert [tool.name for tool in listed.tools] == ["getPet", "listPets"]
    assert listed.tools[1].description == "List the pets"
    arguments = {"limit": {"type": "integer", "description": "The most pets to return"}, "x-status": {"type": "string"}}
    assert listed.tools[1].input_schema["properties"] == arguments
    assert echo.rpartition(":")[2] not in listed.model_dump_json()
    assert [json.loads(result.content[0].text)["path"] for result in (pets, pet)] == ["/pets?limit=2", "/pets/a%20b%3Fc"]
    assert (pets.is_error, failed.is_error, failed.content[0].text) == (False, True, "HTTP 503 Service Unavailable")


@pytest.mark.parametrize(("generation", "version"), [("current", "2026-07-28"), ("2025", "2025-11-25")])
def test_the_typescript_clients_list_and_call_tools(shop, generation, version):
    command = ["node", SUPPORT / "mcp_client.cjs", generation, shop.key["x-api-key"], *shop.urls]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    seen = json.loads(done.stdout)
    assert (seen["version"], seen["server"], seen["tools"]) == (version, {"name": "shop", "version": "2.1"}, ["getPet", "listPets"])
    assert [result["isError"] for result in seen["results"]] == [False, True]
    assert json.loads(seen["results"][0]["content"][0]["text"])["path"] == "/pets/7"


def test_a_caller_sees_and_calls_only_what_it_is_authorized_for(shop):
    clerk = {"X-Staff-Token": "clerk"}
    assert shop.tools() == shop.tools({"X-Staff-Token": "guest", "x-api-key": "wrong"}) == ["listPets"]
    assert shop.tools(clerk) == ["getReport", "listPets"]
    assert not shop.call("getReport", {"id": 1}, clerk)[0]
    for name, arguments, headers, status in [("getSalaries", {}, clerk, 403), ("getReport", {"id": 1}, {}, 401), ("getPet", {"id": 1}, {}, 403)]:
        failed, texts = shop.call(name, arguments, headers)
        assert failed
        assert texts[0].startswith(f"HTTP {status}")
    # The message for invalid arguments would name the tool's own.
    assert shop.post("tools/call", {"name": "getPet", "arguments": {"a": 1}}).status == 403
    for name in ("exportPets", "addPet", "missing"):
        assert shop.post("tools/call", {"name": name}, shop.key).json()["error"]["message"] == f"unknown tool `{name}`"
    shop.set("mcp/methods=getPet")
    assert [shop.post(method).status for method in ("initialize", "tools/list")] == [403, 403]
    shop.set("mcp/enabled=false")
    assert shop.post("ping").status == 403


def test_a_plan_by_caller_counts_tool_calls_but_not_the_tool_list(cluster, shop):
    clerk, plan = {"X-Staff-Token": "clerk"}, unique("plan")
    cluster.cli("plan", "create", plan, "--quota", "1/month", "--per", "principal", "--when", "principal")
    cluster.cli("plan", "attach", plan, shop.id, shop.stage)
    shop.settle()
    assert "getReport" in shop.tools(clerk)
    assert not shop.call("getReport", {"id": 1}, clerk)[0]
    assert shop.call("getReport", {"id": 1}, clerk)[1][0].startswith("HTTP 429")
    assert not shop.call("listPets")[0]


def test_an_expired_key_loses_its_tools(cluster, shop):
    assert not shop.call("getPet", {"id": 1}, shop.key)[0]
    cluster.cli("key", "set", shop.stage, "--expires", "2020-01-01T00:00:00Z")
    shop.settle()
    assert shop.tools(shop.key) == ["listPets"]
    assert shop.call("getPet", {"id": 1}, shop.key)[1][0].startswith("HTTP 403")


def test_arguments_and_headers_cannot_change_the_request(shop):
    for value in ("export", "..", "7/../export", ""):
        failed, texts = shop.call("getPet", {"id": value}, shop.key)
        assert failed
        assert "argument" in texts[0], value
    for name in ("X-Forwarded-For", "X-HTTP-Method-Override", "X-Staff-Token", "Host"):
        assert shop.call("listPets", {name: "POST"})[1][0].startswith(f"unknown argument `{name}`")
    assert "own request has it" in shop.call("listPets", {"x-status": "200"}, {"x-status": "201"})[1][0]
    seen = json.loads(shop.call("listPets", headers={"X-HTTP-Method-Override": "POST", **shop.key})[1][0])
    assert (seen["method"], seen["body"], seen["headers"]["x-sluice-mcp-tool"]) == ("GET", "", ["listPets"])


def test_a_call_is_one_request_for_validation_quota_and_logs(cluster, shop):
    logs = cluster.client("logs")
    logs.create_log_group(logGroupName=shop.stage)
    shop.set(
        "mcp/methods=*, !GET /salaries",
        "mcp/maxResultBytes=1024",
        f"accessLogSettings/destinationArn=arn:aws:logs:{REGION}:{ACCOUNT}:log-group:{shop.stage}",
        "accessLogSettings/format=$context.requestId $context.httpMethod $context.resourcePath $context.status",
    )
    quota = [{"op": "replace", "path": "/quota/limit", "value": "2"}]
    cluster.client("apigateway").update_usage_plan(usagePlanId=shop.plan, patchOperations=quota)
    shop.settle()
    assert shop.tools(shop.key) == ["addPet", "getPet", "listPets"]
    failed, texts = shop.call("addPet", {"body": {"name": "é" * 1000}}, shop.key)
    assert (failed, len(texts[0]), texts[1]) == (False, 1024, "The response is incomplete: it exceeds the limit of 1024 bytes.")
    assert shop.call("addPet", {"body": {}}, shop.key) == (True, ["HTTP 400 Bad Request", '{"message": "Invalid request body"}'])
    assert shop.call("getPet", {"id": 1}, shop.key) == (True, ["HTTP 429 Too Many Requests", '{"message":"Limit Exceeded"}'])

    def check():
        lines = [event["message"].split(" ", 1)[1] for event in logs.filter_log_events(logGroupName=shop.stage)["events"]]
        assert sorted(lines) == ["GET /pets/{id} 429", "POST - 200", "POST /pets 200", "POST /pets 400"]

    eventually(check)


def test_the_web_acl_and_the_stage_limit_apply(cluster, shop):
    def blocking(priority, field, text):
        match = {"FieldToMatch": field, "PositionalConstraint": "CONTAINS", "SearchString": text}
        statement = {"ByteMatchStatement": {**match, "TextTransformations": [{"Priority": 0, "Type": "NONE"}]}}
        return {"Name": text, "Priority": priority, "Statement": statement, "Action": {"Block": {}}, "VisibilityConfig": visibility}

    visibility = {"SampledRequestsEnabled": False, "CloudWatchMetricsEnabled": False, "MetricName": "mcp"}
    rules = [blocking(0, {"QueryString": {}}, "666"), blocking(1, {"SingleHeader": {"Name": "user-agent"}}, "pest")]
    cluster.client("wafv2").create_web_acl(Name=shop.stage, Scope="REGIONAL", DefaultAction={"Allow": {}}, Rules=rules, VisibilityConfig=visibility)
    cluster.cli("waf", "associate", shop.stage, shop.id, shop.stage)
    shop.settle()
    assert [shop.call("listPets", {"limit": limit})[0] for limit in (1, 666)] == [False, True]
    assert [shop.post("tools/list", headers={"User-Agent": name}).status for name in ("agent", "pest")] == [200, 403]
    shop.set("*/*/throttling/rateLimit=0.001", "*/*/throttling/burstLimit=2")
    statuses = [shop.post("tools/list").status for _ in range(4)]
    assert (statuses[0], statuses[-1]) == (200, 429)


def test_only_listed_origins_are_served(shop):
    origin = {"Origin": "https://app.example"}
    for own in (origin, {"Origin": shop.cluster.gateway}):
        assert shop.post("tools/call", {"name": "listPets"}, own).status == 403
    shop.set("mcp/allowedOrigins=https://app.example")
    assert shop.post("tools/call", {"name": "listPets"}, origin).headers["Access-Control-Allow-Origin"] == "https://app.example"
    preflight = request(shop.urls[0], "OPTIONS", headers={**origin, "Access-Control-Request-Headers": "mcp-method"})
    assert (preflight.status, preflight.headers["Access-Control-Allow-Headers"]) == (204, "mcp-method")
    assert [request(shop.urls[0], method).status for method in ("GET", "DELETE")] == [405, 405]


def test_a_client_finds_the_issuer_of_an_http_api_and_signs_in(cluster, issuer, echo):
    api = HttpApi(cluster)
    settings = {"IdentitySource": ["$request.header.Authorization"], "JwtConfiguration": {"Issuer": issuer.url, "Audience": ["shop"]}}
    authorizer = api.client.create_authorizer(ApiId=api.id, Name="jwt", AuthorizerType="JWT", **settings)["AuthorizerId"]
    route = {"AuthorizationType": "JWT", "AuthorizerId": authorizer}
    api.proxy("GET /orders", echo, route={**route, "AuthorizationScopes": ["read", "admin"], "OperationName": "listOrders"})
    api.proxy("$default", echo, route=route)
    server = support.Server(cluster, api.deploy().deploy("beta").id, "$default")
    server.set("mcp/enabled=true")

    async def use(client):
        return [tool.name for tool in (await client.list_tools()).tools], await client.call_tool("get_proxy", {"proxy": "a/b c"})

    storage = SimpleNamespace(**{name: AsyncMock(return_value=None) for name in ("get_tokens", "set_tokens", "get_client_info", "set_client_info")})
    auth = credentials.ClientCredentialsOAuthProvider(server.urls[0], storage, "agent", "secret", issuer=issuer.url)
    names, result = server.session(use, auth=auth, verify=ssl.create_default_context(cafile=issuer.certificate))
    assert (names, json.loads(result.content[0].text)["path"]) == (["get_proxy", "listOrders"], "/a/b%20c")
    assert [(form["resource"], form["scope"]) for form in issuer.token_requests] == [(server.urls[0], "read")]

    unscoped = {"Authorization": f"Bearer {support.sign(issuer.url, '')}"}
    assert server.tools(unscoped) == ["get_proxy"]
    for headers, status, error in [(unscoped, 403, "insufficient_scope"), ({"Authorization": "Bearer expired"}, 401, "invalid_token")]:
        response = server.post("tools/call", {"name": "listOrders"}, headers)
        assert response.status == status
        assert response.headers["WWW-Authenticate"].endswith(f'/@mcp", scope="read", error="{error}"')
    for other in ("orders", "beta/a"):
        assert server.call("get_proxy", {"proxy": other}, unscoped) == (True, ["the arguments would select another method of the API"])


def test_invalid_settings_are_rejected(cluster, shop):
    for setting, message in [("mcp/methods=get /pets", "GET /pets/*"), ("mcp/allowedOrigins=app.example", "an origin")]:
        done = cluster.run("stage", "set", shop.id, shop.stage, setting)
        assert done.returncode != 0
        assert message in done.stdout + done.stderr
    done = cluster.run("stage", "set", shop.id, shop.stage, "mcp/methods=GET *, !GET /salary")
    assert "mcp-no-method" in done.stdout + done.stderr
    client = cluster.client("apigatewayv2")
    chat = client.create_api(Name="chat", ProtocolType="WEBSOCKET", RouteSelectionExpression="$request.body.action")["ApiId"]
    client.create_stage(ApiId=chat, StageName="prod")
    done = cluster.run("stage", "set", chat, "prod", "mcp/enabled=true")
    assert "wrong-protocol" in done.stdout + done.stderr
