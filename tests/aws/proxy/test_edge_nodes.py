"""Edge nodes: two in the location `sydney`, and one regional data node."""

import collections
import contextlib
import json
import statistics
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import boto3
import pytest
from daemons import Node, free_address
from harness import archive, eventually, request
from namespaces import distant_namespaces
from websocket_support import TIMEOUT, WHOAMI, WebSocketApi, call, function_uri

POST_TO_CONNECTION = """
import boto3
def handler(event, context):
    boto3.client("apigatewaymanagementapi").post_to_connection(ConnectionId=event["body"], Data="from the edge")
    return {"statusCode": 200}
"""


class Loopback:
    address = "127.0.0.1"
    entered = contextlib.nullcontext


class Backend(BaseHTTPRequestHandler):
    """Responds with the number of requests for the path so far."""

    def do_GET(self):
        self.server.calls[self.path] += 1
        body = str(self.server.calls[self.path]).encode()
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


class EdgeCluster:
    """The control node, the backend and the regional node are in `region`; the edge nodes are in `location`."""

    def __init__(self, stack, directory, region, location):
        self.directory, self.region, self.location = directory, region, location

        def node(site, name, role, *flags):
            listeners = ["admin", "peer"] if role == "control" else ["http", "peer"]
            addresses = {listener: free_address().replace("127.0.0.1", site.address) for listener in listeners}
            return Node(stack, directory / name, role, "--insecure", *flags, addresses=addresses)

        with region.entered():
            backend = stack.enter_context(ThreadingHTTPServer((region.address, 0), Backend))
            backend.calls, self.backend = collections.Counter(), f"http://{region.address}:{backend.server_port}"
            threading.Thread(target=backend.serve_forever, daemon=True).start()
            stack.callback(backend.shutdown)
            self.control = node(region, "control", "control", "--development").start("--bootstrap", "--plaintext").wait_until_ready()
            flags = ("--follow", self.control.urls["admin"], "--cores=1", "--limits-functions=2")
            self.regional = node(region, "regional", "data", *flags).start().wait_until_ready()
        with location.entered():
            self.edge = [node(location, name, "data", *flags, "--edge-location=sydney").start() for name in ("edge-a", "edge-b")]
            for edge in self.edge:
                eventually(lambda edge=edge: self.assert_shares_with(edge.wait_until_ready(), 2))
        with region.entered():
            eventually(lambda: self.assert_shares_with(self.regional, 1))

    def assert_shares_with(self, node, members):
        assert f"sluice_cache_members {members}\n" in request(node.urls["operations"] + "/metrics").body.decode()

    def cli(self, *arguments):
        with self.region.entered():
            return self.control.cli("--insecure", *arguments)

    def deploy(self, kind, spec):
        """Returns the output of `api deploy`."""
        name, path = f"edge-{uuid.uuid4().hex[:8]}", self.directory / "api.json"
        path.write_text(json.dumps({"kind": kind, "name": name, "spec": {"stages": {"prod": {"deploy": True}}, **spec}}))
        self.cli("apply", "-f", path)
        return self.cli("api", "deploy", name, "--stage", "prod")

    def deploy_cached(self, **spec):
        integration = {
            "type": "HTTP_PROXY",
            "httpMethod": "GET",
            "uri": f"{self.backend}/{uuid.uuid4()}/{{id}}",
            "requestParameters": {"integration.request.path.id": "method.request.path.id"},
            "cacheKeyParameters": ["method.request.path.id"],
        }
        method = {"requestParameters": {"method.request.path.id": True}, "methodIntegration": integration}
        caching = {"*/*": {"cachingEnabled": True, "requireAuthorizationForCacheControl": False}}
        stage = {"deploy": True, "cacheClusterEnabled": True, "methodSettings": caching}
        return self.deploy("RestApi", {"resources": {"/{id}": {"methods": {"GET": method}}}, "stages": {"prod": stage}, **spec})

    def get(self, node, host, path, **headers):
        """Calls a node from its own namespace."""
        with (self.region if node is self.regional else self.location).entered():
            return request(node.urls["http"] + path, headers={"Host": host, **headers})


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield EdgeCluster(stack, tmp_path_factory.mktemp("edge"), Loopback, Loopback)


def test_an_edge_node_serves_only_edge_apis(nodes):
    listed = {node["address"]: node["edgeLocation"] for node in nodes.cli("node", "list", "--role", "data")["items"]}
    assert listed == {nodes.regional.addresses["http"]: None} | {edge.addresses["http"]: "sydney" for edge in nodes.edge}
    route = {"integration": {"integrationType": "HTTP_PROXY", "integrationMethod": "GET", "integrationUri": nodes.backend}}
    for deployed, status in [
        (nodes.deploy_cached(), 200),
        (nodes.deploy_cached(endpointConfiguration={"types": ["EDGE"]}), 200),
        (nodes.deploy_cached(endpointConfiguration={"types": ["REGIONAL"]}), 403),
        (nodes.deploy("HttpApi", {"routes": {"GET /1": route}}), 404),
    ]:
        assert any(nodes.edge[0].addresses["http"] in url for url in deployed["addresses"]) == (status == 200)
        domain = f"{deployed['apiId']}.example.test"
        nodes.cli("domain", "create", domain)
        nodes.cli("domain", "map", domain, deployed["apiId"], "prod")

        def check(host, path, status=status):
            assert [nodes.get(node, host, path).status for node in (nodes.regional, *nodes.edge)] == [200, status, status]

        check(deployed["host"], "/prod/1")
        eventually(lambda domain=domain: check(domain, "/1"))


def assert_caches_by_location(nodes):
    deployed, (first, second) = nodes.deploy_cached(), nodes.edge

    def version(node, key, **headers):
        return int(nodes.get(node, deployed["host"], f"/prod/{key}", **headers).body)

    def assert_version(node, key, expected):
        assert version(node, key) == expected

    # Enough keys for both edge nodes to own some.
    keys = range(12)
    assert [[version(node, key) for key in keys] for node in (nodes.regional, first)] == [[1] * 12, [2] * 12]
    assert [version(second, key) for key in keys] == [2] * 12

    for invalidating, other, number in [(nodes.regional, first, 3), (second, nodes.regional, 5)]:
        assert [version(invalidating, key, **{"Cache-Control": "max-age=0"}) for key in keys] == [number] * 12
        for key in keys:
            eventually(lambda other=other, key=key, number=number: assert_version(other, key, number + 1))
        assert [version(invalidating, key) for key in keys] == [number] * 12

    nodes.cli("stage", "flush-cache", deployed["apiId"], "prod")
    assert [version(node, 0) for node in (first, second, nodes.regional)] == [7, 7, 8]


def test_each_location_has_its_own_cache_and_receives_invalidations(nodes):
    assert_caches_by_location(nodes)


def test_a_function_on_an_edge_node_posts_to_a_regional_connection(nodes):
    sockets = WebSocketApi(nodes.control.urls["admin"], [nodes.regional.urls["http"], nodes.edge[0].urls["http"]], {"$default": WHOAMI})
    assert sockets.rejection(node=1) == 403
    endpoint, name = nodes.control.urls["http"], "edge-poster"
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "execute-api:ManageConnections", "Resource": "*"}]}
    (nodes.directory / "policy.json").write_text(json.dumps(policy))
    nodes.cli("iam", "policy", "create", name, "--file", nodes.directory / "policy.json")
    nodes.cli("iam", "role", "create", name, "--policy", name)
    functions = boto3.client("lambda", endpoint_url=endpoint)
    functions.create_function(
        FunctionName=name,
        Role=f"arn:aws:iam::000000000000:role/{name}",
        Runtime="python3.12",
        Handler="app.handler",
        Code={"ZipFile": archive({"app.py": POST_TO_CONNECTION})},
        Environment={"Variables": {"AWS_EC2_METADATA_DISABLED": "true"}},
        Timeout=29,
        MemorySize=512,
    )
    functions.add_permission(FunctionName=name, StatementId="api", Action="lambda:InvokeFunction", Principal="apigateway.amazonaws.com")
    method = {"methodIntegration": {"type": "AWS_PROXY", "httpMethod": "POST", "uri": function_uri(name)}}
    host = nodes.deploy("RestApi", {"resources": {"/": {"methods": {"POST": method}}}})["host"]
    with sockets.connect() as client:
        assert request(nodes.edge[0].urls["http"] + "/prod", "POST", call(client, "who"), {"Host": host}).status == 200
        assert client.recv(TIMEOUT) == "from the edge"


@pytest.mark.slow
@pytest.mark.timed
def test_cache_hits_do_not_cross_a_link_of_100_ms(tmp_path):
    with contextlib.ExitStack() as stack:
        nodes = EdgeCluster(stack, tmp_path, *distant_namespaces(stack, round_trip=0.1))
        assert_caches_by_location(nodes)
        host = nodes.deploy_cached()["host"]

        def latencies(node):
            """Returns the latency of each key's first request to this node."""
            found = []
            for key in range(30):
                started = time.monotonic()
                assert nodes.get(node, host, f"/prod/{key}").status == 200
                found.append(time.monotonic() - started)
            return found

        misses, hits, regional = (latencies(node) for node in (*nodes.edge, nodes.regional))
        print("median ms:", [round(statistics.median(each) * 1000, 1) for each in (misses, hits, regional)])
        assert min(misses) > 0.1, "the backend is not a round trip away"
        with nodes.region.entered():
            assert remote_lookups(nodes.regional) == 0
        with nodes.location.entered():
            assert all(remote_lookups(edge) > 0 for edge in nodes.edge)
        assert [nodes.get(nodes.edge[1], host, f"/prod/{key}").body for key in range(30)] == [b"1"] * 30


def remote_lookups(node):
    """Returns the number of cache lookups that a node has sent to other nodes."""
    lines = request(node.urls["operations"] + "/metrics").body.decode().splitlines()
    return sum(int(line.split()[1]) for line in lines if line.startswith("sluice_cache_asks_total"))
