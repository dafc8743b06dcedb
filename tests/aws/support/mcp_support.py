"""An OAuth authorization server, an API definition and clients for the tests of MCP servers."""

import asyncio
import contextlib
import itertools
import json
import ssl
import subprocess
import threading
import time
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx2
from harness import request
from joserfc import jwk, jws
from mcp import Client
from mcp.client.streamable_http import streamable_http_client

KEY = jwk.RSAKey.generate_key(2048)


def sign(issuer, scope):
    claims = {"iss": issuer, "aud": "shop", "sub": "ann", "exp": int(time.time()) + 600, "scope": scope}
    return jws.serialize_compact({"alg": "RS256", "kid": "1"}, json.dumps(claims), KEY)


class AuthorizationServer(BaseHTTPRequestHandler):
    """Serves metadata and keys, and grants every requested scope."""

    def do_GET(self):
        url = self.server.url
        metadata = {"issuer": url, "jwks_uri": f"{url}/keys", "token_endpoint": f"{url}/token", "authorization_endpoint": f"{url}/authorize"}
        keys = {"keys": [{**KEY.as_dict(private=False), "kid": "1"}]}
        self.respond(keys if self.path == "/keys" else {**metadata, "response_types_supported": ["code"]})

    def do_POST(self):
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        self.server.token_requests.append(form)
        self.respond({"access_token": sign(self.server.url, form.get("scope", "")), "token_type": "Bearer", "expires_in": 600})

    def respond(self, document):
        content = json.dumps(document).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def start_authorization_server(directory):
    """Yields a server with a `url`, a `certificate` file and the list `token_requests`."""
    command = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem -days 1 "
        "-subj /CN=issuer -addext subjectAltName=IP:127.0.0.1"
    )
    subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "cert.pem", directory / "key.pem")
    with ThreadingHTTPServer(("127.0.0.1", 0), AuthorizationServer) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        server.url, server.certificate, server.token_requests = f"https://127.0.0.1:{server.server_port}", directory / "cert.pem", []
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


def parameter(location, name, **members):
    return {"in": location, "name": name, "required": location == "path", "schema": {"type": "string"}, **members}


def pet_shop(name, authorizer_uri):
    """Returns a REST API with public methods, and methods that need a key, a Lambda authorizer or a signature."""
    key, identifier = {"security": [{"key": []}]}, parameter("path", "id")
    filters = [
        parameter("query", "limit", description="The most pets to return", schema={"type": "integer"}),
        *(parameter("header", name) for name in ("x-status", "X-Forwarded-For", "X-HTTP-Method-Override", "X-Staff-Token")),
    ]
    body = {"required": True, "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Pet"}}}}
    authorizer = {"type": "token", "authorizerUri": authorizer_uri}
    signed = {"type": "apiKey", "in": "header", "name": "Authorization", "x-amazon-apigateway-authtype": "awsSigv4"}
    return {
        "openapi": "3.0.1",
        "info": {"title": name, "version": "2.1", "description": "Sells pets."},
        "x-amazon-apigateway-request-validators": {"all": {"validateRequestBody": True}},
        "x-amazon-apigateway-request-validator": "all",
        "paths": {
            "/pets": {
                "get": {"operationId": "listPets", "summary": "List the pets", "parameters": filters},
                "post": {"operationId": "addPet", "requestBody": body, **key},
            },
            "/pets/{id}": {"get": {"operationId": "getPet", "parameters": [identifier], **key}},
            "/pets/export": {"get": {"operationId": "exportPets", "security": [{"iam": []}]}},
            "/reports/{id}": {"get": {"operationId": "getReport", "parameters": [identifier], "security": [{"staff": []}]}},
            "/salaries": {"get": {"operationId": "getSalaries", "security": [{"staff": []}]}},
        },
        "components": {
            "schemas": {"Pet": {"type": "object", "required": ["name"], "properties": {"name": {"type": "string"}}}},
            "securitySchemes": {
                "key": {"type": "apiKey", "in": "header", "name": "x-api-key"},
                "iam": signed,
                "staff": {**signed, "name": "X-Staff-Token", "x-amazon-apigateway-authtype": "custom", "x-amazon-apigateway-authorizer": authorizer},
            },
        },
    }


class Alternating(httpx2.AsyncHTTPTransport):
    """Sends the requests for the first data node to all data nodes in turn, as a load balancer would."""

    def __init__(self, gateways, **options):
        super().__init__(**options)
        ports = [httpx2.URL(gateway).port for gateway in gateways]
        self.first, self.ports = ports[0], itertools.cycle(ports)

    async def handle_async_request(self, sent):
        url = sent.url.copy_with(port=next(self.ports)) if sent.url.port == self.first else sent.url
        return await super().handle_async_request(httpx2.Request(sent.method, url, headers=sent.headers, content=await sent.aread()))


class Server:
    """The MCP server of a stage, on every data node of a cluster."""

    def __init__(self, cluster, api_id, stage):
        self.cluster, self.id, self.stage = cluster, api_id, stage
        prefix = "" if stage == "$default" else f"/{stage}"
        self.urls = [f"{gateway}/_aws/execute-api/{api_id}{prefix}/@mcp" for gateway in cluster.ready["gateway"]]

    def set(self, *settings):
        self.cluster.cli("stage", "set", self.id, self.stage, *settings)
        self.settle()

    def settle(self):
        """Waits until all data nodes have the earlier changes, because a deployment waits for them."""
        self.cluster.cli("api", "deploy", self.id, "--stage", "marker")

    def session(self, use, mode="auto", verify=True, **options):
        """Runs the coroutine function `use` with the official Python client."""

        async def run():
            async with (
                httpx2.AsyncClient(transport=Alternating(self.cluster.ready["gateway"], verify=verify), timeout=60, **options) as http,
                Client(streamable_http_client(self.urls[0], http_client=http), mode=mode) as client,
            ):
                return await use(client)

        return asyncio.run(run())

    def post(self, method, params=None, headers=None):
        message = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params or {}}
        return request(self.urls[0], "POST", json.dumps(message), {"Content-Type": "application/json", **(headers or {})})

    def tools(self, headers=None):
        response = self.post("tools/list", headers=headers)
        assert response.status == 200, response.body
        return [tool["name"] for tool in response.json()["result"]["tools"]]

    def call(self, name, arguments=None, headers=None):
        """Returns whether a call failed, and the texts of its result."""
        response = self.post("tools/call", {"name": name, "arguments": arguments or {}}, headers)
        assert response.status == 200, response.body
        result = response.json()["result"]
        return result["isError"], [block["text"] for block in result["content"]]
