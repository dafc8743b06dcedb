"""Control nodes and data nodes as separate processes, which tests can stop and restart."""

import contextlib
import fcntl
import json
import os
import pathlib
import socket
import subprocess
import tempfile

from harness import SLUICE, eventually, request

# Below the ports that the kernel and `sluice dev --ports auto` assign, so that nothing takes the port of a node while it is down.
PORTS = range(11_000, 20_000)
# All test processes take turns at this file, which has the number of ports that they have tried.
PORT_COUNTER = pathlib.Path(tempfile.gettempdir(), f"sluice-test-ports-{os.getuid()}")


def next_port():
    with open(PORT_COUNTER, "a+") as counter:
        fcntl.flock(counter, fcntl.LOCK_EX)
        counter.seek(0)
        tried = int(counter.read() or 0)
        counter.truncate(0)
        counter.write(str(tried + 1))
    return PORTS[tried % len(PORTS)]


def free_address():
    """Returns a free address. No test gets it again until every other port has had its turn."""
    for _ in PORTS:
        port = next_port()
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return f"127.0.0.1:{port}"
    raise RuntimeError(f"no port in {PORTS} is free")


class Node:
    """A daemon with its own data directory and ports."""

    def __init__(self, stack, directory, role, *flags, addresses=None):
        self.stack, self.directory = stack, directory
        self.environment = {}
        listeners = ["admin", "peer", "http"] if role == "control" else ["http", "peer", "operations"]
        self.addresses = {name: free_address() for name in listeners} | (addresses or {})
        self.urls = {name: f"http://{address}" for name, address in self.addresses.items()}
        self.command = [pathlib.Path(SLUICE).with_name(f"sluice-{role}"), "--data-dir", directory, *flags]
        self.command += [f"--listen-{name}={address}" for name, address in self.addresses.items()]

    def start(self, *flags):
        environment = {name: os.environ[name] for name in ("PATH", "PYTHONPATH") if name in os.environ} | self.environment
        with open(f"{self.directory}.log", "a") as log:
            process = subprocess.Popen([*self.command, *flags], stdout=log, stderr=log, env=environment)
        self.process = self.stack.enter_context(process)
        self.stack.callback(self.process.kill)
        return self

    def wait_until_ready(self):
        def is_ready():
            try:
                assert request(self.urls.get("operations", self.urls["http"]) + "/readyz").status == 200
            except ConnectionError as error:
                raise AssertionError(f"{self.directory} does not respond") from error

        eventually(is_ready, timeout=60)
        return self

    def kill(self):
        self.process.kill()
        self.process.wait()

    def cli(self, *arguments, statuses=(0,)):
        command = [SLUICE, "--control", self.urls["admin"], "-o", "json", *map(str, arguments)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
        assert done.returncode in statuses, done.stderr
        return json.loads(done.stdout or "null")

    def archives(self):
        return list(self.directory.glob("functions/archives/*"))
