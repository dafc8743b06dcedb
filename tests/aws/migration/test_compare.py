"""`sluice compare`. One server is both the old gateway, under /old, and the backend of Sluice's stage, under /new."""

import csv
import gzip
import io
import json
import os
import random
import subprocess
import threading
import time
import urllib.parse
import uuid
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from harness import SLUICE, eventually
from lambda_support import unique
from streaming_support import Api

# The location of each difference that the backend plants under /planted/NAME.
PLANTED = {
    "status": "status",
    "header": "header cache-control",
    "missing-header": "header x-version",
    "value": "$.items[1].price",
    "missing-field": "$.owner.name",
    "added-field": "$.debug",
    "type": "$.id",
    "length": "$.items",
    "beside-noise": "$.note",
    "link": "$.link",
    "date": "$.created",
    "text": "body line 2",
}


def ids(count):
    return [uuid.uuid4().hex for _ in range(count)]


# The bodies under /pages/varying/NAME: the old gateway's for a size from 1 to 3, a different one, and the location of the difference.
VARYING = {
    "words": (lambda size: " ".join(["hello", *ids(size)]), "Internal failure", "body line 1"),
    "prefix": (lambda size: " ".join(["is ok", *ids(size)]), "is not ok", "body line 1"),
    "suffix": (lambda size: " ".join([*ids(size), "done"]), "done badly", "body line 1"),
    "middle": (lambda size: " ".join([*ids(size), "paid", *ids(size)]), "a lost b", "body line 1"),
    "lines": (lambda size: "\n".join(["top", *ids(size), "end"]), f"top\n{ids(1)[0]}\nerror", "body"),
    "blank": (lambda size: {"note": " ".join(ids(size))}, {"note": ""}, "$.note"),
    "empty": (lambda size: {"items": [{"a": 1}] * size}, {"items": []}, "$.items"),
    "shape": (lambda size: [{"id": one} for one in ids(size)], [{"id": ids(1)[0]}, {"error": 1}], "$"),
    "keys": (lambda size: {"byId": dict.fromkeys(ids(size), 1)}, {"byId": {}}, "$.byId.*"),
    "kind": (lambda size: {"next": [None, "a", 1][size - 1]}, {"next": {}}, "$.next"),
    "integer": (lambda _: '{"id": 9007199254740993123456}', '{"id": 9007199254740993123457}', "$.id"),
    "decimal": (lambda _: '["\\"", 0.10000000000000000001]', '["\\"", 0.1]', "$[1]"),
}


def varying(name, side, is_random, count):
    """Returns a body. The old size changes with each request, unless the size is random on both sides."""
    if name == "opaque":
        return ids(1)[0]
    old, different, _ = VARYING[name]
    body = old(random.randint(1, 3)) if is_random else old(1 + count // 2 % 3) if side == "old" else different
    return body if isinstance(body, str) else json.dumps(body)


def document(side):
    """Returns a body with every kind of noise. Sluice's clock is two seconds ahead."""
    now = time.time() + 2 * (side == "new")
    return {
        "id": str(uuid.uuid4()),
        "time": datetime.fromtimestamp(now, UTC).isoformat(timespec="seconds"),
        "epoch": int(now),
        "created": "2020-01-02T03:04:05Z",
        "note": f"order {uuid.uuid4().hex} is ready",
        "link": f"/v1/orders/{uuid.uuid4()}",
        "owner": {"name": "ann"},
        "items": [{"id": uuid.uuid4().hex, "price": price} for price in (1, 2)],
        "byId": {uuid.uuid4().hex: 1},
    }


class Handler(BaseHTTPRequestHandler):
    def respond(self):
        content = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.seen.append((self.command, self.path, self.headers, content))
        _, side, *segments = self.path.split("?")[0].split("/")
        name = segments[-1]
        status, body = 200, document(side)
        headers = {"Content-Type": "application/json", "Cache-Control": "no-store", "X-Version": "1", "Set-Cookie": f"id={uuid.uuid4()}; Secure"}
        planted = name if side == "new" and segments[0] == "planted" else None
        if segments[0] == "pets" and name.isdigit():
            body |= {"server": random.choice("abc"), "took": random.randrange(4), "tags": random.sample("xyz", 3), "log": [0] * random.randrange(3)}
        elif segments[0] == "status":
            status = int(name.split("-")[side == "new"])
            headers["Location"] = f"http://127.0.0.1:{self.server.server_port}/followed/here"
        elif name == "echo":
            echoed = [self.headers["Authorization"], self.path.split("=")[-1]]
            body |= {"echo": f"{side} {echoed}"} | dict.fromkeys(echoed, side)
            headers |= {"X-Echo": f"{side} {echoed}", "Vary": f"{side} {echoed[0]}"}
        match planted:
            case "status":
                status = 201
            case "header":
                headers["Cache-Control"] = "max-age=5"
            case "missing-header":
                del headers["X-Version"]
            case "value":
                body["items"][1]["price"] = 3
            case "missing-field":
                del body["owner"]["name"]
            case "added-field":
                body["debug"] = True
            case "type":
                body["id"] = 7
            case "length":
                body["items"].pop()
            case "beside-noise":
                body["note"] = body["note"].replace("ready", "lost")
            case "link":
                body["link"] = body["link"].replace("/v1/", "/v2/")
            case "date":
                body["created"] = "2020-01-02T03:04:06Z"
        data = json.dumps(body, sort_keys=side == "new").encode()
        if name.startswith("text"):
            headers["Content-Type"] = "text/html"
            data = f"<p>{body['time']}</p>\n<p id={body['id']}>{'Bye' if planted else 'Hello'}</p>\n".encode()
        if "varying" in segments:
            data = varying(name, side, "random" in segments, len(self.server.seen) - 1).encode()
        if name.endswith("0") and side == "old":
            data, headers["Content-Encoding"] = gzip.compress(data), "gzip"
        head = "".join(f"{name}: {value}\r\n" for name, value in (headers | {"Content-Length": len(data), "Connection": "close"}).items())
        self.wfile.write(f"HTTP/1.1 {status} Status\r\n{head}\r\n".encode() + (b"" if self.command == "HEAD" else data))

    do_GET = do_HEAD = do_POST = do_DELETE = respond


@pytest.fixture(scope="module")
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as running:
        running.seen, running.url = [], f"http://127.0.0.1:{running.server_port}"
        threading.Thread(target=running.serve_forever, daemon=True).start()
        yield running
        running.shutdown()


@pytest.fixture(scope="module")
def rest(cluster, server):
    def resource(path, method):
        mapped = {f"integration.request.path.{name}": f"method.request.path.{name}" for name in ["id"] if "{id" in path}
        integration = {"type": "HTTP_PROXY", "httpMethod": "ANY", "uri": f"{server.url}/new{path.replace('+', '')}", "requestParameters": mapped}
        return {"methods": {method: {"requestParameters": dict.fromkeys(mapped.values(), True), "methodIntegration": integration}}}

    routes = {"/pets": "ANY", "/pets/{id}": "ANY", "/pages/{id+}": "GET", "/planted/{id}": "GET", "/status/{id}": "GET"}
    resources = {path: resource(path, method) for path, method in routes.items()}
    return Api(cluster, "RestApi", {"resources": resources, "stages": {"prod": {"deploy": True}}}, "prod")


@pytest.fixture(scope="module")
def http(cluster, server):
    def integration(path):
        return {"integrationType": "HTTP_PROXY", "integrationMethod": "ANY", "integrationUri": server.url + path, "payloadFormatVersion": "1.0"}

    return Api.http(cluster, {"GET /pets": integration("/new/pets"), "ANY /pets/{id}": integration("/new/pets/{id}")})


@pytest.fixture
def compare(cluster, server, rest, tmp_path):
    """Returns a function that compares the requests in a file, checks the exit status and returns the JSON report or all text."""

    def run(content, *flags, status=0, api=rest, output="json", env=None, against=f"{server.url}/old"):
        content = "\n".join(content) if isinstance(content, list) else content
        (tmp_path / "requests").write_bytes(content.encode() if isinstance(content, str) else content)
        server.seen.clear()
        command = [SLUICE, "--control", cluster.ready["admin"][0], "-o", output, "compare", api.id, "--stage", api.stage, "--against", against]
        command += ["--requests", "requests", *flags, *([] if "--rate" in flags else ["--rate", "none"])]
        done = subprocess.run(command, cwd=tmp_path, env=os.environ | (env or {}), capture_output=True, text=True, timeout=300, check=False)
        assert done.returncode == status, done.stdout + done.stderr
        return json.loads(done.stdout or done.stderr) if output == "json" else done.stdout + done.stderr

    return run


def routes(report):
    return {route["route"]: route for route in report["routes"]}


def differences(report):
    return [difference for route in report["routes"] for difference in route["differences"]]


def sent(server, side):
    """Returns the distinct requests that one side received, in order."""
    return list(dict.fromkeys(f"{method} {path.removeprefix(f'/{side}')}" for method, path, *_ in server.seen if path.startswith(f"/{side}/")))


def har(*requests):
    entries = [{"request": {"method": "GET", "headers": []} | request, "response": {"status": 200, "content": {"text": '"]}'}}} for request in requests]
    return {"log": {"version": "1.2", "pages": [{"id": "entries"}], "entries": entries}}


@pytest.mark.slow
def test_a_thousand_equal_requests_have_no_difference(compare, server):
    lines = [f"/pets/{n}" for n in range(800)] + [f"/pages/a/text{n}" for n in range(150)] + [f"HEAD /pets?page={n}" for n in range(50)]
    report = compare(lines, "--samples", "1000")
    assert {name: (route["result"], route["equal"]) for name, route in routes(report).items()} == {
        "ANY /pets": ("equal", 50),
        "ANY /pets/{id}": ("equal", 800),
        "GET /pages/{id+}": ("equal", 150),
        "GET /planted/{id}": ("not exercised", 0),
        "GET /status/{id}": ("not exercised", 0),
    }
    # IDs and times need one repetition, to show that they vary on Sluice too. One more request has no credentials.
    assert [path.split("/")[1] for method, path, *_ in server.seen if method == "HEAD"] == ["old", "new", "old", "new", "old"] * 51


def test_each_planted_difference_is_found(compare):
    lines = [f"/planted/{name}" for name in [*PLANTED, "none"]]
    report = compare(lines, status=1)
    found = sorted((difference["request"], difference["at"]) for difference in differences(report))
    assert found == sorted((f"GET /planted/{name}", location) for name, location in PLANTED.items())
    assert all(uuid.UUID(difference["requestId"]) for difference in differences(report))
    assert [routes(report)["GET /planted/{id}"][key] for key in ("result", "equal", "different")] == ["different", 1, len(PLANTED)]
    assert "status: 200 -> 201" in compare(lines, status=1, output="table")
    compare(["/planted/value", "/planted/header"], "--ignore", "$.items[*].price", "--ignore", "Cache-Control")


def test_noise_does_not_hide_another_body(compare):
    for name, (_, _, location) in VARYING.items():
        assert location in [difference["at"] for difference in differences(compare([f"/pages/varying/{name}"], status=1))], name


@pytest.mark.parametrize("count", [5, pytest.param(60, marks=pytest.mark.slow)])
def test_equal_bodies_of_varying_size_have_no_difference(compare, count):
    report = compare([f"/pages/varying/random/{name}?{n}" for name in VARYING for n in range(count)], "--samples", "1000")
    assert routes(report)["GET /pages/{id+}"]["equal"] == count * len(VARYING)


def test_a_body_that_is_all_noise_is_not_evidence(compare):
    report = compare(["/pages/varying/opaque"], status=8)
    assert routes(report)["GET /pages/{id+}"]["inconclusive"] == {"the body was not compared, because all of it varies": 1}


def as_csv(rows, **options):
    text = io.StringIO()
    csv.writer(text, **options).writerows(rows)
    return text.getvalue()


LOGGED = {"/prod/pets": "/pets", "/prod/pets/x": "/pets/{id}"}
JSON_LINES = [json.dumps({"httpMethod": "GET", "path": path, "resourcePath": route, "status": "200"}) for path, route in LOGGED.items()]
CLF_LINES = [f'192.0.2.1 - - [02/Jan/2026:03:04:05 +0000] "GET {path} HTTP/1.1" 200 2 id' for path in ("/pets", "/prod/pets/x")]
CSV_LINES = [f"192.0.2.1,-,-,02/Jan/2026:03:04:05 +0000,GET,{path},HTTP/1.1,200,2,id" for path in ("/pets", "/pets/{id},/prod/pets/x")]
URLS = ["https://api.example.com/prod/pets#top", "https://other.example.com/old/pets/x"]
HOSTS = ["--host", "api.example.com", "--host", "other.example.com"]
FORMATS = {
    "json": JSON_LINES,
    "json with a bare hyphen": [line.replace('"200"', '200, "latency": -') for line in JSON_LINES],
    "concatenated json": "".join(JSON_LINES),
    "clf": CLF_LINES,
    "xml": [f'<request id="a"> <httpMethod>GET</httpMethod> <path>{path}</path> <status>200</status> </request>' for path in LOGGED],
    "csv": CSV_LINES,
    "csv with a header": as_csv([["HTTP method", "path"], ["GET", "/prod/pets"], [], ["get", "/prod/pets/x"]], delimiter=";"),
    "s3 export": b"".join(gzip.compress(f"2026-01-02T03:04:05.678Z {line}\n\n".encode()) for line in (JSON_LINES[0], CSV_LINES[1])),
    "filter-log-events": json.dumps({"events": [{"timestamp": 1, "message": f"{line}\n"} for line in CLF_LINES], "searchedLogStreams": []}, indent=4),
    "insights csv": as_csv([["@timestamp", "@message"], *(["2026-01-02 03:04:05.678", f"{line}\n"] for line in JSON_LINES)]),
    "insights json": json.dumps([{"@message": json.loads(line)} for line in JSON_LINES]),
    "get-query-results": json.dumps({"results": [[{"field": "@message", "value": line}] for line in CSV_LINES], "status": "Complete"}),
    "har": json.dumps(har(*({"url": url} for url in URLS))),
    "list in utf-16": "\r\n".join(["# Requests", "// Two", *URLS]).encode("utf-16"),
}


@pytest.mark.parametrize("name", FORMATS)
def test_every_format_yields_the_same_requests(compare, server, name):
    report = compare(FORMATS[name], *HOSTS)
    assert (report["requests"], report["badLines"], sent(server, "new")) == (2, [], ["GET /pets", "GET /pets/x"])


def test_logged_routes_are_compared_without_sending(compare, server):
    def line(method, route, status=200, **fields):
        return json.dumps({"httpMethod": method, "resourcePath": route, "status": status, **fields})

    agreeing = [line("PUT", "/pets/{id}"), line("GET", "/pets/{id}"), line("PUT", "/favicon.ico", 403)]
    report = compare(agreeing, status=8)
    assert "no concrete path" in "".join(routes(report)["ANY /pets/{id}"]["notSent"])
    assert "All logged routes agree (2 checked)" in compare(agreeing, "--samples", "0", output="table")
    lines = [line("PUT", "/pets/mine", path="/prod/pets/mine"), line("PUT", "/orders/{id}"), CLF_LINES[0].replace("GET /pets", "POST /cart")]
    found = {(difference["old"], difference["sluice"], difference["source"]) for difference in differences(compare(lines, status=1))}
    assert found == {("PUT /pets/mine", "ANY /pets/{id}", "requests:1"), ("PUT /orders/{id}", "(no route)", "requests:2"), ("a route", "(no route)", "requests:3")}
    assert server.seen == []


def test_an_http_api_is_compared_by_route_key(compare, server, http):
    lines = [CLF_LINES[0].replace("/pets", key) for key in ("GET /pets", "ANY /pets/{id}")] + ["/pets/x"]
    report = routes(compare(lines, api=http))
    assert [(report[key]["loggedRoutesCompared"], report[key]["equal"]) for key in ("GET /pets", "ANY /pets/{id}")] == [(1, 1), (1, 1)]
    lines = [CSV_LINES[0].replace("/pets", "$default"), json.dumps({"httpMethod": "PUT", "path": "/pets/x", "routeKey": "-", "status": "404"})]
    found = differences(compare(lines, api=http, status=1))
    assert {(one["old"], one["sluice"]) for one in found} == {("$default", "(no route)"), ("(no route)", "ANY /pets/{id}")}


def test_bad_lines_are_counted_and_named(compare):
    report = compare([JSON_LINES[0][:-9], "/pets", "secret words", "/" + "x" * 300_000, '{"status": 200}', *["?"] * 200], status=8)
    assert report["problem"].startswith("Most lines of requests are bad")
    assert report["badLineCount"] == 204
    assert [line["source"] for line in report["badLines"][:4]] == ["requests:1", "requests:3", "requests:4", "requests:5"]
    assert "secret" not in json.dumps(report)
    assert compare(FORMATS["har"][:-30], *HOSTS)["badLines"] == [{"source": "requests, entry 2", "problem": "the JSON is incomplete"}]


def test_requests_go_only_to_the_gateways(compare, server):
    """Every host in the file is the test's own server, where a request outside /old and /new would be seen."""
    host = f"localhost:{server.server_port}"
    urls = [f"http://user:pass@{host}/pets/a", f"//{host}/pets/b", f"/@{host}/", "/pets/../../c", "/pets/%2e%2e/%2E./d", "/status/302-302"]
    names = ("Host", "Cookie", "Authorization", "Accept")
    requests = [{"url": url, "headers": [{"name": name, "value": host} for name in names]} for url in urls]
    report = compare(json.dumps(har(*requests)), "--host", host, status=1, env=dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"), f"http://{host}"))
    routed = {f"/{side}{path}" for side in ("old", "new") for path in ("/pets/a", "/status/302-302")}
    assert {path for _, path, *_ in server.seen} == routed | {f"/old/{host}/pets/b", f"/old/@{host}/"}
    assert {tuple(headers[name] for name in names) for _, _, headers, _ in server.seen} == {(server.url[7:], None, None, host)}
    assert routes(report)["GET /status/{id}"]["result"] == "equal"


def test_only_urls_of_the_stage_are_used(compare, cluster, server, rest):
    domain = f"{unique('pets')}.example.com"
    cluster.cli("domain", "create", domain)
    cluster.cli("domain", "map", domain, rest.id, "prod", "--base-path", "prod")
    foreign = ["https://ann:secret@login.example.org/pets", f"https://{domain}/production/pets", "http://127.0.0.1:9/old/pets", f"{server.url}/dev/pets"]
    posts = [{"method": "POST", "url": url, "postData": {"text": "password"}} for url in foreign]
    own = [{"url": f"https://{domain.upper()}:443/prod/pets/a"}, {"url": f"{server.url}/old/pets/b"}]
    report = compare(json.dumps(har(*posts, *own)), "--send", "POST")
    assert (sorted(sent(server, "new")), len(server.seen)) == (["GET /pets/a", "GET /pets/b"], 15)
    assert (sum(report["skippedHosts"].values()), report["skippedHosts"]["login.example.org"]) == (4, 1)
    text = compare(foreign, status=8, output="table")
    assert ("login.example.org (1x)" in text, "name its host with --host" in text, "secret" in text, server.seen) == (True, True, False, [])


def test_a_stage_is_not_compared_with_itself(compare, server, rest):
    port = rest.address.split(":")[1]
    by_path, by_host = f"http://{rest.address}/_aws/execute-api/{rest.id}/prod", f"http://{rest.host}:{port}/prod/"
    for against, flags in [(by_path, []), (by_host, []), (by_host, ["--url", by_path]), (f"{server.url}/old", ["--url", f"{server.url}/old"])]:
        assert "the compared stage itself" in compare(["/pets"], *flags, against=against, status=2)["error"]["message"]
    assert server.seen == []


def test_a_domain_that_leads_to_sluice_is_not_evidence(compare, cluster, server, rest):
    domain = f"{unique('pets')}.localhost"
    cluster.cli("domain", "create", domain)
    cluster.cli("domain", "map", domain, rest.id, "prod", "--base-path", "old")
    assert "led to Sluice" in compare(["/pets"], against=f"http://{domain}:{rest.address.split(':')[1]}/old", status=8, output="table")
    assert routes(compare(["/pets"], against=f"http://{domain}:{server.server_port}/old"))["ANY /pets"]["result"] == "equal"


def test_other_methods_are_sent_once_and_only_if_named(compare, server):
    post = {"method": "POST", "url": "/pets", "postData": {"mimeType": "text/plain", "text": "rex"}}
    override = {"url": "/pets/a", "headers": [{"name": "X-HTTP-Method-Override", "value": "DELETE"}]}
    content = json.dumps(har(post, post, {"method": "DELETE", "url": "/pets/a"}, override, {"url": "/pets/a?%5Fmethod=DELETE"}))
    compare(content, status=8)
    assert server.seen == []
    compare(content, "--send", "post")
    assert [(method, path, body) for method, path, _, body in server.seen] == [("POST", "/old/pets", b"rex"), ("POST", "/new/pets", b"rex")]


def test_no_output_contains_credentials(compare, server, tmp_path):
    (tmp_path / "headers").write_text("# Keys\nX-Api-Key: file-secret\n")
    flags, env = ["--headers-file", "headers", "--header-env", "Authorization=TOKEN"], {"TOKEN": "Bearer variable-secret"}
    for output in ("table", "json"):
        text = str(compare(["/pets/echo?token=query-secret"], *flags, status=1, env=env, output=output))
        assert "$.echo" in text
        assert "secret" not in text
    assert {(headers["X-Api-Key"], headers["Authorization"]) for _, _, headers, _ in server.seen if "Origin" not in headers} == {("file-secret", env["TOKEN"])}
    assert "secret" not in compare(["/pets"], "--header-env", "Authorization=Bearer secret", status=2, output="table")
    assert "secret" not in compare(["/pets"], against=server.url.replace("//", "//user:secret@"), status=2, output="table")
    for line in ("secret", "Host: secret", "X-HTTP-Method-Override: secret"):
        (tmp_path / "headers").write_text(line)
        message = compare(["/pets"], "--headers-file", "headers", status=2)["error"]["message"]
        assert message.startswith("headers:1: ")
        assert "secret" not in message


def test_failures_on_both_sides_are_not_evidence(compare, server):
    report = compare([f"/status/{pair}" for pair in ("401-401", "404-404", "429-429", "500-500", "503-503")], status=8)
    assert list(routes(report)["GET /status/{id}"]["inconclusive"]) == [
        "authorization failed on both sides (401 and 401)",
        "not found on both sides (404)",
        "the backend failed on both sides (500)",
        "the backend failed on both sides (503)",
        "throttled by the old gateway",
    ]
    compare(["/status/200-403"], status=1)
    compare([CLF_LINES[0].replace("/pets", "/status/404-404").replace(" 200 ", " 404 ")], status=8)
    for content in (CLF_LINES[0].replace("/pets", "/status/404-404"), json.dumps(har({"url": "/status/404-404"}))):
        assert routes(compare(content, status=8))["GET /status/{id}"]["inconclusive"] == {"recorded as a success, but 404 on both sides": 1}
    # The server does not speak TLS.
    report = compare(JSON_LINES, "--request-timeout", "200ms", against=server.url.replace("http:", "https:"), status=8)
    assert "no response from the old gateway" in "".join(routes(report)["ANY /pets"]["inconclusive"])


def test_requests_are_sampled_and_paced(compare, server):
    start = time.monotonic()
    report = compare([f"/pets/x{n % 50}" for n in range(500)] + ["/pets"], "--samples", "2", "--rate", "16/s")
    assert time.monotonic() - start > 0.5
    assert (report["requests"], len(server.seen)) == (501, 25)


def test_an_error_is_not_a_difference(cluster, server):
    chat = cluster.client("apigatewayv2").create_api(Name=unique("chat"), ProtocolType="WEBSOCKET", RouteSelectionExpression="$request.body.action")
    for api, message in [(chat["ApiId"], "is a WebSocket API"), ("missing", "no api has")]:
        done = cluster.run("compare", api, "--stage", "prod", "--against", server.url, "--requests", os.devnull)
        assert (done.returncode, message in done.stderr) == (2, True), done.stderr


def test_a_member_compares_signed_requests_over_tls(production, tmp_path):
    member = production.member()
    template = '{"id": "$context.requestId", "time": "$context.requestTime", "host": "$context.domainName", "version": "$stageVariables.version"}'
    integration = {
        "type": "mock",
        "requestTemplates": {"application/json": '{"statusCode": 200}'},
        "responses": {"default": {"statusCode": "200", "responseTemplates": {"application/json": template}}},
    }
    method = {"responses": {"200": {"description": "ok"}}, "x-amazon-apigateway-integration": integration, "x-amazon-apigateway-auth": {"type": "AWS_IAM"}}
    paths = {"/pets/{id}": {"get": method}, "/open": {"get": method | {"x-amazon-apigateway-auth": {"type": "NONE"}}}}
    definition = {"openapi": "3.0.1", "info": {"title": "signed", "version": "1"}, "paths": paths}
    client = member.client("apigateway")
    api_id = client.import_rest_api(body=json.dumps(definition))["id"]
    for stage, version in [("old", "1"), ("prod", "1"), ("next", "2")]:
        client.create_deployment(restApiId=api_id, stageName=stage, variables={"version": version})
    policy = {"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": f"arn:aws:execute-api:*:*:{api_id}/*"}}
    (tmp_path / "policy.json").write_text(json.dumps(policy))
    user = unique("caller")
    member.cli("iam", "policy", "create", user, "--file", str(tmp_path / "policy.json"))
    member.cli("iam", "user", "create", user, "--policy", user)
    key = member.cli("iam", "access-key", "create", user)
    member.environment |= {"AWS_ACCESS_KEY_ID": key["accessKeyId"], "AWS_SECRET_ACCESS_KEY": key["secretAccessKey"]}
    (tmp_path / "requests").write_text("/pets/a%20b?z=1&a=x%2Fy\n/pets/7?X-Amz-Signature=expired\n/open\n")
    address = urllib.parse.urlsplit(production.ready["gatewayTls"][1])
    against = f"https://{api_id}.execute-api.localhost:{address.port}/old"

    def check(stage, status, *flags):
        common = ["--against", against, "--requests", str(tmp_path / "requests"), "--gateway-ca-file", str(production.ready["gatewayCertificate"])]
        done = member.run("compare", api_id, "--stage", stage, "--rate", "none", *common, *flags)
        assert done.returncode == status, done.stdout + done.stderr
        assert [route["equal"] + route["different"] for route in json.loads(done.stdout)["routes"]] == [1, 2], done.stdout
        return json.loads(done.stdout)

    def second_node(stage):
        return ["--url", against.replace("/old", f"/{stage}"), "--connect-to", address.netloc]

    assert {difference["at"] for difference in differences(eventually(lambda: check("next", 1, *second_node("next"))))} == {"$.version"}
    check("prod", 0, *second_node("prod"))
    # The default endpoint has another host header, and so another signature.
    check("prod", 0)
    (tmp_path / "credentials").write_text("[stranger]\naws_access_key_id = AKIAUNKNOWN\naws_secret_access_key = unknown\n")
    member.environment["AWS_SHARED_CREDENTIALS_FILE"] = str(tmp_path / "credentials")
    assert [(one["old"], one["sluice"]) for one in differences(check("prod", 1, "--sluice-profile", "stranger"))] == [("200", "403")]
