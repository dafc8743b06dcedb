"""`webSocketPassthrough`, with the `websockets` package as the client and the backend."""

import contextlib
import json
import socket
import ssl
import threading

import pytest
from harness import ACCOUNT, REGION, eventually, start_cluster
from lambda_support import unique
from streaming_support import MIB, Api, certificate, vpc_link

websockets = pytest.importorskip("websockets")
client = pytest.importorskip("websockets.sync.client")
server = pytest.importorskip("websockets.sync.server")


@contextlib.contextmanager
def echo_server(context=None):
    """Yields the port, and a list of the close codes that the server has received."""
    codes = []

    def handle(connection):
        with contextlib.suppress(websockets.ConnectionClosed):
            connection.send(connection.request.path)
            for message in connection:
                connection.send(message)
        codes.append(connection.close_code)

    def screen(connection, request):
        if "Upgrade" not in request.headers:
            return connection.respond(200, "plain")
        return connection.respond(409, "rejected") if "reject" in request.path else None

    options = {"ssl": context, "process_request": screen, "subprotocols": ["chat"], "max_size": None}
    with server.serve(handle, "127.0.0.1", 0, **options) as running:
        threading.Thread(target=running.serve_forever, daemon=True).start()
        yield running.socket.getsockname()[1], codes


def connect(api, path, key=None):
    connection = socket.create_connection(api.address.split(":"))
    options = {"additional_headers": {"x-api-key": key} if key else {}, "subprotocols": ["chat"], "max_size": None}
    return client.connect(f"ws://{api.host}{api.prefix}{path}", sock=connection, **options)


def rejection(*arguments):
    with pytest.raises(websockets.InvalidStatus) as failure, connect(*arguments):
        pass
    return failure.value.response.status_code


def proxy(uri, **members):
    return {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": uri, "webSocketPassthrough": True, **members}


def test_a_handshake_passes_keys_and_limits_and_is_logged_at_the_end(cluster):
    group = unique("tunnel")
    log = {"destinationArn": f"arn:aws:logs:{REGION}:{ACCOUNT}:log-group:{group}"}
    log["format"] = '{"id": "$context.requestId", "status": "$context.status", "bytes": "$context.responseLength"}'
    with echo_server() as (port, codes):
        integrations = {"/chat": proxy(f"http://127.0.0.1:{port}/room")}
        api = Api.rest(cluster, integrations, {"accessLogSettings": log}, {"apiKeyRequired": True}, minimumCompressionSize=0)
        key = api.add_key(throttle={"rateLimit": 0.001, "burstLimit": 3})
        assert [rejection(api, "/chat"), rejection(api, "/chat?reject", key)] == [403, 409]
        assert api.get("/chat", {"x-api-key": key}).body == b"plain"
        with connect(api, "/chat?a=1", key) as connection:
            assert (connection.recv(30), connection.subprotocol) == ("/room?a=1", "chat")
            assert "permessage-deflate" in connection.response.headers["Sec-WebSocket-Extensions"]
            assert rejection(api, "/chat", key) == 429
            for message in ("text", bytes(range(256)) * (12 * MIB // 256)):
                connection.send(message)
                assert connection.recv(30) == message
            connection.close(4001)

    def check():
        events = cluster.client("logs").filter_log_events(logGroupName=group)["events"]
        tunnels = [line for line in (json.loads(one["message"]) for one in events) if line["status"] == "101"]
        assert (len(tunnels), codes) == (1, [4001]) and int(tunnels[0]["bytes"]) > 10_000

    eventually(check)


def test_tls_and_vpc_links(cluster, tmp_path):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*certificate(tmp_path))
    with echo_server(context) as (port, _):
        linked = proxy("https://localhost/room", tlsConfig={"insecureSkipVerification": True}, **vpc_link(cluster, port))
        plain = {**linked, "webSocketPassthrough": False}
        api = Api.rest(cluster, {"/linked": linked, "/off": plain, "/untrusted": proxy(f"https://localhost:{port}/")})
        for _ in range(2):
            with connect(api, "/linked") as connection:
                assert connection.recv(30) == "/room"
        assert rejection(api, "/off") == 200
        assert rejection(api, "/untrusted") >= 500


def test_a_drain_closes_both_peers_with_1001(tmp_path):
    with echo_server() as (port, codes), contextlib.ExitStack() as connections:
        with start_cluster(tmp_path / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as cluster:
            integration = {"integrationType": "HTTP_PROXY", "integrationUri": f"http://127.0.0.1:{port}"}
            api = Api.http(cluster, {"$default": {**integration, "webSocketPassthrough": True}})
            connection = connections.enter_context(connect(api, "/room"))
            assert connection.recv(30) == "/room"
        with pytest.raises(websockets.ConnectionClosedOK) as closed:
            connection.recv(30)

        def check():
            assert (closed.value.rcvd.code, codes) == (1001, [1001])

        eventually(check)
