"""Keepalives on the limit stream replace an idle data node's periodic calls to the leader."""

import re
import ssl
import urllib.request

import pytest
from harness import eventually, request

REPLACED = ("peer.v1.Directory/Register", "health.v1.Health/Report")
TELEMETRY = "telemetry.v1.Telemetry/Report"


def calls(cluster, *methods):
    """Returns how often all control nodes together have been called with these methods."""
    context, total = ssl.create_default_context(cafile=cluster.ca_file), 0
    for url in cluster.ready["management"]:
        with urllib.request.urlopen(f"{url}/metrics", context=context, timeout=30) as page:
            counts = re.findall(r'sluice_admin_calls_total{method="/sluice\.([^"]+)",code="\d+"} (\d+)', page.read().decode())
        total += sum(int(count) for method, count in counts if method in methods)
    return total


def assert_cache_members(cluster, node, count):
    assert f"sluice_cache_members {count}\n" in request(cluster.ready["operations"][node] + "/metrics").body.decode()


def assert_listed_without_calls(cluster):
    """Two data nodes send 20 metric reports in 5 s, which is longer than the leader lists a silent node."""
    before, reports = calls(cluster, *REPLACED), calls(cluster, TELEMETRY)

    def assert_reported():
        assert calls(cluster, TELEMETRY) >= reports + 20

    eventually(assert_reported)
    assert 0 < before == calls(cluster, *REPLACED)
    for node in range(2):
        assert_cache_members(cluster, node, 2)


def test_idle_data_nodes_stay_listed_without_calls(production):
    eventually(lambda: assert_listed_without_calls(production), timeout=60)


@pytest.mark.slow
def test_a_new_leader_notices_a_dead_node_and_its_return(production):
    production.change_leader()
    eventually(lambda: assert_listed_without_calls(production), timeout=60)
    with production.killed("data", 1):
        eventually(lambda: assert_cache_members(production, 0, 1))
    eventually(lambda: assert_listed_without_calls(production), timeout=60)
