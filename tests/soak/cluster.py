"""Three control nodes and several data nodes, with TLS and persistent directories."""

import contextlib
import json
import ssl
import subprocess
import threading
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException, HTTPSConnection

from daemons import Node, free_address
from harness import SLUICE, Response, eventually

TIMEOUT = 15
CONNECTION_ERRORS = (OSError, HTTPException)


@dataclass(eq=False)
class Process:
    """One run of a node, from the time it became ready."""

    node: "SoakNode"
    pid: int
    is_killed: bool = False
    has_exited: threading.Event = field(default_factory=threading.Event)


def send(connection, method, path, body=None, headers=None):
    connection.request(method, path, body, headers or {})
    response = connection.getresponse()
    return Response(response.status, response.headers, response.read())


class SoakNode(Node):
    def __init__(self, stack, directory, role, *flags, addresses):
        super().__init__(stack, directory, role, *flags, addresses=addresses)
        self.name, self.role = directory.name, role
        self.tls = None
        self.current = None

    def connect(self, listener, tls):
        if tls:
            return HTTPSConnection(self.addresses[listener], timeout=TIMEOUT, context=self.tls)
        return HTTPConnection(self.addresses[listener], timeout=TIMEOUT)

    def wait_until_ready(self):
        """Waits as a load balancer would. From then on, every error of the node is a failure."""

        def is_ready():
            if self.process.poll() is not None:
                raise RuntimeError(f"{self.name} exited with status {self.process.returncode}")
            if self.role == "control":
                # A rotation replaces this file.
                self.tls = ssl.create_default_context(cafile=self.directory / "identity/ca.pem")
            connection = self.connect("http", tls=True) if self.role == "control" else self.connect("operations", tls=False)
            try:
                with contextlib.closing(connection):
                    assert send(connection, "GET", "/readyz").status == 200, f"{self.name} is not ready"
            except CONNECTION_ERRORS as error:
                raise AssertionError(f"{self.name} does not respond") from error

        eventually(is_ready, timeout=60)
        self.current = Process(self, self.process.pid)
        return self

    def kill(self):
        self.current.is_killed = True
        super().kill()
        self.current.has_exited.set()


def running(nodes):
    return [process for process in (node.current for node in nodes) if not process.is_killed]


class Cluster:
    """The first node of each role is never killed."""

    def __init__(self, stack, directory, data_nodes, storage_memory):
        self.stack, self.directory = stack, directory
        self.ca_file = directory / "control-0/identity/ca.pem"
        self._memory_flags = [] if storage_memory == "default" else [f"--storage-memory={storage_memory}"]
        self.control, self.data = [], []
        for _ in range(3):
            self._add_control_node()
        self._certificate, self._key = directory / "gateway.pem", directory / "gateway.key"
        command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=soak"]
        command += ["-addext", "subjectAltName=DNS:*.execute-api.localhost", "-out", self._certificate, "-keyout", self._key]
        subprocess.run(command, capture_output=True, check=True)
        for _ in range(data_nodes):
            self._add_data_node()

        def has_three_voters():
            assert sorted(member["state"] for member in self.cli("cluster", "status")["members"]) == ["leader", "voter", "voter"]

        eventually(has_three_voters)

    def _create_node(self, name, role, listeners, *flags):
        addresses = {listener: free_address() for listener in listeners}
        return SoakNode(self.stack, self.directory / name, role, *flags, addresses=addresses)

    def _join_flags(self, node):
        token = self.directory / f"{node.name}.token"
        token.write_text(self.cli("cluster", "token", "create", "--role", node.role)["token"])
        return "--join", f"https://{self.control[0].addresses['admin']}", "--join-token-file", token

    def _add_control_node(self):
        # Frequent snapshots make nodes restart from a snapshot and a log, as in a cluster that has run for long.
        # The smallest telemetry store has the smallest write buffers, which therefore fill during the warm-up.
        flags = ("--raft-snapshot-interval=1m", "--telemetry-bytes=64MiB", *self._memory_flags)
        node = self._create_node(f"control-{len(self.control)}", "control", ("admin", "peer", "http"), *flags)
        node.start(*(self._join_flags(node) if self.control else ["--bootstrap"]))

        def has_ca():
            assert "control node listening" in node.directory.with_suffix(".log").read_text(), f"{node.name} did not start"

        eventually(has_ca)
        self.control.append(node.wait_until_ready())

    def _add_data_node(self):
        name = f"data-{len(self.data)}"
        flags = ["--cores=2", "--drain-delay=0s", "--limits-functions=8", f"--access-log-file={self.directory / name}.access"]
        flags += [f"--tls-certificates={self._certificate}", f"--tls-keys={self._key}"]
        node = self._create_node(name, "data", ("http", "https", "peer", "operations"), *flags)
        node.tls = ssl.create_default_context(cafile=self._certificate)
        # Clients connect to an address and name the API in the Host header.
        node.tls.check_hostname = False
        self.data.append(node.start(*self._join_flags(node)).wait_until_ready())

    def cli(self, *arguments, node=None, text=None):
        """Runs a `sluice` command against one control node and returns its JSON output."""
        return json.loads(self.cli_text("-o", "json", *arguments, node=node, text=text) or "null")

    def cli_text(self, *arguments, node=None, text=None):
        command = [SLUICE, "--control", f"https://{(node or self.control[0]).addresses['admin']}", "--ca-file", self.ca_file]
        command += ["--token-file", self.directory / "control-0/operator.token", *arguments]
        done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=120, check=False)
        if done.returncode != 0:
            raise ConnectionError(f"`sluice {' '.join(map(str, arguments))}` exited with status {done.returncode}: {done.stderr}")
        return done.stdout

    def leader(self):
        def find():
            leaders = [member["peerAddress"] for member in self.cli("cluster", "status")["members"] if member["state"] == "leader"]
            assert leaders, "the cluster has no leader"
            return next(node for node in self.control if node.addresses["peer"] in leaders)

        return eventually(find, TIMEOUT)
