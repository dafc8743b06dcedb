"""Rollouts with other features: a change of leader, a restore, a key rotation, teams, files, stacks and OpenTofu."""

import contextlib
import subprocess

import pytest
import terraform_stack
from files_support import effects, rest_api, write
from harness import SLUICE, eventually, request
from rollout_support import (
    QUICK,
    SECRET,
    deploy_api,
    start_server,
    traffic,
    wait_for_event,
    wait_for_state,
)
from rotation_support import RestartableCluster
from stack_support import Stack, failing, mock_api
from team_gateway import start_gateway

pytestmark = pytest.mark.slow


@pytest.fixture
def server():
    with start_server() as running:
        yield running


def test_a_new_leader_finishes_the_rollout(tmp_path, server):
    with contextlib.ExitStack() as stack:
        nodes = RestartableCluster(stack, tmp_path / "nodes", control=3)
        api_id = deploy_api(nodes.cli, tmp_path, "pets", server)

        def send():
            return request(nodes.data[0].urls["http"] + "/prod/pets", headers={"Host": f"{api_id}.execute-api.localhost"})

        stack.enter_context(traffic(send))

        for variable, status, state in [("v=new", 0, "PROMOTED"), ("v=bad", 6, "ROLLED_BACK")]:
            leader = nodes.control[nodes.leader()]
            # The warm-up prevents a decision before the kill.
            nodes.cli("api", "deploy", api_id, "--stage", "prod", "--rollout", "40,60", "--variable", variable, "--warm-up", "5s", *QUICK)
            leader.kill()
            done = nodes.run("rollout", "follow", api_id, "prod")
            assert done.returncode == status, done.stdout + done.stderr
            assert nodes.cli("stage", "get", api_id, "prod")["rollout"]["state"] == state
            assert wait_for_event(server, api_id)["type"] == f"rollout.{state.lower()}"
            server.events.clear()
            leader.start()
        assert {send().body for _ in range(20)} == {b"/new"}


def test_a_restore_pauses_the_rollout_and_a_key_rotation_preserves_its_webhook(tmp_path, server):
    with contextlib.ExitStack() as stack:
        nodes = RestartableCluster(stack, tmp_path / "nodes")
        api_id = deploy_api(nodes.cli, tmp_path, "pets", server)
        nodes.cli("api", "deploy", api_id, "--stage", "prod", "--rollout")
        nodes.cli("cluster", "backup", tmp_path / "backup")
        nodes.cli("cluster", "restore", tmp_path / "backup", "--yes")
        stage = wait_for_state(nodes.cli, api_id, "PAUSED")
        assert stage["rollout"]["reason"] == "the configuration was restored"
        assert nodes.cli("rollout", "resume", api_id, "prod")["state"] == "RUNNING"

        nodes.cli("cluster", "rotate-key", "--credentials")

        def is_resealed():
            assert nodes.cli("stage", "get", api_id, "prod")["rolloutWebhook"] != stage["rolloutWebhook"]

        eventually(is_resealed)
        nodes.cli("rollout", "abort", api_id, "prod")
        assert wait_for_event(server, api_id)["type"] == "rollout.aborted"


def test_a_teams_rollout_is_limited_to_its_alarms_and_networks(tmp_path, server):
    with start_gateway(tmp_path) as gateway:
        api_id = deploy_api(gateway.cli, tmp_path, "pets", server)
        team = gateway.team("--denied-networks", server.url.removeprefix("http://"))
        team.assign(f"api/{api_id}")
        gateway.cli("alarm", "create", "foreign", "--metric-name", "Count", "--statistic", "Sum", "--threshold", "1000000")
        start = ("api", "deploy", api_id, "--stage", "prod", "--rollout")
        assert "alarm foreign does not exist" in str(gateway.nodes.run(*start, "--alarm", "foreign"))
        gateway.cli(*start)
        gateway.cli("rollout", "abort", api_id, "prod")

        def is_denied():
            lines = (tmp_path / "control-0.log").read_text().splitlines()
            assert any("rollout webhook delivery failed" in line and "denied networks" in line for line in lines)

        eventually(is_denied)
        assert not server.events
        team.set("--denied-networks", "none")
        wait_for_event(server, api_id)


def rollout_of(cluster, api_id):
    return cluster.cli("stage", "get", api_id, "prod")["rollout"]


@pytest.mark.parametrize("version", terraform_stack.PROVIDER_VERSIONS)
def test_terraform_starts_a_rollout_and_sees_no_drift(cluster, tmp_path, version):
    stack = terraform_stack.Stack(terraform_stack.find_tofu(version), terraform_stack.OVERRIDES / "rollout", tmp_path / "stack", cluster.endpoint)
    variables = stack.directory / "terraform.tfvars"
    variables.write_text('text = "first"')
    api_id = stack.apply()["api_id"]
    cluster.cli("stage", "set", api_id, "prod", "rolloutPolicy/automatic=true")
    variables.write_text('text = "second"')
    stack.apply()
    stack.assert_empty_plan()
    assert rollout_of(cluster, api_id)["state"] == "RUNNING"
    cluster.cli("rollout", "abort", api_id, "prod")
    stack.apply()
    assert rollout_of(cluster, api_id)["state"] == "RUNNING"
    cluster.cli("rollout", "promote", api_id, "prod")
    stack.assert_empty_plan()
    stack.destroy()


@pytest.mark.parametrize("has_stage_resource", [True, False])
def test_a_stack_starts_a_rollout_and_its_rollback_aborts_it(cluster, has_stage_resource):
    def template(text):
        resources = mock_api(text)
        if not has_stage_resource:
            del resources["Stage"]
            resources[f"Deployment{text}"]["Properties"]["StageName"] = "prod"
        return resources

    stack = Stack(cluster.client("cloudformation"))
    stack.create(template("One"))
    api_id = cluster.cli("api", "get", stack.name)["id"]
    first = cluster.cli("stage", "set", api_id, "prod", "rolloutPolicy/automatic=true")["deploymentId"]

    stack.update(template("Two") | {"Fails": failing("Stage" if has_stage_resource else "DeploymentTwo")}, "UPDATE_ROLLBACK_COMPLETE")
    stage = cluster.cli("stage", "get", api_id, "prod")
    assert (stage["deploymentId"], stage.get("canarySettings"), stage["rollout"]["state"]) == (first, None, "ABORTED")

    stack.update(template("Three"))
    rollout = rollout_of(cluster, api_id)
    assert (rollout["state"], rollout["baselineDeploymentId"]) == ("RUNNING", first)
    cluster.cli("rollout", "promote", api_id, "prod")

    def is_promoted():
        assert cluster.invoke(api_id, "/prod/").body == b"Three"
        assert [one["id"] for one in cluster.cli("deployment", "list", api_id)["items"]] == [rollout["deploymentId"]]

    eventually(is_promoted)
    stack.delete()


def test_a_file_starts_a_rollout_and_its_export_changes_nothing(cluster, tmp_path, server, monkeypatch):
    monkeypatch.setenv("HOOK_SECRET", SECRET)
    webhook = {"url": server.url, "signingSecret": {"valueFrom": {"env": "HOOK_SECRET"}}}
    for path in ("old", "new"):
        api = rest_api("file-rollout", {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": f"{server.url}/{path}"})
        api["spec"]["stages"]["prod"] |= {"rolloutPolicy": {"automatic": True}, "rolloutWebhook": webhook, "variables": {"v": path}}
        api_id = cluster.cli("apply", "-f", write(tmp_path, api))["items"][0]["id"]
    assert rollout_of(cluster, api_id)["state"] == "RUNNING"
    command = [SLUICE, "--control", cluster.ready["admin"][0], "-o", "yaml", "get", "RestApi", "file-rollout"]
    exported = tmp_path / "exported.yaml"
    exported.write_text(subprocess.run(command, capture_output=True, text=True, check=True).stdout)
    assert SECRET not in exported.read_text()
    assert effects(cluster.cli("apply", "-f", exported)) == ["unchanged"]
    cluster.cli("rollout", "abort", api_id, "prod")
    wait_for_event(server, api_id)
