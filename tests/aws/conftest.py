"""Fixtures that all tests share. Each worker has one cluster for many tests, so each creates its own resources."""

import gc
import os
import socketserver
import ssl
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest
from harness import SLUICE, start_cluster
from moto_support import start_moto
from production_cluster import production  # noqa: F401

# With the default threshold, scanning botocore's models takes a quarter of the interpreter's time.
gc.set_threshold(50_000)


def report_server_error(server, request, address, report=socketserver.BaseServer.handle_error):
    """Prints an exception of a test's server, unless the client only disconnected, as a stopping node does."""
    if not isinstance(sys.exc_info()[1], (ConnectionError, ssl.SSLEOFError)):
        report(server, request, address)


socketserver.BaseServer.handle_error = report_server_error


def pytest_addoption(parser):
    parser.addoption("--skip-slow", action="store_true", help="skip the slow tier, and count its tests as skipped")


def pytest_collection_modifyitems(config, items):
    for item in items:
        if config.getoption("--skip-slow") and item.get_closest_marker("slow"):
            item.add_marker(pytest.mark.skip("slow tier"), append=False)
    # An idle production cluster uses a quarter of a core, so its files run last. In each group, files with more tests start first.
    sizes = Counter(item.path for item in items)
    on_production = {item.path for item in items if "production" in item.fixturenames or "production" in item.name}
    items.sort(key=lambda item: (item.path in on_production, -sizes[item.path], item.path))


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_setupnodes():
    """Passes the variable that `harness` removed on to the workers."""
    os.environ["SLUICE_BINARY"] = SLUICE


@pytest.fixture(scope="session")
def cluster(tmp_path_factory):
    log_path = tmp_path_factory.mktemp("cluster") / "dev.log"
    with start_cluster(log_path, "--control-nodes", "1", "--data-nodes", "1") as running:
        yield running


@pytest.fixture(scope="session")
def moto_url():
    with start_moto() as url:
        yield url


@pytest.fixture(scope="session")
def addon_env(tmp_path_factory):
    """The environment of a node whose functions find the add-ons, but not the packages of the tests."""
    cache = os.environ.get("SLUICE_CACHE")
    root = Path(cache, "tools", "addons") if cache else tmp_path_factory.mktemp("addons")
    env = {"SLUICE_ADDON_DIR": str(root), "PYTHONPATH": "", "NODE_PATH": ""}
    subprocess.run([SLUICE, "addon", "install"], env=os.environ | env, timeout=900, check=True)
    return env


@pytest.fixture(scope="module")
def moto_cluster(tmp_path_factory, moto_url, addon_env):
    """A cluster with the add-ons, which uses moto for the services that Sluice lacks. Per file, because an idle one uses CPU time."""
    with start_cluster(tmp_path_factory.mktemp("moto-cluster") / "dev.log", "--aws-endpoint", moto_url, env=addon_env) as running:
        yield running


@pytest.fixture(scope="session")
def apigateway(cluster):
    return cluster.client("apigateway")


@pytest.fixture
def api(apigateway, request):
    """An empty REST API."""
    return apigateway.create_rest_api(name=request.node.name)
