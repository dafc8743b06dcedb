"""Measures a control node's memory growth while it relays a 1 GiB upload: relay.py PATH_OF_SLUICE"""

import hashlib
import itertools
import json
import os
import subprocess
import sys
import threading
import time
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

MIB = 1 << 20
UPLOAD_MIB = 1024
TARGET_MIB = 64


class DiscardingHandler(BaseHTTPRequestHandler):
    """Responds with the number of bytes received. It starts late, so that a relay without backpressure would grow."""

    def do_PUT(self) -> None:
        time.sleep(3)
        received, length = 0, int(self.headers["Content-Length"])
        while chunk := self.rfile.read(min(MIB, length - received)):
            received += len(chunk)
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(str(received).encode())


def memory_mib(pid: int, field: str) -> float:
    """Reads a field of the process's status."""
    return int(Path(f"/proc/{pid}/status").read_text().split(f"{field}:")[1].split()[0]) / 1024


def upload(endpoint: str) -> None:
    """Sends one PutObject with a hash, which the relay verifies."""
    block, digest = os.urandom(MIB), hashlib.sha256()
    for _ in range(UPLOAD_MIB):
        digest.update(block)
    headers = {
        "Authorization": "AWS4-HMAC-SHA256 Credential=test/20260101/us-east-1/s3/aws4_request",
        "Content-Length": str(UPLOAD_MIB * MIB),
        "X-Amz-Content-SHA256": digest.hexdigest(),
    }
    connection = HTTPConnection(endpoint.removeprefix("http://"), timeout=120)
    connection.request("PUT", "/bucket/key", itertools.repeat(block, UPLOAD_MIB), headers)
    body = connection.getresponse().read().decode()
    if body != headers["Content-Length"]:
        sys.exit(f"the upload failed: {body}")


def main() -> None:
    """Runs `sluice dev`, whose one process contains the control node."""
    server = HTTPServer(("127.0.0.1", 0), DiscardingHandler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    command = [sys.argv[1], "-o", "json", "dev", "--ephemeral", "--ports", "auto"]
    command += ["--aws-endpoint", f"http://127.0.0.1:{server.server_port}"]
    env = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "SLUICE_"))}
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, env=env) as process:
        try:
            assert process.stdout
            endpoint = json.loads(process.stdout.readline())["management"][0]
            before = memory_mib(process.pid, "VmRSS")
            upload(endpoint)
            growth = memory_mib(process.pid, "VmHWM") - before
        finally:
            process.terminate()
    print(f"peak memory growth for {UPLOAD_MIB} MiB: {growth:.1f} MiB, target under {TARGET_MIB} MiB")
    sys.exit(growth >= TARGET_MIB)


if __name__ == "__main__":
    main()
