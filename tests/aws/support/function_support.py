"""Creates functions and layers through the Lambda API."""

import functools
import importlib.util
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from harness import ACCOUNT, SLUICE, archive, eventually
from paths import ROOT

EXAMPLES = ROOT / "deploy/examples"


def create_function(client, name, files, variables=None, role="app", **settings):
    settings = {"Runtime": "python3.11", "Handler": "app.handler", "Timeout": 29, "MemorySize": 256} | settings
    settings |= {"Role": f"arn:aws:iam::{ACCOUNT}:role/{role}", "Environment": {"Variables": variables or {}}}
    return client.create_function(FunctionName=name, Code={"ZipFile": archive(files)}, **settings)


def publish_layer(client, name, files):
    return client.publish_layer_version(LayerName=name, Content={"ZipFile": archive(files)})["LayerVersionArn"]


def invoke(client, name, event=None, **arguments):
    """Returns the function's result or error."""
    return json.load(client.invoke(FunctionName=name, Payload=json.dumps(event), **arguments)["Payload"])


def read_tree(directory, prefix=""):
    files = (file for file in directory.rglob("*") if file.is_file() and "__pycache__" not in file.parts)
    return {f"{prefix}{file.relative_to(directory)}": file.read_bytes() for file in files}


def python_layer(*modules):
    """Returns the files of a layer with these installed modules."""
    files = {}
    for name in modules:
        path = Path((importlib.util.find_spec(name) or pytest.skip(f"{name} is not installed")).origin)
        files |= read_tree(path.parent, f"python/{name}/") if path.stem == "__init__" else {f"python/{path.name}": path.read_bytes()}
    return files


def loopback_only(test):
    """Runs a test in a network namespace, so that a defect cannot send a request to AWS. The test must start its own servers."""
    if "LOOPBACK_ONLY" in os.environ:
        return test

    @functools.wraps(test)
    def run_in_namespace(**fixtures):
        unshare = ["unshare", "--net", *(["--map-root-user"] if os.geteuid() else []), "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
        if subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode != 0:
            pytest.skip("cannot create a network namespace")
        name = os.environ["PYTEST_CURRENT_TEST"].split("::")[1].removesuffix(" (call)")
        command = [*unshare, sys.executable, "-m", "pytest", "--verbosity=0", "-p", "no:cacheprovider", "-m", ""]
        command += ["--basetemp", fixtures["tmp_path"] / "n", f"{test.__code__.co_filename}::{name}"]
        environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
        environment |= {"SLUICE_BINARY": SLUICE, "LOOPBACK_ONLY": "1"}
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=3000, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        if "1 passed" not in done.stdout:
            pytest.skip("skipped in the network namespace")

    return run_in_namespace


def wait_for_status(client, expected, **target):
    def read():
        config = client.get_provisioned_concurrency_config(**target)
        assert config["Status"] == expected, config
        return config

    return eventually(read, timeout=60)
