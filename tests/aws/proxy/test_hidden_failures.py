"""Conditions that look healthy from outside: shared cache entries, open breakers, and failures that backend protection hides."""

import base64
import json

import grpc
import pytest
from admin_grpc import AdminClient
from deployed import function_uri
from google.protobuf import json_format, message_factory
from harness import archive, eventually
from http_api_support import echo_backend
from lambda_support import create_function, unique
from protection_support import proxy, rest_api, start_backend
from rollout_support import QUICK, traffic
from stage_problems import problems

CACHE = {"cacheClusterEnabled": True, "methodSettings": {"*/*": {"cachingEnabled": True}}}


@pytest.fixture
def backend():
    with start_backend() as server:
        yield server


def preview(cluster, api_id, stage):
    client = AdminClient.__new__(AdminClient)
    with grpc.insecure_channel(cluster.ready["admin"][0].removeprefix("http://"), [("grpc.enable_http_proxy", 0)]) as client.channel:
        client.methods = client._reflect()
        descriptor = client.methods["Stages/Review"].input_type.file.pool.FindMessageTypeByName("sluice.model.v1.Stage")
        encoded = json_format.ParseDict(stage, message_factory.GetMessageClass(descriptor)()).SerializeToString()
        return client.ok("Stages/Review", {"apiId": api_id, "stageName": "prod", "previewStage": base64.b64encode(encoded).decode()})


def test_the_suggested_cache_key_separates_queries_and_callers_of_an_imported_api(cluster, tmp_path):
    name, file = unique("mail"), tmp_path / "mail.json"
    after = [{"in": "query", "name": "after", "schema": {"type": "string"}}]
    paths = {"/emails": {"get": {"parameters": after, "security": [{"bearer": []}]}}, "/news": {"get": {"parameters": after}}}
    components = {"securitySchemes": {"bearer": {"type": "http", "scheme": "bearer"}}}
    file.write_text(json.dumps({"openapi": "3.0.1", "info": {"title": name, "version": "1"}, "paths": paths, "components": components}))
    with echo_backend() as echo:
        cluster.cli("api", "import", str(file), "--backend", echo)
        api_id = cluster.cli("api", "deploy", name, "--stage", "prod")["apiId"]
        deployment = cluster.cli("stage", "get", api_id, "prod")["deploymentId"]
        reply = preview(cluster, api_id, {**CACHE, "deploymentId": deployment, "mcp": {"enabled": True, "methods": "!GET /news"}})
        assert reply["mcpTools"] == [{"name": "get_emails", "httpMethod": "GET", "path": "/emails"}]
        emails, news = reply["cacheKeys"]
        assert (emails["missing"], emails["omitsCaller"]) == (["method.request.querystring.after", "method.request.header.Authorization"], True)
        assert (news["missing"], news.get("omitsCaller")) == (["method.request.querystring.after"], None)

        done = cluster.run("stage", "set", api_id, "prod", "cacheClusterEnabled=true", "*/*/caching/enabled=true")
        assert "omits the query parameter after and the caller's identity (the header Authorization)" in done.stdout + done.stderr
        assert [(problem["code"], "/emails" in problem["at"]) for problem in problems(cluster, api_id)] == [("cache-key", True)]

        cluster.cli("route", "set", api_id, "GET", "/emails", "methodIntegration/cacheKeyParameters=" + ",".join(emails["missing"]))
        cluster.cli("api", "deploy", api_id, "--stage", "prod")
        calls = [cluster.invoke(api_id, f"/prod/emails?after={query}", headers={"Authorization": token}) for query, token in ("aa", "ab", "ba", "aa")]
        assert [call.json()["count"] for call in calls] == [1, 2, 3, 1]
        assert problems(cluster, api_id) == []


def test_an_open_breaker_is_a_problem_until_it_no_longer_applies(cluster, backend):
    api = rest_api(cluster, {"GET /a": proxy(backend.url)}, "*/*/protection/breakerFailures=2", "*/*/protection/breakerOpenSeconds=600")
    backend.action = 500
    assert api.statuses(3) == [500, 500, 503]

    def expect(found):
        assert [(problem["code"], problem["at"]) for problem in problems(cluster, api.id) if problem["code"] == "breaker-open"] == found

    eventually(lambda: expect([("breaker-open", f"api {api.id} stage prod GET /a")]))
    api.set("*/*/protection/breakerFailures=0", "*/*/protection/maxInFlight=9")
    eventually(lambda: expect([]))


def test_a_failed_request_names_the_backend_and_the_type_of_the_exception(cluster, backend):
    code = {"ZipFile": archive({"index.js": "exports.handler = async () => { throw new RangeError('missing') }"})}
    function = create_function(cluster.client("lambda"), Code=code)["FunctionName"]
    invoke = {"methodIntegration": {"type": "AWS_PROXY", "httpMethod": "POST", "uri": function_uri(function)}}
    api = rest_api(cluster, {"GET /a": proxy(backend.url), "GET /f": invoke})
    backend.action = 500
    reasons = [json.dumps(cluster.cli("logs", "request", api.call(path).headers["x-amzn-RequestId"])) for path in ("/a", "/f")]
    assert f"the backend 127.0.0.1:{backend.server_port} returned 500" in reasons[0]
    assert "the function failed: RangeError: missing" in reasons[1]


@pytest.mark.parametrize("protection", ["retry", "stale"])
def test_backend_protection_does_not_hide_a_failing_canary(cluster, backend, protection):
    settings = {
        "retry": ("*/*/protection/retries=1", "*/*/protection/retriesPerSecond=1000"),
        "stale": ("cacheClusterEnabled=true", "*/*/caching/enabled=true", "*/*/caching/ttlInSeconds=1", "*/*/caching/staleIfErrorSeconds=600"),
    }
    key = {"cacheKeyParameters": ["method.request.querystring.n"]}
    api = rest_api(cluster, {"GET /a": proxy(backend.url, **key)}, *settings[protection])
    statuses = []
    with start_backend() as canary:
        # Each request fails once, or each cached response has only failures after it.
        canary.script, canary.action = ([503, 200] * 2000, 200) if protection == "retry" else ([200] * 10, 503)
        cluster.cli("route", "set", api.id, "GET", "/a", f"methodIntegration/uri={canary.url}")

        def send():
            # The canary's first ten calls fill its cache for the numbers that later requests use.
            count = len(canary.bodies)
            statuses.append(api.call(f"/a?n={count if count < 10 else len(statuses) % 10}").status)

        with traffic(send):
            done = cluster.run("api", "deploy", api.id, "--stage", "prod", "--rollout", "60", "--follow", *QUICK)
    rollout = cluster.cli("stage", "get", api.id, "prod")["rollout"]
    assert (done.returncode, rollout["state"], set(statuses)) == (6, "ROLLED_BACK", {200}), done.stderr
