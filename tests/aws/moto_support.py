"""Runs moto, which stands in for AWS's other services."""

import contextlib
import socket
import subprocess
import sys

import pytest
from daemons import free_address
from harness import eventually


@contextlib.contextmanager
def start_moto():
    pytest.importorskip("moto")
    port = int(free_address().split(":")[1])

    def is_listening():
        with socket.socket() as probe:
            assert probe.connect_ex(("127.0.0.1", port)) == 0

    command = [sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", str(port)]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            eventually(is_listening, timeout=120)
            yield f"http://127.0.0.1:{port}"
        finally:
            process.terminate()
