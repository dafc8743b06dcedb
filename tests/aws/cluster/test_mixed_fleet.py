"""Membership, readiness and telemetry beside nodes of release 0.5.0."""

import contextlib
import os
import time
from pathlib import Path

import pytest
from fleet_support import Fleet, log, readiness, stop, use_programs
from harness import SLUICE, eventually
from rotation_support import node_id

pytestmark = pytest.mark.slow
CURRENT = Path(SLUICE).parent


@pytest.fixture
def released():
    directory = Path(os.environ.get("SLUICE_CACHE", ""), "release-0.5.0")
    if not (directory / "sluice-control").exists():
        pytest.skip("needs the programs of release 0.5.0; tests/run.sh --all builds them")
    return directory


@pytest.fixture
def stack():
    with contextlib.ExitStack() as stack:
        yield stack


def test_an_older_leader_rejects_the_new_kinds_of_tokens_and_nodes(stack, tmp_path, released):
    fleet = Fleet(stack, tmp_path, programs=released)
    assert "no reusable join tokens" in fleet.run("cluster", "token", "create", "--role", "data", "--reusable").stderr
    assert not fleet.cli("cluster", "token", "list")["items"]
    for flag in ("--ephemeral", "--name=one"):
        node = fleet.data_node(flag, token=fleet.create_token("data")).start()
        assert node.process.wait(60) == 1
        assert "level" in log(node)
    assert not fleet.data_nodes()


def test_an_older_leader_rejects_the_settings_that_it_would_ignore(stack, tmp_path, released):
    fleet = Fleet(stack, tmp_path, programs=released)
    assert "level" in fleet.run("domain", "create", "a.example.test", "--redirect-to-https", "true").stderr
    assert not fleet.cli("domain", "list")["items"]


@pytest.mark.parametrize("control", ["released", "current"])
def test_data_nodes_of_both_releases_serve_together(stack, tmp_path, released, control):
    fleet = Fleet(stack, tmp_path, programs=released) if control == "released" else Fleet(stack, tmp_path, "--max-feature-level=5")
    status = fleet.protected_api("leaked", "other")
    old = use_programs(fleet.data_node(token=fleet.create_token("data")), released).start().wait_until_ready()
    new = fleet.start_data_node("--max-config-age=10s", token=fleet.create_token("data"))
    assert "staleNodes" not in fleet.cli("key", "disable", "leaked")
    time.sleep(15)
    assert [(readiness(node), status(node, "leaked"), status(node, "other")) for node in (old, new)] == [("ready", 403, 200)] * 2
    fleet.wait_for_problems(*([] if control == "released" else ["upgrade-unfinished"]))


def test_an_upgrade_and_a_rollback_of_a_data_node_count_its_backlog_once(stack, tmp_path, released):
    fleet = Fleet(stack, tmp_path, "--max-feature-level=5")
    status = fleet.protected_api("key")
    node = use_programs(fleet.data_node(token=fleet.create_token("data")), released).start().wait_until_ready()
    stop(node)
    stop(fleet.control[0])
    for programs in (released, CURRENT, CURRENT, released):
        use_programs(node, programs).start().wait_until_ready()
        assert [status(node, "key") for _ in range(5)] == [200] * 5
        stop(node)
    fleet.control[0].start()
    eventually(lambda: fleet.cli("cluster", "status"), timeout=60)
    use_programs(node, CURRENT).start().wait_until_ready()

    def is_counted():
        metrics = fleet.cli("metrics", "protected", "--stage", "prod")
        assert (sum(item["Count"] for item in metrics["items"]), metrics["missingFrames"]) == (20, 0)

    eventually(is_counted, timeout=60)


def test_the_removal_of_an_older_data_node_warns_that_its_backlog_is_unknown(stack, tmp_path, released):
    fleet = Fleet(stack, tmp_path, "--max-feature-level=5")
    for programs in (released, CURRENT):
        node = use_programs(fleet.data_node(token=fleet.create_token("data")), programs).start().wait_until_ready()
        warnings = fleet.cli("node", "remove", node_id(node), "--yes").get("warnings", [])
        assert any("cannot confirm" in warning["message"] for warning in warnings) == (programs == released), warnings
