"""APIs, clients and certificates for the tests of streaming, WebSocket pass-through and HTTP/2 backends."""

import contextlib
import json
import subprocess
import urllib.parse
from http.client import HTTPConnection

from harness import SLUICE, eventually
from lambda_support import unique

MIB = 1024 * 1024


class Api:
    """A deployed API. `prefix` is the path of its stage."""

    def __init__(self, cluster, kind, spec, stage):
        document = json.dumps({"kind": kind, "name": unique("stream"), "spec": spec})
        command = [SLUICE, "--control", cluster.ready["admin"][0], "-o", "json", "apply", "-f", "-"]
        done = subprocess.run(command, input=document, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, done.stderr
        self.cluster, self.id, self.stage = cluster, json.loads(done.stdout)["items"][0]["id"], stage
        self.prefix = "" if stage == "$default" else f"/{stage}"
        self.host, self.address = f"{self.id}.execute-api.localhost", urllib.parse.urlsplit(cluster.gateway).netloc
        self.settle()

    @classmethod
    def rest(cls, cluster, integrations, stage=None, method=None, **spec):
        """A REST API with one method for each path."""
        methods = {path: {"GET": {**(method or {}), "methodIntegration": one}} for path, one in integrations.items()}
        resources = {path: {"methods": one} for path, one in methods.items()}
        stages = {"prod": {"deploy": True, **(stage or {})}}
        return cls(cluster, "RestApi", {**spec, "resources": resources, "stages": stages}, "prod")

    @classmethod
    def http(cls, cluster, routes, **route):
        """An HTTP API with a `$default` stage."""
        routes = {key: {**route, "integration": integration} for key, integration in routes.items()}
        return cls(cluster, "HttpApi", {"routes": routes, "stages": {"$default": {"autoDeploy": True}}}, "$default")

    def settle(self):
        """Waits until the data node has all earlier changes, because it applies changes in order."""
        client = self.cluster.client("apigatewayv2")
        marker = client.create_api(Name="marker", ProtocolType="HTTP", Target="http://127.0.0.1:9", RouteKey="GET /a")

        def check():
            assert self.cluster.invoke(marker["ApiId"], "/").status == 404

        eventually(check)
        client.delete_api(ApiId=marker["ApiId"])

    def add_key(self, **plan):
        """Returns the value of a new API key with its own usage plan."""
        client = self.cluster.client("apigateway")
        key = client.create_api_key(name=unique("key"), enabled=True)
        stages = [{"apiId": self.id, "stage": self.stage}]
        plan = client.create_usage_plan(name=unique("plan"), apiStages=stages, **plan)
        client.create_usage_plan_key(usagePlanId=plan["id"], keyId=key["id"], keyType="API_KEY")
        self.settle()
        return key["value"]

    @contextlib.contextmanager
    def open(self, path, headers=None):
        """Yields a response whose body has not been read. Leaving the block disconnects."""
        with contextlib.closing(HTTPConnection(self.address, timeout=60)) as connection:
            connection.request("GET", self.prefix + path, headers={"Host": self.host, **(headers or {})})
            with connection.getresponse() as response:
                yield response

    def get(self, path, headers=None):
        return self.cluster.invoke(self.id, self.prefix + path, headers=headers)


def certificate(directory, name="localhost"):
    """Creates a self-signed certificate for the host `name`, and returns the paths of the certificate and its key."""
    paths = directory / "certificate.pem", directory / "key.pem"
    options = f"req -x509 -nodes -days 1 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN={name}"
    extensions = f"-addext subjectAltName=DNS:{name} -addext basicConstraints=critical,CA:FALSE"
    command = ["openssl", *options.split(), *extensions.split(), "-out", paths[0], "-keyout", paths[1]]
    subprocess.run(command, capture_output=True, check=True)
    return paths


def vpc_link(cluster, port):
    """Returns the integration fields for a link with one closed port and one that works."""
    targets = ["--target", "127.0.0.1:9", "--target", f"127.0.0.1:{port}"]
    link = cluster.cli("vpc-link", "create", unique("link"), *targets)
    return {"connectionType": "VPC_LINK", "connectionId": link["id"]}
