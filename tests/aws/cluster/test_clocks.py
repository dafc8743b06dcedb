"""Control nodes with wrong clocks."""

import contextlib
import socket
import ssl
import time
from datetime import UTC, datetime

import pytest
from botocore.exceptions import ClientError
from clock_support import DAY, log_of, set_clock, start_clock_cluster, with_clock
from daemons import Node
from monitoring_support import unique, wait_for

# Longer than the intervals at which the state (5 s) and the telemetry store (30 s) delete expired data.
STATE_CYCLE, TELEMETRY_CYCLE = 7, 35


class History:
    """A spent quota with its usage, access log lines and audit entries."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.api = cluster.cli("api", "create", "pets")["id"]
        cluster.cli("route", "create", "pets", "GET /pets", "--mock", "{}", "--api-key-required")
        cluster.cli("api", "deploy", "pets", "--stage", "prod")
        cluster.cli("stage", "set", "pets", "prod", "accessLogSettings/format=$context.requestId")
        stages, quota = [{"apiId": self.api, "stage": "prod"}], {"limit": 2, "period": "MONTH"}
        cluster.client("apigateway").create_usage_plan(name="free", apiStages=stages, quota=quota)
        self.key = cluster.cli("key", "create", "alice")["value"]
        cluster.cli("plan", "add-key", "free", "alice")
        wait_for(self.invoke, 429)
        wait_for(self.used, 2)
        wait_for(self.logged, 2)
        self.audit = self.audit_entries()

    def invoke(self):
        return self.cluster.invoke(self.api, "/prod/pets", headers={"x-api-key": self.key}).status

    def used(self):
        return sum(day["used"] for day in self.cluster.cli("usage", "get", "free")["items"])

    def logged(self):
        return len(self.cluster.log_lines("pets", "--status", "200"))

    def audit_entries(self):
        return self.cluster.cli("audit", "list", "--all")["items"]

    def assert_intact(self):
        assert (self.used(), self.logged(), self.invoke()) == (2, 2, 429)
        entries = self.audit_entries()
        assert all(entry in entries for entry in self.audit)


def days_ahead(cluster):
    """Makes a change, and returns how far ahead it is dated."""
    return round((cluster.cli("key", "create", unique("key"))["createdDate"] - time.time()) / DAY)


def assert_dates(cluster, days, seconds):
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        assert days_ahead(cluster) == days
        time.sleep(0.2)


def test_a_leader_with_a_wrong_clock_has_no_lasting_effect(tmp_path):
    with start_clock_cluster(tmp_path, count=3) as cluster:
        history, leader = History(cluster), cluster.status()["leader"]
        set_clock(cluster.controls[leader - 1], "+500d")
        assert_dates(cluster, 0, STATE_CYCLE)
        wait_for(lambda: cluster.status()["leader"] != leader, True)
        history.assert_intact()
        apigateway = cluster.client("apigateway", node=leader - 1)
        with contextlib.suppress(ClientError):
            apigateway.create_api_key(name="during")
        set_clock(cluster.controls[leader - 1], "+0")
        wait_for(lambda: cluster.status()["warnings"], [])
        apigateway.create_api_key(name="after")


@pytest.mark.slow
@pytest.mark.parametrize("offset", ["+500d", "-500d"])
@pytest.mark.parametrize("restart", [False, True])
def test_a_wrong_clock_has_no_effect_while_another_node_is_down(tmp_path, offset, restart):
    with start_clock_cluster(tmp_path, count=3) as cluster:
        history = History(cluster)
        cluster.controls[2].kill()
        set_clock(cluster.controls[0], offset)
        if restart:
            for node in cluster.controls[:2]:
                node.kill()
            for node in cluster.controls[:2]:
                node.start()
            cluster.controls[0].wait_until_ready()
        assert_dates(cluster, 0, STATE_CYCLE)
        history.assert_intact()


@pytest.mark.slow
def test_no_copy_of_the_logs_is_deleted_by_a_wrong_clock(tmp_path):
    with start_clock_cluster(tmp_path, count=3) as cluster:
        history = History(cluster)
        for node in cluster.controls:
            set_clock(node, "+500d")
            assert_dates(cluster, 0, TELEMETRY_CYCLE)
            set_clock(node, "+0")
            wait_for(lambda: cluster.status()["warnings"], [])
        history.assert_intact()


@pytest.mark.parametrize("seconds", [STATE_CYCLE, pytest.param(TELEMETRY_CYCLE, marks=pytest.mark.slow)])
def test_the_only_control_node_recovers_with_a_reset(tmp_path, seconds):
    with start_clock_cluster(tmp_path) as cluster:
        history, node = History(cluster), cluster.controls[0]
        set_clock(node, "+500d")
        wait_for(lambda: days_ahead(cluster), 500)
        assert_dates(cluster, 500, seconds)
        cluster.cli("cluster", "token", "create", "--role", "data", "--ttl", "1h")
        cluster.cli("operator", "create", "guest", "--role", "viewer", "--ttl", "1h")
        with pytest.raises(AssertionError, match="correct the clocks"):
            cluster.cli("cluster", "reset-time", "--yes")
        set_clock(node, "+0")
        wait_for(lambda: "cluster-time-ahead" in cluster.problems(), True)
        assert [warning["code"] for warning in cluster.status()["warnings"]] == ["cluster-time-ahead"]

        assert cluster.cli("cluster", "reset-time", "--yes")["changed"]
        assert "cluster-time-ahead" not in cluster.problems()
        assert days_ahead(cluster) == 0
        history.assert_intact()
        tokens = cluster.cli("cluster", "token", "list")["items"] + cluster.cli("operator", "list")["items"]
        assert [round((token["expiresDate"] - time.time()) / 3600) for token in tokens if token.get("expiresDate")] == [1, 1]

        keys = cluster.cli("key", "list", "--all")["items"]
        moment = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        cluster.cli("key", "create", "later")
        cluster.cli("cluster", "restore", "--to", moment, "--yes")
        assert len(cluster.cli("key", "list", "--all")["items"]) == len(keys)


def test_a_start_with_a_wrong_clock_leaves_a_valid_certificate(tmp_path):
    with contextlib.ExitStack() as stack:
        node = with_clock(Node(stack, tmp_path / "control", "control")).start("--bootstrap")
        wait_for(lambda: log_of(node).count("control node listening"), 1)
        node.kill()
        set_clock(node, "+500d")
        node.start()
        wait_for(lambda: log_of(node).count("control node listening"), 2)
        set_clock(node, "+0")
        context = ssl.create_default_context(cafile=node.directory / "identity/ca.pem")
        host, port = node.addresses["http"].split(":")
        with socket.create_connection((host, port), timeout=30) as connection:
            context.wrap_socket(connection, server_hostname=host).close()
