"""The Autobahn test suite checks the WebSocket protocol against an echo API. tests/tools.sh installs it and sets WSTEST."""

import json
import os
import subprocess

import pytest
from websocket_support import TWO_WAY, WebSocketApi, http_proxy, start_backend

pytestmark = pytest.mark.slow

# Section 9 measures performance with messages of up to 16 MiB. Sections 12 and 13 need compression, which AWS does not offer either.
EXCLUDED_SECTIONS = ["9.*", "12.*", "13.*"]
CASE_COUNT = 247
PASSED = {"OK", "NON-STRICT", "INFORMATIONAL"}

# The cases that AWS's documented limits fail, by close code.
AWS_LIMITS = {
    # AWS rejects binary messages.
    1003: {"1.2.1", "1.2.2", "1.2.3", "1.2.4", "1.2.5"},
    # AWS limits a frame to 32 KiB, and these cases send frames of about 64 KiB.
    1009: {"1.1.6", "1.1.7", "1.1.8", "1.2.6", "1.2.7", "1.2.8"},
}


def failed_cases(cluster, directory, limits):
    """Runs the suite against a stage with these `webSocketLimits`, and returns the server's close code in each failed case."""
    if "WSTEST" not in os.environ:
        pytest.skip("the Autobahn test suite is not installed; tests/run.sh --all installs it with micromamba")
    with start_backend() as backend:
        routes = {"$default": http_proxy(backend.url, **TWO_WAY)}
        api = WebSocketApi(cluster.ready["admin"][0], cluster.ready["gateway"], routes, stage={"webSocketLimits": limits})
        server = {"agent": "sluice", "url": f"{cluster.gateway.replace('http', 'ws', 1)}/_aws/execute-api/{api.id}/prod"}
        spec = {"outdir": str(directory), "servers": [server], "cases": ["*"], "exclude-cases": EXCLUDED_SECTIONS}
        (directory / "spec.json").write_text(json.dumps(spec))
        # An empty environment hides the Python 3 packages in PYTHONPATH.
        subprocess.run([os.environ["WSTEST"], "--mode", "fuzzingclient", "--spec", directory / "spec.json"], env={}, timeout=600, check=True)
    results = json.loads((directory / "index.json").read_text())["sluice"]
    assert len(results) == CASE_COUNT
    return {case: result["remoteCloseCode"] for case, result in results.items() if not {result["behavior"], result["behaviorClose"]} <= PASSED}


def test_only_the_limits_of_aws_fail_cases_by_default(cluster, tmp_path):
    assert failed_cases(cluster, tmp_path, {}) == {case: code for code, cases in AWS_LIMITS.items() for case in cases}


def test_no_case_fails_with_raised_limits(cluster, tmp_path):
    assert failed_cases(cluster, tmp_path, {"binaryMessages": True, "messageBytes": 1 << 20, "frameBytes": 1 << 20}) == {}
