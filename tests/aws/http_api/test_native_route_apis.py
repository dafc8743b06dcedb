"""HTTP and WebSocket APIs through the `sluice` command: files, route commands, automatic deployments and backups."""

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from deployed import backend
from harness import SLUICE, eventually, start_cluster

SHOP = """
kind: HttpApi
name: NAME
spec:
  corsConfiguration: {allowOrigins: ["https://shop.example"]}
  routes:
    GET /pets/{id}:
      integration:
        integrationType: HTTP_PROXY
        integrationUri: http://BACKEND/v1/{id}
        requestParameters: {"append:querystring.token": backend-secret}
        responseParameters: {200: {"overwrite:statuscode": 203}}
    GET /private: {integration: shop-app, authorizer: users, authorizationScopes: [read]}
    GET /keyed: {integration: shop-app, apiKeyRequired: true}
    $default: {integration: shop-app}
  integrations:
    shop-app: {integrationType: HTTP_PROXY, integrationUri: "http://BACKEND"}
  authorizers:
    users:
      type: JWT
      identitySource: [$request.header.Authorization]
      jwtConfiguration: {issuer: "https://127.0.0.1:1", audience: [shop]}
  stages:
    $default:
      autoDeploy: true
      defaultRouteSettings: {throttlingRateLimit: 1000}
      routeSettings: {"GET /pets/{id}": {throttlingBurstLimit: 500}}
    later: {}
"""

CHAT = """
kind: WebSocketApi
name: NAME
spec:
  routeSelectionExpression: $request.body.action
  routes:
    ping:
      routeResponseSelectionExpression: $default
      routeResponses: {$default: {}}
      integration:
        integrationType: MOCK
        templateSelectionExpression: \\$default
        requestTemplates: {$default: '{"statusCode": 200}'}
        integrationResponses: {$default: {templateSelectionExpression: \\$default, responseTemplates: {$default: pong}}}
  stages:
    prod: {autoDeploy: true, webSocketLimits: {idleTimeoutSeconds: 60}}
"""


def run(cluster, *arguments, text=None):
    command = [SLUICE, "--control", cluster.ready["admin"][0], *arguments]
    return subprocess.run(command, input=text or "", capture_output=True, text=True, timeout=120, check=False)


def apply(cluster, text, *arguments):
    done = run(cluster, "-o", "json", "apply", "-f", "-", *arguments, text=text)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def file(template, name, address="127.0.0.1:1"):
    return template.replace("NAME", name).replace("BACKEND", address)


def expect(cluster, api_id, path, status, **arguments):
    def check():
        assert cluster.invoke(api_id, path, **arguments).status == status

    eventually(check)


def test_a_file_defines_an_http_api(cluster):
    with backend({}) as server:
        text = file(SHOP, "file-shop", server.address)
        api_id = apply(cluster, text)["items"][0]["id"]
        expect(cluster, api_id, "/pets/7", 203)
        assert server.paths[-1] == "/v1/7?token=backend-secret"
        statuses = [cluster.invoke(api_id, path).status for path in ("/other", "/private", "/keyed")]
        assert statuses == [200, 401, 403]
        assert not cluster.cli("api", "get", "file-shop")["brokenOn"]
        assert cluster.invoke(api_id, "/later/other").status == 404

        changed = text.replace("/v1/", "/v2/")
        differences = run(cluster, "diff", "-f", "-", text=changed).stdout
        assert 'routes["GET /pets/{id}"].integration.integrationUri' in differences
        assert "stages.$default: deployed" in differences
        apply(cluster, changed)
        assert cluster.cli("stage", "get", "file-shop", "$default")["undeployedChanges"] == 0

        report = run(cluster, "route", "test", "file-shop", "GET", "/private", "--stage", "$default")
        assert (report.returncode, server.paths[-1]) == (0, "/"), report.stderr


@pytest.mark.parametrize(("kind", "template"), [("HttpApi", SHOP), ("WebSocketApi", CHAT)], ids=["http", "websocket"])
def test_applying_a_file_or_an_export_again_changes_nothing(cluster, kind, template):
    name = f"again-{kind}"
    created = apply(cluster, file(template, name), "--owner", name)
    assert any(line.endswith(": deployed") for line in created["items"][0]["differences"]), created
    exported = run(cluster, "get", kind, name).stdout
    assert "backend-secret" not in exported
    for text in (file(template, name), exported):
        assert apply(cluster, text)["revision"] is None
    assert name not in run(cluster, "get", "RestApi").stdout
    pruned = apply(cluster, f"{{kind: ApiKey, name: {name}}}", "--owner", name, "--prune", "--yes")["items"][-1]
    assert (pruned["kind"], pruned["effect"]) == (kind, "deleted")


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("GET /keyed", "GET /pets/{name}", "differ only in the names of path parameters"),
        ("GET /keyed", "GET /keyed/", "trailing slash"),
        ("$default: {integration: shop-app}", "$default: {integration: other}", "`other` is not defined"),
        ("authorizer: users", "authorizer: nobody, authorizationType: JWT", "`nobody` is not defined"),
        ("authorizer: users, ", "", "scopes require"),
        ("corsConfiguration:", "policy: '{}'\n  corsConfiguration:", "an HTTP API does not support"),
        ("later: {}", "later: {webAclArn: acl}", "web ACL acl does not exist"),
        ("[$request.header.", "[method.request.header.", "must be $request.header.NAME"),
        ("routes:", "resources:", "unknown field `resources`"),
    ],
)
def test_an_invalid_file_changes_nothing(cluster, old, new, message):
    done = run(cluster, "apply", "-f", "-", text=file(SHOP, "invalid").replace(old, new))
    assert done.returncode == 1 and message in done.stderr, done.stderr
    assert run(cluster, "api", "get", "invalid").returncode == 1


def test_the_type_of_an_api_cannot_change(cluster):
    cluster.cli("api", "create", "typed")
    assert "is a REST API and cannot become an HTTP API" in run(cluster, "apply", "-f", "-", text=file(SHOP, "typed")).stderr


def test_commands_build_an_http_api(cluster):
    api_id = cluster.cli("api", "create", "commands", "--protocol", "http")["id"]
    assert "no valid routes" in cluster.cli("stage", "create", api_id, "$default", "--auto-deploy")["lastDeploymentStatusMessage"]
    with backend({}) as server:
        base = f"http://{server.address}"
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda n: cluster.cli("route", "create", api_id, f"GET /r{n}/{{id}}", "--backend", base), range(16)))
        for number in range(16):
            expect(cluster, api_id, f"/r{number}/x", 200)
        assert len(cluster.cli("deployment", "list", api_id)["items"]) == 12
        match = cluster.cli("route", "match", api_id, "GET", "/r3/x")["items"][0]
        assert (match["routeKey"], match["pathParameters"]) == ("GET /r3/{id}", {"id": "x"})
        assert "no $default route" in run(cluster, "route", "match", api_id, "GET", "/other").stderr

        cluster.cli("route", "create", api_id, "$default", "--backend", base)
        expect(cluster, api_id, "/other", 200)

        def counted():
            assert cluster.cli("metrics", api_id, "--route", "$default")["items"]

        eventually(counted)
        cluster.cli("route", "set", api_id, "$default", "apiKeyRequired=true", "integration/timeoutInMillis=900")
        expect(cluster, api_id, "/other", 403)
        key, plan = cluster.cli("key", "create", "commands"), cluster.cli("plan", "create", "commands")["id"]
        cluster.cli("plan", "add-key", plan, key["id"])
        cluster.cli("plan", "attach", plan, api_id, "$default")
        expect(cluster, api_id, "/other", 200, headers={"x-api-key": key["value"]})
        cluster.cli("plan", "attach", plan, api_id, "$default", "--method", "$default", "--rate", "0")
        expect(cluster, api_id, "/other", 429, headers={"x-api-key": key["value"]})
        cluster.cli("stage", "set", api_id, "$default", "routeSettings/GET /r1/{id}/throttlingRateLimit=0")
        expect(cluster, api_id, "/r1/x", 429)

        cluster.cli("route", "delete", api_id, "$default", "--yes")
        expect(cluster, api_id, "/other", 404)
        assert "autoDeploy is on" in run(cluster, "stage", "rollback", api_id, "$default", "--yes").stderr


def test_deleting_the_last_route_withdraws_it(cluster):
    api_id = cluster.cli("api", "create", "last", "--protocol", "http")["id"]
    cluster.cli("stage", "create", api_id, "$default", "--auto-deploy")
    cluster.cli("route", "create", api_id, "GET /", "--url", "http://127.0.0.1:1", "--iam")
    expect(cluster, api_id, "/", 403)
    cluster.cli("route", "delete", api_id, "GET /", "--yes")
    expect(cluster, api_id, "/", 404)


def test_a_message_selects_a_websocket_route(cluster):
    api_id = cluster.cli("api", "create", "matched", "--protocol", "websocket")["id"]
    for key in ("ping", "$default"):
        cluster.cli("route", "create", api_id, key, "--mock", "pong")
    for message, key in [('{"action": "ping"}', "ping"), ('{"action": "$connect"}', "$default"), ("text", "$default")]:
        assert cluster.cli("route", "match", api_id, "--message", message)["items"][0]["routeKey"] == key
    assert cluster.cli("api", "deploy", api_id, "--stage", "prod")["addresses"][0].startswith("ws://")


def test_an_import_is_deployed_automatically(cluster, tmp_path):
    with backend({}) as server:
        integration = {"type": "http_proxy", "httpMethod": "GET", "uri": f"http://{server.address}", "payloadFormatVersion": "1.0"}
        path = tmp_path / "api.json"

        def write(*paths):
            operations = {name: {"get": {"x-amazon-apigateway-integration": integration}} for name in paths}
            path.write_text(json.dumps({"openapi": "3.0.1", "info": {"title": "imported", "version": "1"}, "paths": operations}))
            return str(path)

        created = cluster.cli("api", "import", write("/a"), "--protocol", "http")
        assert (created["protocolType"], created["routes"]) == ("HTTP", 1)
        cluster.cli("stage", "create", created["id"], "$default", "--auto-deploy")
        cluster.cli("api", "import", write("/b"), "--update", created["id"], "--mode", "merge")
        for name in ("/b", "/a"):
            expect(cluster, created["id"], name, 200)


def test_a_backup_restores_both_types(tmp_path):
    with start_cluster(tmp_path / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as cluster, backend({}) as server:
        text = f"{file(SHOP, 'shop', server.address)}---{file(CHAT, 'chat')}"
        api_id = apply(cluster, text)["items"][0]["id"]
        cluster.cli("cluster", "backup", str(tmp_path / "backup"))
        for name in ("shop", "chat"):
            cluster.cli("api", "delete", name, "--yes")
        expect(cluster, api_id, "/pets/7", 403)
        cluster.cli("cluster", "restore", str(tmp_path / "backup"), "--yes")
        expect(cluster, api_id, "/pets/7", 203)
        assert apply(cluster, text)["revision"] is None
