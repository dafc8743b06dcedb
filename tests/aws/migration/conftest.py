"""Runs `sluice check`."""

import json
import os
import socket
import subprocess

import pytest
from harness import SLUICE


@pytest.fixture
def check(tmp_path):
    """Writes files, checks them, and returns the sources by name. The user's cluster is a socket that must get no connection."""
    (tmp_path / "tmp").mkdir()

    def run(files, *arguments, status=0, env=None):
        for name, content in files.items():
            (tmp_path / name).write_text(content if isinstance(content, str) else json.dumps(content))
        variables = {"TMPDIR": str(tmp_path / "tmp"), "SLUICE_CONTROL": run.url, "SLUICE_CONTEXT": "absent"} | (env or {})
        output = [] if "--markdown" in arguments else ["-o", "json"]
        command = [SLUICE, "check", *arguments, *output]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=300, check=False, env=os.environ | variables)
        assert done.returncode == status, done.stdout + done.stderr
        assert not list((tmp_path / "tmp").iterdir())
        with pytest.raises(BlockingIOError):
            listener.accept()
        return {one["source"]: one for one in json.loads(done.stdout)["sources"]} if output and done.stdout else done.stdout

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        run.url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        yield run
