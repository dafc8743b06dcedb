"""Reads the problems of one API's stages."""

import json
import subprocess

from harness import SLUICE


def problems(cluster, api_id):
    command = [SLUICE, "--control", cluster.ready["admin"][0], "-o", "json", "cluster", "problems"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    found = [problem for problem in json.loads(done.stdout)["items"] if problem["at"].startswith(f"api {api_id} ")]
    assert all(problem["hint"] for problem in found) and (done.returncode == 1 or not found)
    return found


def codes(cluster, api_id):
    return sorted(problem["code"] for problem in problems(cluster, api_id))
