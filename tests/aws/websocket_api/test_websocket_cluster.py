"""The @connections API, TLS and drains, on two data nodes that verify signatures."""

import concurrent.futures
import contextlib
import json
import pathlib
import signal
import ssl
import subprocess

import boto3
import pytest
from botocore.auth import SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from daemons import Node, free_address
from harness import archive, error_of, eventually, request
from websocket_support import (
    TIMEOUT,
    TWO_WAY,
    WHOAMI,
    WebSocketApi,
    call,
    close_code,
    error_message,
    http_proxy,
    lambda_proxy,
    start_backend,
)
from websocket_tls import connect_over

# Posts to the connection in `to`. On $disconnect, it notifies the last recipient.
HANDLER = """
import boto3, json, os, pathlib
def handler(event, context):
    last = pathlib.Path(os.environ["LAST_RECIPIENT"])
    if "AWS_ENDPOINT_URL_APIGATEWAYMANAGEMENTAPI" not in os.environ:
        return {"body": f"no endpoint, key {os.environ.get('AWS_ACCESS_KEY_ID')}"}
    message = json.loads(event["body"]) if "body" in event else {"to": last.read_text(), "text": "left"}
    last.write_text(message["to"])
    client = boto3.client("apigatewaymanagementapi")
    try:
        client.post_to_connection(ConnectionId=message["to"], Data=message["text"])
    except client.exceptions.ClientError as error:
        return {"body": error.response["Error"]["Code"]}
    return {"body": "sent"}
"""


class TwoDataNodes:
    def __init__(self, stack, directory):
        self.directory, self.https = directory, free_address()
        self.certificate, key = directory / "certificate.pem", directory / "key.pem"
        command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=ws"]
        command += ["-addext", "subjectAltName=DNS:*.execute-api.localhost", "-out", self.certificate, "-keyout", key]
        subprocess.run(command, capture_output=True, check=True)
        self.control = Node(stack, directory / "control", "control", "--development")
        self.control.start("--bootstrap", "--plaintext").wait_until_ready()
        flags = ("--follow", self.control.urls["admin"], "--limits-functions=8", "--drain-delay=0s", "--cores=2")
        tls = (f"--listen-https={self.https}", f"--tls-certificates={self.certificate}", f"--tls-keys={key}")
        self.data = [Node(stack, directory / "a", "data", *flags, *tls).start(), Node(stack, directory / "b", "data", *flags).start()]
        self.gateways = [node.wait_until_ready().urls["http"] for node in self.data]
        # The third gateway is the first node's HTTPS listener.
        self.gateways.append(f"https://{self.https}")
        self.admin = self.create_user("backend", allow("execute-api:ManageConnections", "*"))

    def deploy(self, routes, **settings):
        return WebSocketApi(self.control.urls["admin"], self.gateways, routes, **settings)

    def create_user(self, name, *statements):
        path = self.directory / "policy.json"
        path.write_text(json.dumps({"Version": "2012-10-17", "Statement": statements}))
        self.control.cli("iam", "policy", "create", name, "--file", path)
        self.control.cli("iam", "user", "create", name, "--policy", name)
        key = self.control.cli("iam", "access-key", "create", name)

        def is_served():
            status = self.control.cli("cluster", "status")
            assert status["dataNodesCurrent"] == status["dataNodes"]

        eventually(is_served)
        return key

    def client(self, service):
        return boto3.client(service, endpoint_url=self.control.urls["http"])

    def create_function(self, name, role):
        variables = {"LAST_RECIPIENT": str(self.directory / f"{name}.last"), "AWS_EC2_METADATA_DISABLED": "true"}
        self.client("lambda").create_function(
            FunctionName=name,
            Role=f"arn:aws:iam::000000000000:role/{role}",
            Runtime="python3.12",
            Handler="app.handler",
            Code={"ZipFile": archive({"app.py": HANDLER})},
            Environment={"Variables": variables},
            Timeout=29,
            MemorySize=512,
        )


def allow(action, resource, effect="Allow"):
    return {"Effect": effect, "Action": action, "Resource": f"arn:aws:execute-api:*:*:{resource}"}


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield TwoDataNodes(stack, tmp_path_factory.mktemp("nodes"))


def test_any_node_manages_a_connection_over_tls(nodes):
    api = nodes.deploy({"$default": WHOAMI})
    context = ssl.create_default_context(cafile=nodes.certificate)
    secure = context.wrap_socket(api.socket(2), server_hostname=api.host)
    with connect_over(secure, api.host, "/prod", user_agent_header="agent/1") as client:
        connection = {"ConnectionId": call(client, "who")}
        for node, data, expected in [(0, b"local", "local"), (1, b"x" * 131072, "x" * 131072), (1, b"\xff", b"\xff")]:
            api.management(node, nodes.admin).post_to_connection(**connection, Data=data)
            assert client.recv(TIMEOUT) == expected
        remote = api.management(1, nodes.admin)
        found = remote.get_connection(**connection)
        assert found["Identity"] == {"SourceIp": "127.0.0.1", "UserAgent": "agent/1"}
        assert found["ConnectedAt"] <= found["LastActiveAt"]
        assert remote.delete_connection(**connection)["ResponseMetadata"]["HTTPStatusCode"] == 204
        assert close_code(client) == 1000
    for management in (api.management(0, nodes.admin), remote):
        assert error_of(management.post_to_connection, **connection, Data=b"late")[:2] == (410, "GoneException")


def test_management_needs_a_permitted_signature_and_an_id_of_the_stage(nodes):
    api, other = nodes.deploy({"$default": WHOAMI}), nodes.deploy({"$default": WHOAMI})
    invoker = nodes.create_user("invoker", allow("execute-api:Invoke", "*"))
    poster = nodes.create_user("poster", allow("execute-api:ManageConnections", f"{api.id}/prod/POST/@connections/*"))
    with api.connect() as client:
        connection_id = call(client, "who")

        def post(management, target=connection_id):
            return error_of(management.post_to_connection, ConnectionId=target, Data=b"never")[0]

        assert api.http(f"/prod/@connections/{connection_id}", "POST", b"unsigned").status == 403
        assert [post(api.management(0, key)) for key in (None, invoker)] == [403, 403]
        assert error_of(api.management(0, poster).delete_connection, ConnectionId=connection_id)[0] == 403
        forged = connection_id[:12] + ("B" if connection_id[12] == "A" else "A") + connection_id[13:]
        for node in (0, 1):
            assert [post(other.management(node, nodes.admin)), post(api.management(node, poster), forged)] == [410, 410]
        api.management(1, poster).post_to_connection(ConnectionId=connection_id, Data=b"first")
        assert client.recv(TIMEOUT) == "first"


def test_iam_authorizes_the_handshake_and_can_deny_a_route(nodes):
    api = nodes.deploy({"$connect": {"authorizationType": "AWS_IAM"}, "secret": WHOAMI, "$default": WHOAMI})
    statements = [allow("execute-api:Invoke", f"{api.id}/prod/$connect"), allow("execute-api:Invoke", "*/secret", "Deny")]

    def signed_query(key):
        unsigned = AWSRequest("GET", f"http://{api.host}/prod")
        SigV4QueryAuth(Credentials(key["accessKeyId"], key["secretAccessKey"]), "execute-api", "us-east-1").add_auth(unsigned)
        return "?" + unsigned.url.split("?")[1]

    assert [api.rejection(), api.rejection(query=signed_query(nodes.admin))] == [403, 403]
    with api.connect(query=signed_query(nodes.create_user("member", *statements))) as client:
        assert call(client, "who").endswith("=")
        assert error_message(client, {"action": "secret"}) == "Forbidden"


def test_a_local_function_posts_with_the_sdk_within_its_permissions(nodes):
    nodes.create_function("relay", role="relay")
    # This starts a process without the endpoint, which must be replaced when the function becomes an integration.
    assert json.load(nodes.client("lambda").invoke(FunctionName="relay")["Payload"]) == {"body": "no endpoint, key None"}
    api, other = nodes.deploy({"send": lambda_proxy("relay", **TWO_WAY), "$default": WHOAMI}), nodes.deploy({"$default": WHOAMI})
    with api.connect(0) as sender, api.connect(1) as receiver, other.connect(1) as stranger:
        assert call(sender, {"action": "send", "to": call(receiver, "who"), "text": "hello"}) == "sent"
        assert receiver.recv(TIMEOUT) == "hello"
        to_stranger = {"action": "send", "to": call(stranger, "who"), "text": "by role"}
        assert call(sender, to_stranger) == "ForbiddenException"
        iam, trust = nodes.client("iam"), {"Effect": "Allow", "Principal": {"Service": "lambda.amazonaws.com"}, "Action": "sts:AssumeRole"}
        iam.create_role(RoleName="relay", AssumeRolePolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [trust]}))
        policy = {"Version": "2012-10-17", "Statement": [allow("execute-api:ManageConnections", f"{other.id}/*")]}
        iam.put_role_policy(RoleName="relay", PolicyName="post", PolicyDocument=json.dumps(policy))

        def is_allowed():
            assert call(sender, to_stranger) == "sent"

        eventually(is_allowed)
        assert stranger.recv(TIMEOUT) == "by role"


def test_a_stopping_node_closes_with_1001_and_its_disconnect_handler_reaches_other_nodes(nodes):
    nodes.create_function("farewell", role="none")
    api = nodes.deploy({"send": lambda_proxy("farewell", **TWO_WAY), "$disconnect": lambda_proxy("farewell"), "$default": WHOAMI})
    with api.connect(0) as staying, api.connect(1) as leaving:
        leaving_id = call(leaving, "who")
        assert call(leaving, {"action": "send", "to": call(staying, "who"), "text": "hello"}) == "sent"
        nodes.data[1].process.terminate()
        assert close_code(leaving) == 1001
        assert [staying.recv(TIMEOUT), staying.recv(TIMEOUT)] == ["hello", "left"]
        assert nodes.data[1].process.wait(TIMEOUT) == 0
        assert error_of(api.management(0, nodes.admin).get_connection, ConnectionId=leaving_id)[0] == 410
    nodes.data[1].start().wait_until_ready()


def test_a_drain_runs_disconnect_for_every_connection(nodes):
    with start_backend() as backend, contextlib.ExitStack() as stack:
        api = nodes.deploy({"$disconnect": http_proxy(backend.url), "$default": WHOAMI})
        clients = [stack.enter_context(api.connect(1)) for _ in range(20)]
        assert "sluice_websocket_connections 20" in request(nodes.data[1].urls["operations"] + "/metrics").body.decode()
        nodes.control.cli("node", "drain", nodes.data[1].addresses["http"])
        stack.callback(nodes.control.cli, "node", "drain", nodes.data[1].addresses["http"], "--undo")
        assert [close_code(client) for client in clients] == [1001] * 20
        backend.expect_disconnects([1001] * 20)


def test_a_post_in_flight_when_the_node_dies_gets_410(nodes):
    api, owner = nodes.deploy({"$default": WHOAMI}), nodes.data[1]
    management, peer_port = api.management(0, nodes.admin), int(owner.addresses["peer"].split(":")[1])

    def post_has_arrived():
        sockets = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]]
        unread_bytes = [int(fields[4].split(":")[1], 16) for fields in sockets if fields[1].endswith(f":{peer_port:04X}")]
        assert max(unread_bytes) >= 10_000

    with api.connect(1) as client, concurrent.futures.ThreadPoolExecutor() as threads:
        connection = {"ConnectionId": call(client, "who")}
        management.get_connection(**connection)
        owner.process.send_signal(signal.SIGSTOP)
        try:
            error = threads.submit(error_of, management.post_to_connection, **connection, Data=bytes(10_000))
            eventually(post_has_arrived)
        finally:
            owner.kill()
        status = error.result()[0]
    owner.start().wait_until_ready()
    assert status == 410


def test_a_restarted_node_is_reachable_before_it_is_listed_again(tmp_path):
    with contextlib.ExitStack() as stack:
        nodes = TwoDataNodes(stack, tmp_path)
        api = nodes.deploy({"$default": WHOAMI})
        management = api.management(0, nodes.admin)

        def has_members(count):
            assert f"sluice_cache_members {count}" in request(nodes.data[0].urls["operations"] + "/metrics").body.decode()

        with api.connect(1) as client:
            old_id = call(client, "who")
            management.get_connection(ConnectionId=old_id)
        eventually(lambda: has_members(2))
        nodes.data[1].process.terminate()
        nodes.data[1].process.wait(TIMEOUT)
        eventually(lambda: has_members(1))
        assert error_of(management.get_connection, ConnectionId=old_id)[0] == 410
        # Without a leader, the list does not change again.
        nodes.control.kill()
        nodes.data[1].start().wait_until_ready()
        with api.connect(1) as client:
            management.post_to_connection(ConnectionId=call(client, "who"), Data=b"hello")
            assert client.recv(TIMEOUT) == "hello"


def test_management_works_without_the_control_plane_even_after_a_restart(nodes):
    """This test must be the last of the module, because the control node stays down."""
    api = nodes.deploy({"$default": WHOAMI})
    nodes.control.kill()
    with api.connect(0) as client:
        connection_id = call(client, "who")
        api.management(1, nodes.admin).post_to_connection(ConnectionId=connection_id, Data=b"before")
        nodes.data[1].process.terminate()
        nodes.data[1].process.wait(TIMEOUT)
        nodes.data[1].start().wait_until_ready()
        api.management(1, nodes.admin).post_to_connection(ConnectionId=connection_id, Data=b"after")
        assert [client.recv(TIMEOUT), client.recv(TIMEOUT)] == ["before", "after"]
        nodes.data[0].kill()

    def is_gone():
        assert error_of(api.management(1, nodes.admin).get_connection, ConnectionId=connection_id)[0] == 410

    eventually(is_gone)
