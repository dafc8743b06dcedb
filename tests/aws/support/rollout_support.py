"""A stage with steady traffic, whose variable `v` selects a healthy or a failing backend path, and a webhook receiver."""

import base64
import contextlib
import hashlib
import hmac
import json
import threading
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness import eventually

KEY = b"rollout-test-key-0123456789"
SECRET = "whsec_" + base64.b64encode(KEY).decode()
# Tests share two cores, so latency must not decide.
QUICK = ("--step", "10s", "--min-requests", "20", "--latency-margin-ms", "5000")


@contextlib.contextmanager
def start_server():
    """Responds to GET /bad with 500, to GET /cut with half a body, and to other paths with the path.

    Appends each correctly signed POST to `events`.
    """

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.respond(500 if self.path == "/bad" else 200, self.path.encode())

        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            signed = f"{self.headers['webhook-id']}.{self.headers['webhook-timestamp']}.".encode() + body
            if self.headers["webhook-signature"] == "v1," + base64.b64encode(hmac.digest(KEY, signed, hashlib.sha256)).decode():
                server.events.append(json.loads(body))
            self.respond(200, b"")

        def respond(self, status, body):
            self.send_response(status)
            self.send_header("Content-Length", str(len(body) * (2 if self.path == "/cut" else 1)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.events, server.url = [], f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


def deploy_api(cli, directory, name, server):
    """Deploys an API to `prod` with v=old and a webhook, and returns its ID."""
    integration = {"type": "http_proxy", "httpMethod": "GET", "uri": server.url + "/${stageVariables.v}"}
    paths = {"/pets": {"get": {"responses": {"200": {"description": "ok"}}, "x-amazon-apigateway-integration": integration}}}
    path = directory / f"{name}.json"
    path.write_text(json.dumps({"openapi": "3.0.1", "info": {"title": name, "version": "1"}, "paths": paths}))
    cli("api", "import", path)
    api_id = cli("api", "deploy", name, "--stage", "prod", "--variable", "v=old")["apiId"]
    cli("stage", "set", api_id, "prod", f"rolloutWebhook/url={server.url}/hook", f"rolloutWebhook/signingSecret={SECRET}")
    return api_id


@contextlib.contextmanager
def traffic(send):
    """Calls `send` up to 50 times per second."""
    stopped = threading.Event()

    def run():
        while not stopped.wait(0.02):
            with contextlib.suppress(OSError, HTTPException):
                send()

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


def wait_for_state(cli, api_id, state, timeout=60):
    """Returns the stage once its rollout has this state."""

    def check():
        stage = cli("stage", "get", api_id, "prod")
        assert stage["rollout"]["state"] == state, stage["rollout"]
        return stage

    return eventually(check, timeout)


def wait_for_event(server, api_id):
    def check():
        events = [event for event in server.events if event["data"]["apiId"] == api_id]
        assert events
        return events[0]

    return eventually(check)
