"""The evidence behind the verdicts of `sluice compare`. One server plays both gateways, and each test supplies its responses."""

import collections
import contextlib
import json
import random
import ssl
import string
import subprocess
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from streaming_support import Api

slow = pytest.mark.slow
# `count` is the number of earlier requests for the same target on the same side.
Request = collections.namedtuple("Request", "is_old method target headers count")
Reply = collections.namedtuple("Reply", "status body headers", defaults=(200, "ok", {}))
CUT = Reply(headers={"Content-Length": 99})
SILENCE = None


class Handler(BaseHTTPRequestHandler):
    def respond(self):
        request = Request(self.path.startswith("/old"), self.command, self.path[4:], self.headers, self.server.counts[self.path])
        self.server.counts[self.path] += 1
        self.server.seen.append(request)
        reply = self.server.respond(request)
        if reply is SILENCE:
            self.rfile.read()
            return
        body = json.dumps(reply.body)
        head = "".join(f"{name}: {value}\r\n" for name, value in ({"Content-Length": len(body)} | reply.headers).items())
        self.wfile.write(f"HTTP/1.0 {reply.status} Status\r\n{head}\r\n{body}".encode())

    do_GET = do_POST = respond


@contextlib.contextmanager
def serving(respond, tls=None):
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.respond, server.seen, server.counts = respond, [], collections.Counter()
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="module")
def api(cluster):
    method = {"methodIntegration": {"type": "MOCK"}}
    resources = {"/{proxy+}": {"methods": {"ANY": method}}, "/signed": {"methods": {"GET": method | {"authorizationType": "AWS_IAM"}}}}
    return Api(cluster, "RestApi", {"resources": resources, "stages": {"prod": {"deploy": True}}}, "prod")


@pytest.fixture
def compare(cluster, api, tmp_path):
    """Returns a function that checks the exit status and returns the busiest route's report, with the whole `report` and the `seen` requests."""

    def run(lines, respond, *flags, status=0, headers="", against=None):
        (tmp_path / "requests").write_text("\n".join(lines))
        (tmp_path / "headers").write_text(headers)
        files = ["--requests", str(tmp_path / "requests"), "--headers-file", str(tmp_path / "headers")]
        with serving(respond) as server:
            url = f"http://127.0.0.1:{server.server_port}"
            done = cluster.run("compare", api.id, "--stage", "prod", "--against", against or f"{url}/old", "--url", f"{url}/new", "--rate", "none", *files, *flags)
        assert done.returncode == status, done.stdout + done.stderr
        report = json.loads(done.stdout)
        return max(report["routes"], key=lambda route: route["requests"]) | {"report": report, "seen": server.seen}

    return run


def found(route, *keys):
    return [tuple(difference[key] for key in keys) for difference in route["differences"]]


def token(length=12, alphabet=string.ascii_letters + string.digits):
    return "".join(random.choices(alphabet, k=length))


def test_a_greedy_route_is_sampled_by_traffic_and_shape(compare):
    busy = ["/cart", "/products", "/checkout", "/users/1234"]
    rare = ["/users/7/orders", "/health"]
    lines = rare + [f"/users/{n}" for n in range(2000)] + busy * 600
    route = compare(lines, lambda request: Reply(500 if request.target in busy + rare and not request.is_old else 200), status=1)
    assert (route["different"], route["equal"], route["coverage"]) == (6, 14, 100)


@slow
@pytest.mark.parametrize(("common", "rare"), [("/export?id={}&format=json", "/export?id=1&format=csv"), ("/files/{}", "/files/1%202")])
def test_query_words_and_escapes_are_part_of_a_shape(compare, common, rare):
    compare([common.format(n) for n in range(40)] * 2 + [rare], lambda request: Reply(body=request.is_old and request.target == rare), status=1)


@slow
@pytest.mark.parametrize(
    ("common", "other"),
    [("/a?id={}&version=1", "/a?id={}&version=2"), ("/api/1/{}", "/api/2/{}"), ("/a?id={}", "/a?id={},7"), ("/a?id={}", "/a?id={}&id=7")],
)
def test_each_variant_of_a_shape_is_sampled(compare, common, other):
    others = [other.format(n) for n in range(40)]
    lines = others + [common.format(n) for n in range(40)] * 2
    compare(lines, lambda request: Reply(body=request.is_old and request.target in others), status=1)
    compare(lines, lambda _: Reply(body={"id": str(uuid.uuid4())}), "--min-coverage", "100")


@slow
def test_a_shape_with_an_unsent_variant_is_not_covered(compare):
    lines = [f"/a?id={n}&version={n % 5}" for n in range(100)]
    assert [compare(lines, lambda _: Reply(), "--samples", size)["coverage"] for size in "45"] == [4, 100]


@slow
def test_a_rare_wrong_value_is_not_noise(compare):
    route = compare(["/a"], lambda request: Reply(body={"owner": "ann" if request.is_old or request.count % 7 else "bob"}), status=1)
    assert (route["noise"], found(route, "at")) == ({}, [("$.owner",)])


@slow
def test_noise_in_a_text_does_not_excuse_another_text(compare):
    def respond(request):
        return Reply(body={"text": f"{'Hello Ann' if request.is_old or request.count % 7 else 'Error'} {token()}"})

    compare(["/a"], respond, status=1)


def intermittent(fault, *, on_both_sides=False):
    """Returns a server that has the fault in one of ten responses."""
    chance = random.Random(1)

    def respond(request):
        is_faulty = (on_both_sides or not request.is_old) and chance.random() < 0.1
        reply = fault if is_faulty else Reply(body={"owner": "ann"})
        return reply._replace(headers={"x-amzn-RequestId": "faulty" if is_faulty else "fine"})

    return respond


@pytest.mark.parametrize(("fault", "location"), [(Reply(502), "status"), pytest.param(Reply(body={"owner": "bob"}), "$.owner", marks=slow)])
@pytest.mark.parametrize("urls", [500, pytest.param(1, marks=slow)])
def test_a_fault_in_one_request_of_ten_is_a_difference_unless_both_sides_have_it(compare, fault, location, urls):
    lines = [f"/users/{number % urls}" for number in range(500)]
    route = compare(lines, intermittent(fault), status=1)
    assert found(route, "at", "requestId") == [(location, "faulty")]
    assert (list(route["responses"]["old"]["statuses"]), str(fault.status) in route["responses"]["sluice"]["statuses"]) == (["200"], True)
    compare([*lines, "/a", "/b", "/c"], intermittent(fault, on_both_sides=True))


@slow
def test_a_much_higher_rate_of_errors_is_a_difference(compare):
    chance = random.Random(1)
    compare([f"/users/{number}" for number in range(10)], lambda request: Reply(500 if chance.random() < (0.2 if request.is_old else 0.5) else 200), status=1)


@pytest.mark.parametrize("status", [401, pytest.param(404, marks=slow), pytest.param(502, marks=slow)])
def test_a_run_that_both_sides_mostly_reject_is_not_a_success(compare, status):
    lines = [f"/users/{number}" for number in range(200)] + ["/health"]

    def respond(request):
        return Reply(200 if request.target == "/health" else status)

    assert "rejected most requests" in compare(lines, respond, status=9)["report"]["problem"]
    compare(lines, respond, "--min-coverage", "0")


@slow
def test_the_latency_of_each_side_is_reported(compare):
    responses = compare(["/a"], lambda request: time.sleep(0 if request.is_old else 0.3) or Reply())["responses"]
    assert responses["sluice"]["maxMs"] >= responses["sluice"]["medianMs"] >= 300


@slow
@pytest.mark.parametrize("header", ["Authorization", "X-Api-Key"])
def test_a_credential_that_is_only_required_to_be_present_is_a_difference(compare, header):
    def respond(request):
        value = request.headers.get(header, "")
        return Reply(200 if value.endswith("secret") or (value and not request.is_old) else 403)

    assert found(compare(["/a"], respond, headers=HEADERS, status=1), "without", "old", "sluice") == [(f"a valid header {header.lower()}", "403", "200")]


@slow
def test_short_random_keys_are_noise(compare):
    assert compare(["/a"], lambda _: Reply(body={token(): 1}))["result"] == "equal"


def test_coverage_counts_only_evidence_and_fails_only_on_request(compare):
    def respond(request):
        return Reply({"/gone": 404, "/broken": 500}.get(request.target, 200))

    users = [f"/users/{n}" for n in range(70)]
    lines = users + ["/gone", "/broken", "POST /cart"] * 10
    route = compare(lines, respond)
    for part in (route, route["report"]):
        assert (part["result"], part["coverage"], part["exactCoverage"]) == ("partly compared", 70, 18)
    compare(lines, respond, "--min-coverage", "70")
    compare(lines, respond, "--min-coverage", "70.1%", status=9)
    assert compare(users, respond, "--min-coverage", "100")["report"]["result"] == "equal"
    assert compare(users, respond, "--samples", "2")["notSent"] == {"too few samples of the path's shape; raise --samples": 68}


def test_urls_that_neither_side_finds_are_not_evidence(compare):
    compare(["/a", "/b"], lambda _: Reply(404), status=8)


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        pytest.param(Reply(), Reply(429), ("200", "429"), id="throttled"),
        pytest.param(Reply(), CUT, ("200", "no response: the body is incomplete, or exceeds 10 MiB"), id="cut", marks=slow),
        pytest.param(Reply(), SILENCE, ("200", "no response: the request timed out"), id="timeout", marks=slow),
        pytest.param(Reply(401), Reply(403), ("401", "403"), id="rejected", marks=slow),
        pytest.param(Reply(429), Reply(), ("429", "200"), id="old-throttled", marks=slow),
    ],
)
def test_a_repeated_failure_on_one_side_is_a_difference(compare, old, new, expected):
    route = compare(["/fine", "/a"], lambda request: Reply() if request.target == "/fine" else old if request.is_old else new, "--request-timeout", "2s", status=1)
    assert found(route, "old", "sluice") == [expected]


@slow
def test_single_failures_are_a_difference_only_if_several_requests_have_one(compare):
    def respond(request):
        return Reply(200 if request.is_old or request.count or request.target == "/fine" else 429)

    compare(["/fine", "/a", "/b", "/c"], respond, status=1)
    assert compare(["/fine", "/a"], respond)["result"] == "partly compared"


@slow
def test_a_header_that_always_differs_is_confirmed_once(compare):
    route = compare(["/a", "/b"], lambda request: Reply(headers={"X-Old": request.is_old}), status=1)
    assert (route["different"], route["equal"], sum(request.target == "/b" for request in route["seen"])) == (1, 0, 3)


CREDENTIALS = {
    "header authorization": lambda request: "Authorization" in request.headers,
    "header x-api-key": lambda request: "X-Api-Key" in request.headers,
    "the query": lambda request: "?t=secret" in request.target,
}
HEADERS = "Authorization: Bearer secret\nX-Api-Key: secret"


def test_a_route_that_lost_its_protection_is_different(compare):
    def respond(request):
        return Reply(401 if request.is_old and request.target == "/admin" and "Authorization" not in request.headers else 200)

    route = compare(["/public", "/admin"], respond, headers="Authorization: secret", status=1)
    assert (route["withoutCredentials"], found(route, "without", "old", "sluice")) == ("different", [("credentials", "401", "200")])


@slow
@pytest.mark.parametrize("lost", [*CREDENTIALS, None])
def test_other_credentials_do_not_hide_a_lost_one(compare, lost):
    def respond(request):
        return Reply(200 if all(has(request) for name, has in CREDENTIALS.items() if request.is_old or name != lost) else 403)

    route = compare(["/a?t=secret"], respond, headers=HEADERS, status=1 if lost else 0)
    # The backend itself reads x-api-key, which hides whether the old gateway requires a key.
    assert (route["withoutCredentials"], found(route, "without")) == (("different", [(lost,)]) if lost else ("not compared", []))


@slow
def test_a_signed_route_is_also_called_unsigned(compare, monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "AKIAEXAMPLE")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "example")
    route = compare(["/signed"], lambda request: Reply(200 if request.is_old or "Authorization" in request.headers else 403), status=1)
    assert (route["equal"], found(route, "without", "sluice")) == (1, [("credentials", "403")])


@slow
@pytest.mark.parametrize(("headers", "status"), [(HEADERS, 401), ("", 401), ("", 200)], ids=["credentials", "rejected", "public"])
def test_cors_headers_are_compared_without_credentials(compare, headers, status):
    def respond(request):
        cors = {"Access-Control-Allow-Origin": "*"} if request.is_old and "Origin" in request.headers else {}
        return Reply() if "Authorization" in request.headers else Reply(status, headers=cors)

    assert found(compare(["/a"], respond, headers=headers, status=1), "at") == [("header access-control-allow-origin",)]


@slow
@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_lost_mutual_tls_is_a_difference(compare, tmp_path, version):
    request = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=old -keyout key -out certificate"
    extensions = "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
    subprocess.run([*request.split(), *extensions.split()], cwd=tmp_path, check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "certificate", tmp_path / "key")
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.maximum_version = version
    with serving(lambda _: Reply(), tls) as old:
        route = compare(["/a"], lambda _: Reply(), "--gateway-ca-file", str(tmp_path / "certificate"), against=f"https://127.0.0.1:{old.server_port}/old", status=1)
    assert "a client certificate was requested" in route["differences"][0]["old"]


def test_an_unsafe_request_is_neither_repeated_nor_sent_without_credentials(compare):
    replies = {"/equal": Reply(body=41), "/counter": Reply(body=42), "/throttled": Reply(429)}
    route = compare([f"POST {target}" for target in replies], lambda request: replies["/equal" if request.is_old else request.target], "--send", "POST", headers=HEADERS)
    assert [request.count for request in route["seen"]] == [0] * 6
    assert (route["result"], route["withoutCredentials"], route["equal"]) == ("partly compared", "not compared", 1)


def shuffled(prices):
    return [{"id": str(uuid.uuid4()), "price": price} for price in random.sample(prices, len(prices))]


# The old gateway's value and a different one, by the number of earlier requests.
NOISY = {
    "unit": (lambda _: int((time.time() + 3600) * 1000), lambda _: int(time.time() + 3600)),
    "expiry": (lambda _: int((time.time() + 3600) * 1000), lambda _: int((time.time() + 7200) * 1000)),
    "views": (lambda count: 1000 + count, lambda _: 0),
    "restarted": (lambda count: 1000 + count, lambda count: count),
    "cached": (lambda count: 1000 + count, lambda _: 1000),
    "id": (lambda _: str(uuid.uuid4()), lambda _: "3f2b8c1e-7a4d-4e9b-8c5f-1d2e3a4b5c6d"),
    "token": (lambda _: token(), lambda _: "undefined"),
    "letters": (lambda _: token(9, string.ascii_lowercase), lambda _: "undefined"),
    "file": (lambda _: f"https://files.example.com/{uuid.uuid4()}.pdf", lambda _: f"https://files.example.com/{uuid.uuid4()}.html"),
    "items": (lambda count: [1] * (50 + count), lambda _: [1]),
    "shuffled": (lambda _: shuffled(range(10, 20)), lambda _: shuffled([*range(10, 19), 15])),
}


@slow
@pytest.mark.parametrize("name", NOISY)
def test_a_varying_value_must_retain_its_form(compare, name):
    route = compare(["/a"], lambda request: Reply(body={name: NOISY[name][not request.is_old](request.count)}), status=1)
    assert found(route, "at") == [(f"$.{name}",)]


def test_noise_is_excused_and_listed(compare):
    route = compare(["/a"], lambda request: Reply(body={"fixed": 1} | {name: old(request.count) for name, (old, _) in NOISY.items()}))
    assert route["result"] == "equal"
    assert {location.split("[")[0] for location in route["noise"]} == {f"$.{name}" for name in NOISY}


@pytest.mark.parametrize(("other", "old", "new"), [((1, 999), 499, 49.9), pytest.param((False, True), False, True, marks=slow)])
def test_the_noise_of_another_request_excuses_nothing(compare, other, old, new):
    def respond(request):
        return Reply(body={"value": other[request.count % 2] if request.target == "/other" else old if request.is_old else new})

    assert found(compare(["/other", "/a"], respond, status=1), "request", "at") == [("GET /a", "$.value")]


@pytest.mark.parametrize("header, result", [("x-api-key", "partly compared"), ("authorization", "equal")])
def test_an_authorizer_that_reads_the_keys_header_hides_the_key_requirement(compare, header, result):
    route = compare(["/pets"], lambda request: Reply(200 if request.headers[header] == "secret" else 401), headers="x-api-key: secret\nauthorization: secret")
    assert route["report"]["result"] == result
    assert any("x-api-key" in reason for reason in route["inconclusive"]) == (header == "x-api-key")
