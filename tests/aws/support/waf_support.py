"""A two-node cluster, an echo backend and a MaxMind DB writer for the tests of web ACL enforcement."""

import ipaddress
import json
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from daemons import Node
from harness import SLUICE, eventually, request
from lambda_support import unique


def encode(value):
    """Encodes a short value in the data format of MaxMind DB."""
    if isinstance(value, str):
        return bytes([0x40 | len(value)]) + value.encode()
    if isinstance(value, int):
        return b"\xc4" + value.to_bytes(4, "big")
    if isinstance(value, list):
        return bytes([len(value), 4]) + b"".join(map(encode, value))
    if isinstance(value, dict):
        return bytes([0xE0 | len(value)]) + b"".join(encode(key) + encode(member) for key, member in value.items())
    return value


def write_database(path, network, record):
    """Writes an IPv4 database with one network."""
    network = ipaddress.ip_network(network)
    count, tree = network.prefixlen, b""
    for depth in range(count):
        records = [count, count]
        records[int(network.network_address) >> (31 - depth) & 1] = depth + 1 if depth + 1 < count else count + 16
        tree += b"".join(target.to_bytes(3, "big") for target in records)
    short = {"record_size": 24, "ip_version": 4, "binary_format_major_version": 2, "binary_format_minor_version": 0}
    metadata = {name: bytes([0xA1, value]) for name, value in short.items()}
    metadata |= {"node_count": count, "database_type": "Test", "languages": [], "description": {}, "build_epoch": b"\x01\x02\x01"}
    path.write_bytes(tree + bytes(16) + encode(record) + b"\xab\xcd\xefMaxMind.com" + encode(metadata))


class Echo(BaseHTTPRequestHandler):
    """Returns the request's headers and body as JSON. Sets `server.started` before it reads the body."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        self.server.started.set()
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        while self.headers.get("Transfer-Encoding"):
            size = int(self.rfile.readline() or b"0", 16)
            body += self.rfile.read(size + 2)[:size]
            if size == 0:
                break
        content = json.dumps({"headers": {name.lower(): value for name, value in self.headers.items()}, "body": body.decode(errors="replace")})
        self.send_response(200)
        self.send_header("Content-Length", str(len(content)))
        if vary := self.headers.get("X-Vary"):
            self.send_header("Vary", vary)
        self.end_headers()
        self.wfile.write(content.encode())

    do_GET = do_POST

    def log_message(self, *_):
        pass


def start_echo(stack):
    backend = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Echo))
    backend.started = threading.Event()
    threading.Thread(target=backend.serve_forever, args=(0.01,), daemon=True).start()
    stack.callback(backend.shutdown)
    return backend


class WafCluster:
    """One control node and two data nodes. Only the first has a country and an ASN database."""

    def __init__(self, stack, directory, first_flags=(), second_flags=()):
        self.countries, asns = directory / "countries.mmdb", directory / "asns.mmdb"
        write_database(self.countries, "192.0.2.0/24", {"country": {"iso_code": "NZ"}, "subdivisions": [{"iso_code": "AUK"}]})
        write_database(asns, "198.51.100.0/24", {"autonomous_system_number": 64496})
        self.control = Node(stack, directory / "control", "control", "--development")
        self.control.start("--bootstrap", "--plaintext").wait_until_ready()
        flags = ("--follow", self.control.urls["admin"], "--development", "--drain-delay=0s", "--cores=2")
        databases = (f"--waf-country-database={self.countries}", f"--waf-asn-database={asns}")
        nodes = {"a": (*databases, *first_flags), "b": second_flags}
        self.data = [Node(stack, directory / name, "data", *flags, *own).start() for name, own in nodes.items()]
        self.gateways = [node.wait_until_ready().urls["http"] for node in self.data]
        self.backend = start_echo(stack)

    def run(self, *arguments, text=""):
        command = [SLUICE, "--control", self.control.urls["admin"], *arguments]
        return subprocess.run(command, input=text, capture_output=True, text=True, timeout=120, check=False)

    def apply(self, kind, name, spec):
        done = self.run("apply", "-f", "-", text=json.dumps({"kind": kind, "name": name, "spec": spec}))
        assert done.returncode == 0, done.stdout + done.stderr
        return name

    def web_acl(self, *rules, **spec):
        """Creates a web ACL from (name, statement, members) triples, and returns its name."""
        rules = [{"Name": name, "Priority": index, "Statement": statement, **members} for index, (name, statement, members) in enumerate(rules)]
        return self.apply("WebAcl", unique("acl"), {"defaultAction": {"Allow": {}}, "rules": rules, **spec})

    def http_api(self, web_acl=None, stage=None, integration_settings=None, **spec):
        """Deploys an HTTP API that proxies everything to the echo backend."""
        integration = {"integrationType": "HTTP_PROXY", "integrationUri": f"http://127.0.0.1:{self.backend.server_port}"}
        integration |= integration_settings or {}
        stages = {"prod": {"autoDeploy": True, **({"webAclArn": web_acl} if web_acl else {}), **(stage or {})}}
        name = self.apply("HttpApi", unique("api"), {"routes": {"$default": {"integration": integration}}, "stages": stages, **spec})
        return Api(self, self.control.cli("api", "get", name)["id"])

    def metric_lines(self, node=0):
        return request(self.data[node].urls["operations"] + "/metrics").body.decode().splitlines()


class Api:
    def __init__(self, cluster, api_id):
        self.cluster, self.id, self.host = cluster, api_id, f"{api_id}.execute-api.localhost"

        def is_served():
            for node in range(len(cluster.gateways)):
                assert self.call("/prod/ready", node=node).status not in (403, 404)

        eventually(is_served)

    def call(self, path, method="GET", body=None, headers=None, node=0):
        headers = {"Host": self.host, "User-Agent": "test", **(headers or {})}
        return request(self.cluster.gateways[node] + path, method, body, headers)
