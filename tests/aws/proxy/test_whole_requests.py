"""A whole request reaches its integration: from a client that leaves, on a production cluster, and beside many slow uploads."""

import contextlib
import json
import re
import resource
import selectors
import socket
import ssl
import subprocess
import threading
import urllib.parse
from http.client import HTTPResponse
from pathlib import Path

import pytest
from harness import archive, eventually, request, start_cluster
from lambda_support import allow, create_function, definition, deploy, unique
from production_cluster import API_DOMAIN
from protection_support import proxy, rest_api, start_backend

MIB = 1 << 20
SLOW_START = """
Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1500)
const bodies = []
exports.handler = async (event) => {
  if (event.body) bodies.push(event.body)
  return { statusCode: 200, body: JSON.stringify(bodies) }
}
"""
# Responds at once, and then prints how the upload ends. The query selects whether the response has a length.
EARLY_HTTP2_BACKEND = """
const server = require('node:http2').createServer()
server.on('stream', (stream, headers) => {
  let received = 0
  stream.respond(headers[':path'].endsWith('?length') ? { 'content-length': 2 } : {})
  stream.write('hi', () => setTimeout(() => stream.end(), 10))
  stream.on('error', () => {}).on('data', (chunk) => { received += chunk.length })
  stream.on('close', () => console.log(received, stream.rstCode))
})
server.listen(0, '127.0.0.1', () => console.log(server.address().port))
"""


def connect(url):
    address = urllib.parse.urlsplit(url)
    return socket.create_connection((address.hostname, address.port), 60)


def test_a_function_that_is_still_starting_gets_the_request_of_a_client_that_has_left(cluster):
    client = cluster.client("lambda")
    function = create_function(client, Code={"ZipFile": archive({"index.js": SLOW_START})})
    # One process, which then knows every body.
    client.put_function_concurrency(FunctionName=function["FunctionName"], ReservedConcurrentExecutions=1)
    allow(client, function["FunctionArn"])
    api_id = deploy(cluster.client("apigateway"), definition(function["FunctionArn"]))
    cluster.cli("stage", "set", api_id, "prod", "accessLogSettings/format=$context.requestId $context.httpMethod=$context.status")
    # Waits for the data node without starting the function.
    cluster.cli("api", "deploy", api_id, "--stage", "prod")
    with connect(cluster.gateway) as sender:
        sender.sendall(f"POST /prod/pets/7 HTTP/1.1\r\nHost: {api_id}.execute-api.localhost\r\nContent-Length: 5\r\n\r\nevent".encode())

    def has_arrived():
        assert "POST=-" in cluster.run("logs", "query", api_id, "--status", "hung-up").stdout
        assert cluster.invoke(api_id, "/prod/pets/7").json() == ["event"]

    eventually(has_arrived)


@pytest.mark.parametrize("query", ["", "?length"])
def test_an_http2_backend_that_responds_early_gets_the_rest_of_the_upload(cluster, query):
    with subprocess.Popen(["node", "-e", EARLY_HTTP2_BACKEND], stdout=subprocess.PIPE, text=True) as backend:
        try:
            url = f"http://127.0.0.1:{int(backend.stdout.readline())}"
            api = rest_api(cluster, {"POST /a": proxy(url, "POST", backendProtocol="HTTP2")})
            for length in (400_000, 3_000_000):
                assert api.call("/a" + query, method="POST", body=b"x" * length).body == b"hi"
                assert backend.stdout.readline() == f"{length} 0\n"
        finally:
            backend.kill()


def test_a_members_backend_gets_lengths_over_tls_also_after_a_change_of_leader(production, tmp_path):
    member = production.member("--allowed-networks", "127.0.0.0/8")
    with start_backend() as backend:
        integration = {"type": "http_proxy", "httpMethod": "POST", "uri": backend.url}
        modes = {"/buffered": {}, "/streamed": {"requestTransferMode": "STREAM"}}
        paths = {path: {"post": {"x-amazon-apigateway-integration": integration | mode}} for path, mode in modes.items()}
        file = tmp_path / "api.json"
        file.write_text(json.dumps({"openapi": "3.0.1", "info": {"title": unique("uploads"), "version": "1"}, "paths": paths}))
        api_id = member.cli("api", "import", str(file))["id"]
        production.change_leader()
        member.cli("api", "deploy", api_id, "--stage", "prod")

        # The backend reads only a body that has a length.
        assert member.invoke(api_id, "/prod/buffered", "POST", iter([b"in ", b"chunks"])).status == 200
        member.invoke(api_id, "/prod/streamed", "POST", iter([b"in ", b"chunks"]))
        assert backend.bodies == [b"in chunks", b""]

        host = f"{api_id}.{API_DOMAIN}"
        context = ssl.create_default_context(cafile=production.ready["gatewayCertificate"])
        with context.wrap_socket(connect(production.ready["gatewayTls"][0]), server_hostname=host) as client:
            client.sendall(f"POST /prod/buffered HTTP/1.1\r\nHost: {host}\r\nContent-Length: 4\r\n\r\nlast".encode())
            # Below TLS, so without close_notify.
            socket.socket.shutdown(client, socket.SHUT_WR)
            response = HTTPResponse(client)
            response.begin()
            assert (response.status, json.load(response)) == (200, {"call": 3})


@contextlib.contextmanager
def start_sink():
    """Yields the URL of a backend that reads and discards any number of uploads on one thread, and never responds."""
    selector = selectors.DefaultSelector()
    stopped = threading.Event()

    def run():
        while not stopped.is_set():
            for key, _ in selector.select(0.1):
                if key.fileobj is listener:
                    selector.register(listener.accept()[0], selectors.EVENT_READ)
                elif not key.fileobj.recv(MIB):
                    selector.unregister(key.fileobj).fileobj.close()

    with socket.create_server(("127.0.0.1", 0), backlog=2_048) as listener, selector:
        selector.register(listener, selectors.EVENT_READ)
        thread = threading.Thread(target=run)
        thread.start()
        try:
            yield f"http://127.0.0.1:{listener.getsockname()[1]}"
        finally:
            stopped.set()
            thread.join()


def resident_bytes(pid):
    return int(re.search(r"VmRSS:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) * 1024


@pytest.mark.slow
def test_a_thousand_slow_uploads_stay_within_the_budget_and_other_requests_are_served(tmp_path):
    budget = 512 * MIB
    length = 5_000_000
    piece = b"x" * 50_000
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    with start_cluster(tmp_path / "dev.log") as cluster, start_sink() as sink, start_backend() as backend, contextlib.ExitStack() as stack:
        api = rest_api(cluster, {"POST /sink": proxy(sink, "POST", timeoutInMillis=300_000), "POST /a": proxy(backend.url, "POST")})
        clients = [stack.enter_context(connect(cluster.gateway)) for _ in range(1_000)]
        for client in clients:
            client.sendall(f"POST /prod/sink HTTP/1.1\r\nHost: {api.id}.execute-api.localhost\r\nContent-Length: {length}\r\n\r\n".encode())
        resident_before = resident_bytes(cluster.pid)
        held = []
        resident = []
        for _ in range(length // len(piece)):
            for client in clients:
                client.sendall(piece)
            assert api.call(method="POST", body=iter([piece, piece])).status == 200
            assert backend.bodies.pop() == 2 * piece
            page = request(cluster.ready["operations"][0] + "/metrics").body.decode()
            held.append(int(re.search(r"^sluice_held_body_bytes (\d+)$", page, re.MULTILINE)[1]))
            resident.append(resident_bytes(cluster.pid) - resident_before)
        streamed = int(re.search(r'^sluice_uploads_streamed_total{kind="memory"} (\d+)$', page, re.MULTILINE)[1])
        print(f"held at most {max(held) // MIB} MiB; resident memory grew by {max(resident) // MIB} MiB; {streamed} uploads streamed")
        assert 0 < max(held) < budget / 2
        assert max(resident) < budget
        assert 900 < streamed < 1_000
