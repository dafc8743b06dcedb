"""Clients of the data nodes. A connection error is expected only from a killed process, and a wrong response never."""

import collections
import contextlib
import itertools
import json
import socket
import time

from apis import STEADY_KEY
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from cluster import CONNECTION_ERRORS, TIMEOUT, running, send
from harness import REGION, eventually
from report import CheckError, expect
from websockets.client import ClientProtocol
from websockets.frames import Close, CloseCode, Opcode
from websockets.protocol import State
from websockets.uri import parse_uri

CACHED_PATHS = 200
REQUESTS_PER_CONNECTION = 100
WEBSOCKET_PERIOD = 0.6


class ProcessKilledError(Exception):
    """The connection failed because the test killed its process."""


@contextlib.contextmanager
def calling(process, operation):
    """Classifies the errors of an operation on one process."""
    try:
        yield
    except CONNECTION_ERRORS as error:
        if process.is_killed:
            raise ProcessKilledError from error
        raise CheckError(f"{process.node.name}: {operation}: {error!r}") from error


def describe(process, operation, response):
    request_id = response.headers["x-amzn-RequestId"] or response.headers["apigw-requestid"]
    return f"{process.node.name}: {operation}: {response.status} {response.body[:300]} (request {request_id})"


class Gateway:
    """An HTTP connection to one process of a data node."""

    def __init__(self, apis, process, tls=False):
        self.apis, self.process = apis, process
        self._connection = process.node.connect("https" if tls else "http", tls)

    def close(self):
        self._connection.close()

    def request(self, api, method, path, body=None, headers=None, statuses=(200,)):
        operation = f"{method} {path} of the {api} API"
        headers = {"Host": self.apis.host(api), "Content-Type": "application/json", **(headers or {})}
        try:
            with calling(self.process, operation):
                # The node's next process has the same address, but may not be ready.
                if self.process.is_killed:
                    raise ProcessKilledError
                response = send(self._connection, method, f"/prod{path}", body, headers)
        except CheckError:
            self.close()
            raise
        expect(response.status in statuses, describe(self.process, operation, response))
        return response

    def version(self, api):
        return parse_version(self.request(api, "GET", "/version").body.decode())

    def post_to_connection(self, connection_id, data, statuses):
        path, key = f"/@connections/{connection_id}".replace("@", "%40").replace("=", "%3D"), self.apis.access_key
        signed = AWSRequest("POST", f"http://{self.apis.host('websocket')}/prod{path}", data=data)
        SigV4Auth(Credentials(key["accessKeyId"], key["secretAccessKey"]), "execute-api", REGION).add_auth(signed)
        return self.request("websocket", "POST", path, data, dict(signed.headers), statuses)


def parse_version(text):
    expect(text.startswith("/version/"), f"expected /version/NUMBER, found {text[:300]}")
    return int(text.removeprefix("/version/"))


class WebSocket:
    """A WebSocket connection to one process of a data node.

    It drives the protocol itself, because the library's blocking client uses one TLS socket from two threads.
    """

    def __init__(self, apis, process, tls=False):
        self.process = process
        host, port = process.node.addresses["https" if tls else "http"].split(":")
        self._protocol = ClientProtocol(parse_uri(f"ws://{apis.host('websocket')}/prod"))
        self._events = collections.deque()
        with calling(process, "WebSocket handshake"):
            if process.is_killed:
                raise ProcessKilledError
            self._socket = socket.create_connection((host, int(port)), TIMEOUT)
            if tls:
                self._socket = process.node.tls.wrap_socket(self._socket)
            self._protocol.send_request(self._protocol.connect())
            response = self._next_event()
        expect(response.status_code == 101, f"{process.node.name}: WebSocket handshake: {response.status_code} {response.body}")
        self.id = self.call({"action": "whoami"})
        expect(self.id.endswith("="), f"{process.node.name}: expected a connection ID, found {self.id}")

    def close(self, sends_close_frame=True):
        with contextlib.suppress(OSError), self._socket:
            if sends_close_frame and self._protocol.state is State.OPEN:
                self._protocol.send_close(1000)
                self._next_event()

    def _next_event(self):
        self._socket.sendall(b"".join(self._protocol.data_to_send()))
        while not self._events:
            data = self._socket.recv(65536)
            if not data:
                raise ConnectionError("the node closed the connection")
            self._protocol.receive_data(data)
            self._events.extend(self._protocol.events_received())
        return self._events.popleft()

    def receive(self):
        with calling(self.process, "WebSocket message"):
            frame = self._next_event()
            if frame.opcode is Opcode.CLOSE and Close.parse(frame.data).code == CloseCode.GOING_AWAY:
                raise ConnectionError("the node closed the connection with the code 1001")
        expect(frame.opcode is Opcode.TEXT, f"{self.process.node.name}: expected a text message, found {frame}")
        return frame.data.decode()

    def call(self, message):
        # A draining node's Close frame can arrive together with the previous response.
        if self._protocol.state is State.OPEN:
            self._protocol.send_text(json.dumps(message).encode())
        return self.receive()

    def version(self):
        return parse_version(self.call({"action": "version"}))


class HttpClient:
    """Calls each route of the REST API and the HTTP API on one data node in turn."""

    def __init__(self, soak, node, tls):
        self.soak, self.node, self.tls = soak, node, tls
        self.random = soak.random_for(f"{node.name} {tls}")
        self.gateway = Gateway(soak.apis, node.current, tls)
        self.versions = {}
        self.sent = 0
        routes = [("rest", path) for path in ("proxy", "keyed", "cached", "template", "function", "version")]
        self.routes = itertools.cycle(routes + [("http", path) for path in ("proxy", "function", "version")])

    def step(self):
        if self.gateway.process is not self.node.current:
            self.gateway.close()
            self.gateway, self.versions = Gateway(self.soak.apis, self.node.current, self.tls), {}
        self.sent += 1
        if self.sent % REQUESTS_PER_CONNECTION == 0:
            self.gateway.close()
        api, route = next(self.routes)
        if route == "version":
            version, previous = self.gateway.version(api), self.versions.get(api, 0)
            self.versions[api] = version
            expect(version >= previous, f"{self.node.name} went back from version {previous} to {version} of the {api} API")
        else:
            self._check_route(api, route)
        self.soak.report.count(f"requests: {api} API")

    def _check_route(self, api, route):
        if route == "cached":
            expected = f"/cached/{self.random.randrange(CACHED_PATHS)}"
            response = self.gateway.request(api, "GET", expected)
        else:
            text = self.random.randbytes(self.random.randrange(1, 1000)).hex()
            body = json.dumps({"text": text})
            expected = text if route == "template" else body
            response = self.gateway.request(api, "POST", f"/{route}", body, {"x-api-key": STEADY_KEY})
        operation = f"/{route} of the {api} API, expected {expected[:60]}"
        expect(response.body.decode() == expected, describe(self.gateway.process, operation, response))
        if api == "rest" and self.node is self.soak.cluster.data[0]:
            self.soak.logged_requests.append(response.headers["x-amzn-RequestId"])


class WebSocketClient:
    """Holds a connection to one data node, and posts to it through the other nodes.

    A churning client reconnects for each step. The other kind reconnects only when its node has restarted.
    """

    def __init__(self, soak, node, churns):
        self.soak, self.node, self.churns = soak, node, churns
        self.random = soak.random_for(f"{node.name} websocket {churns}")
        self.socket = None

    def step(self):
        if self.socket and self.socket.process.is_killed:
            self._post_through_another_node(self._expect_gone)
            if self.socket.process is self.node.current:
                return
            self._disconnect()
        if not self.socket:
            self.socket = WebSocket(self.soak.apis, self.node.current, tls=self.random.random() < 0.5)
            self.soak.report.count("WebSocket connections")
        try:
            message = {"action": self.random.choice(["echo", "proxy", "function"]), "text": self.random.randbytes(100).hex()}
            response = self.socket.call(message)
            expect(response == json.dumps(message), f"{self.node.name}: the route {message['action']} responded with {response}")
            self.soak.report.count("WebSocket messages")
            self._post_through_another_node(self._expect_delivery)
        except CheckError:
            self._disconnect()
            raise
        if self.churns:
            self._disconnect()

    def _disconnect(self):
        self.socket.close(sends_close_frame=self.random.random() < 0.5)
        self.socket = None

    def _post_through_another_node(self, post):
        others = [process for process in running(self.soak.cluster.data) if process.node is not self.node]
        with contextlib.closing(Gateway(self.soak.apis, self.random.choice(others))) as gateway:
            try:
                post(gateway, self.random.randbytes(16).hex())
            except ProcessKilledError:
                if not self.socket.process.is_killed:
                    # The message may have been delivered or not. Messages arrive in order, so skip to the next one.
                    self._skip_to_marker()

    def _skip_to_marker(self):
        with contextlib.closing(Gateway(self.soak.apis, self.socket.process)) as gateway:
            gateway.post_to_connection(self.socket.id, b"marker", (200,))
        while self.socket.receive() != "marker":
            pass

    def _expect_delivery(self, gateway, text):
        response = gateway.post_to_connection(self.socket.id, text.encode(), (200, 410))
        if response.status != 200:
            problem = describe(gateway.process, f"post to an open connection of {self.node.name}", response)
            expect(self.socket.process.is_killed, problem)
            self.soak.report.count("posts in flight when the connection's node was killed: 410")
            return
        received = self.socket.receive()
        expect(received == text, f"{self.node.name}: expected the posted message {text}, found {received}")
        self.soak.report.count("posts through another node")

    def _expect_gone(self, gateway, text):
        # The process is marked before the signal is sent.
        if self.socket.process.has_exited.wait(TIMEOUT):
            gateway.post_to_connection(self.socket.id, text.encode(), (410,))
            self.soak.report.count("posts to connections of a killed node: 410")


def check_shared_cache(soak):
    """Waits until a new path that is requested on all data nodes causes one backend call."""

    def is_shared():
        path, serials = f"/cached/probe-{time.monotonic_ns()}", {}
        for process in running(soak.cluster.data):
            with contextlib.closing(Gateway(soak.apis, process)) as gateway:
                serials[process.node.name] = gateway.request("rest", "GET", path).headers["x-serial"]
        assert len(set(serials.values())) == 1, f"the data nodes do not share their cache; backend calls: {serials}"

    eventually(is_shared, TIMEOUT)
    soak.report.count("checks of the shared cache")


def check_access_log(soak):
    """The data node that was never killed must have logged each request once, to its file and to the control nodes."""

    def check(source, lines):
        found = collections.Counter(json.loads(line)["id"] for line in lines if line.endswith("}"))
        wrong = {request_id: found[request_id] for request_id in soak.logged_requests if found[request_id] != 1}
        assert not wrong, f"{len(wrong)} requests are not in {source} exactly once, such as {list(wrong.items())[:3]}"

    path, query = soak.cluster.directory / "data-0.access", ("logs", "query", "rest", "--since", "15d", "--all")
    eventually(lambda: check(path, [line for file in path.parent.glob(f"{path.name}*") for line in file.read_text().splitlines()]))
    eventually(lambda: check("`sluice logs`", soak.cluster.cli_text(*query).splitlines()))
    soak.report.count("access log lines verified", len(soak.logged_requests))
