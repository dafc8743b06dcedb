"""An API's defaults reach every route, and no import or AWS tool removes them. The guide protect-a-service.md runs with FastAPI."""

import json

import pytest
from files_support import document, write
from harness import archive, eventually
from http_api_support import echo_backend
from lambda_support import allow, create_function, unique, uri
from stack_support import Stack, mock_api

KINDS = ["RestApi", "HttpApi"]
ORIGIN = "https://app.example"
PREFLIGHT = {"Origin": ORIGIN, "Access-Control-Request-Method": "PUT", "Access-Control-Request-Headers": "x-api-key"}
KEYS = {"apiKeyRequired": True, "exceptions": {"apiKeyRequired": ["GET /health"]}}
BEARER = {"components": {"securitySchemes": {"bearer": {"type": "http", "scheme": "bearer"}}}, "security": [{"bearer": []}]}
FUNCTION = """
exports.handler = async (event) => {
  if (event.type !== 'REQUEST') return {statusCode: 200, body: JSON.stringify(event.headers)}
  const Effect = event.headers['x-token'] === 'good' ? 'Allow' : 'Deny'
  const Statement = [{Effect, Action: 'execute-api:Invoke', Resource: event.methodArn}]
  return {principalId: 'ann', policyDocument: {Version: '2012-10-17', Statement}}
}
"""


@pytest.fixture(scope="module")
def backend():
    with echo_backend() as url:
        yield url


class Shop:
    """An API from a generated file, with defaults beside it."""

    def __init__(self, cluster, directory, kind, defaults):
        self.cluster, self.directory, self.kind, self.name = cluster, directory, kind, unique("shop")
        self.file = directory / "openapi.json"
        self.generate("/health", "/orders/", "/orders/{id}")
        self.applied = self.apply(defaults=defaults)
        self.id = cluster.cli("api", "get", self.name)["id"]

    def generate(self, *paths, **members):
        operations = {method: {"responses": {"200": {"description": "OK"}}, "security": []} for method in ("get", "options")}
        content = {"openapi": "3.0.1", "info": {"title": self.name, "version": "1"}, "paths": dict.fromkeys(paths, operations)}
        self.file.write_text(json.dumps(content | members))

    def configuration(self, **spec):
        return write(self.directory, document(self.kind, self.name, openapi=self.file.name, stages={"prod": {"deploy": True}}, **spec))

    def apply(self, *flags, **spec):
        return self.cluster.cli("apply", "-f", self.configuration(**spec), *flags)

    def deploy(self):
        return self.cluster.cli("api", "deploy", self.name, "--stage", "prod")

    def defaults(self):
        return self.cluster.cli("api", "get", self.name).get("defaults")

    def expect(self, status, path, method="GET", **headers):
        def check():
            response = self.cluster.invoke(self.id, f"/prod{path}", method, headers=headers)
            assert response.status == status, response.body
            return response

        return eventually(check)

    def public_routes(self):
        return [route["route"] for route in self.cluster.cli("api", "access", self.name)["items"] if route["public"]]


def check_imports(shop):
    shop.expect(200, "/health")
    shop.expect(403, "/health", "OPTIONS")
    shop.expect(403, "/orders/7")
    stored = shop.defaults()
    shop.generate("/health", "/applied")
    shop.apply("--fail-on-warnings")
    shop.expect(403, "/applied")
    shop.generate("/health", "/imported")
    shop.cluster.cli("api", "import", shop.file, "--update", shop.name, "--fail-on-warnings")
    shop.deploy()
    assert shop.defaults() == stored
    assert shop.public_routes() == ["GET /health"]
    routes = shop.cluster.cli("route", "list", shop.name)["items"]
    assert sorted((route["path"], route["apiKeyRequired"]) for route in routes if route["httpMethod"] == "GET") == [("/health", False), ("/imported", True)]


@pytest.mark.parametrize("kind", KINDS)
def test_a_new_route_is_protected_after_apply_and_import(cluster, tmp_path, backend, kind):
    check_imports(Shop(cluster, tmp_path, kind, KEYS | {"backend": {"url": backend}}))


def test_a_member_has_defaults_across_a_change_of_leader_and_a_restore(production, tmp_path, backend):
    member = production.member("--allowed-networks", "127.0.0.0/8")
    link = unique("pool")
    member.cli("vpc-link", "create", link, "--target", backend.removeprefix("http://"))
    defaults = KEYS | {"backend": {"url": "http://shop.internal", "vpcLink": link}, "requestHeaders": {"X-Secret": "hush"}}
    shop = Shop(member, tmp_path, "RestApi", defaults)
    production.change_leader()
    check_imports(shop)
    assert member.run("vpc-link", "delete", link, "--yes").returncode != 0
    production.cli("cluster", "backup", tmp_path / "backup")
    shop.apply(defaults={"backend": {"url": backend}})
    shop.expect(200, "/imported")
    production.cli("cluster", "restore", tmp_path / "backup", "--yes")
    shop.expect(403, "/imported")
    assert shop.expect(200, "/health").json()["headers"]["x-secret"] == ["hush"]


@pytest.mark.parametrize("kind", KINDS)
def test_headers_and_cors_cover_proxies_errors_and_preflights(cluster, tmp_path, backend, kind):
    defaults = KEYS | {
        "backend": {"url": f"{backend}/v1"},
        "cors": {"allowOrigins": [ORIGIN]},
        "requestHeaders": {"X-Stage": "$context.stage", "X-User": "$context.authorizer.user", "X-Secret": "it's hush"},
        "responseHeaders": {"X-Backend": "hidden", "Strict-Transport-Security": "max-age=60"},
    }
    shop = Shop(cluster, tmp_path, kind, defaults)
    forged = {"X-Stage": "forged", "X-User": "forged", "X_User": "forged"}
    served = shop.expect(200, "/health", Origin=ORIGIN, **forged)
    seen = served.json()
    assert seen["path"] == "/v1/health"
    assert (seen["headers"]["x-stage"], seen["headers"]["x-secret"]) == (["prod"], ["it's hush"])
    assert "forged" not in served.body.decode()
    assert "hush" not in json.dumps([shop.defaults(), shop.applied, cluster.cli("audit", "list")])
    preflight = shop.expect(204, "/orders/7", "OPTIONS", **PREFLIGHT)
    assert preflight.headers["access-control-allow-headers"] == "x-api-key"
    unknown = shop.expect(403 if kind == "RestApi" else 404, "/unknown", Origin=ORIGIN)
    for response in [served, preflight, unknown, shop.expect(403, "/orders/7", Origin=ORIGIN)]:
        assert response.headers.get_all("access-control-allow-origin") == [ORIGIN]
        assert response.headers.get_all("x-backend") == ["hidden"]
        assert response.headers["strict-transport-security"] == "max-age=60"
    foreign = shop.expect(204, "/health", "OPTIONS", **PREFLIGHT | {"Origin": "https://other.example"})
    assert "access-control-allow-origin" not in foreign.headers
    assert shop.expect(200, "/health").json()["count"] == seen["count"] + 1, "only this request reached the backend"


@pytest.mark.parametrize("kind", KINDS)
def test_the_backend_gets_the_trailing_slash_of_the_file(cluster, tmp_path, backend, kind):
    shop = Shop(cluster, tmp_path, kind, {"backend": {"url": backend}})
    cluster.cli("api", "set", shop.name, "defaults-")
    cluster.cli("api", "import", shop.file, "--update", shop.name)
    cluster.cli("api", "set", shop.name, f"defaults/backend/url={backend}")
    shop.deploy()
    for path, expected in [("/orders/", "/orders/"), ("/orders", "/orders/"), ("/orders/7?a=b", "/orders/7?a=b")]:
        assert shop.expect(200, path).json()["path"] == expected
    cluster.cli("route", "delete", shop.name, "GET", "/health", "--yes")


@pytest.mark.parametrize("kind", KINDS)
def test_the_cache_separates_the_paths_and_callers_of_the_default_backend(cluster, tmp_path, backend, kind):
    shop = Shop(cluster, tmp_path, kind, {"backend": {"url": backend}})
    changed = cluster.cli("stage", "set", shop.name, "prod", "cacheClusterEnabled=true", "*/*/caching/enabled=true")
    assert "cache-key" not in json.dumps(changed)

    def count(path, token):
        return shop.expect(200, path, Authorization=token).json()["count"]

    def is_cached():
        assert count("/orders/1", "ann") == count("/orders/1", "ann")

    eventually(is_cached)
    assert len({count("/orders/1", "ann"), count("/orders/2", "ann"), count("/orders/1", "bob")}) == 3


@pytest.mark.parametrize("kind", KINDS)
def test_weakening_a_default_warns_and_a_rollback_restores_it(cluster, tmp_path, backend, kind):
    proxy = {"backend": {"url": backend}}
    shop = Shop(cluster, tmp_path, kind, KEYS | proxy)
    opened = KEYS | proxy | {"exceptions": {"apiKeyRequired": ["GET /health", "GET /orders/{id}"]}}
    stopped = cluster.run("apply", "-f", shop.configuration(defaults=opened), "--fail-on-warnings")
    assert stopped.returncode == 1 and "removes the API key requirement" in stopped.stderr and "GET /orders/{id}" in stopped.stderr
    cluster.cli("api", "set", shop.name, "defaults/apiKeyRequired-")
    diff = cluster.run("deployment", "diff", shop.name, "--stage", "prod", "--fail-on-breaking")
    assert diff.returncode == 7 and "/orders/{id}" in diff.stdout
    assert shop.deploy()["accessWarnings"]
    shop.expect(200, "/orders/7")
    cluster.cli("stage", "rollback", shop.name, "prod", "--yes")
    shop.expect(403, "/orders/7")
    cluster.cli("api", "set", shop.name, "defaults-")
    assert shop.defaults() is None


def test_a_default_authorizer_settles_the_warnings_and_yields_to_a_routes_own(cluster, tmp_path, backend):
    client = cluster.client("lambda")
    arn = create_function(client, Code={"ZipFile": archive({"index.js": FUNCTION})})["FunctionArn"]
    allow(client, arn)
    authorizer = {"type": "REQUEST", "authorizerUri": uri(arn), "authorizerResultTtlInSeconds": 0}
    defaults = {"authorizer": authorizer, "backend": {"url": backend}, "requestHeaders": {"X-User": "$context.authorizer.principalId"}}
    defaults["requestHeaders"]["X-Gateway-Secret"] = "hush-hush-hush"
    shop = Shop(cluster, tmp_path, "RestApi", defaults)
    function = {"x-amazon-apigateway-integration": {"type": "aws_proxy", "httpMethod": "POST", "uri": uri(arn)}}
    paths = {"/proxy": {"get": {}}, "/function": {"get": function}, "/signed": {"get": {"x-amazon-apigateway-auth": {"type": "AWS_IAM"}}}}
    shop.file.write_text(json.dumps({"openapi": "3.0.1", "info": {"title": "a", "version": "1"}, "paths": paths} | BEARER))
    shop.apply("--fail-on-warnings")
    good = {"x-token": "good", "X-User": "forged", "X_User": "forged"}
    assert shop.expect(200, "/proxy", **good).json()["headers"]["x-user"] == ["ann"]
    event = shop.expect(200, "/function", **good)
    assert event.json()["X-User"] == "ann" and b"forged" not in event.body
    assert event.json()["X-Gateway-Secret"] == "hush-hush-hush"
    steps = json.dumps(cluster.cli("route", "test", shop.name, "GET", "/function"))
    assert "X-Gateway-Secret" in steps and "hush" not in steps
    shop.expect(403, "/proxy")
    shop.expect(403, "/signed", **good)
    assert cluster.run("function", "delete", arn.split(":")[-1], "--yes").returncode != 0


def test_aws_sees_stored_values_and_its_writes_retain_the_defaults(cluster, apigateway, tmp_path, backend):
    shop = Shop(cluster, tmp_path, "RestApi", KEYS | {"backend": {"url": backend}})
    stored = shop.defaults()
    apigateway.put_rest_api(restApiId=shop.id, mode="overwrite", body=shop.file.read_text())
    apigateway.update_rest_api(restApiId=shop.id, patchOperations=[{"op": "replace", "path": "/description", "value": "new"}])
    root = {"restApiId": shop.id, "resourceId": apigateway.get_rest_api(restApiId=shop.id)["rootResourceId"], "httpMethod": "GET"}
    apigateway.put_method(**root, authorizationType="NONE", apiKeyRequired=False)
    apigateway.create_deployment(restApiId=shop.id, stageName="prod")
    method = apigateway.get_method(**root)
    assert (method["apiKeyRequired"], method.get("methodIntegration")) == (False, None)
    assert (shop.defaults(), shop.public_routes()) == (stored, ["GET /health"])
    assert apigateway.test_invoke_method(**root)["status"] == 200
    clone = apigateway.create_rest_api(name=unique("clone"), cloneFrom=shop.id)
    assert cluster.cli("api", "get", clone["id"])["defaults"] == stored


def test_a_stack_update_retains_the_defaults(cluster):
    stack = Stack(cluster.client("cloudformation"))
    stack.create(mock_api("One"))
    api_id = stack.ids()["Api"]
    cluster.cli("api", "set", api_id, "defaults/apiKeyRequired=true")
    changed = mock_api("Two")
    changed["Api"]["Properties"]["Description"] = "changed"
    stack.update(changed)

    def is_protected():
        assert cluster.invoke(api_id, "/prod/").status == 403

    eventually(is_protected)
    assert cluster.cli("api", "access", api_id, "--public")["items"] == []


def test_a_failing_default_never_opens_an_automatic_deployment(cluster, tmp_path, backend):
    shop = Shop(cluster, tmp_path, "HttpApi", KEYS | {"backend": {"url": backend}})
    cluster.cli("stage", "set", shop.name, "prod", "autoDeploy=true")
    cluster.client("apigatewayv2").create_route(ApiId=shop.id, RouteKey="GET /new", AuthorizationType="NONE")
    shop.expect(403, "/new")
    cluster.cli("api", "set", shop.name, "defaults/backend/vpcLink=${stageVariables.missing}", "defaults/responseHeaders/X-Version=2")

    def serves_the_previous_backend():
        assert shop.expect(200, "/health").headers["x-version"] == "2"

    eventually(serves_the_previous_backend)
    shop.expect(403, "/new")
    assert "missing" in shop.defaults()["backend"]["vpcLink"]
    assert all("Target" not in route for route in cluster.client("apigatewayv2").get_routes(ApiId=shop.id)["Items"])


@pytest.mark.parametrize(("kind", "omitted"), [("RestApi", ["defaults.cors", "defaults.responseHeaders"]), ("HttpApi", ["defaults.responseHeaders"])])
def test_an_export_has_the_effect_and_names_the_rest(cluster, tmp_path, backend, kind, omitted):
    defaults = KEYS | {"backend": {"url": backend}, "cors": {"allowOrigins": [ORIGIN]}, "responseHeaders": {"X-A": "b"}}
    shop = Shop(cluster, tmp_path, kind, defaults)
    export = cluster.run("api", "export", shop.name, "--stage", "prod")
    assert json.loads(export.stdout)["x-sluice-omitted"] == omitted
    assert all(field in export.stderr for field in omitted)
    (tmp_path / "export.json").write_text(export.stdout)
    shop.name = unique("copy")
    shop.id = cluster.cli("api", "import", tmp_path / "export.json", "--name", shop.name, "--fail-on-warnings")["id"]
    shop.deploy()
    shop.expect(200, "/health")
    assert (shop.defaults(), shop.public_routes()) == (None, ["GET /health"])


@pytest.mark.parametrize("kind", KINDS)
def test_an_export_cannot_detach_routes_from_their_defaults(cluster, tmp_path, backend, kind):
    shop = Shop(cluster, tmp_path, kind, KEYS | {"backend": {"url": backend}})
    shop.file.write_text(cluster.run("api", "export", shop.name).stdout)
    for arguments in (["api", "import", shop.file, "--update", shop.name], ["apply", "-f", shop.configuration()]):
        refused = cluster.run(*arguments)
        assert refused.returncode != 0 and "no longer follow this API's defaults" in refused.stderr
    shop.generate("/health")
    shop.apply("--fail-on-warnings")


@pytest.mark.parametrize("kind", KINDS)
def test_a_default_authorizer_settles_no_warning_about_its_exceptions(cluster, tmp_path, backend, kind):
    authorizer = {"type": "JWT", "jwtConfiguration": {"issuer": "https://127.0.0.1:9", "audience": ["shop"]}}
    defaults = {"authorizer": authorizer, "backend": {"url": backend}, "exceptions": {"authorizer": ["/health"]}}
    shop = Shop(cluster, tmp_path, kind, defaults)
    shop.generate(**BEARER | {"paths": {"/health": {"get": {"security": []}}, "/report": {"get": {}}}})
    shop.apply("--fail-on-warnings")
    shop.generate(**BEARER | {"paths": {"/health/": {"get": {"security": []}, "delete": {}}}})
    for arguments in (["api", "import", shop.file, "--update", shop.name], ["apply", "-f", shop.configuration()]):
        stopped = cluster.run(*arguments, "--fail-on-warnings")
        assert stopped.returncode != 0 and "security-not-enforced" in stopped.stderr and "DELETE /health" in stopped.stderr


@pytest.mark.parametrize("kind", KINDS)
def test_get_and_apply_round_trip_the_defaults(cluster, tmp_path, backend, kind):
    shop = Shop(cluster, tmp_path, kind, KEYS | {"backend": {"url": backend}, "requestHeaders": {"X-Secret": "hush"}})
    (tmp_path / "saved.json").write_text(cluster.run("get", kind, shop.name).stdout)
    assert [item["effect"] for item in cluster.cli("apply", "-f", tmp_path / "saved.json")["items"]] == ["unchanged"]
    omitted = [omission["at"] for omission in cluster.cli("get")["omissions"] if omission["code"] == "secret-omitted"]
    assert any(shop.name in at and "X-Secret" in at for at in omitted), omitted


def test_scopes_that_a_default_authorizer_does_not_check_are_a_warning(cluster, tmp_path, backend):
    authorizer = {"type": "JWT", "jwtConfiguration": {"issuer": "https://127.0.0.1:9", "audience": ["shop"]}}
    shop = Shop(cluster, tmp_path, "HttpApi", {"authorizer": authorizer, "backend": {"url": backend}})
    shop.generate(**BEARER | {"paths": {"/report": {"get": {"security": [{"bearer": ["admin"]}]}}}})
    stopped = cluster.run("apply", "-f", shop.configuration(), "--fail-on-warnings")
    assert stopped.returncode == 1 and "scopes-not-enforced" in stopped.stderr and "security-not-enforced" not in stopped.stderr


@pytest.mark.parametrize("kind", KINDS)
def test_the_default_endpoint_is_closed_beside_a_generated_file(cluster, tmp_path, backend, kind):
    shop = Shop(cluster, tmp_path, kind, {"backend": {"url": backend}})
    shop.expect(200, "/health")
    shop.apply(disableExecuteApiEndpoint=True)
    shop.expect(403 if kind == "RestApi" else 404, "/health")


def test_mistakes_are_reported(cluster, tmp_path, backend):
    shop = Shop(cluster, tmp_path, "HttpApi", {"backend": {"url": backend}, "exceptions": {"authorizer": ["/helth"]}})
    assert "the API has no route /helth" in json.dumps(shop.applied)
    for spec, expected in [
        ({"defaults": {"requestHeaders": {"Authorization": "a"}}}, "the header Authorization is reserved"),
        ({"defaults": {"authoriser": {}}}, "authorizer"),
        ({"defaults": {"backend": {"url": backend, "vpcLink": "absent"}}}, "defaults.backend.vpcLink"),
        ({"defaults": {"requestHeaders": {"X-Signature": {"valueFrom": {"env": "PATH"}}}}}, "stored in plain text"),
        ({"defaults": {"authorizer": {"type": "TOKEN", "authorizerUri": uri("arn:aws:lambda:us-east-1:000000000000:function:a")}}}, "found TOKEN"),
        ({"defaults": {"backend": {"url": backend}}, "backend": backend}, "remove one of the two"),
    ]:
        done = cluster.run("apply", "-f", shop.configuration(**spec))
        assert done.returncode != 0 and expected in done.stderr, done.stderr
    shop.apply(defaults=KEYS | {"backend": {"url": backend}, "cors": {"allowOrigins": [ORIGIN]}})
    shop.generate("/health", **{"x-amazon-apigateway-cors": {"allowOrigins": ["*"]}})
    for mode in ["overwrite", "merge"]:
        done = cluster.run("api", "import", shop.file, "--update", shop.name, "--mode", mode)
        assert done.returncode != 0 and "remove one of the two" in done.stderr, done.stderr
