"""Runs Node.js scripts that drive Chromium."""

import json
import shutil
import subprocess

import pytest
from paths import BROWSER_SCRIPTS


def require_node(*packages):
    script = ";".join(f"require.resolve('{name}')" for name in packages)
    if not shutil.which("node") or subprocess.run(["node", "-e", script], capture_output=True, check=False).returncode:
        pytest.skip(f"Node.js or one of {packages} is not installed; tests/run.sh --full installs them")


def run_in_browser(script, **settings):
    """Runs a script that uses browser.cjs, and returns the JSON that it prints."""
    require_node("playwright-core", "axe-core")
    chromium = shutil.which("chromium") or pytest.skip("Chromium is not installed; tests/run.sh --full installs it")
    command = ["nice", "node", BROWSER_SCRIPTS / script, json.dumps({"chromium": chromium, **settings})]
    done = subprocess.run(command, capture_output=True, text=True, timeout=500, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(done.stdout or "null")
