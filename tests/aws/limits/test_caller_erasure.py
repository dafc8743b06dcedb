"""`usage erase` removes a caller's identity and usage, including what data nodes have not reported yet."""

import contextlib
import json
import time

import pytest
from caller_support import start_caller_api
from harness import eventually
from lambda_support import unique


@contextlib.contextmanager
def limited_api(owner, directory, *limits):
    """Yields a function that returns the status of a caller's request, and the ID of the plan, which is deleted afterwards."""
    with start_caller_api(owner.cli, directory) as (api, _):
        plan = owner.cli("plan", "create", unique("plan"), "--per", "principal", *limits)["id"]
        owner.cli("plan", "attach", plan, api, "prod")
        owner.cli("api", "deploy", api, "--stage", "prod")
        try:
            yield lambda caller, node=0: owner.invoke(api, "/prod/", headers={"Authorization": caller}, node=node).status, plan
        finally:
            owner.cli("plan", "delete", plan, "--yes")


def usage_of(cluster, caller):
    exported = cluster.run("usage", "export")
    assert exported.returncode == 0, exported.stderr
    return [line for line in map(json.loads, exported.stdout.splitlines()) if line.get("keyName") == caller]


def erase(operator, caller):
    return operator.cli("usage", "erase", caller, "--yes")["planIds"]


def test_a_member_erases_a_caller_only_from_its_own_plans_including_deleted_ones(production, tmp_path):
    shop, ann, bob = production.member(), unique("ann"), unique("bob")
    plans = []
    for owner in (production, shop):
        with limited_api(owner, tmp_path) as (call, plan):
            assert [call(ann), call(bob)] == [200, 200]
            plans.append(plan)
    assert "several callers" in production.run("usage", "erase", ann, "--yes").stderr
    assert erase(shop, ann) == plans[1:]
    (remaining,) = usage_of(production, ann)
    assert erase(shop, remaining["keyId"]) == []
    assert erase(production, remaining["keyId"]) == plans[:1]
    assert usage_of(production, ann) == [] and len(usage_of(production, bob)) == 2
    audit = json.dumps(production.cli("audit", "list"))
    assert "erase a caller" in audit and ann not in audit and remaining["keyId"] not in audit


@pytest.mark.slow
def test_credits_that_data_nodes_hold_do_not_restore_an_erased_caller(production, tmp_path):
    ann = unique("ann") + "x" * 300
    with limited_api(production, tmp_path, "--quota", "10000/month") as (call, plan):
        assert {call(ann, node % 2) for node in range(60)} == {200}
        assert erase(production, ann) == [plan]
        production.change_leader()
        # A node returns the credits of a caller that has been idle for 10 s.
        deadline = time.monotonic() + 13
        while time.monotonic() < deadline:
            assert production.cli("usage", "get", plan)["items"] == []
            time.sleep(1)
        assert call(ann) == 200

        def is_counted_again():
            assert [int(line["used"]) for line in usage_of(production, ann[:256])] == [1]

        eventually(is_counted_again)


@pytest.mark.slow
def test_an_erasure_fails_while_a_data_node_is_absent(production, tmp_path):
    ann = unique("ann")
    with limited_api(production, tmp_path, "--quota", "1/month") as (call, _):
        assert [call(ann), call(ann)] == [200, 429]
        with production.killed("data", 1):
            failed = production.run("usage", "erase", ann, "--yes")
            assert failed.returncode != 0 and "may still report" in failed.stderr, failed.stderr
            assert usage_of(production, ann) == []
        assert eventually(lambda: erase(production, ann)) == []

        def has_a_new_quota():
            assert call(ann) == 200

        eventually(has_a_new_quota)
        assert call(ann) == 429
