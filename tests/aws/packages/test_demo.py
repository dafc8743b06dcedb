"""`deploy/demo.sh --installed`. The release check also runs the demo from the sources."""

import os
import subprocess
from pathlib import Path

import pytest
from harness import SLUICE
from paths import ROOT

DEMO = ROOT / "deploy/demo.sh"
SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"


def run_demo(tmp_path, path, *arguments):
    """Runs the demo in a network namespace of its own, because its ports are fixed."""
    if subprocess.run(["unshare", "--net", "true"], check=False).returncode:
        pytest.skip("creating a network namespace needs root")
    command = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", DEMO, *arguments]
    environment = os.environ | {"PATH": path, "SLUICE_CACHE": str(tmp_path / "cache")}
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=500, check=False)


def test_installed_programs_run_the_tour_without_a_build(tmp_path):
    programs = Path(SLUICE).parent
    done = run_demo(tmp_path, f"{programs}:{SYSTEM_PATH}", "--installed", "--once")
    assert done.returncode == 0, done.stdout + done.stderr
    assert f"The programs are in {programs}." in done.stdout
    assert "That was the tour" in done.stdout
    assert not (tmp_path / "cache").exists()


def test_installed_cannot_be_combined_with_a_release_build(tmp_path):
    done = run_demo(tmp_path, SYSTEM_PATH, "--installed", "--release")
    assert (done.returncode, "cannot be combined" in done.stderr) == (2, True)
