"""A control node and data nodes that a test can stop, slow down and restart."""

import contextlib
import re
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from daemons import Node
from files_support import apply, rest_api
from harness import request
from ownership_support import MOCK
from secure_cluster import start_control_nodes


class Deployment:
    def __init__(self, nodes, stack):
        self.nodes, self.stack, self.cli, self.count = nodes, stack, nodes.cli, 0

    def data_node(self, *flags, follow=None):
        """Returns a data node that is not started yet."""
        self.count += 1
        flags = ("--follow", follow or self.nodes.admin_url, "--cores=1", "--drain-delay=0s", *flags)
        return Node(self.stack, self.nodes.directory / f"data-{self.count}", "data", *flags)

    def deploy(self, name, integration=MOCK, needs_key=False, team=None, parameters=None, **stage):
        document = rest_api(name, integration, **stage)
        document["spec"]["resources"]["/"]["methods"]["GET"] |= {"apiKeyRequired": needs_key, "requestParameters": parameters or {}}
        apply(self.nodes, document)
        if team:
            self.cli("team", "assign", team, f"api/{name}")
        return self.cli("api", "get", name)["id"]

    def keys(self, api, plan, names, *flags):
        """Creates a plan with these flags for the API's stage, and returns the values of its new keys."""
        self.cli("plan", "create", plan, *flags)
        self.cli("plan", "attach", plan, api, "prod")
        values = [self.cli("key", "create", name)["value"] for name in names]
        for name in names:
            self.cli("plan", "add-key", plan, name)
        return values

    def problems(self):
        """Returns the codes of the cluster's problems."""
        return set(re.findall(r'"code": ?"([^"]+)"', self.nodes.run("cluster", "problems").stdout))


@contextlib.contextmanager
def start_deployment(directory, *flags):
    with start_control_nodes(directory, "--plaintext", *flags) as nodes, contextlib.ExitStack() as stack:
        yield Deployment(nodes, stack)


def call(node, api, key=None, path="/"):
    headers = {"Host": f"{api}.execute-api.localhost"} | ({"x-api-key": key} if key else {})
    return request(f"{node.urls['http']}/prod{path}", headers=headers)


def metric(node, name):
    page = request(node.urls["operations"] + "/metrics").body.decode()
    return sum(float(value) for value in re.findall(rf"^{name}(?:{{.*}})? (\S+)$", page, re.MULTILINE))


@contextlib.contextmanager
def start_backend(handle):
    """Yields the URL of a server that passes each request's handler to `handle`."""

    class Server(ThreadingHTTPServer):
        request_queue_size = 1024

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            with contextlib.suppress(ConnectionError):
                handle(self)

        do_POST = do_PUT = do_DELETE = do_HEAD = do_GET

        def respond(self, body=b"", status=200, headers=()):
            self.send_response(status)
            for name, value in [("Content-Length", len(body)), *headers]:
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    with Server(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
