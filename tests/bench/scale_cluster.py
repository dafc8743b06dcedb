"""A cluster of separate processes on loopback, and a small gRPC client for timing changes. Used by scale.py."""

import itertools
import json
import os
import socket
import subprocess
import time
from http.client import HTTPConnection, HTTPException
from pathlib import Path

import grpc

TIMEOUT_S = 170


def encode(*fields):
    """Encodes (field number, value) pairs as a protobuf message."""

    def varint(number):
        return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)

    def field(number, value):
        if isinstance(value, int):
            return varint(number << 3) + varint(value)
        data = value.encode() if isinstance(value, str) else value
        return varint(number << 3 | 2) + varint(len(data)) + data

    return b"".join(itertools.starmap(field, fields))


def decode(data):
    """Yields the (field number, value) pairs of a protobuf message that has only integers, strings and messages."""
    stream = iter(data)

    def varint(byte):
        return byte if byte < 128 else byte & 127 | varint(next(stream)) << 7

    for byte in stream:
        number, wire_type = divmod(varint(byte), 8)
        value = varint(next(stream))
        yield number, value if wire_type == 0 else bytes(itertools.islice(stream, value))


def free_address():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


def status(address, path, headers=None):
    """Returns the status of a GET request, or None if the server does not respond."""
    connection = HTTPConnection(address, timeout=10)
    try:
        connection.request("GET", path, headers=headers or {})
        return connection.getresponse().status
    except (OSError, HTTPException):
        return None
    finally:
        connection.close()


def wait_until(condition):
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.005)


class Node:
    """One daemon. `listeners` are the suffixes of its --listen flags."""

    def __init__(self, program, directory, listeners, flags):
        self.directory = directory
        self.addresses = {name: free_address() for name in listeners}
        listen = [f"--listen-{name}={address}" for name, address in self.addresses.items()]
        self.command = [program, "--data-dir", directory, *listen, *flags]
        self.process = None

    def start(self, *flags):
        with open(f"{self.directory}.log", "a") as log:
            self.process = subprocess.Popen([*self.command, *flags], stdout=log, stderr=log)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def is_ready(self):
        assert self.process.poll() is None, Path(f"{self.directory}.log").read_text()[-2000:]
        return status(self.addresses.get("operations", self.addresses["http"]), "/readyz") == 200

    def proc_value(self, file, name):
        lines = Path(f"/proc/{self.process.pid}/{file}").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith(f"{name}:"))

    def memory(self):
        return self.proc_value("status", "RssAnon") * 1024

    def peak_memory(self):
        return self.proc_value("status", "VmHWM") * 1024

    def written(self):
        return self.proc_value("io", "write_bytes")

    def cpu_seconds(self):
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def disk(self, pattern="**/*"):
        """Returns the bytes of the node's files. Checkpoints are hard links, which count once."""
        sizes = {}
        for path in self.directory.glob(pattern):
            try:
                sizes[path.stat().st_ino] = path.stat().st_size
            except FileNotFoundError:
                continue
        return sum(sizes.values())


class Cluster:
    """Control nodes and data nodes. The first control node is the leader."""

    def __init__(self, stack, sluice, directory):
        self.stack, self.sluice, self.directory = stack, sluice, directory
        self.control, self.data = [], []
        self.add_control("--bootstrap", "--plaintext")
        self.channel = stack.enter_context(grpc.insecure_channel(self.admin, [("grpc.enable_http_proxy", 0)]))

    @property
    def admin(self):
        return self.control[0].addresses["admin"]

    def add(self, nodes, role, listeners, flags, first_flags=()):
        directory = self.directory / f"{role}-{len(nodes) + 1}"
        node = Node(self.sluice.with_name(f"sluice-{role}"), directory, listeners, flags)
        nodes.append(node)
        node.start(*first_flags)
        self.stack.callback(node.kill)
        wait_until(node.is_ready)
        return node

    def add_control(self, *flags):
        flags = flags or ("--join", f"http://{self.admin}")
        node = self.add(self.control, "control", ("admin", "peer", "http"), (), flags)

        def voters():
            return sum(member["state"] in ("voter", "leader") for member in self.cli("cluster", "status")["members"])

        wait_until(lambda: voters() == len(self.control))
        return node

    def add_data(self):
        flags = ("--follow", f"http://{self.admin}", "--cores", "1")
        return self.add(self.data, "data", ("http", "operations", "peer"), flags)

    def cli(self, *arguments, text=None):
        """Runs a `sluice` command and returns its JSON output."""
        command = [self.sluice, "--control", f"http://{self.admin}", "--timeout", f"{TIMEOUT_S}s", "-o", "json", *map(str, arguments)]
        done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        assert done.returncode == 0, done.stderr[-2000:]
        return json.loads(done.stdout or "null")

    def call(self, method, *fields):
        return decode(self.channel.unary_unary(f"/sluice.admin.v1.{method}")(encode(*fields), timeout=TIMEOUT_S))

    def change(self, *operations):
        """Commits encoded operations. Returns the milliseconds until the commit, and from then until every node serves it."""
        request_id = (time.time_ns() // 1_000_000).to_bytes(6, "big") + b"\x70\x00\x80" + os.urandom(7)  # UUID version 7
        start = time.perf_counter()
        _, revision = next(self.call("Config/Change", (1, request_id), *((2, one) for one in operations)))
        committed = time.perf_counter()
        is_served = next(self.call("Fleet/Wait", (1, revision), (2, 60_000))) == (1, 1)
        served = time.perf_counter()
        assert is_served, "a data node does not serve the change"
        return (committed - start) * 1000, (served - committed) * 1000
