"""AGGREGATE integrations of REST and HTTP APIs."""

import contextlib
import json
import socket
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from aggregate_support import apply, run, scripted_backend
from daemons import Node
from deployed import patch
from harness import eventually, start_cluster
from lambda_support import create_function, unique, uri
from streaming_support import Api, vpc_link

SECRET = "Bearer 8f3kd92m-secret"


@pytest.fixture
def backend():
    with scripted_backend() as server:
        yield server


def call(name, url, **fields):
    return {"name": name, "uri": url, **fields}


def aggregate(*calls, integration=None, **settings):
    return {"type": "AGGREGATE", "aggregation": {"calls": list(calls), **settings}, **(integration or {})}


def mapped(**sources):
    """Returns `requestParameters`; `path_id` stands for `integration.request.path.id`."""
    return {"requestParameters": {f"integration.request.{name.replace('_', '.', 1)}": source for name, source in sources.items()}}


def reason(cluster, response):
    """Returns what `sluice logs request` reports about a failed request."""

    def read():
        done = run(cluster, "logs", "request", response.headers["x-amzn-RequestId"])
        assert done.returncode == 0, done.stderr
        return done.stdout

    return eventually(read)


def test_calls_run_in_parallel_and_merge_under_their_names(cluster, backend):
    backend.barriers["all"] = threading.Barrier(3)
    exact = '{"n": 12345678901234567890.10}'
    calls = [
        call("exact", backend.url(meet="all", body=exact)),
        call("text", backend.url(meet="all", body='a "b"'), responseFormat="TEXT"),
        call("linked", "http://orders.internal/?meet=all", **vpc_link(cluster, backend.server_port)),
        call("empty", backend.url(status=204, body="")),
    ]
    response = Api.rest(cluster, {"/all": aggregate(*calls)}).get("/all?page=2", {"Authorization": "client"})
    assert (response.status, response.headers["Content-Type"]) == (200, "application/json")
    assert response.body.decode().startswith(f'{{"exact":{exact},')
    merged = response.json()
    assert (merged["text"], merged["empty"], merged["linked"]["headers"]["host"]) == ('a "b"', None, "orders.internal")
    assert "x-sluice-failed-calls" not in response.headers
    assert all("authorization" not in seen["headers"] and "page" not in seen["path"] for seen in backend.requests)


def test_the_fan_out_is_bounded(cluster, backend):
    backend.barriers["pair"] = threading.Barrier(2)
    paired = aggregate(*(call(f"c{n}", backend.url(meet="pair")) for n in range(6)), maxConcurrency=2)
    in_order = aggregate(*(call(f"c{n}", backend.url(f"/{n}")) for n in range(4)), mode="SEQUENTIAL")
    looping = aggregate(call("again", cluster.gateway + "/prod/loop", **mapped(header_Host="context.domainName")), call("b", backend.url()), mode="SEQUENTIAL")
    api = Api.rest(cluster, {"/paired": paired, "/in-order": in_order, "/loop": looping})
    assert list(api.get("/in-order").json()) == ["c0", "c1", "c2", "c3"]
    assert ([seen["path"] for seen in backend.requests], backend.most_in_flight) == (["/0", "/1", "/2", "/3"], 1)
    assert (api.get("/paired").status, backend.most_in_flight) == (200, 2)
    assert (api.get("/loop").status, len(backend.requests)) == (502, 10)


def test_a_later_call_uses_an_earlier_result(cluster, backend):
    user = call("user", backend.url(body='{"id": "a/b c", "up": "..", "tags": [1, 2]}'))

    def orders(source):
        parameters = mapped(path_id=source, header_Version="calls.user.header.ETag", querystring_page="method.request.querystring.page")
        return call("orders", backend.url("/orders/{id}"), **parameters)

    template = '{"tags": $input.json("$.calls.user.tags"), "page": "$input.params("page")"}'
    audit = call("audit", backend.url(), httpMethod="POST", dependsOn=["user"], requestTemplate=template)
    routes = {f"/{field}": aggregate(user, orders(f"calls.user.body.{field}"), audit) for field in ("id", "up", "absent")}
    api = Api.rest(cluster, routes)
    merged = api.get("/id?page=2").json()
    assert (merged["orders"]["path"], merged["orders"]["headers"]["version"]) == ("/orders/a%2Fb%20c?page=2", "v7")
    assert (json.loads(merged["audit"]["body"]), merged["audit"]["headers"]["content-type"]) == ({"tags": [1, 2], "page": "2"}, "application/json")
    backend.requests.clear()
    absent = api.get("/absent")
    assert (api.get("/up").status, absent.status) == (400, 502)
    assert "the call orders failed: calls.user.body.absent has no value" in reason(cluster, absent)
    assert not any(seen["path"].startswith("/orders") for seen in backend.requests)


def test_a_required_call_fails_the_request_and_an_optional_one_is_null(cluster, backend):
    failures = {
        "status": ({"uri": backend.url(status=500)}, 502, "responded with status 500"),
        "html": ({"uri": backend.url(body="<html>")}, 502, "is not JSON"),
        "large": ({"uri": backend.url(), "maxResponseBytes": 10}, 502, "exceeds 10 bytes"),
        "slow": ({"uri": backend.url(hang=1), "timeoutInMillis": 100}, 504, "timed out"),
    }
    good = call("good", backend.url(body="1"))
    routes = {f"/{name}": aggregate(good, {"name": name, **fields}) for name, (fields, _, _) in failures.items()}
    optional = [{"name": name, "optional": True, **fields} for name, (fields, _, _) in failures.items()]
    routes["/optional"] = aggregate(good, *optional, call("next", backend.url("/next"), optional=True, dependsOn=["status"]))
    routes["/missing"] = aggregate(call("user", backend.url(status=404, body="no such user"), forwardStatusCodes=[404]), responseTemplate="x")
    routes["/late"] = aggregate(good, call("slow", backend.url(hang=1)), mode="SEQUENTIAL", integration={"timeoutInMillis": 200})
    api = Api.rest(cluster, routes)
    for name, (_, status, text) in failures.items():
        response = api.get(f"/{name}")
        report = reason(cluster, response)
        assert response.status == status and f"the call {name} failed" in report and text in report, report
    partial = api.get("/optional")
    assert partial.json() == {"good": 1, "next": None, **dict.fromkeys(failures)}
    assert partial.headers["x-sluice-failed-calls"] == "status, html, large, slow, next"
    assert all(seen["path"] != "/next" for seen in backend.requests)
    missing = api.get("/missing")
    assert (missing.status, missing.body, api.get("/late").status) == (404, b"no such user", 504)


def test_calls_are_cancelled_by_a_failure_and_not_by_a_disconnect(cluster, backend):
    backend.barriers["both"] = threading.Barrier(2)
    failing = aggregate(call("slow", backend.url(meet="both", hang=1)), call("bad", backend.url(meet="both", status=500)))
    backend.barriers["left"] = threading.Barrier(2)
    waiting = aggregate(call("a", backend.url(meet="left")), call("b", backend.url()), mode="SEQUENTIAL")
    api = Api.rest(cluster, {"/failing": failing, "/waiting": waiting})

    def counts(requests, abandoned):
        assert (len(backend.requests), len(backend.abandoned)) == (requests, abandoned)

    assert api.get("/failing").status == 502
    eventually(lambda: counts(2, 1), timeout=10)
    host, port = api.address.split(":")
    with socket.create_connection((host, int(port))) as client:
        client.sendall(f"GET /prod/waiting HTTP/1.1\r\nHost: {api.host}\r\n\r\n".encode())
        eventually(lambda: counts(3, 1))
    backend.barriers["left"].wait(10)
    eventually(lambda: counts(4, 1), timeout=10)


def test_templates_run_after_the_cache_and_partial_results_are_not_cached(cluster, backend):
    template = '#set($context.responseOverride.status = 203){"n": $input.json("$.a"), "for": "$input.params("name")"}'
    responses = {"200": {"statusCode": "200", "responseParameters": {"method.response.header.X-N": "integration.response.body.a"}}}
    routes = {
        "/shaped": aggregate(call("a", backend.url("/shaped", body="7")), responseTemplate=template),
        "/partial": aggregate(call("a", backend.url("/partial", body="7")), call("b", backend.url(status=500), optional=True), integration={"integrationResponses": responses}),
    }
    api = Api.rest(cluster, routes, stage={"cacheClusterEnabled": True, "methodSettings": {"*/*": {"cachingEnabled": True}}})
    for name in ("ann", "bob"):
        shaped, partial = api.get(f"/shaped?name={name}"), api.get("/partial")
        assert (shaped.status, shaped.json()) == (203, {"n": 7, "for": name})
        assert (partial.headers["X-N"], partial.headers["x-sluice-failed-calls"]) == ("7", "b")
    paths = [seen["path"].split("?")[0] for seen in backend.requests]
    assert (paths.count("/shaped"), paths.count("/partial")) == (1, 2)


def test_functions_are_invoked_with_their_permissions(cluster):
    functions = cluster.client("lambda")
    allowed, denied = (create_function(functions) for _ in range(2))
    functions.add_permission(FunctionName=denied["FunctionName"], StatementId="s3", Action="lambda:InvokeFunction", Principal="s3.amazonaws.com")
    plain = {"type": "AWS", "uri": uri(allowed["FunctionArn"])}
    calls = [
        {"name": "plain", **plain, "requestTemplate": '{"result": {"id": 7}}'},
        {"name": "proxy", **plain, "type": "AWS_PROXY"},
        {"name": "throws", **plain, "requestTemplate": '{"fail": "no"}', "optional": True},
    ]
    api = Api.rest(cluster, {"/all": aggregate(*calls), "/denied": aggregate(call("f", uri(denied["FunctionArn"]), type="AWS"))})
    merged = api.get("/all").json()
    assert (merged["plain"], merged["proxy"]["code"], merged["throws"]) == ({"id": 7}, "one", None)
    response = api.get("/denied")
    assert response.status == 500 and "Invalid permissions on Lambda function" in reason(cluster, response)
    assert run(cluster, "function", "delete", denied["FunctionName"], "--yes").returncode != 0


@pytest.mark.parametrize("protocol", ["rest", "http"])
def test_route_create_builds_an_aggregate_that_route_test_shows(cluster, backend, protocol):
    name = unique("shop")
    api_id = cluster.cli("api", "create", name, "--protocol", protocol)["id"]
    calls = ["--call", f"pet={backend.url('/pets/{id}')}", "--call", f"owner={backend.url('/owners/{pet.method}')}"]
    cluster.cli("route", "create", name, "GET /page/{id}", *calls, "--call", f"ads={backend.url(status=503)}", "--optional", "ads")
    report = run(cluster, "route", "test", name, "GET", "/page/7").stdout
    for expected in ("GET /pets/7 ", "GET /owners/GET ", "pet: 200 after", "owner: 200 after", "ads: 503 after"):
        assert expected in report, report
    assert report.splitlines()[0] == "GET /page/7: the backend was called; the optional call ads failed (503)"
    assert "\nintegrate response, after" in report and " answer, " not in report
    assert "pet, owner, ads" in run(cluster, "route", "list", name).stdout
    field = "methodIntegration" if protocol == "rest" else "integration"
    cluster.cli("route", "set", name, "GET /page/{id}", f"{field}/aggregation/mode=SEQUENTIAL")
    cluster.cli("api", "deploy", name, "--stage", "prod")

    def check():
        response = cluster.invoke(api_id, "/prod/page/7")
        assert response.status == 200 and response.json()["owner"]["path"] == "/owners/GET"

    eventually(check)


def test_an_http_api_sends_the_body_to_each_post_call(cluster, backend):
    calls = [call(name, backend.url(), httpMethod="POST", **mapped(header_Authorization=f"'{SECRET}'")) for name in "ab"]
    integration = {"integrationType": "AGGREGATE", "aggregation": {"calls": [*calls, call("c", backend.url())]}}
    api = Api.http(cluster, {"POST /orders": integration})
    client = cluster.client("apigatewayv2")
    (stored,) = client.get_integrations(ApiId=api.id)["Items"]
    client.update_integration(ApiId=api.id, IntegrationId=stored["IntegrationId"], TimeoutInMillis=5000)
    exported = client.export_api(ApiId=api.id, OutputType="JSON", Specification="OAS30")["body"].read().decode()
    assert stored["IntegrationType"] == "AGGREGATE" and "sealed:" in exported and SECRET not in exported
    client.reimport_api(ApiId=api.id, Body=exported, FailOnWarnings=True)
    api.settle()
    merged = cluster.invoke(api.id, "/orders", "POST", '{"sku": 1}').json()
    assert [merged[name]["body"] for name in "abc"] == ['{"sku": 1}', '{"sku": 1}', ""]
    assert merged["b"]["headers"]["authorization"] == SECRET


def test_an_imported_aggregate_survives_the_aws_api_and_its_credentials_are_sealed(cluster, apigateway, backend):
    integration = aggregate(call("user", backend.url(), **mapped(header_Authorization=f"'{SECRET}'"))) | {"type": "aggregate"}
    paths = {"/me": {"get": {"x-amazon-apigateway-integration": integration}}}
    document = {"openapi": "3.0.1", "info": {"title": unique("shop"), "version": "1"}, "paths": paths}
    api_id = apigateway.import_rest_api(body=json.dumps(document), failOnWarnings=True)["id"]
    (resource,) = (one for one in apigateway.get_resources(restApiId=api_id)["items"] if one["path"] == "/me")
    ids = {"restApiId": api_id, "resourceId": resource["id"], "httpMethod": "GET"}
    assert apigateway.update_integration(**ids, patchOperations=[patch("replace", "/timeoutInMillis", "5000")])["type"] == "AGGREGATE"
    apigateway.update_method(**ids, patchOperations=[patch("replace", "/operationName", "me")])
    apigateway.create_deployment(restApiId=api_id, stageName="prod")
    assert cluster.invoke(api_id, "/prod/me").json()["user"]["headers"]["authorization"] == SECRET
    exported = apigateway.get_export(restApiId=api_id, stageName="prod", exportType="oas30", parameters={"extensions": "integrations"})["body"].read().decode()
    assert json.loads(exported)["paths"]["/me"]["get"]["x-amazon-apigateway-integration"]["aggregation"]["calls"][0]["name"] == "user"
    apigateway.put_rest_api(restApiId=api_id, mode="overwrite", body=exported, failOnWarnings=True)
    tested = run(cluster, "route", "test", api_id, "GET", "/me").stdout
    assert "user: 200" in tested and backend.requests[-1]["headers"]["authorization"] == SECRET
    for text in (exported, tested, run(cluster, "get", "RestApi", api_id).stdout):
        assert text and SECRET.split()[1] not in text


def test_an_aggregate_and_its_mapped_arn_survive_export_and_restore(backend, tmp_path):
    arn = "arn:aws:elasticloadbalancing:us-east-1:000000000000:loadbalancer/app/orders/1"
    with start_cluster(tmp_path / "dev.log") as cluster:
        link = cluster.client("apigatewayv2").create_vpc_link(Name="web", SubnetIds=["subnet-1"])["VpcLinkId"]
        cluster.cli("vpc-link", "map", arn, "--target", backend.address)
        private = {"connectionType": "VPC_LINK", "connectionId": link, "integrationTarget": arn}
        api = Api.rest(cluster, {"/me": aggregate(call("user", "http://users/", **private, **mapped(header_Authorization=f"'{SECRET}'")))})
        for kind in ("RestApi", "VpcLink"):
            difference = run(cluster, "diff", "-f", "-", stdin=run(cluster, "get", kind, "-o", "yaml").stdout)
            assert difference.returncode == 0, difference.stdout + difference.stderr
        cluster.cli("cluster", "backup", tmp_path / "backup")
        assert SECRET.encode() not in (tmp_path / "backup").read_bytes()
        cluster.cli("api", "delete", api.id, "--yes")
        cluster.cli("vpc-link", "unmap", arn)
        cluster.cli("cluster", "restore", tmp_path / "backup", "--yes")
        api.settle()
        assert api.get("/me").json()["user"]["headers"]["authorization"] == SECRET


def test_an_invalid_aggregate_is_rejected_with_the_path_of_each_field(cluster):
    def errors(integration):
        spec = {"resources": {"/a": {"methods": {"GET": {"methodIntegration": integration}}}}, "stages": {"prod": {"deploy": True}}}
        done = apply(cluster, "RestApi", unique("bad"), spec)
        assert done.returncode != 0
        return done.stderr

    url = "http://127.0.0.1:9/"
    assert "cannot be used with" in run(cluster, "route", "create", "shop", "GET /a", "--url", url, "--sequential").stderr
    assert "expected 1 to 20 calls, found 21" in errors(aggregate(*(call(f"c{n}", url) for n in range(21))))
    assert 'calls[0].dependsOn[0]: there is no earlier call named "b"' in errors(aggregate(call("a", url, dependsOn=["b"]), call("b", url)))
    assert "calls[0].uri" in errors(aggregate(call("a", "http://user:password@127.0.0.1:9/")))
    assert "calls[0].connectionId" in errors(aggregate(call("a", url, connectionType="VPC_LINK", connectionId="absent")))
    assert "aggregation.responseTemplate" in errors(aggregate(call("a", url), responseTemplate="#if("))
    assert "invalid-expression" in errors({"type": "HTTP_PROXY", "httpMethod": "GET", "uri": url, **mapped(header_A="calls.a.status")})


def test_logs_and_traces_show_each_call(backend, tmp_path):
    exports = []

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self):
            exports.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response(200)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as receiver:
        threading.Thread(target=receiver.serve_forever, args=(0.01,), daemon=True).start()
        otlp = ["--otlp-endpoint", f"http://127.0.0.1:{receiver.server_port}", "--otlp-protocol", "http/protobuf"]
        with start_cluster(tmp_path / "dev.log") as cluster, contextlib.ExitStack() as stack:
            node = Node(stack, tmp_path / "data", "data", "--follow", cluster.ready["admin"][0], "--insecure", *otlp)
            cluster.ready["gateway"][0] = cluster.gateway = node.start().wait_until_ready().urls["http"]
            calls = call("user", backend.url(), **mapped(header_Authorization=f"'{SECRET}'")), call("ads", backend.url(status=503), optional=True)
            stage = {
                "tracingEnabled": True,
                "accessLogSettings": {"format": "$context.requestId $context.integration.calls"},
                "methodSettings": {"*/*": {"loggingLevel": "INFO", "dataTraceEnabled": True}},
            }
            api = Api.rest(cluster, {"/me": aggregate(*calls)}, stage=stage)
            response = api.get("/me", {"traceparent": f"00-{'a' * 32}-{'b' * 16}-01"})
            parents = {bytes.fromhex(seen["headers"]["traceparent"].split("-")[2]) for seen in backend.requests}

            def check():
                logs = reason(cluster, response)
                assert all(text in logs for text in ("user:200:", "ads:503:", "Call finished: ads: 503 after")), logs
                assert SECRET.split()[1] not in logs
                assert len(parents) == 2 and all(text in b"".join(exports) for text in (b"call user", b"call ads", *parents))

            eventually(check)
        receiver.shutdown()
