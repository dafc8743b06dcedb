"""A short run of tests/soak."""

import subprocess
import sys

import pytest
from harness import SLUICE
from paths import ROOT


@pytest.mark.slow
@pytest.mark.parametrize("flags", [[], ["--rotate"]], ids=["steady", "rotating"])
@pytest.mark.timed
def test_killed_nodes_lose_no_write_and_fail_no_request(flags):
    script = ROOT / "tests/soak/soak.py"
    command = [sys.executable, "-B", script, SLUICE, "--seconds=120", "--kill-interval=15", "--rate=10", *flags]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
