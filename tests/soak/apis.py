"""The three APIs, with their backend, function and credentials."""

import contextlib
import itertools
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from websocket_support import (
    ECHO,
    TWO_WAY,
    WHOAMI,
    function_uri,
    http_proxy,
    lambda_proxy,
)

STEADY_KEY = "steady-0123456789-0123456789"
CACHE_TTL = 10
# The backend that identifies a deployment is /version/NUMBER.
FIRST_VERSION = 0
HANDLER = """
def handler(event, context):
    return {"statusCode": 200, "body": event.get("body") or ""}
"""


class Backend(BaseHTTPRequestHandler):
    """Echoes the body, or the path if there is none. The header x-serial differs for each call."""

    protocol_version = "HTTP/1.1"
    wbufsize = -1
    disable_nagle_algorithm = True
    serials = itertools.count()

    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if not body or self.path.startswith("/version/"):
            body = self.path.encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Content-Type", "application/json")
        self.send_header("x-serial", str(next(self.serials)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = respond

    def handle(self):
        # A killed data node resets its connections.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, *_):
        pass


class BackendServer(ThreadingHTTPServer):
    request_queue_size = 128


def start_backend(stack):
    server = stack.enter_context(BackendServer(("127.0.0.1", 0), Backend))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stack.callback(server.shutdown)
    return f"http://127.0.0.1:{server.server_port}"


def stage(**settings):
    log_format = '{"id":"$context.requestId","status":"$context.status"}'
    return {"prod": {"deploy": True, "accessLogSettings": {"format": log_format}, **settings}}


def rest_api(backend):
    def resource(method, integration, **settings):
        return {"methods": {method: {"methodIntegration": {"httpMethod": method, **integration}, **settings}}}

    def proxy(path, **settings):
        return {"type": "HTTP_PROXY", "uri": backend + path, **settings}

    cached = proxy(
        "/cached/{id}",
        requestParameters={"integration.request.path.id": "method.request.path.id"},
        cacheKeyParameters=["method.request.path.id"],
    )
    template = {
        "type": "HTTP",
        "uri": f"{backend}/template",
        "requestTemplates": {"application/json": """{"wrapped": $input.json('$.text')}"""},
        "integrationResponses": {"200": {"statusCode": "200", "responseTemplates": {"application/json": "$input.path('$.wrapped')"}}},
    }
    resources = {
        "/proxy": resource("POST", proxy("/proxy")),
        "/keyed": resource("POST", proxy("/keyed"), apiKeyRequired=True),
        "/cached/{id}": resource("GET", cached, requestParameters={"method.request.path.id": True}),
        "/template": resource("POST", template, methodResponses={"200": {"statusCode": "200"}}),
        "/function": resource("POST", {"type": "AWS_PROXY", "uri": function_uri("echo")}),
        "/version": resource("GET", proxy(f"/version/{FIRST_VERSION}")),
    }
    caching = {"~1cached~1{id}/GET": {"cachingEnabled": True, "cacheTtlInSeconds": CACHE_TTL}}
    return {"resources": resources, "stages": stage(cacheClusterEnabled=True, methodSettings=caching)}


def http_api(backend):
    routes = {
        "POST /proxy": {"integration": {"integrationType": "HTTP_PROXY", "integrationUri": f"{backend}/proxy"}},
        "POST /function": lambda_proxy("echo"),
        "GET /version": {"integration": {"integrationType": "HTTP_PROXY", "integrationUri": f"{backend}/version/{FIRST_VERSION}"}},
    }
    return {"routes": routes, "stages": stage(defaultRouteSettings={"throttlingRateLimit": 5000, "throttlingBurstLimit": 5000})}


def websocket_api(backend):
    routes = {
        "$connect": http_proxy(f"{backend}/connect"),
        "$disconnect": http_proxy(f"{backend}/disconnect"),
        "$default": ECHO,
        "whoami": WHOAMI,
        "proxy": http_proxy(f"{backend}/proxy", **TWO_WAY),
        "function": lambda_proxy("echo", **TWO_WAY),
        "version": http_proxy(f"{backend}/version/{FIRST_VERSION}", **TWO_WAY),
    }
    return {"routeSelectionExpression": "$request.body.action", "routes": routes, "stages": stage()}


class Apis:
    """Creates the configuration, and returns when all data nodes serve it."""

    def __init__(self, cluster):
        self.backend = start_backend(cluster.stack)
        code = cluster.directory / "function"
        code.mkdir()
        (code / "app.py").write_text(HANDLER)
        plan = {
            "throttle": {"rateLimit": 5000, "burstLimit": 5000},
            "quota": {"limit": 100_000_000, "period": "MONTH"},
            "apiStages": [{"api": "rest", "stage": "prod"}],
            "keys": ["steady"],
        }
        documents = [
            ("Function", "echo", {"code": {"path": str(code)}, "runtime": "python3.12", "handler": "app.handler", "timeout": 10}),
            ("RestApi", "rest", rest_api(self.backend)),
            ("HttpApi", "http", http_api(self.backend)),
            ("WebSocketApi", "websocket", websocket_api(self.backend)),
            ("ApiKey", "steady", {"value": STEADY_KEY}),
            ("UsagePlan", "plan", plan),
        ]
        text = "\n---\n".join(json.dumps({"kind": kind, "name": name, "spec": spec}) for kind, name, spec in documents)
        cluster.cli("apply", "-f", "-", text=text)
        self.ids = {name: cluster.cli("api", "get", name)["id"] for name in ("rest", "http", "websocket")}
        self.plan_id = cluster.cli("plan", "get", "plan")["id"]

        statement = {"Effect": "Allow", "Action": "execute-api:ManageConnections", "Resource": "*"}
        policy = cluster.directory / "policy.json"
        policy.write_text(json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
        cluster.cli("iam", "policy", "create", "soak", "--file", str(policy))
        cluster.cli("iam", "user", "create", "soak", "--policy", "soak")
        self.access_key = cluster.cli("iam", "grant", "create", "--user", "soak", "--role", "admin")
        # Unlike `apply`, this command waits for the data nodes.
        cluster.cli("api", "deploy", "rest", "--stage", "prod")

    def host(self, api):
        return f"{self.ids[api]}.execute-api.localhost"
