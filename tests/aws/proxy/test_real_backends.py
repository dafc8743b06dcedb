"""Real servers and their clients see the same through Sluice as through nginx, except where AWS has another rule. The client is curl."""

import contextlib
import gzip
import hashlib
import json
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace

import pytest
import real_backends
from harness import eventually
from protection_support import proxy, rest_api
from real_backends import FILE, KEEP_ALIVE_SECONDS, Server, start_nginx_proxy

QUICK_SERVERS = ["gunicorn", "node"]
SLOW_SERVERS = ["uwsgi", "uvicorn", "nginx", "apache", "tomcat", "go"]
VERSIONS = ["--http1.1", "--http2-prior-knowledge"]
COMPARED_HEADERS = ["x-method", "x-content-length", "x-content-encoding", "x-transfer-encoding", "x-expect", "content-range", "etag", "last-modified"]
TIMEOUT_SECONDS = 2
LARGE = FILE * 12

# curl's options for a body with a length, and for one without: chunked in HTTP/1.1.
WITH_LENGTH = ["-H", "Content-Type: application/octet-stream", "--data-binary", "@-"]
WITHOUT_LENGTH = ["--upload-file", "-"]
NO_EXPECT = ["-H", "Expect:"]
UPLOADS = {
    "no body": ("POST", [], b""),
    "empty, without a length": ("POST", WITHOUT_LENGTH + NO_EXPECT, b""),
    "small": ("POST", WITH_LENGTH, b"name=milk"),
    "small, without a length": ("POST", WITHOUT_LENGTH + NO_EXPECT, b"name=milk"),
    "large": ("PUT", WITH_LENGTH + NO_EXPECT, LARGE),
    "large, without a length": ("PUT", WITHOUT_LENGTH + NO_EXPECT, LARGE),
    "DELETE, without a length": ("DELETE", WITHOUT_LENGTH + NO_EXPECT, b"reason"),
    "Expect": ("POST", [*WITH_LENGTH, "-H", "Expect: 100-continue"], FILE),
    "Expect, without a length": ("POST", [*WITHOUT_LENGTH, "-H", "Expect: 100-continue"], FILE),
}


@dataclass(frozen=True)
class Seen:
    """What the client saw. `body` is a hash, so that a failed comparison stays short."""

    status: int
    is_whole: bool
    headers: dict
    body: str


def digest(body):
    return f"{len(body)} bytes, {hashlib.sha256(body).hexdigest()[:12]}"


def curl(target, path, options=(), body=b"", pause=0):
    """Sends a request. With `pause`, waits that long after the body's first byte."""
    base, *target_options = target
    report = "%{stderr}%{response_code} %{header_json}"
    command = ["curl", "-q", "--silent", "--noproxy", "*", "--max-time", "50", "--write-out", report, *target_options, *options, base + path]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        if pause:
            process.stdin.write(body[:1])
            process.stdin.flush()
            time.sleep(pause)
        received, reported = process.communicate(body[1:] if pause else body)
    status, headers = reported.split(b" ", 1)
    values = {name: value[0].strip() for name, value in json.loads(headers).items() if name in COMPARED_HEADERS}
    return Seen(int(status), process.returncode == 0, {name: value for name, value in values.items() if value}, digest(received))


class Proxies:
    """One backend behind both proxies."""

    def __init__(self, stack, cluster, name):
        self.name = name
        self.server = Server(stack, getattr(real_backends, name))
        url = f"http://127.0.0.1:{self.server.port}"
        methods = {f"ANY /{path}": proxy(f"{url}/{path}", "ANY") for path in ("echo", "early", "file", "hang")}
        methods["ANY /hurried"] = proxy(f"{url}/echo", "ANY", timeoutInMillis=TIMEOUT_SECONDS * 1000)
        self.api = rest_api(cluster, methods)
        ports = start_nginx_proxy(stack, self.server.port)
        self.targets = {("nginx", version): [f"http://127.0.0.1:{port}", version] for version, port in zip(VERSIONS, ports, strict=True)}
        host = f"Host: {self.api.id}.execute-api.localhost"
        self.targets |= {("sluice", version): [f"{cluster.gateway}/prod", version, "-H", host] for version in VERSIONS}
        self.wait_until_serving()

    def wait_until_serving(self):
        def check():
            assert curl(self.targets["sluice", VERSIONS[0]], "/echo").status == 200

        eventually(check, timeout=120)

    def both(self, version, *request, **more):
        """Returns what the client saw through Sluice, and through nginx."""
        return [curl(self.targets[name, version], *request, **more) for name in ("sluice", "nginx")]

    def agreed(self, version, *request, **more):
        through_sluice, through_nginx = self.both(version, *request, **more)
        assert through_sluice == through_nginx
        return through_sluice


@pytest.fixture(scope="module", params=QUICK_SERVERS + [pytest.param(name, marks=pytest.mark.slow) for name in SLOW_SERVERS])
def proxies(cluster, request):
    with contextlib.ExitStack() as stack:
        yield Proxies(stack, cluster, request.param)


@pytest.fixture(params=VERSIONS, ids=["http1", "http2"])
def version(request):
    return request.param


def echoed(method, body):
    return Seen(200, True, {"x-method": method, "x-content-length": str(len(body))}, digest(body))


def test_the_application_gets_the_whole_body_in_every_framing(proxies, version):
    for case, (method, options, body) in UPLOADS.items():
        through_sluice, through_nginx = proxies.both(version, "/echo", ["-X", method, *options], body)
        assert through_sluice == echoed(method, body), case
        if case == "no body":
            # RFC 9110, section 8.6: a POST should declare even an empty body. nginx forwards the client's omission.
            through_nginx.headers["x-content-length"] = "0"
        assert through_sluice == through_nginx, case


def test_a_compressed_upload_arrives_whole(proxies, version):
    for body, framing in [(b"x" * 32_768, WITH_LENGTH), (b"x" * 32_769, WITH_LENGTH), (LARGE, WITHOUT_LENGTH)]:
        compressed = gzip.compress(body)
        through_sluice, through_nginx = proxies.both(version, "/echo", ["-X", "POST", "-H", "Content-Encoding: gzip", *framing], compressed)
        # AWS, "Call an API method with a compressed payload": the gateway decompresses the body.
        assert through_sluice == echoed("POST", body)
        assert through_nginx.body == digest(compressed)


def test_an_upload_may_take_longer_than_the_integration_timeout(proxies):
    def upload(target):
        path = "/hurried" if target[0] == "sluice" else "/echo"
        return curl(proxies.targets[target], path, ["-X", "POST", *WITHOUT_LENGTH, *NO_EXPECT], FILE, pause=TIMEOUT_SECONDS + 0.5)

    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(upload, proxies.targets)) == [echoed("POST", FILE)] * 4


def test_the_client_gets_an_early_response(proxies, version):
    # nginx is no reference here: it responds with 502 if uWSGI closes the connection before the upload has been written.
    through_sluice = curl(proxies.targets["sluice", version], "/early", WITH_LENGTH + NO_EXPECT, FILE[:50_000])
    assert through_sluice == Seen(413, True, {}, digest(b"too large"))
    assert proxies.agreed(version, "/echo", WITH_LENGTH, b"next") == echoed("POST", b"next")


def test_ranges_and_conditions_reach_the_server(proxies, version):
    whole = proxies.agreed(version, "/file")
    assert (whole.status, whole.body) == (200, digest(FILE))
    part = proxies.agreed(version, "/file", ["--range", "100-199"])
    # Django ignores ranges.
    assert (part.status, part.body) == ((200, digest(FILE)) if proxies.name in ("gunicorn", "uwsgi") else (206, digest(FILE[100:200])))
    conditions = {"If-Modified-Since": whole.headers["last-modified"], "If-None-Match": whole.headers.get("etag")}
    for name, value in conditions.items():
        assert not value or proxies.agreed(version, "/file", ["-H", f"{name}: {value}"]).status == 304, name
    assert proxies.agreed(version, "/file", ["--head", "--output", "/dev/null"]) == replace(whole, body=digest(b""))


def test_requests_succeed_after_the_server_has_closed_idle_connections(proxies):
    for method in ("PUT", "POST"):
        for target in proxies.targets.values():
            assert curl(target, "/echo", ["-X", method, *WITH_LENGTH], b"body") == echoed(method, b"body")
        if method == "PUT":
            # Some servers check their idle connections only once a second, and Node.js adds a second.
            time.sleep(KEEP_ALIVE_SECONDS + 2)


def test_a_backend_that_is_killed_at_any_stage_of_its_response_is_a_failure(proxies):
    stages = ["", "&sent=0&length=900", "&sent=100&length=900", "&sent=0", "&sent=100"]
    cases = [(stage, *target) for stage in stages for target in proxies.targets]

    def all_are_waiting():
        assert len(list(proxies.server.directory.glob("waiting-*"))) == len(cases)

    with ThreadPoolExecutor(len(cases)) as pool:
        calls = [pool.submit(curl, proxies.targets[name, version], f"/hang?id={id}{stage}") for id, (stage, name, version) in enumerate(cases)]
        try:
            eventually(all_are_waiting)
        finally:
            proxies.server.kill()
    proxies.server.start()
    proxies.wait_until_serving()

    outcomes = {case: outcome(call.result()) for case, call in zip(cases, calls, strict=True)}
    for stage in stages:
        for version in VERSIONS:
            assert outcomes[stage, "sluice", version] == outcomes[stage, "nginx", version], (stage, version, outcomes)
    # Without a length or chunks, no proxy can tell a killed backend from a finished one.
    undetectable = [stage for stage in stages if stage and "length" not in stage and proxies.name == "uwsgi"]
    assert all(found != "success" for (stage, _, _), found in outcomes.items() if stage not in undetectable), outcomes

    def all_failures_are_counted():
        errors = proxies.api.error_count(502, "cut short") + proxies.api.error_count(504, "")
        assert errors >= sum(found != "success" for (_, name, _), found in outcomes.items() if name == "sluice")

    eventually(all_failures_are_counted)


def outcome(seen):
    if not seen.is_whole:
        return "cut"
    # For a backend that does not respond, nginx sends 502. AWS sends 504 (the gateway response INTEGRATION_FAILURE).
    return "error" if seen.status in (502, 504) else "success"
