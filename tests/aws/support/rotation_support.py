"""A cluster with TLS whose nodes can be restarted, and APIs that send stored secrets to a backend."""

import contextlib
import json
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from daemons import Node
from files_support import apply, document, rest_api
from harness import SLUICE, eventually, request
from secure_cluster import ControlNodes


class Backend(BaseHTTPRequestHandler):
    """Responds with the secret that it has received."""

    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(self.headers.get("X-Token", "").encode())

    def log_message(self, *_):
        pass


class RestartableCluster(ControlNodes):
    """The CLI calls all control nodes, and has its own copy of the CA file."""

    def __init__(self, stack, directory, *flags, control=1, data=1):
        super().__init__(directory, stack, tls=True)
        directory.mkdir(exist_ok=True)
        self.control, self.data, self.api_ids = [], [], {}
        for _ in range(control):
            self.add_control_node(*flags)
        self.ca_file = shutil.copy(self.ca_file, directory / "ca.pem")
        for _ in range(data):
            self.add_data_node()
        self.leader()
        backend = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Backend))
        threading.Thread(target=backend.serve_forever, args=[0.05], daemon=True).start()
        stack.callback(backend.shutdown)
        self.backend = f"http://127.0.0.1:{backend.server_port}"

    def join_flags(self, role):
        token = self.cli("cluster", "token", "create", "--role", role)
        path = self.directory / f"{token['id']}.token"
        path.write_text(token["token"])
        return "--join", self.admin_url, "--join-token-file", path

    def add_control_node(self, *flags):
        node = Node(self._stack, self.directory / f"control-{len(self.control)}", "control", *flags)
        wait_for_log(node.start(*(self.join_flags("control") if self.control else ["--bootstrap"])), "control node listening")
        self.control.append(node)
        self._peers.append(node.addresses["peer"])
        self._admin_urls.append(f"https://{node.addresses['admin']}")
        self.endpoints.append(f"https://{node.addresses['http']}")

    def add_data_node(self):
        node = Node(self._stack, self.directory / f"data-{len(self.data)}", "data", "--cores=1", "--limits-functions=2")
        self.data.append(node.start(*self.join_flags("data")).wait_until_ready())

    def run(self, *arguments, operator=None, ca_file=None):
        command = [SLUICE, "--control", ",".join(self._admin_urls), "-o", "json", "--ca-file", ca_file or self.ca_file]
        if "--cert-file" not in arguments:
            command += ["--token-file", operator or self.directory / "control-0/operator.token"]
        return subprocess.run([*command, *arguments], capture_output=True, text=True, timeout=180, check=False)

    def apis(self, secret):
        """Returns a REST API and an HTTP API that send `secret` to the backend."""
        rest = {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": self.backend}
        rest["requestParameters"] = {"integration.request.header.X-Token": f"'{secret}'"}
        http = {"integrationType": "HTTP_PROXY", "integrationUri": self.backend, "requestParameters": {"overwrite:header.X-Token": secret}}
        return rest_api("rest", rest), document("HttpApi", "http", routes={"GET /": {"integration": http}}, stages={"prod": {"autoDeploy": True}})

    def deploy(self, secret, nodes=None):
        apply(self, *self.apis(secret))
        self.api_ids = {name: self.cli("api", "get", name)["id"] for name in ("rest", "http")}
        eventually(lambda: self.assert_serves(secret, nodes))

    def assert_serves(self, secret, nodes=None, apis=("rest", "http")):
        for node in nodes or self.data:
            for api in apis:
                response = request(f"{node.urls['http']}/prod/", headers={"Host": f"{self.api_ids[api]}.execute-api.localhost"})
                assert (response.status, response.body.decode()) == (200, secret), f"{api} API on {node.directory.name}"


def wait_for_log(node, text):
    def is_logged():
        assert text in node.directory.with_suffix(".log").read_text()

    eventually(is_logged, timeout=60)


def node_id(data_node):
    return json.loads((data_node.directory / "identity.json").read_text())["node_id"]


@contextlib.contextmanager
def repeating(check):
    """Calls `check` continuously during the block, and raises its first error afterwards."""
    stop = threading.Event()

    def repeat():
        check()
        while not stop.wait(0.02):
            check()

    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(repeat)
        try:
            yield
        finally:
            stop.set()
        result.result()
