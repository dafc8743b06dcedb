"""Stopping a control node while it opens its databases."""

import shutil
import subprocess
import time
from pathlib import Path

import pytest
from harness import SLUICE

PORTS = [f"--listen-{name}=127.0.0.1:0" for name in ("admin", "peer", "http")]


@pytest.mark.parametrize("runs", [8, pytest.param(200, marks=pytest.mark.slow)])
def test_a_node_that_is_stopped_while_starting_exits_with_0(tmp_path, runs):
    for run in range(runs):
        directory = tmp_path / str(run)
        command = [Path(SLUICE).with_name("sluice-control"), "--bootstrap", "--plaintext", "--data-dir", directory, *PORTS]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as node:
            while node.poll() is None and not (directory / "raft/state").exists():
                time.sleep(0.001)
            time.sleep(run % 25 * 0.002)
            node.terminate()
            log = node.communicate(timeout=60)[1]
        assert node.returncode == 0, log
        shutil.rmtree(directory)
