"""Measures what confinement adds to a function's cold start and warm call: confinement.py PATH_OF_SLUICE [ROUNDS].

One cluster runs in each mode, and requests alternate between them, so that other load affects all modes equally.
"""

import contextlib
import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

MODES = ["off", "on", "no-namespaces"]
WARM_CALLS_PER_ROUND = 50
HANDLER = """
import os
def handler(event, context):
    return os._exit(1) if event["httpMethod"] == "DELETE" else {"statusCode": 200}
"""
URI = "arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/bench/invocations"
METHOD = {"x-amazon-apigateway-integration": {"type": "aws_proxy", "httpMethod": "POST", "uri": URI}}
API = {"openapi": "3.0.1", "info": {"title": "bench", "version": "1"}, "paths": {"/call": {"get": METHOD, "delete": METHOD}}}


def start(stack: contextlib.ExitStack, sluice: str, mode: str) -> Callable[[str], float]:
    """Starts a cluster. Returns a callable that sends a request with the given method, and returns its duration in milliseconds."""
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    (directory / "app.py").write_text(HANDLER)
    (directory / "api.json").write_text(json.dumps(API))
    command = [sluice, "-o", "json", "dev", "--ephemeral", "--ports", "auto", "--functions-confinement", mode]
    # The system's Python, because the shims of version managers would dominate a cold start.
    process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, env={"PATH": "/usr/bin:/bin"}))
    stack.callback(process.terminate)
    assert process.stdout
    ready = json.loads(process.stdout.readline())

    def cli(*arguments: str | Path) -> Any:
        return json.loads(subprocess.check_output([sluice, "--control", ready["admin"][0], "-o", "json", *arguments]))

    # With a spare process, the call after an exit would be warm.
    single = "--reserved-concurrent-executions=1"
    cli("function", "create", "bench", single, "--zip-file", directory, "--runtime", "python3.12", "--handler", "app.handler")
    api_id = cli("api", "import", directory / "api.json")["id"]
    cli("api", "deploy", api_id, "--stage", "prod")
    connection = HTTPConnection(ready["gateway"][0].removeprefix("http://"), timeout=30)
    stack.callback(connection.close)

    def call(method: str) -> float:
        began = time.perf_counter()
        connection.request(method, "/prod/call", headers={"Host": f"{api_id}.execute-api.localhost"})
        response = connection.getresponse()
        response.read()
        assert response.status == (200 if method == "GET" else 502), response.status
        return (time.perf_counter() - began) * 1000

    return call


def main() -> None:
    sluice, rounds = str(Path(sys.argv[1]).resolve()), int(sys.argv[2]) if len(sys.argv) > 2 else 100
    cold: dict[str, list[float]] = {mode: [] for mode in MODES}
    warm: dict[str, list[float]] = {mode: [] for mode in MODES}
    with contextlib.ExitStack() as stack:
        clusters = {mode: start(stack, sluice, mode) for mode in MODES}
        for _ in range(rounds):
            for mode, call in clusters.items():
                call("DELETE")
                # Leaves the cleanup of the previous process out of the measurement.
                time.sleep(0.02)
                cold[mode].append(call("GET"))
                warm[mode] += [call("GET") for _ in range(WARM_CALLS_PER_ROUND)]
    for name, times, target in [("cold start", cold, "at most 5 ms"), ("warm call", warm, "nothing measurable")]:
        print(f"{name} (target: confinement adds {target})")
        for mode in MODES:
            low, median, high = statistics.quantiles(times[mode])
            print(f"  {mode:<14} {median:8.3f} ms {median - statistics.median(times['off']):+7.3f} ms  (quartiles {low:.3f}, {high:.3f})")


if __name__ == "__main__":
    main()
