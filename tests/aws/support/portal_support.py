"""A portal with a pet store API, and a developer who uses it over plain HTTP."""

import base64
import contextlib
import hmac
import json
import subprocess
import threading
import urllib.parse
from collections import defaultdict
from http.cookies import SimpleCookie
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from harness import SLUICE, eventually, request
from lambda_support import unique
from oidc_provider import CLIENT_ID, CLIENT_SECRET

SUBSCRIBE, CANCEL, CREATE_KEY, ROTATE_KEY, REVOKE_KEY = range(1, 6)
MARKER = {"x-portal-request": "1"}
MARKUP = "<img src=x onerror=alert(1)> \"quoted\" 'text' </script>"
# Part of every value that visitors must not see.
PRIVATE = "do-not-publish"
QUOTA = 3
LIBRARY = Path(__file__).with_name("portal_library.yaml")


class Backend(BaseHTTPRequestHandler):
    """Responds with the request, a cookie and a redirect target."""

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.server.headers = {name.lower(): value for name, value in self.headers.items()}
        content = json.dumps({"method": self.command, "path": self.path, "body": body, "note": MARKUP}).encode()
        self.send_response(200)
        for header in [("Content-Type", "text/html"), ("Content-Length", str(len(content))), ("Set-Cookie", "portal-session=x")]:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(content)

    do_POST = do_PUT = do_PATCH = do_DELETE = do_GET

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def start_backend(handler=Backend):
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        server.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


def pet_store(title, backend_url):
    """Returns an OpenAPI file whose operations need an API key, except `GET /status`."""

    def operation(method, path, summary, model=None, **fields):
        mapped = {"integration.request.header.Authorization": f"'{PRIVATE}'", "integration.request.header.X-Shard": "stageVariables.shard"}
        mapped |= {"integration.request.path.id": "method.request.path.id"} if "{id}" in path else {}
        integration = {"type": "http_proxy", "httpMethod": method, "uri": backend_url + path, "requestParameters": mapped}
        content = {"content": {"application/json": {"schema": reference(model)}}} if model else {}
        responses = {"200": {"description": "Success", **content}}
        return {"summary": summary, "security": [{"key": []}], "responses": responses, "x-amazon-apigateway-integration": integration} | fields

    def reference(name):
        return {"$ref": f"#/components/schemas/{name}"}

    limit = {"name": "limit", "in": "query", "description": "The most pets to return", "schema": {"type": "string"}}
    pet_id = {"name": "id", "in": "path", "required": True, "description": "The ID of the pet", "schema": {"type": "string"}}
    body = {"content": {"application/json": {"schema": reference("Pet")}}}
    pet = {"name": {"type": "string", "description": MARKUP, "maxLength": 40}, "kind": {"enum": ["cat", "dog"], "type": "string"}}
    pet |= {"owner": reference("Owner"), "parent": reference("Pet")}
    return {
        "openapi": "3.0.1",
        "info": {"title": title, "version": "1.2", "description": "Browse, add and update the pets of the store."},
        "tags": [{"name": "team", "x-amazon-apigateway-tag-value": PRIVATE}],
        "paths": {
            "/pets": {
                "get": operation("GET", "/pets", "List pets", "Pets", parameters=[limit], description=MARKUP),
                "post": operation("POST", "/pets", "Add a pet", "Pet", requestBody=body, description="The `name` must be unique."),
            },
            "/pets/{id}": {
                "get": operation("GET", "/pets/{id}", "Get a pet", "Pet", parameters=[pet_id]),
                "delete": operation("DELETE", "/pets/{id}", "Remove a pet", parameters=[pet_id]),
            },
            "/status": {"get": operation("GET", "/status", "Check the service", security=[])},
        },
        "components": {
            "securitySchemes": {"key": {"type": "apiKey", "name": "x-api-key", "in": "header"}},
            "schemas": {
                "Pet": {"type": "object", "required": ["name"], "properties": pet, "x-table": PRIVATE},
                "Pets": {"type": "array", "items": reference("Pet")},
                "Owner": {"type": "object", "properties": {"email": {"type": "string", "format": "email"}}},
                "Unused": {"type": "object", "description": PRIVATE},
            },
        },
    }


class Site:
    """A domain on the plain listeners of some data nodes."""

    def __init__(self, domain, gateways):
        self.domain, self.gateways = domain, gateways

    def origin(self, node=0):
        return f"http://{self.domain}:{urllib.parse.urlsplit(self.gateways[node]).port}"

    def request(self, path, method="GET", body=None, headers=None, node=0):
        return request(self.gateways[node] + path, method, body, {"Host": self.origin(node).removeprefix("http://"), **(headers or {})})


class Portal(Site):
    """A portal that offers the plans `free` and, after approval, `gold`. `cli` runs a `sluice` command."""

    def __init__(self, cli, gateways, directory, provider, backend, title=None):
        self.cli, self.name = cli, unique("portal").lower()
        self.api_name = title or self.name
        super().__init__(f"{self.name}.localhost", gateways)
        file, secret = directory / f"{self.name}.json", directory / "client.secret"
        file.write_text(json.dumps(pet_store(self.api_name, backend.url)))
        secret.write_text(CLIENT_SECRET)
        cli("api", "import", file)
        cli("api", "deploy", self.api_name, "--stage", "prod", "--variable", f"shard={PRIVATE}")
        self.api_id = cli("api", "get", self.api_name)["id"]
        cli("domain", "create", self.domain)
        sign_in = ["--issuer", provider.issuer, "--client-id", CLIENT_ID, "--client-secret-file", secret]
        cli("portal", "create", self.name, "--domain", self.domain, *sign_in)
        cli("portal", "publish", self.name, self.api_id, "prod")
        self.free = self.offer("Free", ["--quota", f"{QUOTA}/month", "--description", "For trying things out."])
        self.gold = self.offer("Gold", ["--rate", "100", "--burst", "200", "--description", MARKUP], "--require-approval", "--max-keys", "2")
        eventually(self.openapi)

    def offer(self, name, plan_flags, *offer_flags):
        plan_id = self.cli("plan", "create", name, *plan_flags)["id"]
        self.cli("plan", "attach", plan_id, self.api_id, "prod")
        self.cli("portal", "offer", self.name, plan_id, *offer_flags)
        return plan_id

    def openapi(self):
        response = self.request(f"/downloads/{self.api_id}/prod/openapi.json")
        assert response.status == 200
        return response.json()

    def call(self, key, node=0):
        """Calls the API directly, and returns the status."""
        return request(self.gateways[node] + "/prod/pets", headers={"Host": f"{self.api_id}.execute-api.localhost", "x-api-key": key}).status

    def expect(self, key, status):
        """Waits for a status. Only the last call may be admitted, so at most one request of the quota is used."""

        def check():
            assert self.call(key) == status

        eventually(check)

    def subscriptions(self, *flags):
        return self.cli("portal", "subscription", "list", self.name, *flags)["items"]


def decode(data):
    """Decodes a protobuf message into {field number: [values]}, leaving strings and messages as bytes."""
    found, stream = defaultdict(list), iter(data)

    def varint(byte):
        return byte if byte < 128 else byte & 127 | varint(next(stream)) << 7

    for byte in stream:
        number, wire_type = divmod(varint(byte), 8)
        value = 8 if wire_type == 1 else varint(next(stream))
        found[number].append(value if wire_type == 0 else bytes(next(stream) for _ in range(value)))
    return found


class Developer:
    """A cookie jar that sends the requests of the portal's pages."""

    def __init__(self, portal, user):
        self.portal, self.user, self.cookies = portal, user, {}

    def request(self, path, method="GET", body=None, headers=None, node=0):
        cookies = {"Cookie": "; ".join(f"{name}={value}" for name, value in self.cookies.items() if value)}
        response = self.portal.request(path, method, body, cookies | (headers or {}), node)
        for header in response.headers.get_all("Set-Cookie", []):
            self.cookies |= {name: cookie.value for name, cookie in SimpleCookie(header).items()}
        return response

    def authorize(self, return_path="/account"):
        """Signs in at the provider, and returns the path and query of the callback."""
        login = self.request("/auth/login?" + urllib.parse.urlencode({"return": return_path})).headers["Location"]
        assert login.startswith("http"), self.cookies
        callback = urllib.parse.urlsplit(request(login, "POST", f"user={self.user}").headers["Location"])
        return f"{callback.path}?{callback.query}"

    def finish(self, callback, node=-1):
        """Returns where the sign-in leads, or its error."""
        location = self.request(callback, node=node).headers["Location"]
        return urllib.parse.unquote_plus(self.cookies["portal-error"]) if location == "/sign-in-failed" else location

    def sign_in(self):
        assert self.finish(self.authorize()) == "/account"
        return self

    def try_action(self, action, plan_id, key_id="", headers=MARKER, overlap=0):
        """`overlap` is in seconds, below 128."""
        body = bytes([8, action, 18, len(plan_id), *plan_id.encode(), 26, len(key_id), *key_id.encode()])
        body += bytes([0xB0, 0x0E, overlap]) if overlap else b""
        return self.request("/api/actions", "POST", body, headers)

    def act(self, action, plan_id, key_id="", overlap=0):
        """Returns the ID and value of the key that the action creates or rotates."""
        response = self.try_action(action, plan_id, key_id, overlap=overlap)
        assert response.status == 200, response.body
        return [b"".join(decode(response.body)[number]).decode() for number in (1, 2)]

    def refusal(self, action, plan_id, key_id=""):
        response = self.try_action(action, plan_id, key_id)
        assert response.status == 403, response.body
        return response.json()["message"]

    def new_key(self, plan_id):
        self.act(SUBSCRIBE, plan_id)
        return self.act(CREATE_KEY, plan_id)

    def keys(self):
        """Returns {key ID: (status, requests of the last 30 days)}."""
        response = self.request("/api/account")
        assert response.status == 200, response.body
        keys = [decode(key) for subscription in decode(response.body)[2] for key in decode(subscription)[6]]
        return {key[1][0].decode(): (key[2][0].decode(), sum(sum(decode(day)[2]) for day in key[4])) for key in keys}


def run_cli(cluster, *arguments, stdin=None):
    """Runs a `sluice` command that may fail."""
    command = [SLUICE, "--control", cluster.ready["admin"][0], *arguments]
    return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=120, check=False)


def publish(cluster, api_id):
    """Deploys an API and publishes it in a new portal without sign-in. Returns the portal's name, its site and its OpenAPI file."""
    name = unique("docs").lower()
    site = Site(f"{name}.localhost", cluster.ready["gateway"])
    cluster.cli("api", "deploy", api_id, "--stage", "prod")
    cluster.cli("domain", "create", site.domain)
    cluster.cli("portal", "create", name, "--domain", site.domain)
    cluster.cli("portal", "publish", name, api_id, "prod", "--url", f"{cluster.gateway}/_aws/execute-api/{api_id}/prod")

    def download():
        response = site.request(f"/downloads/{api_id}/prod/openapi.json")
        assert response.status == 200
        return response.json()

    return name, site, eventually(download, timeout=120)


def import_api(cluster, file, *flags, backend="http://127.0.0.1:9"):
    name = unique("api")
    cluster.cli("api", "import", file, "--name", name, "--backend", backend, *flags)
    return cluster.cli("api", "get", name)["id"]


class Receiver(Backend):
    """Records webhooks, and responds with the server's `status`."""

    def do_POST(self):
        status = self.server.status
        self.server.received.append((status, self.headers, self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(status)
        self.end_headers()


@contextlib.contextmanager
def receive_webhooks(portal, directory):
    """Sets the portal's webhook. The server's `events(status, count)` waits for requests with that response, and verifies them."""
    key, file = b"0123456789abcdef01234567", directory / "signing.secret"
    file.write_bytes(b"whsec_" + base64.b64encode(key))

    def verified(status, count):
        events = {}
        for _, headers, body in [one for one in server.received if one[0] == status]:
            signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + body
            assert headers["webhook-signature"] == "v1," + base64.b64encode(hmac.digest(key, signed, "sha256")).decode()
            events[headers["webhook-id"]] = json.loads(body)
        assert len(events) == count
        return events

    with start_backend(Receiver) as server:
        server.status, server.received = 503, []
        server.events = lambda status, count: eventually(lambda: verified(status, count), timeout=120)
        portal.cli("portal", "set", portal.name, "--webhook", server.url, "--signing-secret-file", file)
        yield server
