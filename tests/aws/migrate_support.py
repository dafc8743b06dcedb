"""Runs `sluice migrate aws`, and moto as its source."""

import contextlib
import json
import os
import socket
import subprocess
import sys

import pytest
from harness import SLUICE, eventually


def run(cluster, *arguments, env=None):
    command = [SLUICE, "--control", cluster.ready["admin"][0], "migrate", "aws", *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False, env=os.environ | (env or {}))


def migrate(cluster, url, *arguments, status=0):
    """Returns the effects by ID, and the diagnostics as (ID, code)."""
    done = run(cluster, "--endpoint-url", url, "-o", "json", *arguments)
    assert done.returncode == status, done.stdout + done.stderr
    report = json.loads(done.stdout)
    effects = {item["id"]: item["effect"] for item in report["items"]}
    return effects, {(found["at"].split()[1], found["code"]) for found in report["diagnostics"]}


@contextlib.contextmanager
def start_moto():
    pytest.importorskip("moto.server")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]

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
