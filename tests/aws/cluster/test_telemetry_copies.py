"""Metrics and logs survive the replacement of control nodes, and every reader reports a loss."""

import contextlib
import json
import shutil
import signal
import time

import pytest
from availability_support import call
from botocore.config import Config
from control_group import ControlGroup
from daemons import Node
from files_support import rest_api, write
from harness import ACCOUNT, REGION, aws_session, error_of, eventually
from ownership_support import MOCK

LOG_GROUP = "/access/pets"


class Gateway:
    """Three control nodes, and a data node that serves an API with an access log."""

    def __init__(self, stack, directory):
        self.group = ControlGroup(stack, directory)
        log = {"destinationArn": f"arn:aws:logs:{REGION}:{ACCOUNT}:log-group:{LOG_GROUP}", "format": "$context.requestId"}
        self.cli = self.group.cli
        self.cli("apply", "-f", write(directory, rest_api("pets", MOCK, accessLogSettings=log)))
        self.api = self.group.cli("api", "get", "pets")["id"]
        self.data = Node(stack, directory / "data", "data", "--follow", self.group.urls(), "--cores=1", "--drain-delay=0s")
        self.data.start().wait_until_ready()
        self.started = time.time()
        self.requests = 0

    def send(self, count=10):
        for _ in range(count):
            assert call(self.data, self.api).status == 200
        self.requests += count

    def metrics(self):
        return self.cli("metrics", "pets", "--since", "1h")

    def assert_complete(self):
        def check():
            metrics = self.metrics()
            assert (sum(row["Count"] for row in metrics["items"]), metrics["incompleteBefore"]) == (self.requests, None)
            logs = self.group.run("logs", "query", "pets", "--all")
            lines = [json.loads(line) for line in logs.stdout.splitlines()]
            assert len([line for line in lines if line.get("requestId")]) == self.requests, logs.stdout + logs.stderr

        eventually(check, timeout=60)

    def remove(self, node, is_lost=False):
        """Removes a control node and deletes its data. Returns the codes of the warnings."""
        node_id = self.group.node_id(node)
        self.group.nodes.remove(node)
        if is_lost:
            node.kill()
        removed = self.cli("--timeout", "60s", "cluster", "remove", node_id, "--yes")
        node.kill()
        shutil.rmtree(node.directory)
        return [warning["code"] for warning in removed["warnings"]]


@pytest.fixture
def gateway(tmp_path):
    with contextlib.ExitStack() as stack:
        yield Gateway(stack, tmp_path)


def count_repairs(gateway, ending="complete"):
    logs = [node.directory.with_suffix(".log").read_text() for node in gateway.group.nodes]
    return sum(log.count(f"the copies of metrics and logs are {ending}") for log in logs)


def is_repaired(gateway, before):
    assert count_repairs(gateway) > before


def test_replacing_every_control_node_loses_nothing(gateway):
    for old in list(gateway.group.nodes):
        gateway.send()
        gateway.group.add()
        gateway.send()
        assert gateway.remove(old) == []
    gateway.send()
    gateway.assert_complete()
    assert gateway.metrics()["missingFrames"] == 0
    gateway.group.nodes[0].kill()
    gateway.assert_complete()


@pytest.mark.slow
def test_the_second_copy_is_restored_after_each_loss(gateway):
    gateway.send()
    gateway.assert_complete()
    for old in list(gateway.group.nodes):
        assert "telemetry-not-copied" in gateway.remove(old, is_lost=True)
        before = count_repairs(gateway)
        gateway.group.add()
        eventually(lambda before=before: is_repaired(gateway, before))
        gateway.send()
        gateway.assert_complete()


@pytest.mark.slow
def test_every_reader_reports_the_loss_of_both_copies(gateway):
    gateway.send()
    gateway.assert_complete()
    gateway.cli("iam", "user", "create", "reader")
    key = gateway.cli("iam", "grant", "create", "--user", "reader", "--role", "admin")

    def knows_every_store():
        assert count_repairs(gateway, "complete stores=3") > 0

    # The leader learns of a new store at its next survey, up to a second after the node has started.
    eventually(knows_every_store)
    for node in gateway.group.nodes[1:]:
        node.kill()
        shutil.rmtree(node.directory / "telemetry")
    for node in gateway.group.nodes[1:]:
        node.start()

    def is_reported():
        metrics = gateway.metrics()
        # Two nodes that are still starting would make the result incomplete too.
        assert metrics["unreachable"] == []
        assert (metrics["incompleteBefore"] or 0) >= gateway.started * 1000

    gateway.group.leader()
    eventually(is_reported)
    assert "may be missing" in gateway.group.run("logs", "query", "pets").stderr
    session = aws_session(key["accessKeyId"], key["secretAccessKey"])
    options = {"endpoint_url": gateway.group.nodes[0].urls["http"], "config": Config(retries={"total_max_attempts": 1})}
    period = {"StartTime": gateway.started - 60, "EndTime": time.time(), "Period": 60}
    for operation, arguments in [
        (session.client("logs", **options).filter_log_events, {"logGroupName": LOG_GROUP}),
        (session.client("cloudwatch", **options).get_metric_statistics, {"Namespace": "AWS/ApiGateway", "MetricName": "Count", "Statistics": ["Sum"], **period}),
    ]:
        status, _, message = error_of(operation, **arguments)
        assert (status, "are lost or down" in message) == (503, True), message


def test_a_data_node_that_returns_to_a_snapshot_loses_no_later_record(gateway, tmp_path):
    data = gateway.data
    data.process.send_signal(signal.SIGSTOP)
    shutil.copytree(data.directory, tmp_path / "snapshot", ignore=shutil.ignore_patterns("*.sock", "*.new"))
    data.process.send_signal(signal.SIGCONT)
    for _ in range(3):
        gateway.send()
        gateway.assert_complete()
    data.kill()
    shutil.rmtree(data.directory)
    (tmp_path / "snapshot").rename(data.directory)
    data.start().wait_until_ready()
    for _ in range(2):
        gateway.send()
        gateway.assert_complete()
    assert gateway.metrics()["missingFrames"] > 0, "the node may have had unsent records"


@pytest.mark.slow
def test_the_copies_are_repaired_when_a_control_node_returns(gateway):
    gateway.send()
    gateway.assert_complete()
    eventually(lambda: is_repaired(gateway, 0))
    follower = gateway.group.followers()[0]
    follower.kill()
    gateway.send()
    # The leader surveys the stores once a second, and shows no sign of it.
    time.sleep(3)
    before = count_repairs(gateway)
    follower.start()
    eventually(lambda: is_repaired(gateway, before))
    gateway.assert_complete()
