"""In-flight limits, circuit breakers, retries and stale responses, on two data node processes."""

import base64
import contextlib
import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import websocket_support as ws
from aggregate_support import apply, run
from browser_support import run_in_browser
from deployed import function_uri, patch
from harness import archive, eventually, request, start_cluster
from protection_support import Api, proxy, rest_api, start_backend

BREAKER = ("*/*/protection/breakerFailures=2", "*/*/protection/breakerOpenSeconds=600")
STALE = ("cacheClusterEnabled=true", "*/*/caching/enabled=true", "*/*/caching/ttlInSeconds=1", "*/*/caching/staleIfErrorSeconds=600")

FUNCTION = """def handler(event, context):
    if event.get("resource") != "/status":
        raise ValueError("missing")
    return {"statusCode": 500}
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    log_path = tmp_path_factory.mktemp("protection") / "dev.log"
    with start_cluster(log_path, "--control-nodes", "1", "--data-nodes", "2", "--processes") as running:

        def share_the_cache():
            assert all(b"\nsluice_cache_members 2\n" in request(f"{url}/metrics").body for url in running.ready["operations"])

        eventually(share_the_cache)
        yield running


@pytest.fixture
def backend():
    with start_backend() as server:
        yield server


def expect_stale(api, **arguments):
    def check():
        response = api.call(**arguments)
        assert (response.status, response.headers["Cache-Status"]) == (200, "sluice; hit; detail=stale-if-error")
        return response

    return eventually(check)


def test_the_in_flight_limit_queues_and_then_rejects_on_each_node(cluster, backend):
    limits = ("*/*/protection/maxInFlight=3", "*/*/protection/maxQueued=2", "*/*/protection/queueTimeoutMillis=30000")
    api = rest_api(cluster, {"GET /a": proxy(backend.url), "GET /b": proxy(backend.url)}, *limits)
    backend.script = ["hold"] * 3
    with ThreadPoolExecutor(5) as pool:
        calls = [pool.submit(api.call) for _ in range(5)]
        api.expect_load(3, 2)
        backend.expect_calls(3)
        api.set("variables/unrelated=1")
        rejected = [api.call() for _ in range(12)]
        assert {(response.status, response.headers["Retry-After"]) for response in rejected} == {(503, "30")}
        assert (api.call(node=1).status, api.call("/b").status) == (200, 200)
        api.set("*/*/protection/maxQueued=3", "*/*/protection/queueTimeoutMillis=50")
        assert api.call().headers["Retry-After"] == "1"
        backend.release.set()
        assert [call.result().status for call in calls] == [200] * 5
    api.expect_load(0, 0)
    assert [api.count(kind) for kind in ("queued", "queue_full", "queue_timeout")] == [3, 12, 1]
    assert (api.error_count(503, "queue is full"), api.error_count(503, "queue timed out")) == (12, 1)


@pytest.mark.parametrize("action", ["hold", "stream"])
def test_a_permit_lasts_until_the_call_ends_and_only_a_begun_response_ends_with_its_client(cluster, backend, action):
    api = rest_api(cluster, {"GET /a": proxy(backend.url)}, "*/*/protection/maxInFlight=1", "*/*/protection/queueTimeoutMillis=30000")
    backend.action = action
    with api.start_request() as first:
        backend.expect_calls(1)
        if action == "stream":
            assert first.recv(4096).startswith(b"HTTP/1.1 200")
        with api.start_request():
            api.expect_load(1, 1)
            assert api.call().status == 503
        assert api.call().status == 503
        api.expect_load(1, 1)
    if action == "hold":
        assert api.call().status == 503
        backend.release.set()
    # The queued request gets its turn, although its client has left too.
    backend.expect_calls(2)
    api.expect_load(0, 0)


def test_the_breaker_opens_on_consecutive_failures_until_the_backend_changes(cluster, backend):
    method = proxy("http://${stageVariables.host}/")
    stage = {"deploy": True, "variables": {"host": f"127.0.0.1:{backend.server_port}"}}
    cors = {"DEFAULT_5XX": {"responseParameters": {"gatewayresponse.header.Access-Control-Allow-Origin": "'*'"}}}
    spec = {"resources": {"/a": {"methods": {"GET": method}}}, "stages": {"prod": stage}, "gatewayResponses": cors}
    api = Api(cluster, "RestApi", spec, *BREAKER)
    backend.script = [500, 404, 500, "reset"]
    assert api.statuses(5) == [500, 404, 500, 504, 503]
    api.set("variables/unrelated=1", "*/*/throttling/rateLimit=1000")
    cluster.cli("api", "deploy", api.name, "--stage", "prod")
    rejected = [api.call() for _ in range(12)]
    assert {(response.status, response.headers["Access-Control-Allow-Origin"]) for response in rejected} == {(503, "*")}
    assert 500 < int(rejected[0].headers["Retry-After"]) <= 600
    assert (len(backend.bodies), api.call(node=1).status) == (4, 200)
    assert (api.count("breaker_opened"), api.count("breaker_rejected"), api.metric("breakers_open")) == (1, 13, 1)
    assert api.error_count(503, "circuit breaker is open") == 13
    with start_backend() as replacement:
        replacement.script = [200, 500, 500]
        api.set(f"variables/host=127.0.0.1:{replacement.server_port}")
        assert api.statuses(4) == [200, 500, 500, 503]
        api.set("*/*/protection/breakerOpenSeconds=1")
        assert api.call().status == 200


def test_one_probe_at_a_time_decides_whether_the_breaker_closes(cluster, backend):
    api = rest_api(cluster, {"GET /a": proxy(backend.url)}, "*/*/protection/breakerFailures=1", "*/*/protection/breakerOpenSeconds=1")
    backend.script = [500, 502, "hold"]
    assert api.call().status == 500
    api.expect(502)
    with ThreadPoolExecutor(1) as pool:
        probe = pool.submit(api.expect, 200)
        backend.expect_calls(3)
        assert api.statuses(3) == [503] * 3
        backend.release.set()
        probe.result()
    assert (api.statuses(3), api.metric("breakers_open"), api.count("breaker_opened")) == ([200] * 3, 0, 1)


def test_a_canary_has_its_own_breaker(cluster, backend):
    api = rest_api(cluster, {"GET /a": proxy(backend.url)}, *BREAKER)
    cluster.cli("api", "deploy", api.name, "--stage", "prod", "--canary", "100")
    backend.script = [500, 500]
    assert api.statuses(3) == [500, 500, 503]
    api.set("canarySettings/percentTraffic=0")
    assert api.statuses(3) == [200] * 3
    api.set("canarySettings/percentTraffic=100")
    assert api.call().status == 503


def test_the_breaker_covers_functions_mapped_integrations_and_aggregates(cluster, backend):
    code = {"zipFile": base64.b64encode(archive({"index.py": FUNCTION})).decode()}
    assert apply(cluster, "Function", "failing", {"runtime": "python3.12", "handler": "index.handler", "code": code}).returncode == 0
    function = {"type": "AWS_PROXY", "httpMethod": "POST", "uri": function_uri("failing")}

    def mapped(integration, status, **selection):
        responses = {status: {"statusCode": status, **selection}}
        return {"methodResponses": {status: {"statusCode": status}}, "methodIntegration": integration | {"integrationResponses": responses}}

    calls = [{"name": "one", "uri": backend.url}]
    cases = {
        "/error": ({"methodIntegration": function}, [502, 502, 503]),
        "/status": ({"methodIntegration": function}, [500, 500, 503]),
        "/selected": (mapped(function | {"type": "AWS"}, "404", selectionPattern="missing"), [404] * 3),
        "/http": (mapped({"type": "HTTP", "httpMethod": "GET", "uri": backend.url}, "200"), [200, 200, 503]),
        "/aggregate": ({"methodIntegration": {"type": "AGGREGATE", "aggregation": {"calls": calls}}}, [502, 502, 503]),
    }
    api = rest_api(cluster, {f"GET {path}": method for path, (method, _) in cases.items()}, *BREAKER)
    backend.action = 500
    assert {path: api.statuses(3, path) for path in cases} == {path: expected for path, (_, expected) in cases.items()}


def test_only_idempotent_requests_are_retried_on_the_chosen_statuses(cluster, backend):
    methods = {"ANY /a": proxy(backend.url, "ANY"), "GET /post": proxy(backend.url, "POST")}
    methods["PUT /streamed"] = proxy(backend.url, "PUT", requestTransferMode="STREAM")
    api = rest_api(cluster, methods, "*/*/protection/retries=2", "*/*/protection/retryStatuses=429,503", "*/*/protection/retriesPerSecond=99")
    for method, path, body, script, expected in [
        ("GET", "/a", b"", [503, "reset", 200], 200),
        ("GET", "/a", b"", [429, 503, 503], 503),
        ("GET", "/a", b"", [502], 502),
        ("PUT", "/a", b"x" * 1_100_000, [503, 201], 201),
        ("PUT", "/streamed", b"x" * 100_000, [503, 201], 201),
        ("PUT", "/streamed", b"x" * 1_100_000, [503], 503),
        ("POST", "/a", b"", [503], 503),
        ("GET", "/post", b"", [503], 503),
    ]:
        backend.script, backend.bodies = list(script), []
        assert api.call(path, method=method, body=body or None).status == expected
        assert backend.bodies == [body] * len(script)
    backend.script, backend.headers = [503], {"Retry-After": "5"}
    assert api.call().status == 503
    assert (api.count("retried"), api.error_count(200, "was retried"), api.error_count(503, "was retried")) == (6, 1, 1)


def test_retries_stop_at_the_budget(cluster, backend):
    api = rest_api(cluster, {"GET /a": proxy(backend.url)}, "*/*/protection/retries=1", "*/*/protection/retriesPerSecond=2")
    backend.action, began = 503, time.monotonic()
    assert api.statuses(30) == [503] * 30
    retries = len(backend.bodies) - 30
    assert 2 <= retries <= 2 + 2 * (time.monotonic() - began)
    assert (api.count("retried"), api.count("retry_budget_exhausted")) == (retries, 30 - retries)
    assert api.error_count(503, "retry budget is exhausted") == 30 - retries


def test_both_nodes_serve_a_stale_response_to_authorized_callers_until_a_flush(cluster, backend):
    api = rest_api(cluster, {"GET /a": proxy(backend.url) | {"apiKeyRequired": True}}, *STALE)
    client = cluster.client("apigateway")
    plan = client.create_usage_plan(name=api.name, apiStages=[{"apiId": api.id, "stage": "prod"}])
    key = client.create_api_key(name=api.name, enabled=True)
    client.create_usage_plan_key(usagePlanId=plan["id"], keyId=key["id"], keyType="API_KEY")
    api.set("*/*/caching/requireAuthorizationForCacheControl=false")
    headers = {"x-api-key": key["value"]}
    assert api.call(headers=headers).json() == {"call": 1}
    for backend.action in [500, "reset"]:
        for node in (0, 1):
            stale = expect_stale(api, headers=headers, node=node)
            assert (stale.json(), int(stale.headers["Age"]) >= 1) == ({"call": 1}, True)
    assert (api.call().status, api.call(headers=headers | {"Cache-Control": "no-cache"}).status) == (403, 504)
    backend.script = [400]
    assert api.call(headers=headers).status == 400
    api.set(*BREAKER)
    assert api.statuses(4, headers=headers) == [200] * 4
    assert (api.count("stale_served"), api.error_count(200, "was served: the circuit breaker is open")) == (6, 2)
    cluster.cli("stage", "flush-cache", api.name, "prod")
    assert [api.call(headers=headers, node=node).status for node in (0, 1)] == [503, 504]


def test_a_stale_response_outlives_neither_its_window_nor_a_flush_during_the_call(cluster, backend):
    api = rest_api(cluster, {"GET /a": proxy(backend.url), "GET /brief": proxy(backend.url)}, *STALE, "~1brief/GET/caching/staleIfErrorSeconds=1")
    assert (api.call(node=1).status, api.call("/brief").status) == (200, 200)
    backend.action = backend.after_hold = 500
    expect_stale(api)
    api.expect(500, "/brief")
    backend.script, backend.bodies = ["hold"], []
    with ThreadPoolExecutor(1) as pool:
        call = pool.submit(api.call)
        backend.expect_calls(1)
        cluster.cli("stage", "flush-cache", api.name, "prod")
        backend.release.set()
        assert call.result().status == 500


def test_requests_that_wait_for_a_hanging_backend_get_the_stale_response(cluster, backend):
    api = rest_api(cluster, {"GET /a": proxy(backend.url, timeoutInMillis=700)}, *STALE)
    api.expect(200)
    backend.action = "hold"
    expect_stale(api)
    with ThreadPoolExecutor(6) as pool:
        assert list(pool.map(lambda index: api.call(node=index % 2).status, range(6))) == [200] * 6


def test_route_settings_protect_http_apis_and_survive_an_export(cluster, backend):
    route = {"integration": {"integrationType": "HTTP_PROXY", "integrationUri": backend.url}}
    stage = {"deploy": True, "defaultRouteSettings": {"protection": {"breakerFailures": 1, "breakerOpenSeconds": 600}}}
    spec = {"routes": {"GET /a": route, "GET /b/c": route}, "stages": {"prod": stage}}
    api = Api(cluster, "HttpApi", spec, "routeSettings/GET /b/c/protection/breakerFailures=0")
    client, key = cluster.client("apigatewayv2"), {"ApiId": api.id, "StageName": "prod"}
    assert client.get_stage(**key)["RouteSettings"] == {}
    limits = {"ThrottlingRateLimit": 1000}
    client.update_stage(**key, DefaultRouteSettings=limits, RouteSettings={"GET /b/c": limits})
    client.delete_route_settings(**key, RouteKey="GET /b/c")
    exported = run(cluster, "get", "HttpApi", api.name).stdout
    api.set("*/*/protection-", "routeSettings/GET /b/c/protection/breakerFailures-")
    assert run(cluster, "apply", "-f", "-", stdin=exported).returncode == 0
    api.set("description=applied")
    backend.action = 500
    assert (api.statuses(2), api.statuses(2, "/b/c")) == ([500, 503], [500, 500])
    assert api.call().json() == {"message": "Service Unavailable"}


def test_websocket_routes_are_protected_except_for_disconnects(cluster):
    with ws.start_backend() as server:
        failing = ws.http_proxy(f"{server.url}/status/500")
        stage = {"defaultRouteSettings": {"protection": {"breakerFailures": 1, "breakerOpenSeconds": 600}}}
        stage["routeSettings"] = {"send": {"protection": {"breakerFailures": 2}}}
        api = ws.WebSocketApi(cluster.ready["admin"][0], cluster.ready["gateway"], {"send": failing, "$disconnect": failing}, stage=stage)
        with contextlib.ExitStack() as stack:
            first, _ = (stack.enter_context(api.connect()) for _ in range(2))

            def is_rejected():
                first.send('{"action": "send"}')
                with contextlib.suppress(TimeoutError):
                    return json.loads(first.recv(0.2))["message"]
                raise AssertionError("the breaker is closed")

            assert eventually(is_rejected) == "Service Unavailable"
            assert len(server.of_route("send")) >= 2
            first.close()
            server.expect_disconnects([1000])
        server.expect_disconnects([1000, 1000])


def test_the_aws_api_neither_shows_nor_drops_the_settings(cluster, backend):
    api = rest_api(cluster, {"GET /a": proxy(backend.url)}, "~1a/GET/protection/retries=1")
    client, key = cluster.client("apigateway"), {"restApiId": api.id, "stageName": "prod"}
    assert client.get_stage(**key)["methodSettings"] == {}
    stage = client.update_stage(**key, patchOperations=[patch("replace", "/a/GET/throttling/rateLimit", "7")])
    assert stage["methodSettings"]["~1a/GET"]["throttlingRateLimit"] == 7
    assert client.update_stage(**key, patchOperations=[patch("remove", "/a/GET")])["methodSettings"] == {}
    rejected = cluster.run("stage", "set", api.name, "prod", "*/*/protection/retries=9", "*/*/protection/retryStatuses=200")
    assert rejected.returncode != 0
    assert "expected 0 to 5, found 9" in rejected.stderr
    assert "expected 400 to 599, found 200" in rejected.stderr
    assert cluster.cli("stage", "get", api.name, "prod")["methodSettings"] == {"~1a/GET": {"protection": {"retries": 1}}}


@pytest.mark.slow
def test_the_console_sets_protection(cluster, backend):
    api = rest_api(cluster, {"GET /a": proxy(backend.url)}, "cacheClusterEnabled=true")
    run_in_browser("console_protection.cjs", url=cluster.ready["console"][0], api=api.id)
    expected = {"cacheStaleIfErrorSeconds": 60, "protection": {"maxInFlight": 7, "retryStatuses": [429, 503]}}
    assert cluster.cli("stage", "get", api.name, "prod")["methodSettings"] == {"*/*": expected}
