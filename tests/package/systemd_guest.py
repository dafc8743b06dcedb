"""Runs in the virtual machine of systemd.sh, once on each boot."""

import contextlib
import json
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection, HTTPResponse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

# Each handler runs the event's shell commands, and returns whether they succeeded.
HANDLERS = {
    "python": ("python3.11", "app.py", "import os\ndef handler(event, context): return [os.system(line) == 0 for line in event]"),
    "nodejs": (
        "nodejs18.x",
        "app.js",
        "exports.handler = async (event) => event.map((line) => require('child_process').spawnSync('sh', ['-c', line]).status === 0)",
    ),
}
SLUICE = "sluice --timeout 120s -o json"


def run(command: str, attempts: int = 1) -> str:
    print(f"[{time.monotonic():.0f} s] {command}")
    for _ in range(attempts):
        done = subprocess.run(command, shell=True, capture_output=True, text=True, check=False)
        if done.returncode == 0:
            return done.stdout
        time.sleep(2)
    raise AssertionError(done.stdout + done.stderr)


def install() -> None:
    run("dpkg --install /check/sluice.deb")
    run(f"{SLUICE} init --address 127.0.0.1 --set data.limits.functions=4 --set data.drain_delay=0s")
    for name, (runtime, file, source) in HANDLERS.items():
        Path("/check", name).mkdir()
        Path("/check", name, file).write_text(source)
        limits = "--function-timeout 100s --memory-size 512"
        run(f"{SLUICE} function create {name} --zip-file /check/{name} --runtime {runtime} --handler app.handler {limits}")


def check_functions(*, has_namespaces: bool) -> None:
    node = run("systemctl show --value --property MainPID sluice-data").strip()
    secrets = ["/var/lib/sluice-data/node.pem", "/etc/sluice/data.toml", f"/proc/{node}/environ"]
    assert all(Path(path).exists() for path in secrets)
    expected = {f"cat {path}": False for path in secrets} | {
        f"kill -0 {node}": False,
        "unshare --user true": False,
        "cat /etc/passwd app.* >/tmp/copy && mktemp": True,
        "sleep 60 & kill $!": True,
        "grep -q processor /proc/cpuinfo && grep -q MemTotal /proc/meminfo": True,
        'test "$PWD $TMPDIR" = "/var/task /tmp"': has_namespaces,
    }
    Path("/check/event").write_text(json.dumps(list(expected)))
    for name in HANDLERS:
        result: Any = json.loads(run(f"{SLUICE} function invoke {name} --body /check/event", attempts=10))
        assert result["payload"] == list(expected.values()), result
    problems = json.loads(run(f"{SLUICE} cluster problems | grep -z items", attempts=10).rstrip("\0"))["items"]
    codes = [problem["code"] for problem in problems if problem["code"].startswith(("confinement", "function"))]
    # Without namespaces, Linux 6.1 cannot restrict all signals either.
    assert codes == ([] if has_namespaces else ["confinement-incomplete"] * 2), problems


def check_backups() -> None:
    schedule = f"{SLUICE} cluster backup-schedule --every 1h --keep 2 --directory"
    run("groupadd backups && install -d -g backups -m 2770 /srv/backups")
    for directory, reason in [("/srv/backups", "ReadWritePaths"), ("/var/tmp/backups", "private temporary directory")]:
        assert reason in run(f"! {schedule} {directory} 2>&1")
    drop_in = Path("/etc/systemd/system/sluice-control.service.d/backups.conf")
    drop_in.parent.mkdir(exist_ok=True)
    drop_in.write_text("[Service]\nReadWritePaths=/srv/backups\nSupplementaryGroups=backups\n")
    run("systemctl daemon-reload && systemctl restart sluice-control")
    for directory in ("/srv/backups", "/var/lib/sluice-backups"):
        location = json.loads(run(f"{schedule} {directory}", attempts=5))["last"]["location"]
        run(f"{SLUICE} cluster backup --verify {location}")


class StreamHandler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        with contextlib.suppress(OSError):
            while self.path == "/stream":
                self.wfile.write(b"data: tick\n\n")
                time.sleep(1)


def check_restart() -> None:
    """Upgrades the package and restarts the data node, under short requests and with an open stream."""
    backend = ThreadingHTTPServer(("127.0.0.1", 0), StreamHandler)
    threading.Thread(target=backend.serve_forever, daemon=True).start()
    integration = {"type": "HTTP_PROXY", "httpMethod": "GET", "responseTransferMode": "STREAM"}
    paths = {
        path: {"get": {"x-amazon-apigateway-integration": integration | {"uri": f"http://127.0.0.1:{backend.server_port}{path}"}}}
        for path in ("/stream", "/short")
    }
    Path("/check/api.json").write_text(json.dumps({"openapi": "3.0.1", "info": {"title": "restart", "version": "1"}, "paths": paths}))
    run(f"{SLUICE} api import /check/api.json && {SLUICE} api deploy restart --stage prod --wait")
    host = json.loads(run(f"{SLUICE} api get restart"))["id"] + ".execute-api.localhost"

    def get(path: str) -> HTTPResponse:
        connection = HTTPConnection("127.0.0.1", 8080, timeout=120)
        connection.request("GET", f"/prod{path}", headers={"Host": host})
        response = connection.getresponse()
        assert response.status == 200, response.read()
        return response

    process, count = run("systemctl show --value --property MainPID sluice-data"), 0
    with get("/stream"), ThreadPoolExecutor() as pool:
        restart = pool.submit(run, "dpkg --install /check/sluice.deb && systemctl restart sluice-data")
        while not restart.done():
            get("/short").close()
            count += 1
            time.sleep(0.2)
        restart.result()
    get("/short").close()
    assert run("systemctl show --value --property MainPID sluice-data") != process
    print(f"{count} requests succeeded during the restart")


def main() -> None:
    if not Path("/etc/sluice/data.toml").exists():
        install()
        check_functions(has_namespaces=True)
        check_backups()
        check_restart()
        print("PASSED: first boot")
        return
    check_functions(has_namespaces=True)
    Path("/etc/systemd/system/sluice-data.service.d/20-restrict.conf").write_text("[Service]\nRestrictNamespaces=yes\n")
    run("systemctl daemon-reload && systemctl restart sluice-data")
    check_functions(has_namespaces=False)
    print("PASSED: second boot")


try:
    main()
except Exception:
    print(run("journalctl --boot --no-pager --lines 40 --unit sluice-data"))
    raise
