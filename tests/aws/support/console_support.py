"""A client of the console's HTTP endpoints, and a cluster with objects of every kind."""

import base64
import contextlib
import json
import re
import ssl
import subprocess
import urllib.parse
from http.client import HTTPConnection, HTTPSConnection
from http.cookies import SimpleCookie
from pathlib import Path

from harness import SLUICE, Response, archive, eventually, request, start_cluster
from oidc_provider import CLIENT_ID, CLIENT_SECRET, start_provider
from portal_support import SUBSCRIBE, Developer, Site, decode, start_backend
from secure_cluster import start_control_nodes
from tls_support import Identity

MARKUP = "<img src=x onerror=alert(1)> \"double\" 'single' </script>"
API_KEY = "example-key-0123456789-0123456789"
OK, PERMISSION_DENIED, UNAUTHENTICATED = "0", "7", "16"
# A proxy would serve this URL. Tests send its requests directly to a node.
PUBLIC_URL = "https://console.localhost/tools/sluice/"
HANDLER = """exports.handler = async (event) => {
  console.log(`called by ${event.headers?.["User-Agent"]}`);
  return { statusCode: 200, body: "hello" };
};
"""


def field(number, content):
    """Encodes a short, length-delimited protobuf field."""
    return bytes([number << 3 | 2, len(content)]) + content


def put_key(name):
    """Encodes a ChangeRequest that creates an API key."""
    return field(2, field(1, field(1, field(10, field(3, name.encode())))))


class Session:
    """Sends the requests of the console's pages, with a browser's cookies and CSRF token."""

    def __init__(self, nodes):
        self.nodes, self.cookies, self.csrf_token = nodes, {}, "none"

    def request(self, path, method="GET", body=None, headers=None, node=-1):
        url = urllib.parse.urlsplit(self.nodes.endpoints[node])
        tls = self.nodes.ca_file and ssl.create_default_context(cafile=self.nodes.ca_file)
        cookies = "; ".join(f"{name}={value}" for name, value in self.cookies.items() if value)
        headers = {"Cookie": cookies, "x-sluice-csrf": self.csrf_token, **(headers or {})}
        with contextlib.closing(HTTPSConnection(url.netloc, context=tls) if tls else HTTPConnection(url.netloc)) as connection:
            connection.request(method, f"/console/{path}", body, {name: value for name, value in headers.items() if value is not None})
            raw = connection.getresponse()
            response = Response(raw.status, raw.headers, raw.read())
        for header in response.headers.get_all("Set-Cookie", []):
            self.cookies |= {name: cookie.value for name, cookie in SimpleCookie(header).items()}
        return response

    def sign_in(self, token_file):
        response = self.request("session", "POST", token_file.read_text(), node=0)
        assert response.status == 200, response.body
        self.csrf_token = response.json()["csrfToken"]
        return self

    def authorize(self, user):
        """Signs in at the provider, and returns the path of the callback."""
        location = self.request("login", node=0).headers["Location"]
        return request(location, "POST", f"user={user}").headers["Location"].removeprefix(PUBLIC_URL)

    def finish(self, callback):
        response = self.request(callback)
        token = re.search(r'name="sluice-csrf-token" content="([^"]+)"', response.body.decode())
        self.csrf_token = token[1] if token else "none"
        return response

    def send(self, method, message=b"", headers=None, node=-1):
        headers = {"Content-Type": "application/grpc-web+proto", **(headers or {})}
        return self.request(f"rpc/sluice.admin.v1.{method}", "POST", len(message).to_bytes(5) + message, headers, node)

    def status(self, method, message=b""):
        """Returns the gRPC status of a call."""
        response = self.send(method, message)
        assert response.status == 200, response.body
        return response.headers["grpc-status"] or re.search(rb"grpc-status: ?(\d+)", response.body)[1].decode()

    def caller(self, node=-1):
        """Returns the caller's name and role, or the HTTP status of a rejection."""
        response = self.send("Console/GetCaller", node=node)
        if response.status != 200:
            return response.status
        fields = decode(response.body[5 : 5 + int.from_bytes(response.body[:5])])
        return b"".join(fields[1]).decode(), b"".join(fields[2]).decode()


def oidc_flags(directory, provider, url=PUBLIC_URL, roles="admin:groups=platform,deployer:email=dana@example.com,viewer:groups=support"):
    secret = directory / "oidc.secret"
    secret.write_text(CLIENT_SECRET)
    flags = {"url": url, "oidc-issuer": provider.issuer, "oidc-client-id": CLIENT_ID, "oidc-client-secret-file": secret, "oidc-roles": roles}
    return [f"--console-{name}={value}" for name, value in flags.items()]


@contextlib.contextmanager
def start_leader_and_follower(directory, *flags):
    with start_control_nodes(directory, *flags) as nodes:
        token = directory / "join.token"
        token.write_text(nodes.cli("cluster", "token", "create", "--role", "control")["token"])
        nodes.start_node("--join", nodes.admin_url, "--join-token-file", token, *flags)

        def is_ready():
            assert Session(nodes).sign_in(directory / "control-0/operator.token").caller() == ("bootstrap", "admin")

        eventually(is_ready)
        yield nodes


def write_objects(directory, backend_address, issuer):
    """Returns the path of a file that defines an object of every kind."""
    authority = Identity(directory, "Example CA", is_ca=True)
    server = authority.issue("api.example.com")
    function = "arn:aws:lambda:us-east-1:000000000000:function:hello"
    values = {
        "MARKUP": MARKUP,
        "ARCHIVE": base64.b64encode(archive({"index.js": HANDLER, "bin/tool": b"\0\1"})).decode(),
        "FUNCTION_URI": f"arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/{function}/invocations",
        "CERTIFICATE": server.pem,
        "PRIVATE_KEY": server.key_pem,
        "AUTHORITY": authority.pem,
        "ISSUER": issuer,
        "CLIENT_ID": CLIENT_ID,
        "CLIENT_SECRET": CLIENT_SECRET,
    }
    text = Path(__file__).with_name("console_objects.yaml").read_text().replace("@BACKEND_ADDRESS@", backend_address)
    (directory / "layer.zip").write_bytes(archive({"bin/tool": ""}))
    path = directory / "objects.yaml"
    path.write_text(re.sub(r"@([A-Z_]+)@", lambda name: json.dumps(values.get(name[1])), text))
    return path


def export_all(cluster):
    """Returns the files of all objects, as `sluice get` prints them."""
    kinds = dict.fromkeys(re.findall(r"^kind: (\w+)", Path(__file__).with_name("console_objects.yaml").read_text(), re.MULTILINE))
    command = [SLUICE, "--control", cluster.ready["admin"][0], "-o", "yaml", "get"]
    return {kind: subprocess.run([*command, kind], capture_output=True, text=True, check=True).stdout for kind in kinds}


@contextlib.contextmanager
def start_populated_cluster(directory):
    """Yields a cluster with objects of every kind, some traffic and a pending subscription. `ids` maps API names to IDs."""
    with start_backend() as backend, start_provider() as provider, start_cluster(directory / "dev.log") as cluster:
        cluster.cli("apply", "-f", write_objects(directory, backend.url.removeprefix("http://"), provider.issuer))
        cluster.ids = {api["name"]: api["id"] for api in cluster.cli("api", "list")["items"]}

        cluster.client("logs").create_log_group(logGroupName="/aws/access")
        cluster.client("apigateway").create_documentation_version(restApiId=cluster.ids["pets"], documentationVersion="v1")

        def is_served():
            assert cluster.invoke(cluster.ids["pets"], "/prod/pets", headers={"x-api-key": API_KEY}).status == 200

        eventually(is_served)
        for path in ["/prod/hello", "/prod/nowhere", "/prod/pets"] * 5:
            cluster.invoke(cluster.ids["pets"], path, headers={"User-Agent": MARKUP, "x-api-key": API_KEY})
        provider.claims["dana"] = {"name": MARKUP}
        Developer(Site("developer.localhost", cluster.ready["gateway"]), "dana").sign_in().act(SUBSCRIBE, cluster.cli("plan", "get", "gold")["id"])
        yield cluster
