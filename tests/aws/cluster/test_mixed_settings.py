"""Programs of release 0.4.0 never drop a newer setting silently, and its stacks stay updatable during an upgrade."""

import contextlib
import os
import subprocess
from pathlib import Path

import pytest
from daemons import Node
from harness import SLUICE, Cluster, error_of
from lambda_support import create_function, unique
from production_cluster import start_production
from stack_support import Stack, function

pytestmark = pytest.mark.slow


@pytest.fixture
def released():
    directory = Path(os.environ.get("SLUICE_CACHE", ""), "release-0.4.0")
    if not directory.is_dir():
        pytest.skip("release 0.4.0 is not built; run tests/run.sh --all")
    return directory


def test_an_old_leader_rejects_new_settings_from_an_upgraded_follower(tmp_path, moto_url, addon_env, released):
    with start_production(tmp_path, moto_url, addon_env, released) as cluster:
        follower = (cluster.leader() + 1) % 3
        cluster.machines[follower].install()
        cluster.restart("control", follower)
        assert cluster.leader() != follower
        functions = cluster.client("lambda", node=follower)
        name = create_function(functions)["FunctionName"]
        destination = {"OnFailure": {"Destination": "arn:aws:sqs:us-east-1:000000000000:failed"}}
        assert "level" in error_of(functions.put_function_event_invoke_config, FunctionName=name, DestinationConfig=destination)[2]
        assert "level" in error_of(functions.put_function_recursion_config, FunctionName=name, RecursiveLoop="Allow")[2]
        functions.put_function_event_invoke_config(FunctionName=name, MaximumRetryAttempts=0)


def test_an_old_cli_cannot_remove_a_teams_credential(cluster, tmp_path, released):
    team, credential = unique("team"), unique("credential")
    (tmp_path / "secret").write_text("secret")
    cluster.cli("credential", "create", credential, "--access-key-id", "id", "--secret-access-key-file", tmp_path / "secret")
    cluster.cli("team", "create", team, "--default-credential", credential)

    def describe_with_old_cli():
        command = [released / "sluice", "--control", cluster.ready["admin"][0], "team", "set", team, "--description", "old"]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    rejected = describe_with_old_cli()
    assert rejected.returncode == 1 and "upgrade the client" in rejected.stderr, rejected.stderr
    assert cluster.cli("team", "get", team)["defaultCredential"] == credential
    cluster.cli("team", "set", team, "--default-credential", "")
    assert describe_with_old_cli().returncode == 0


def test_a_stack_that_allows_recursion_is_updatable_while_the_level_is_held(tmp_path, released):
    with contextlib.ExitStack() as stack:
        control = Node(stack, tmp_path / "control", "control", "--development")
        control.command[0] = released / "sluice-control"
        control.start("--bootstrap", "--plaintext").wait_until_ready()
        cluster = Cluster({"admin": [control.urls["admin"]], "management": [control.urls["http"]], "gateway": [None]})
        deployed = Stack(cluster.client("cloudformation")).create({"Function": function("one", RecursiveLoop="Allow")})
        control.kill()
        control.command[0] = Path(SLUICE).parent / "sluice-control"
        control.start("--max-feature-level=4").wait_until_ready()
        deployed.update({"Function": function("two", RecursiveLoop="Allow")})
