"""WebSocket APIs, clients and backends for the tests of WebSocket APIs."""

import contextlib
import json
import socket
import subprocess
import threading
import urllib.parse
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import boto3
import pytest
from botocore.config import Config
from harness import ACCOUNT, REGION, SLUICE, eventually, request
from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.sync.client import connect

TIMEOUT = 30
TWO_WAY = {"routeResponseSelectionExpression": "$default", "routeResponses": {"$default": {}}}
CONTEXT_HEADERS = {
    f"integration.request.header.{name}": f"context.{name}" for name in ("connectionId", "routeKey", "disconnectStatusCode")
}


def mock(template, **route):
    """Returns a two-way route that responds with `template`."""
    integration = {
        "integrationType": "MOCK",
        "requestTemplates": {"$default": '#set($context.requestOverride.path.body = $input.body){"statusCode": 200}'},
        "integrationResponses": {"$default": {"responseTemplates": {"$default": template}}},
    }
    return {**TWO_WAY, "integration": integration, **route}


ECHO = mock("$context.requestOverride.path.body")
WHOAMI = mock("$context.connectionId")


def http_proxy(url, **route):
    integration = {"integrationType": "HTTP_PROXY", "integrationMethod": "POST", "integrationUri": url}
    return {"integration": {**integration, "requestParameters": CONTEXT_HEADERS}, **route}


def function_uri(name):
    arn = f"arn:aws:lambda:{REGION}:{ACCOUNT}:function:{name}"
    return f"arn:aws:apigateway:{REGION}:lambda:path/2015-03-31/functions/{arn}/invocations"


def lambda_proxy(name, **route):
    return {"integration": {"integrationType": "AWS_PROXY", "integrationUri": function_uri(name)}, **route}


class WebSocketApi:
    """A WebSocket API with the stage `prod`."""

    def __init__(self, admin_url, gateways, routes, **settings):
        self.admin_url, self.gateways, self.name = admin_url, gateways, f"ws-{uuid.uuid4().hex[:12]}"
        self.id = self.apply(routes, **settings)
        self.host = f"{self.id}.execute-api.localhost"

    def apply(self, routes, stage=None, **spec):
        """Creates or replaces the API, and returns its ID when all data nodes serve it."""
        stages = {"prod": {"deploy": True, **(stage or {})}}
        spec = {"routeSelectionExpression": "$request.body.action", "routes": routes, "stages": stages, **spec}
        self.cli("apply", "-f", "-", text=json.dumps({"kind": "WebSocketApi", "name": self.name, "spec": spec}))
        # Unlike `apply`, this command waits for the data nodes.
        self.cli("api", "deploy", self.name, "--stage", "prod")
        return json.loads(self.cli("-o", "json", "api", "get", self.name))["id"]

    def cli(self, *arguments, text=""):
        """Runs a `sluice` command and returns its output."""
        command = [SLUICE, "--control", self.admin_url, *arguments]
        done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def socket(self, node=0):
        address = urllib.parse.urlsplit(self.gateways[node])
        return socket.create_connection((address.hostname, address.port), TIMEOUT)

    def connect(self, node=0, query="", headers=None, **options):
        url = f"ws://{self.host}/prod{query}"
        return connect(url, sock=self.socket(node), additional_headers=headers, open_timeout=TIMEOUT, **options)

    def rejection(self, **arguments):
        """Returns the status of a handshake that must fail."""
        with pytest.raises(InvalidStatus) as raised:
            self.connect(**arguments).close()
        return raised.value.response.status_code

    def start_handshake(self, node=0, pipelined=b""):
        """Sends a handshake request, and returns the socket."""
        raw = self.socket(node)
        head = f"GET /prod HTTP/1.1\r\nHost: {self.host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
        raw.sendall(f"{head}Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {'A' * 22}==\r\n\r\n".encode() + pipelined)
        return raw

    def raw(self, node=0, pipelined=b""):
        """Performs the handshake by hand, and returns the socket without having read past the response head."""
        raw, response = self.start_handshake(node, pipelined), b""
        while not response.endswith(b"\r\n\r\n"):
            response += receive_exactly(raw, 1)
        assert response.startswith(b"HTTP/1.1 101"), response
        return raw

    def management(self, node=0, key=None, stage="prod"):
        """Returns an SDK client of the @connections API."""
        return boto3.client(
            "apigatewaymanagementapi",
            endpoint_url=f"{self.gateways[node]}/_aws/execute-api/{self.id}/{stage}",
            aws_access_key_id=key["accessKeyId"] if key else "any",
            aws_secret_access_key=key["secretAccessKey"] if key else "any",
            config=Config(retries={"total_max_attempts": 1}),
        )

    def http(self, path, method="GET", body=None, node=0):
        return request(self.gateways[node] + path, method, body, {"Host": self.host})


def call(client, message):
    """Sends a message, as JSON if it is a dictionary, and returns the next message."""
    client.send(json.dumps(message) if isinstance(message, dict) else message)
    return client.recv(TIMEOUT)


def error_message(client, message):
    error = json.loads(call(client, message))
    assert list(error) == ["message", "connectionId", "requestId"]
    return error["message"]


def close_code(client):
    """Returns the code of the close frame that must be the next frame."""
    with pytest.raises(ConnectionClosed) as raised:
        client.recv(TIMEOUT)
    return raised.value.rcvd.code


def frame(first_byte, payload):
    """Returns a short client frame with an all-zero mask."""
    return bytes([first_byte, 0x80 | len(payload), 0, 0, 0, 0]) + payload


def receive_exactly(raw, count):
    data = b""
    while len(data) < count:
        chunk = raw.recv(count - len(data))
        assert chunk, "the connection has closed"
        data += chunk
    return data


def receive_frame(raw):
    """Returns the first byte and the payload of a short server frame."""
    first_byte, length = receive_exactly(raw, 2)
    return first_byte, receive_exactly(raw, length)


class Backend(BaseHTTPRequestHandler):
    """Echoes the body and its type. The path /status/N sets the status, and /held waits for `server.release`."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append({"path": self.path, "headers": self.headers, "body": body})
        if self.path == "/held":
            self.server.release.wait(TIMEOUT)
        self.send_response(int(self.path.split("/")[2]) if self.path.startswith("/status/") else 200)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Content-Type", self.headers.get("Content-Type", "text/plain"))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class BackendServer(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Backend)
        self.requests, self.release = [], threading.Event()
        self.url = f"http://127.0.0.1:{self.server_port}"

    def of_route(self, key):
        return [seen for seen in self.requests if seen["headers"]["routeKey"] == key]

    def expect_disconnects(self, codes):
        """Waits until `$disconnect` has run with exactly these close codes."""

        def check():
            found = [int(seen["headers"]["disconnectStatusCode"]) for seen in self.of_route("$disconnect")]
            assert sorted(found) == sorted(codes)

        eventually(check)


@contextlib.contextmanager
def start_backend():
    with BackendServer() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.release.set()
            server.shutdown()
