"""A scriptable backend and CLI helpers for the tests of aggregates and of VPC link targets."""

import contextlib
import json
import subprocess
import threading
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness import SLUICE


class Scripted(BaseHTTPRequestHandler):
    """Responds with the request as JSON. Query parameters change that:

    `status` and `body` set the response, `meet=NAME` waits at the server's barrier of that name, and `hang` never responds.
    """

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        server, query = self.server, dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query, keep_blank_values=True))
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        headers = {name.lower(): value for name, value in self.headers.items()}
        seen = {"method": self.command, "path": self.path, "headers": headers, "body": body}
        seen["host"], seen["port"] = server.server_address
        with server.lock:
            server.requests.append(seen)
            server.in_flight += 1
            server.most_in_flight = max(server.most_in_flight, server.in_flight)
        if "meet" in query:
            server.barriers[query["meet"]].wait(20)
        if "hang" in query:
            with contextlib.suppress(OSError):
                self.rfile.read(1)
            server.abandoned.append(self.path)
            self.close_connection = True
        with server.lock:
            server.in_flight -= 1
        if "hang" not in query:
            status = server.health if self.path == "/health" else int(query.get("status", 200))
            self.respond(status, query.get("body", json.dumps(seen)).encode())

    do_POST = do_GET

    def respond(self, status, content):
        head = f"HTTP/1.1 {status} X\r\nContent-Length: {len(content)}\r\nETag: v7\r\n\r\n"
        self.wfile.write(head.encode() + content)

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def scripted_backend(host="127.0.0.1", port=0):
    """Serves `Scripted` on loopback. The server records its `requests` and the paths of `abandoned` ones."""
    with ThreadingHTTPServer((host, port), Scripted) as server:
        server.requests, server.abandoned, server.barriers, server.lock = [], [], {}, threading.Lock()
        server.in_flight, server.most_in_flight, server.health = 0, 0, 200
        server.address = f"{host}:{server.server_port}"
        server.url = lambda path="/", **query: f"http://{server.address}{path}" + (f"?{urllib.parse.urlencode(query)}" if query else "")
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


def run(cluster, *arguments, stdin=None):
    """Runs a `sluice` command with text output, whatever its exit status."""
    command = [SLUICE, "--control", cluster.ready["admin"][0], *arguments]
    return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=120, check=False)


def apply(cluster, kind, name, spec):
    return run(cluster, "apply", "-f", "-", stdin=json.dumps({"kind": kind, "name": name, "spec": spec}))
