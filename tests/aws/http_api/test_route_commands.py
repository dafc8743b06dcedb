"""`sluice route create|delete` and `sluice api set`, checked with requests and through the AWS API."""

import subprocess
import time
import uuid

import pytest
from deployed import backend, function_uri
from harness import SLUICE, archive


def failure(cluster, *arguments):
    command = [SLUICE, "--control", cluster.ready["admin"][0], *arguments]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120, check=False)
    return done.returncode, done.stderr


def paths(apigateway, api_id):
    return sorted(resource["path"] for resource in apigateway.get_resources(restApiId=api_id)["items"])


def test_builds_an_api_without_a_file(cluster, apigateway, tmp_path):
    api_id = cluster.cli("api", "create", "built")["id"]
    code = tmp_path / "code.zip"
    code.write_bytes(archive({"main.py": "def handler(event, _):\n    return {'statusCode': 201, 'body': event['path']}\n"}))
    cluster.cli("function", "create", "built", "--zip-file", str(code), "--runtime", "python3.12", "--handler", "main.handler")
    apigateway.create_authorizer(
        restApiId=api_id, name="tokens", type="TOKEN", authorizerUri=function_uri("built"), identitySource="method.request.header.Auth"
    )
    with backend({}) as server:
        for route in [
            ["GET /pets/{id}", "--backend", f"http://{server.address}/base/"],
            ["any", "/old/{proxy+}", "--url", f"http://{server.address}/v1/{{proxy}}"],
            ["POST /pets", "--function", "built"],
            ["GET /", "--mock", '{"ok": true}'],
            ["GET /keyed", "--mock", "{}", "--api-key-required"],
            ["GET /signed", "--mock", "{}", "--iam"],
            ["GET /custom", "--mock", "{}", "--authorizer", "tokens"],
        ]:
            cluster.cli("route", "create", api_id, *route)
        cluster.cli("api", "deploy", api_id, "--stage", "prod")
        statuses = [cluster.invoke(api_id, f"/prod/{path}").status for path in ("pets/7", "old/a/b", "keyed", "signed", "custom")]
        assert (statuses, server.paths) == ([200, 200, 403, 403, 401], ["/base/pets/7", "/v1/a/b"])
    assert cluster.invoke(api_id, "/prod/").json() == {"ok": True}
    response = cluster.invoke(api_id, "/prod/pets", "POST")
    assert (response.status, response.body) == (201, b"/pets")


def test_a_mock_responds_to_requests_that_are_not_json(cluster, apigateway):
    api_id = apigateway.create_rest_api(name="mocked", binaryMediaTypes=["multipart/form-data"])["id"]
    cluster.cli("route", "create", api_id, "POST /", "--mock", '{"ok": true}')
    cluster.cli("api", "deploy", api_id, "--stage", "prod")
    for media_type in ("application/x-www-form-urlencoded", "text/plain; charset=utf-8", "multipart/form-data; boundary=a"):
        response = cluster.invoke(api_id, "/prod/", "POST", b"{}", {"Content-Type": media_type})
        assert (response.status, response.json()) == (200, {"ok": True}), media_type
    assert cluster.invoke(api_id, "/prod/", "POST", b"{}", {"Content-Type": "video/mp4"}).json() == {"ok": True}


def test_portal_commands_print_the_url_and_name_a_missing_flag(cluster):
    cluster.cli("domain", "create", "flags.localhost")
    cluster.cli("portal", "create", "flags", "--domain", "flags.localhost")
    url = "http://flags.localhost:8080"
    assert failure(cluster, "portal", "set", "flags", "--url", url) == (0, f"portal URL: {url}\n")
    for flag, value, missing in [("--issuer", "https://id.example.com", "--client-id"), ("--client-id", "portal", "--issuer")]:
        status, message = failure(cluster, "portal", "set", "flags", flag, value)
        assert status != 0 and missing in message, message
    cluster.cli("portal", "delete", "flags", "--yes")
    cluster.cli("domain", "delete", "flags.localhost", "--yes")


@pytest.mark.parametrize(
    ("arguments", "status", "message"),
    [
        (["GET /taken", "--mock", "{}"], 1, "already exists"),
        (["GET /a/b"], 2, "--backend"),
        (["/a/b", "--mock", "{}"], 2, "expected a route"),
        (["FETCH /a/b", "--mock", "{}"], 2, "found `FETCH`"),
        (["GET a/b", "--mock", "{}"], 2, "invalid path"),
        (["GET /a//b", "--mock", "{}"], 2, "invalid path"),
        (["GET /a/{proxy+}", "--url", "http://127.0.0.1:1/{prox}"], 2, "contains {prox}, which is not a path parameter"),
        (["GET /a/b", "--url", "nowhere"], 1, "uri"),
        (["GET /a/b", "--mock", "{}", "--authorizer", "absent"], 1, "no authorizer absent"),
        (["GET /a/b", "--mock", "{}", "--authorizer", "absent", "--iam"], 2, "cannot be used with"),
    ],
)
def test_rejected_route_changes_nothing(cluster, apigateway, api, arguments, status, message):
    cluster.cli("route", "create", api["id"], "GET /taken", "--mock", "{}")
    found, text = failure(cluster, "route", "create", api["id"], *arguments)
    assert found == status and message in text, text
    assert paths(apigateway, api["id"]) == ["/", "/taken"]


def test_create_can_be_retried_with_its_request_id(cluster, api):
    request_id = f"{int(time.time() * 1000):012x}7{uuid.uuid4().hex[13:]}"
    command = ["route", "create", api["id"], "GET /a/b", "--mock", "{}", "--request-id", request_id]
    assert cluster.cli(*command)["revision"] == cluster.cli(*command)["revision"]


def test_delete_prunes_only_empty_resources(cluster, apigateway, api):
    routes = ["GET /", "GET /a/b/c/d", "PUT /a/b/c/d", "GET /a/x", "GET /a"]
    for route in routes:
        cluster.cli("route", "create", api["id"], route, "--mock", "{}")
    assert failure(cluster, "route", "delete", api["id"], "GET /a")[0] == 2
    assert failure(cluster, "route", "delete", api["id"], "GET /a/b", "--yes")[0] == 1
    for route, pruned in [
        ("GET /a/b/c/d", []),
        ("GET /a", []),
        ("PUT /a/b/c/d", ["/a/b/c/d", "/a/b/c", "/a/b"]),
        ("GET /a/x", ["/a/x", "/a"]),
        ("GET /", []),
    ]:
        before = set(paths(apigateway, api["id"]))
        assert cluster.cli("route", "delete", api["id"], route, "--yes")["deletedResources"] == pruned
        assert before - set(paths(apigateway, api["id"])) == set(pruned)
        routes.remove(route)
        assert {f"{one['httpMethod']} {one['path']}" for one in cluster.cli("route", "list", api["id"])["items"]} == set(routes)


def test_api_set_changes_and_removes_settings(cluster, apigateway):
    api_id = cluster.cli("api", "create", "settings", "--description", "old")["id"]
    cluster.cli("api", "set", api_id, "name=animals", "description-")
    cluster.cli("api", "set", api_id, "binaryMediaTypes=image/png,image/jpeg", "minimumCompressionSize=1024")
    assert failure(cluster, "api", "set", api_id, "name=other", "apiKeySource=COOKIE")[0] == 1
    api = apigateway.get_rest_api(restApiId=api_id)
    settings = [api.get(name) for name in ("name", "description", "binaryMediaTypes", "minimumCompressionSize")]
    assert settings == ["animals", None, ["image/png", "image/jpeg"], 1024]


def test_account_shows_the_default_id_and_region_to_people(cluster):
    command = [SLUICE, "--control", cluster.ready["admin"][0], "account", "get"]
    printed = subprocess.run(command, capture_output=True, text=True, timeout=120, check=True).stdout
    assert "000000000000 (default)" in printed and "us-east-1 (default)" in printed
    assert "accountId" not in cluster.cli("account", "get")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_template_preview_equals_the_served_response(cluster, api, tmp_path, encoding):
    template, file = "#set($a = 1)\r\nid,name\r\n$a,a\rb\r\n", tmp_path / "t.vtl"
    file.write_bytes(template.encode(encoding))
    cluster.cli("route", "create", api["id"], "POST /", "--mock", template)
    cluster.cli("api", "deploy", api["id"], "--stage", "s")
    served = cluster.invoke(api["id"], "/s/", "POST", b"x", {"Content-Type": "image/png"}).body
    assert subprocess.check_output([SLUICE, "template", "render", file]) == served == b"id,name\r\n1,a\rb\r\n"


def test_each_path_of_a_route_has_its_own_cache_entry(cluster, api):
    with backend({}) as server:
        cluster.cli("route", "create", api["id"], "GET /users/{uid}", "--backend", f"http://{server.address}")
        cluster.cli("api", "deploy", api["id"], "--stage", "s")
        cluster.cli("stage", "set", api["id"], "s", "cacheClusterEnabled=true", "*/*/caching/enabled=true")
        # A deployment waits for the data node.
        cluster.cli("api", "deploy", api["id"], "--stage", "s")
        for user in ["alice", "bob", "alice"]:
            assert cluster.invoke(api["id"], f"/s/users/{user}").status == 200
        assert server.paths == ["/users/alice", "/users/bob"]
