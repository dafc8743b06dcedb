"""Data nodes join, leave and are replaced without an operator."""

import contextlib
import shutil
import signal
import time

import pytest
from availability_support import call
from daemons import free_address
from fleet_support import Fleet, log, readiness, stop
from harness import ACCOUNT, REGION, eventually
from rotation_support import node_id


@pytest.fixture
def stack():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def fleet(stack, tmp_path):
    return Fleet(stack, tmp_path)


def audit_rows(fleet):
    return [row for entry in fleet.cli("audit", "list")["items"] for row in entry["rows"]]


def request_count(fleet, api):
    return sum(item["Count"] for item in fleet.cli("metrics", api, "--stage", "prod")["items"])


def test_a_reusable_token_admits_only_data_nodes_until_it_is_revoked(fleet):
    assert "only data nodes" in fleet.run("cluster", "token", "create", "--role", "control", "--reusable").stderr
    ids = [node_id(fleet.start_data_node()) for _ in range(2)]
    [token] = fleet.cli("cluster", "token", "list")["items"]
    assert (token["id"], token["reusable"], token["uses"], token["expiresDate"]) == (fleet.token.name, True, 2, None)
    assert {f"join data node {joined} by token {token['id']}" for joined in ids} <= set(audit_rows(fleet))

    expired = fleet.create_token("data", "--reusable", "--ttl", "1s")
    fleet.cli("cluster", "token", "revoke", token["id"], "--yes")
    time.sleep(1)
    for path in (fleet.token, expired):
        late = fleet.data_node(token=path).start()
        assert late.process.wait(60) == 1
        assert "join token" in log(late)
    assert set(fleet.data_nodes()) == set(ids)


def test_an_ephemeral_node_delivers_its_usage_and_metrics_and_leaves(fleet):
    api = fleet.deploy("api", needs_key=True)
    [key] = fleet.keys(api, "plan", ["key"], "--quota", "100/day")
    node = fleet.start_data_node("--ephemeral")
    first_id = node_id(node)
    assert fleet.data_nodes()[first_id]["ephemeral"]
    assert [call(node, api, key).status for _ in range(7)] == [200] * 7
    stop(node)
    assert not fleet.data_nodes()
    [usage] = fleet.cli("usage", "get", "plan")["items"]
    assert (usage["used"], usage.get("lost", 0)) == (7, 0)
    assert request_count(fleet, api) == 7
    assert fleet.cli("metrics", api)["missingFrames"] == 0
    assert f"remove data node {first_id}, because it has stopped" in audit_rows(fleet)

    assert call(node.start().wait_until_ready(), api, key).status == 200
    assert node_id(node) != first_id
    fleet.wait_for_problems()


@pytest.mark.slow
def test_an_ephemeral_node_that_ends_during_an_outage_is_reported(fleet):
    permanent = fleet.start_data_node()
    ephemeral = fleet.start_data_node("--ephemeral", "--ephemeral-timeout=3s")
    fleet.wait_for_presence(node_id(ephemeral), "serving")
    stop(fleet.control[0])
    stop(ephemeral)
    fleet.control[0].start()
    fleet.wait_for_members(node_id(permanent))
    assert "removed-node-lost-data" in [problem["code"] for problem in fleet.problem_items()]


@pytest.mark.slow
def test_a_vanished_ephemeral_node_is_removed_and_reported_only_if_it_may_be_serving(fleet):
    permanent = fleet.start_data_node()
    killed, frozen = (fleet.start_data_node("--ephemeral", "--ephemeral-timeout=3s") for _ in range(2))
    frozen_id = node_id(frozen)
    killed.kill()
    frozen.process.send_signal(signal.SIGSTOP)
    fleet.wait_for_members(node_id(permanent))
    problems = fleet.wait_for_problems("removed-node-may-serve", "removed-node-lost-data")
    assert [problem["at"] for problem in problems] == [f"data node {frozen_id}"] * 2
    assert "staleNodes" not in fleet.cli("key", "create", "later")

    # A supervisor restarts it after status 1.
    frozen.process.send_signal(signal.SIGCONT)
    assert frozen.process.wait(60) == 1
    frozen.start().wait_until_ready()
    fleet.wait_for_members(node_id(permanent), node_id(frozen))


def test_metrics_report_the_lost_end_of_a_killed_node_that_was_removed(fleet):
    api = fleet.deploy("api")
    node = fleet.start_data_node()
    assert call(node, api).status == 200

    def is_counted():
        assert request_count(fleet, api) == 1

    eventually(is_counted)
    node.kill()
    fleet.cli("node", "remove", node_id(node), "--force", "--yes")
    assert fleet.cli("metrics", api)["missingFrames"] == 1


@pytest.mark.slow
def test_an_outage_of_the_control_plane_removes_no_ephemeral_node(stack, tmp_path):
    fleet = Fleet(stack, tmp_path, control=3)
    nodes = [fleet.start_data_node("--ephemeral", "--ephemeral-timeout=1s") for _ in range(2)]
    for control in fleet.control[:2]:
        control.process.send_signal(signal.SIGSTOP)
    time.sleep(25)
    assert [readiness(node) for node in nodes] == ["ready"] * 2
    for control in fleet.control[:2]:
        control.process.send_signal(signal.SIGCONT)
    time.sleep(20)
    assert set(fleet.data_nodes()) == {node_id(node) for node in nodes}


def test_a_removed_node_serves_nothing_and_joins_again_only_with_a_valid_token(fleet):
    api = fleet.deploy("api")
    single_use = fleet.start_data_node("--drain-delay=1m", token=fleet.create_token("data"))
    reusable = fleet.start_data_node()
    old_id = node_id(reusable)

    [warning] = fleet.cli("node", "remove", node_id(single_use), "--force", "--yes")["warnings"]
    assert (warning["code"], fleet.token.name in warning["message"]) == ("token-still-valid", True)
    assert single_use.process.wait(20) == 77, "it must not wait for its drain delay"

    # Without the record of its removal, it is a node that was removed while it was down.
    (single_use.directory / "removed").unlink()
    started = log(single_use).count("data node started")
    assert single_use.start().process.wait(20) == 77
    assert log(single_use).count("data node started") == started

    stop(reusable)
    fleet.cli("node", "remove", old_id, "--yes")
    assert call(reusable.start().wait_until_ready(), api).status == 200
    assert list(fleet.data_nodes()) == [node_id(reusable)] != [old_id]


def test_a_join_with_a_name_replaces_only_an_absent_holder(fleet):
    holder = fleet.start_data_node("--name=gateway-0")
    successor = fleet.data_node("--name=gateway-0").start()
    time.sleep(2)
    assert list(fleet.data_nodes()) == [node_id(holder)]

    def explains_its_wait():
        assert f"belongs to the running data node {node_id(holder)}" in log(successor)

    eventually(explains_its_wait)
    stop(holder)
    successor.wait_until_ready()
    assert list(fleet.data_nodes()) == [node_id(successor)] == [fleet.cli("node", "get", "gateway-0")["id"]]
    [warning] = fleet.cli("node", "drain", "gateway-0")["warnings"]
    assert warning["code"] == "last-data-node"

    stop(successor)
    assert successor.start("--ephemeral").process.wait(60) == 1
    assert "as a permanent node named gateway-0" in log(successor)


def test_a_node_that_stops_with_undelivered_logs_is_not_removed_silently(fleet):
    fleet.start_data_node()
    # Nothing listens there, so the lines stay in the spool.
    node = fleet.start_data_node("--name=gateway-0", f"--access-log-url=http://{free_address()}")
    destination = f"arn:aws:logs:{REGION}:{ACCOUNT}:log-group:/access/pets"
    api = fleet.deploy("pets", accessLogSettings={"destinationArn": destination, "format": "$context.requestId"})
    assert call(node, api).status == 200
    stop(node)
    fleet.wait_for_presence(node_id(node), "stopped")
    refused = fleet.run("node", "remove", "gateway-0", "--yes")
    assert refused.returncode != 0 and "undelivered metrics or logs" in refused.stderr
    fleet.start_data_node("--name=gateway-0")
    [problem] = fleet.wait_for_problems("removed-node-lost-data")
    assert problem["at"] == f"data node {node_id(node)}"


def test_a_copy_of_a_running_node_stops_and_can_join_as_a_new_node(fleet, tmp_path):
    api = fleet.deploy("api")
    original = fleet.start_data_node(token=fleet.create_token("data"))
    copy = fleet.data_node(token=tmp_path / "absent")
    # The running node renames its temporary files at any moment.
    shutil.copytree(original.directory, copy.directory, ignore=shutil.ignore_patterns("*.new"))
    explanation = f"another process at {original.addresses['http']} is running as data node {node_id(original)}"
    for count in (1, 2):
        assert copy.start().process.wait(60) == 1
        assert log(copy).count(f"error: {explanation}") + log(copy).count(f"failed: {explanation}") == count
    assert log(copy).count("data node started") == 1

    shutil.copy(fleet.token, tmp_path / "absent")
    copy.start().wait_until_ready()
    fleet.wait_for_members(node_id(original), node_id(copy))
    assert [call(node, api).status for node in (original, copy)] == [200, 200]


@pytest.mark.slow
def test_a_drain_by_address_ignores_a_departed_node_with_that_address(fleet):
    departed = fleet.start_data_node()
    stop(departed)
    shutil.rmtree(departed.directory)
    successor = departed.start().wait_until_ready()
    drained = eventually(lambda: fleet.cli("node", "drain", successor.addresses["http"]))
    assert drained["id"] == node_id(successor)


@pytest.mark.slow
def test_a_reusable_token_from_before_a_rotation_of_the_ca_is_a_problem(fleet):
    old = fleet.token
    fleet.cli("cluster", "rotate-ca")
    fleet.create_token("data", "--reusable")
    problems = fleet.wait_for_problems("ca-rotation", "join-token-outdated")
    assert [problem["at"] for problem in problems if problem["code"] == "join-token-outdated"] == [f"join token {old.name}"]


def test_a_cluster_at_level_5_rejects_the_new_kinds_of_tokens_and_nodes(stack, tmp_path):
    fleet = Fleet(stack, tmp_path, "--max-feature-level=5")
    assert "needs feature level 6" in fleet.run("cluster", "token", "create", "--role", "data", "--reusable").stderr
    token = fleet.create_token("data")
    for flag in ("--ephemeral", "--name=one"):
        node = fleet.data_node(flag, token=token).start()
        assert node.process.wait(60) == 1
        assert "needs feature level 6" in log(node)
    assert fleet.start_data_node(token=token)
