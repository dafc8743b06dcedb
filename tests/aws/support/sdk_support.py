"""An API with every kind of parameter, body and credential, and the commands that build its SDKs."""

import contextlib
import importlib.util
import json
import os
import shutil
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from browser_support import require_node

CLIENTS = Path(__file__).with_name("sdk_clients")
LANGUAGES = ["javascript", "python", "java", "ruby"]
# Part of every value that an SDK must not contain.
PRIVATE = "do-not-publish"
# Text that ends a literal or comment, or is evaluated, in some language or template.
AWKWARD = (
    "\"\"\" ''' \" */ /* \\u002a\\u002f \\u000a \\user \\N{x} #{raise} #$0 ${x} `x` {{ x }} {% x %} <script>alert(1)</script> é😀\u2028\u202e\0\r"
    "\n=end\n__END__\n@deprecated\ntype: int\ncoding: utf-7\n/ \\"
)
AWKWARD_NAMES = ["class", "Class", "self", "hash", "to_h", "raise", "constructor", "__proto__", "a-b", "a_b", "aB", "+1", "-1", "名前", "", AWKWARD]
AUTHORIZER = """exports.handler = async (event) => {
  const token = event.authorizationToken ?? `${event.headers['x-tenant']} ${event.queryStringParameters.sig}`
  if (token !== 'Bearer letmein' && token !== 'acme a&b') throw new Error('Unauthorized')
  const Statement = [{ Effect: 'Allow', Action: 'execute-api:Invoke', Resource: event.methodArn }]
  return { principalId: 'user', policyDocument: { Version: '2012-10-17', Statement } }
}"""


class Backend(BaseHTTPRequestHandler):
    """Responds to `/mirror` with the request body, and otherwise with a description of the request."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        content = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if not self.path.startswith("/mirror"):
            headers = {name.lower(): value for name, value in self.headers.items()}
            content = json.dumps({"method": self.command, "path": self.path, "headers": headers, "body": content.decode()}).encode()
        self.send_response(int(self.headers.get("x-status", 200)))
        self.send_header("Location", "/elsewhere")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    do_POST = do_PUT = do_PATCH = do_DELETE = do_GET

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def start_backend():
    with ThreadingHTTPServer(("127.0.0.1", 0), Backend) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def reference(name):
    return {"$ref": f"#/components/schemas/{name}"}


def content(name, media_type="application/json"):
    return {"description": AWKWARD, "content": {media_type: {"schema": reference(name)}}}


def schemas():
    text = {"type": "string"}
    pet = {"name": text, "kind": {"type": "string", "enum": ["cat", "dog"]}, "weight": {"type": "number"}, "parent": reference("Pet")}
    pet |= {"toys": {"type": "array", "items": {"type": "object", "properties": {"label": text}}}, "awkward": reference("Awkward")}
    pet |= {"friends": {"type": "object", "additionalProperties": reference("Pet")}, "either": {"oneOf": [reference("Entity"), text]}}
    awkward = {name: {"type": "string", "description": AWKWARD, "default": AWKWARD, "enum": [AWKWARD, "x"]} for name in AWKWARD_NAMES}
    reserved = ["String", "List", "Client", "Error", "Response", "Class", "None", "pet", "1st", "Hash", "Record", "Date"]
    awkward |= {f"ref{name}": reference(name) for name in [*reserved, "Tree"]}
    echo = {"method": text, "path": text, "body": text, "headers": {"type": "object", "additionalProperties": text}}
    return {
        "Entity": {"type": "object", "properties": {"id": {"type": "integer"}}},
        "Pet": {"allOf": [reference("Entity"), {"type": "object", "required": ["name"], "properties": pet}], "x-table": PRIVATE},
        "Echo": {"type": "object", "required": list(echo), "properties": echo},
        "Awkward": {"type": "object", "description": AWKWARD, "properties": awkward},
        "Tree": {"type": "array", "items": reference("Tree")},
        "Blob": {"type": "string", "format": "binary"},
        "Unused": {"type": "object", "description": PRIVATE},
    } | {name: {"type": "object", "properties": {"value": text}} for name in reserved}


def pet_store(backend_url, authorizer_uri):
    def operation(name, target, security, *parameters, result="Echo", **fields):
        mapped = {f"integration.request.path.{one['name']}": f"method.request.path.{one['name']}" for one in parameters if one["in"] == "path"}
        mapped["integration.request.header.X-Secret"] = f"'{PRIVATE}'"
        integration = {"type": "http_proxy", "httpMethod": "ANY", "uri": backend_url + target, "requestParameters": mapped}
        responses = {"200": content(result), "404": content("Echo")} if result else {}
        settings = {"security": [{scheme: []} for scheme in security.split()], "x-amazon-apigateway-integration": integration}
        return {"operationId": name, "summary": AWKWARD, "parameters": list(parameters), "responses": responses} | settings | fields

    def parameter(name, location):
        return {"name": name, "in": location, "required": location == "path", "description": AWKWARD, "schema": {"type": "string"}}

    def authorizer(name, **settings):
        settings |= {"authorizerUri": authorizer_uri, "authorizerResultTtlInSeconds": 0}
        return {"type": "apiKey", "name": name, "in": "header", "x-amazon-apigateway-authtype": "custom", "x-amazon-apigateway-authorizer": settings}

    pet_id, body = parameter("id", "path"), {"required": True, **content("Pet")}
    awkward = [parameter(name, "query") for name in ("class", "self", "body", "config", "extra_query", "a-b", "a_b", "constructor", "1")]
    paths = {
        "/pets": {"post": operation("addPet", "/mirror", "key", result="Pet", requestBody=body)},
        "/pets/{id}": {
            "get": operation("getPet", "/pets/{id}", "key", pet_id, parameter("tag", "query"), parameter("X-Status", "header")),
            "patch": operation("updatePet", "/pets/{id}", "token", pet_id, requestBody=body),
            "post": operation("feedPet", "/pets/{id}", "token", pet_id),
        },
        "/photo": {"put": operation("putPhoto", "/mirror", "iam", result=None, requestBody={"required": True, **content("Blob", "image/png")})},
        "/files/{key+}": {"x-amazon-apigateway-any-method": operation("file", "/files/{key}", "iam key", parameter("key", "path"))},
        "/tenant": {"get": operation("getTenant", "/tenant", "tenant")},
        "/open": {"get": operation("ping", "/open", "")},
    }
    names = ["class", "then", "list", "toString", "initialize", "Class", "名前", AWKWARD]
    paths |= {f"/awkward{index}": {"get": operation(name, "/", "", *awkward, result="Awkward")} for index, name in enumerate(names)}
    schemes = {
        "key": {"type": "apiKey", "name": "x-api-key", "in": "header"},
        "iam": {"type": "apiKey", "name": "Authorization", "in": "header", "x-amazon-apigateway-authtype": "awsSigv4"},
        "token": authorizer("Authorization", type="token"),
        "tenant": authorizer("Unused", type="request", identitySource="method.request.header.x-tenant,method.request.querystring.sig"),
    }
    return {
        "openapi": "3.0.1",
        "info": {"title": 'Pets "*/\\', "version": "1.2", "description": AWKWARD},
        "paths": paths,
        "components": {"schemas": schemas(), "securitySchemes": schemes},
        "x-amazon-apigateway-binary-media-types": ["image/png"],
    }


def run(directory, *command, **environment):
    if not shutil.which(command[0]):
        pytest.skip(f"{command[0]} is not installed; tests/run.sh --full installs it")
    done = subprocess.run(command, cwd=directory, env=os.environ | environment, capture_output=True, text=True, timeout=500, check=False)
    assert done.returncode == 0, (done.stdout + done.stderr)[-4000:]
    return done.stdout


def build(language, directory):
    """Compiles or type-checks every source file below `directory`, with warnings as errors."""

    def files(pattern):
        return [str(path.relative_to(directory)) for path in directory.rglob(pattern)]

    if language == "javascript":
        require_node("typescript")
        run(directory, "node", "index.js")
        compiler = run(directory, "node", "-p", "require.resolve('typescript/bin/tsc')").strip()
        run(directory, "node", compiler, "--strict", "--noEmit", "--skipDefaultLibCheck", "--module", "nodenext", *files("*.*ts"))
    elif language == "python":
        if not importlib.util.find_spec("mypy"):
            pytest.skip("mypy is not installed; tests/run.sh --full installs it")
        run(directory, sys.executable, "-m", "mypy", "--strict", "--no-site-packages", ".")
        run(directory, sys.executable, "-W", "error", "-c", f"import {next(directory.glob('*/py.typed')).parent.name}")
    elif language == "java":
        (directory / "sources").write_text("\n".join(files("*.java")))
        options = ["-J-XX:TieredStopAtLevel=1", "--release", "8", "-encoding", "ascii", "-Xlint:all,-options", "-Werror"]
        run(directory, "javac", *options, "-d", "classes", "@sources")
    else:
        script = "def Warning.warn(message, **) = raise(message); require ARGV[0]; Gem::Specification.load(ARGV[1]) or abort"
        run(directory, "ruby", "-w", "-e", script, next(directory.glob("lib/*.rb")), *files("*.gemspec"))


def run_client(language, directory, settings):
    """Builds the SDK together with its program from sdk_clients, and runs the program."""
    program, command = {
        "javascript": ("client.mjs", ["node", "client.mjs"]),
        "python": ("client.py", [sys.executable, "client.py"]),
        "java": ("Main.java", ["java", "-XX:TieredStopAtLevel=1", "-cp", "classes", "Main"]),
        "ruby": ("client.rb", ["ruby", "-Ilib", "client.rb"]),
    }[language]
    for name in [program, "types.mts"] if language == "javascript" else [program]:
        shutil.copy(CLIENTS / name, directory)
    build(language, directory)
    run(directory, *command, SETTINGS=json.dumps(settings | {"awkward": AWKWARD}))
