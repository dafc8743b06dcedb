"""A data node serves a revocation or leaves service, and the cluster reports one that does neither."""

import contextlib
import shutil
import time

import pytest
from fleet_support import (
    Fleet,
    log,
    readiness,
    stop,
    wait_for_contact,
    wait_for_readiness,
)
from harness import eventually
from namespaces import distant_namespaces
from rotation_support import node_id

BOUND = 15
PEER_HOST = "10.77.0.3"


@pytest.fixture
def stack():
    with contextlib.ExitStack() as stack:
        yield stack


class TwoSites:
    """The test, the control node and most data nodes are near. The far site can lose its route to either role."""

    def __init__(self, stack, directory):
        self.near, self.far = distant_namespaces(stack, 0)
        self.near.ip(f"addr add {PEER_HOST}/24 dev wan")
        stack.enter_context(self.near.entered())
        self.fleet = Fleet(stack, directory, host=self.near.address)
        self.status = self.fleet.protected_api("leaked", "other")

    def start_near_node(self):
        return self.fleet.start_data_node(host=PEER_HOST)

    def start_far_node(self, *flags):
        node = self.fleet.data_node(*flags, host=self.far.address)
        with self.far.entered():
            return node.start().wait_until_ready()

    def block_control_nodes(self):
        self.far.ip(f"route add blackhole {self.near.address}/32")
        self.near.ip(f"rule add from {self.near.address} to {self.far.address} blackhole")
        # Calls between data nodes must not come from the blocked address.
        self.near.ip(f"route replace {self.far.address}/32 dev wan src {PEER_HOST}")

    def unblock_control_nodes(self):
        self.far.ip(f"route del blackhole {self.near.address}/32")
        self.near.ip(f"rule del from {self.near.address} to {self.far.address} blackhole")


def test_a_ready_node_serves_a_revocation_within_15_seconds(stack, tmp_path):
    sites = TwoSites(stack, tmp_path)
    current, cut_off = sites.start_near_node(), sites.start_far_node()
    wait_for_contact(cut_off, current)
    sites.block_control_nodes()
    sites.fleet.cli("key", "disable", "leaked")
    with sites.far.entered():
        # The command has already waited 2 s for the node.
        wait_for_readiness(cut_off, "lacks a revocation", timeout=BOUND - 2)
    assert (readiness(current), sites.status(current, "leaked")) == ("ready", 403)
    problems = sites.fleet.wait_for_problems("node-gone", "node-outdated")
    assert {problem["at"] for problem in problems} == {f"data node {node_id(cut_off)}"}

    sites.unblock_control_nodes()
    with sites.far.entered():
        cut_off.wait_until_ready()
        assert sites.status(cut_off, "leaked") == 403


def test_a_node_that_starts_during_an_outage_learns_of_a_revocation_from_its_peers(stack, tmp_path):
    fleet = Fleet(stack, tmp_path)
    status = fleet.protected_api("leaked")
    current, returning = fleet.start_data_node(), fleet.start_data_node()
    wait_for_contact(returning, current)
    stop(returning)
    fleet.wait_for_presence(node_id(returning), "stopped")
    fleet.cli("key", "disable", "leaked")
    # The half that the leader reports follows by a few heartbeats, and nothing shows it.
    time.sleep(4)
    fleet.control[0].kill()
    stop(current)
    current.start().wait_until_ready()
    returning.start()

    def has_restarted():
        assert log(returning).count("data node started") == 2

    eventually(has_restarted)
    wait_for_readiness(returning, "lacks a revocation", timeout=BOUND)
    assert (readiness(current), status(current, "leaked")) == ("ready", 403)


@pytest.mark.slow
@pytest.mark.parametrize("knows_peer", [True, False])
def test_a_stopped_node_that_starts_cut_off_leaves_service_and_becomes_a_problem(stack, tmp_path, knows_peer):
    sites = TwoSites(stack, tmp_path)
    fleet, cut_off = sites.fleet, sites.start_far_node()
    if knows_peer:
        wait_for_contact(cut_off, sites.start_near_node())
        stop(cut_off)
    else:
        # The leader records the node's peer address once a second.
        time.sleep(3)
        stop(cut_off)
        wait_for_contact(sites.start_near_node(), cut_off)
    assert "staleNodes" not in fleet.cli("key", "disable", "leaked")
    fleet.wait_for_problems()

    sites.block_control_nodes()
    time.sleep(2)
    with sites.far.entered():
        cut_off.start()
        first = eventually(lambda: _readiness_once_listening(cut_off))
        assert first != "ready" or not knows_peer
        wait_for_readiness(cut_off, "lacks a revocation", timeout=BOUND)
    fleet.wait_for_problems("node-gone", "node-outdated")

    # A current peer is left, so the node stays out of service without control nodes too.
    fleet.control[0].kill()
    time.sleep(BOUND)
    with sites.far.entered():
        assert "lacks a revocation" in readiness(cut_off)


def _readiness_once_listening(node):
    try:
        return readiness(node)
    except ConnectionError as error:
        raise AssertionError("the node does not listen yet") from error


@pytest.mark.slow
def test_most_nodes_stay_ready_when_they_are_cut_off_unless_they_have_a_maximum_age(stack, tmp_path):
    sites = TwoSites(stack, tmp_path)
    current, plain, limited = sites.start_near_node(), sites.start_far_node(), sites.start_far_node("--max-config-age=20s")
    wait_for_contact(limited, current)
    sites.block_control_nodes()
    sites.fleet.cli("key", "disable", "leaked")
    with sites.far.entered():
        time.sleep(10)
        assert readiness(limited) == "ready"
        wait_for_readiness(limited, "older than max_config_age", timeout=15)
        assert readiness(plain) == "ready"
        stop(limited)
        limited.start()
        assert "older than max_config_age" in eventually(lambda: _readiness_once_listening(limited))


@pytest.mark.slow
def test_a_restart_within_the_maximum_age_needs_no_control_node(stack, tmp_path):
    fleet = Fleet(stack, tmp_path)
    node = fleet.start_data_node("--max-config-age=1h")
    stop(node)
    fleet.control[0].kill()
    node.start().wait_until_ready()


@pytest.mark.slow
def test_a_node_finds_replaced_control_nodes_through_its_peers(stack, tmp_path):
    fleet = Fleet(stack, tmp_path, control=3)
    status = fleet.protected_api("leaked")
    running, stopped = fleet.start_data_node(), fleet.start_data_node()
    wait_for_contact(stopped, running)
    stop(stopped)
    for _ in range(3):
        fleet.replace_oldest_control_node()
    fleet.cli("key", "disable", "leaked")
    assert status(stopped.start().wait_until_ready(), "leaked") == 403
    fleet.wait_for_presence(node_id(stopped), "serving")


@pytest.mark.slow
def test_a_blocked_peer_port_is_a_problem(stack, tmp_path):
    sites = TwoSites(stack, tmp_path)
    sites.far.ip(f"route add blackhole {PEER_HOST}/32")
    sites.start_near_node()
    sites.start_far_node()
    sites.fleet.wait_for_problems("peer-unreachable")
    sites.far.ip(f"route del blackhole {PEER_HOST}/32")
    sites.fleet.wait_for_problems()


def test_rolled_back_control_nodes_are_a_problem_that_a_restore_ends(stack, tmp_path):
    fleet = Fleet(stack, tmp_path)
    status = fleet.protected_api("leaked", "other")
    node, [control] = fleet.start_data_node(), fleet.control
    stop(control)
    shutil.copytree(control.directory, tmp_path / "snapshot")
    control.start()
    for index in range(5):
        fleet.cli("key", "create", f"lost-{index}")
    fleet.cli("key", "disable", "other")
    eventually(lambda: _assert_status(status(node, "other"), 403))
    unrecorded = fleet.start_data_node(token=fleet.create_token("data"))
    stop(control)
    shutil.rmtree(control.directory)
    shutil.move(tmp_path / "snapshot", control.directory)
    control.start()

    eventually(lambda: fleet.cli("cluster", "status"))
    fleet.wait_for_problems("control-rolled-back")

    def is_reported():
        assert f"data node {node_id(unrecorded)}" in [problem["at"] for problem in fleet.problem_items()]

    eventually(is_reported)
    fleet.cli("node", "remove", unrecorded.addresses["http"], "--yes")
    assert unrecorded.process.wait(60) == 77
    [stale] = fleet.cli("key", "disable", "leaked")["staleNodes"]
    assert (stale["reason"], status(node, "leaked")) == ("ahead", 200)
    # Neither reaching the node's revision number nor a new stream undoes the lost revocation.
    for index in range(7):
        fleet.cli("key", "create", f"later-{index}")
    stop(node)
    node.start().wait_until_ready()
    fleet.wait_for_presence(node_id(node), "serving")
    fleet.wait_for_problems("control-rolled-back")
    assert status(node, "other") == 403
    fleet.cli("key", "disable", "other")
    [problem] = fleet.problem_items()
    assert "disk snapshots" in problem["message"]
    fleet.cli(*problem["hint"].split("`")[1].split()[1:], "--yes")
    eventually(lambda: _assert_status(status(node, "leaked"), 403))
    assert status(node, "other") == 403
    fleet.wait_for_problems()


def _assert_status(found, expected):
    assert found == expected
