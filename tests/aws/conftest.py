"""Fixtures that all tests share. A cluster serves many tests, so each creates its own resources."""

import contextlib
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
from production_cluster import SharedProduction

# With the default threshold, scanning botocore's models takes a quarter of the interpreter's time.
gc.set_threshold(50_000)
PRODUCTION_GROUP = pytest.mark.xdist_group("production")
# These have few tests, but wait for a long time.
WAITING_FILES = {"test_rollouts.py", "test_slow_leader.py"}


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
    running = [item for item in items if not item.get_closest_marker("skip")]
    # The files on a production cluster go to one worker, so that only one such cluster uses CPU time.
    on_production = {item.path for item in running if uses_production(item)}
    for item in items:
        if item.path in on_production:
            item.add_marker(PRODUCTION_GROUP)
    # The longest groups start first.
    sizes = Counter(item.path for item in running)
    items.sort(key=lambda item: (item.path not in on_production, item.path.name not in WAITING_FILES, -sizes[item.path], item.path))


def uses_production(item):
    """A test can also get the name of its fixture as a parameter."""
    parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
    return "production" in item.fixturenames or "production" in parameters


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config, log):
    """With `--dist loadgroup`, distributes the tests without a group by file instead of one by one."""
    from xdist.scheduler import LoadGroupScheduling

    class GroupOrFileScheduling(LoadGroupScheduling):
        def _split_scope(self, nodeid):
            return "production" if nodeid.endswith("@production") else nodeid.partition("::")[0]

    return GroupOrFileScheduling(config, log) if config.getoption("dist") == "loadgroup" else None


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_setupnodes():
    """Passes the variable that `harness` removed on to the workers."""
    os.environ["SLUICE_BINARY"] = SLUICE


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """`sluice dev`. Per file, because a start costs less CPU time than idling through the files that do not use it."""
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
    """A cluster with the add-ons, which uses moto for the services that Sluice lacks."""
    with start_cluster(tmp_path_factory.mktemp("moto-cluster") / "dev.log", "--aws-endpoint", moto_url, env=addon_env) as running:
        yield running


@pytest.fixture(scope="session")
def shared_production():
    with contextlib.closing(SharedProduction()) as shared:
        yield shared


@pytest.fixture(scope="module")
def production(shared_production, tmp_path_factory, moto_url, addon_env):
    """The shared production cluster. A test must restore any cluster-wide setting that it changes."""
    return shared_production.get(tmp_path_factory, moto_url, addon_env)


@pytest.fixture(autouse=True)
def stop_unused_production(request, shared_production):
    if PRODUCTION_GROUP.mark not in request.node.own_markers:
        shared_production.close()


@pytest.fixture(scope="module")
def apigateway(cluster):
    return cluster.client("apigateway")


@pytest.fixture
def api(apigateway, request):
    """An empty REST API."""
    return apigateway.create_rest_api(name=request.node.name)
