"""Control nodes and data nodes as separate processes, which tests can stop and restart."""

import json
import os
import pathlib
import socket
import subprocess

from harness import SLUICE, eventually, request


def free_address():
    """Returns a free address that the kernel assigns to no other socket for a minute.

    The port is left in TIME_WAIT, so only a listener that sets SO_REUSEADDR, as the daemons do, can bind it.
    """
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()):
        listener.accept()[0].close()
        return f"127.0.0.1:{listener.getsockname()[1]}"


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
