"""An MCP tool call reaches the backend as the client wrote it, and its result is decoded."""

import gzip
import json
import threading
import zlib
from http.server import ThreadingHTTPServer

import pytest
from harness import request
from http_api_support import Echo
from lambda_support import unique

support = pytest.importorskip("mcp_support")

CURRENT = "2026-07-28"
META = {"io.modelcontextprotocol/protocolVersion": CURRENT, "io.modelcontextprotocol/clientCapabilities": {}}
ENCODED = {
    "gzip": ("gzip", gzip.compress(b'{"a": 1}')),
    "both": ("deflate, gzip", gzip.compress(zlib.compress(b'{"a": 1}'))),
    "large": ("gzip", gzip.compress(b"a" * 10_000_000)),
    "br": ("br", b"\x0b\x00"),
}


class Backend(Echo):
    def do_GET(self):
        if not self.path.startswith("/encoded/"):
            super().do_GET()
            return
        coding, content = ENCODED[self.path.removeprefix("/encoded/")]
        self.send_response(200)
        for name, value in {"Content-Type": "application/json", "Content-Encoding": coding, "Content-Length": len(content)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)


@pytest.fixture(scope="module")
def server(cluster, tmp_path_factory):
    note = {
        "type": "object",
        "required": ["id", "title"],
        "properties": {"id": {"type": "integer", "readOnly": True}, "title": {"type": "string", "pattern": r"^[\w-.]+$"}},
        "dependencies": {"due": ["zone"]},
    }
    paging = support.parameter("query", "paging", schema={"type": "object", "properties": {"page": {"type": "integer"}, "size": {"type": "integer"}}})
    paths = {
        "/notes": {"post": {"operationId": "add", "requestBody": {"content": {"application/json": {"schema": note}}}}},
        "/notes/{id}": {"get": {"operationId": "get", "parameters": [support.parameter("path", "id", schema={"type": "integer"}), paging]}},
        "/encoded/{name}": {"get": {"operationId": "encoded", "parameters": [support.parameter("path", "name")]}},
        "/secret": {"get": {"operationId": "secret", "security": [{"key": []}]}},
    }
    components = {"securitySchemes": {"key": {"type": "apiKey", "in": "header", "name": "x-api-key"}}}
    name, file = unique("notes"), tmp_path_factory.mktemp("mcp") / "notes.json"
    file.write_text(json.dumps({"openapi": "3.0.1", "info": {"title": name, "version": "3"}, "paths": paths, "components": components}))
    with ThreadingHTTPServer(("127.0.0.1", 0), Backend) as backend:
        backend.count = 0
        threading.Thread(target=backend.serve_forever, args=(0.01,), daemon=True).start()
        cluster.cli("api", "import", str(file), "--backend", f"http://127.0.0.1:{backend.server_port}")
        found = support.Server(cluster, cluster.cli("api", "deploy", name, "--stage", "prod")["apiId"], "prod")
        found.title = name
        found.set("mcp/enabled=true", "mcp/methods=*")
        yield found
        backend.shutdown()


def test_numbers_and_objects_arrive_as_declared(server):
    body = '{"big":12345678901234567890123,"x":[920.0864349327219,1.10]}'
    message = '{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "add", "arguments": {"body": BODY}}}'
    result = request(server.urls[0], "POST", message.replace("BODY", body)).json()["result"]
    assert json.loads(result["content"][0]["text"])["body"] == body
    _, texts = server.call("get", {"id": 42.0, "paging": {"page": 3, "size": 5.0}})
    assert json.loads(texts[0])["path"] == "/notes/42?page=3&size=5"


def test_the_input_schema_is_converted(server):
    tool = server.post("tools/list").json()["result"]["tools"][0]
    body = tool["inputSchema"]["properties"]["body"]
    assert (body["required"], body["dependentRequired"]) == (["title"], {"due": ["zone"]})
    assert body["properties"]["title"]["pattern"] == r"^[\--\.0-9A-Z_a-z]+$"


def test_a_compressed_response_is_decoded_within_the_limit(server):
    results = {name: server.call("encoded", {"name": name})[1] for name in ENCODED}
    assert results["gzip"] == results["both"] == ['{"a": 1}']
    assert results["large"] == ["a" * 262144, "The response is incomplete: it exceeds the limit of 262144 bytes."]
    assert results["br"] == ["The application/json body is omitted: its encoding `br` cannot be decoded."]


def test_every_result_of_the_current_revision_names_the_server(server):
    def post(method, **params):
        headers = {"MCP-Protocol-Version": CURRENT, "Mcp-Method": method, "Mcp-Name": params.get("name", "-")}
        return server.post(method, {**params, "_meta": META}, headers)

    responses = [post("tools/list"), post("tools/call", name="add"), post("tools/call", name="get"), post("tools/call", name="secret")]
    names = [response.json()["result"]["_meta"]["io.modelcontextprotocol/serverInfo"]["name"] for response in responses]
    assert names == [server.title] * 3 + ["sluice"]
    rejected = post("initialize")
    assert (rejected.status, rejected.json()["error"]["code"]) == (404, -32601)
